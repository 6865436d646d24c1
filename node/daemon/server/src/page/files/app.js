// Shows the view that the address names, keeps it up to date while somebody looks, and signs the browser in.

import { ask, el, fill, get, isTemplatesOnly, mayOpen, notice, place, prose, tick, unfolder } from "./base.js"
import { batch, batches } from "./batches.js"
import { browsers } from "./browsers.js"
import { secrets, services, software } from "./catalog.js"
import { device } from "./device.js"
import { devices } from "./devices.js"
import { invite, keepInviteKey } from "./invite.js"
import { overview } from "./overview.js"
import { schedules } from "./schedules.js"
import { submit } from "./submit.js"
import { task } from "./task.js"
import { tasks } from "./tasks.js"
import { language, setLanguage, t } from "./words.js"

const VIEWS = {
  overview,
  tasks,
  batches,
  schedules,
  services,
  devices,
  software,
  secrets,
  submit,
  browsers,
  task,
  batch,
  device,
  invite,
}
const MENU = {
  overview: "Overview",
  submit: "Submit",
  batches: "Jobs",
  tasks: "Tasks",
  devices: "Devices",
  schedules: "Schedules",
  services: "Services",
  software: "Software",
  secrets: "Secrets",
  browsers: "Browsers",
}
const PARENTS = { task: "tasks", batch: "batches", device: "devices", invite: "devices" }
// Without news, for what changes by itself.
const IDLE_MS = 15000
// For a browser that gets no news, because they are about the whole cluster.
const POLL_MS = 2000

const NEWS = [
  "on_submit",
  "on_schedule",
  "on_start",
  "on_progress",
  "on_complete",
  "on_error",
  "attempt.over",
  "peer.up",
  "peer.lost",
  "gap",
]

// Milliseconds between two updates, however much happens. For a list, the node asks every device for so many rows: the
// pause keeps a viewer's cost below 1 % of a core (`benchmarks/page.py` of the Python package measures it).
const pause = (rows = 0) => Math.max(1000, 20 * rows, online * (50 + 3 * rows))

const main = document.getElementById("main")
const lost = document.getElementById("lost")
let ownName = ""
let online = 1
let view,
  news,
  timer,
  last = 0,
  shown,
  isBusy,
  isDue

function menu(name) {
  const current = PARENTS[name] ?? name
  const entry = ([key, label]) =>
    el("a", { href: place({ view: key }), "aria-current": key === current && "page" }, t(label))
  const other = language() === "zh" ? ["en", "English"] : ["zh", "中文"]
  const change = () => {
    setLanguage(other[0])
    open(false)
  }
  const top = document.getElementById("top")
  top.className = ""
  fill(
    top,
    el(
      "a",
      { class: "brand", href: "/" },
      el("img", { src: "/page/icon.svg", alt: "", width: 28, height: 28 }),
      "rc-node",
      el("small", {}, ownName),
    ),
    el(
      "nav",
      { "aria-label": t("Views") },
      Object.entries(MENU)
        .filter(([key]) => mayOpen(key))
        .map(entry),
      !isTemplatesOnly() && el("a", { href: "/docs" }, t("Manual")),
    ),
    el("button", { type: "button", lang: other[0], onclick: change }, other[1]),
    !isTemplatesOnly() && unfolder(top, t("More")),
  )
}

// Opens the view of the address.
function open(isNew = true) {
  const query = Object.fromEntries(new URLSearchParams(location.search))
  const home = isTemplatesOnly() ? "submit" : "overview"
  const name = Object.keys(VIEWS).includes(query.view) && mayOpen(query.view) ? query.view : home
  view?.abort.abort()
  const abort = new AbortController()
  document.documentElement.lang = language()
  menu(name)
  const body = el("div", { class: `view ${name}` })
  fill(main, body)
  fill(lost)
  const made = VIEWS[name](body, query, abort.signal)
  view = { ...made, abort }
  document.title = `${made.title} – rc-node`
  // The requests leave first: the focus makes the browser lay the page out.
  update()
  if (!isNew) return
  main.focus({ preventScroll: true })
  scrollTo(0, 0)
}

// Asks for everything that the view shows. News from now on belong to the next update.
async function update() {
  const { abort, update: work } = view
  clearTimeout(timer)
  isBusy = true
  isDue = false
  last = Date.now()
  try {
    if (!news && !isTemplatesOnly()) await listen()
    await work?.(pause(view.rows?.()))
    fill(lost)
  } catch (error) {
    // The warning stays, because an old "all right" would be a lie.
    if (!abort.signal.aborted && error.status !== 401) fill(lost, prose(error.message))
  }
  // Another view has an update of its own.
  if (abort.signal.aborted) return
  isBusy = false
  tick()
  plan()
}

function plan() {
  clearTimeout(timer)
  const idle = isTemplatesOnly() ? POLL_MS : IDLE_MS
  if (shown && !document.hidden && !isBusy)
    timer = setTimeout(update, Math.max(isDue ? 50 : idle, last + pause(view.rows?.()) - Date.now()))
}

function soon() {
  isDue = true
  deaf()
  plan()
}

function deaf() {
  news?.close()
  // Nobody waits for it any more.
  news?.onopen()
  news = undefined
}

// Waits for the first news only: a busy cluster has thousands a second, and one is enough for an update.
function listen() {
  news = new EventSource("/v1/events")
  for (const kind of NEWS) news.addEventListener(kind, soon)
  // A stream that breaks may mean that the node is gone.
  news.addEventListener("open", ({ target }) => target.addEventListener("error", soon))
  return new Promise((done) => (news.onopen = news.onerror = done))
}

// While nobody looks, nothing is asked.
function look() {
  if (shown && !document.hidden) return soon()
  deaf()
  clearTimeout(timer)
}

async function begin() {
  const code = location.hash.slice(1)
  if (code) {
    // The code must not stay in the browser's history.
    history.replaceState(null, "", location.pathname + location.search)
    await ask("POST", "/v1/session", { code }).then(keepInviteKey, (error) => notice(error.message))
  }
  const listening = news ?? listen()
  const sessions = get("/v1/sessions").catch(() => [])
  const status = await get("/v1/cluster").catch((error) => {
    deaf()
    if (error.code === "templates_only") return { peers_up: 1, name: "" }
    if (error.status !== 401) throw error
  })
  if (!status) return
  const own = (await sessions).find((session) => session.this)
  document.body.classList.toggle("templates-only", own?.templates_only === true)
  document.body.classList.toggle("read-only", own?.read_only === true)
  await listening
  shown = true
  online = status.peers_up
  ownName = status.distinct_name ?? status.name
  open()
}

function signedOut() {
  shown = false
  view?.abort.abort()
  look()
  document.title = "rc-node"
  document.documentElement.lang = language()
  fill(document.getElementById("top"))
  fill(lost)
  fill(
    main,
    el(
      "section",
      { class: "card welcome" },
      el("img", { src: "/page/icon.svg", alt: "", width: 64, height: 64 }),
      el("h1", {}, t("This browser is not signed in")),
      el("p", {}, t("On a device of the cluster, run:")),
      el("pre", {}, "rc-node open"),
      el("p", {}, t("For a phone, this prints a code to scan:")),
      el("pre", {}, "rc-node open --phone"),
    ),
  )
}

document.addEventListener("signed-out", signedOut)
document.addEventListener("changed", () => {
  // The effect of a button shows at once.
  last = 0
  soon()
})
document.addEventListener("visibilitychange", look)
addEventListener("popstate", () => open())
addEventListener("hashchange", begin)
document.addEventListener("navigate", (event) => {
  history.pushState(null, "", event.detail)
  open()
})
document.addEventListener("click", (event) => {
  const anchor = event.target.closest?.("a[href^='/?'], a[href='/']")
  if (!anchor || event.button || event.ctrlKey || event.metaKey || event.shiftKey) return
  event.preventDefault()
  history.pushState(null, "", anchor.getAttribute("href"))
  open()
})

begin().catch((error) =>
  fill(
    main,
    el("section", { class: "card welcome" }, el("h1", {}, t("The node does not answer")), el("p", {}, error.message)),
  ),
)
