// What all views share: elements, requests and formats. Texts of users are set as text, never as markup.

import { t } from "./words.js"

const SVG = "http://www.w3.org/2000/svg"

const present = (children) => children.flat(Infinity).filter((child) => (child ?? false) !== false)

function build(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value)
    else if (value === true) node.setAttribute(name, "")
    else if (value !== undefined && value !== null && value !== false) node.setAttribute(name, value)
  }
  node.append(...present(children))
  return node
}

export const el = (name, attributes = {}, ...children) => build(document.createElement(name), attributes, children)
export const svg = (name, attributes = {}, ...children) =>
  build(document.createElementNS(SVG, name), attributes, children)

// Changes content without taking the focus from somebody who uses the keyboard.
function change(node, work) {
  const focused = node.contains(document.activeElement) ? document.activeElement : undefined
  work()
  if (!focused || focused.isConnected) return focused?.focus()
  if (focused.dataset.key)
    [...node.querySelectorAll("[data-key]")].find((child) => child.dataset.key === focused.dataset.key)?.focus()
}

export const fill = (node, ...children) =>
  change(node, () => {
    node.textContent = ""
    node.append(...present(children))
  })

// Shows a list. What is as before keeps its element, so that a thousand rows cost little when one changes.
export function keep(node, items, make) {
  const before = node.kept ?? new Map()
  node.kept = new Map(items.map((item) => [JSON.stringify(item), item]))
  for (const [text, item] of node.kept) node.kept.set(text, before.get(text) ?? make(item))
  const now = new Set(node.kept.values())
  change(node, () => {
    for (const child of [...node.children]) if (!now.has(child)) child.remove()
    let at = node.firstElementChild
    for (const child of now) {
      if (child === at) at = at.nextElementSibling
      else node.insertBefore(child, at)
    }
  })
}

export class Refused extends Error {
  constructor(status, problem) {
    super(problem.detail ? `${problem.title}: ${problem.detail}` : (problem.title ?? String(status)))
    this.status = status
    this.code = problem.code
    this.hint = problem.hint
  }
}

export async function ask(method, path, body, options = {}) {
  const isJson = body !== undefined && !(body instanceof Blob)
  const headers = { ...(isJson && { "Content-Type": "application/json" }), ...options.headers }
  const response = await fetch(path, {
    method,
    headers,
    body: isJson ? JSON.stringify(body) : body,
    signal: options.signal,
  }).catch(() => {
    throw new Error(t("The node did not answer at {0}. This page is out of date.", hour(Date.now())))
  })
  if (response.ok) return response
  const problem = await response.json().catch(() => ({ title: response.statusText }))
  if (response.status === 401) document.dispatchEvent(new Event("signed-out"))
  throw new Refused(response.status, problem)
}

export const get = async (path, signal) => (await ask("GET", path, undefined, { signal })).json()

const answers = new Map()
document.addEventListener("changed", () => answers.clear())

// An answer that may be `ageMs` old, for questions that cost the node more than their news is worth.
export async function recent(path, ageMs, signal) {
  const known = answers.get(path)
  if (known && Date.now() - known.at < ageMs) return known.answer
  const answer = await get(path, signal)
  answers.set(path, { answer, at: Date.now() })
  return answer
}

// The metrics, which get new values every 15 seconds.
export const metrics = (period, signal) => recent(`/v1/series?period=${period}`, 15000, signal)

// Calls `each` with the JSON lines of an answer as they arrive.
export async function lines(response, each) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ""
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    const parts = value.split("\n")
    parts[0] = rest + parts[0]
    rest = parts.pop()
    for (const line of parts.filter(Boolean)) each(JSON.parse(line))
  }
}

export const part = encodeURIComponent

// The address of a view. Empty values are left out.
export function place(values) {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(values)) if (value) query.set(name, value)
  return `/?${query}`
}

// Whether this browser may only run templates, and see the jobs that it has started.
export const isTemplatesOnly = () => document.body.classList.contains("templates-only")

export const mayOpen = (view) => !isTemplatesOnly() || ["submit", "batches", "batch"].includes(view)

export const link = (values, ...children) =>
  mayOpen(values.view)
    ? el("a", { href: place(values), "data-key": place(values) }, children)
    : el("span", {}, children)

export const go = (values) => document.dispatchEvent(new CustomEvent("navigate", { detail: place(values) }))

// A text of the page or the API, in which backticks mark code.
export const prose = (text) => text.split(/`([^`]+)`/).map((part, at) => (at % 2 ? el("code", {}, part) : part))

// A word as a shell needs it.
export const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replace(/'/g, "'\\''")}'`)

// A table. A column is its heading and a function from an item to its cell. `show` replaces the items.
export function table(columns, items = []) {
  const cell =
    (item) =>
    ([label, content], at) =>
      el(at ? "td" : "th", at ? { "data-label": label !== t("Actions") && label } : { scope: "row" }, content(item))
  const rows = el("tbody")
  const head = columns.map(([label]) => el("th", { scope: "col" }, label))
  const node = el("div", { class: "table" }, el("table", {}, el("thead", {}, el("tr", {}, head)), rows))
  node.show = (items) => {
    node.hidden = !items.length
    keep(rows, items, (item) => el("tr", {}, columns.map(cell(item))))
  }
  node.show(items)
  return node
}

// Labels with their values. Unknown values are left out.
export const facts = (rows) =>
  el(
    "dl",
    { class: "facts" },
    rows.filter(([, value]) => value).map(([label, value]) => el("div", {}, el("dt", {}, label), el("dd", {}, value))),
  )

export const heading = (level, title, ...beside) =>
  el("div", { class: "heading" }, el(level, {}, title), el("div", { class: "buttons" }, beside))

export const empty = (text) => el("p", { class: "empty" }, prose(text))

// A bar for a share from 0 to 1. The number stands beside it, so screen readers skip it.
export function meter(share, kind = "") {
  const bar = el("span", { class: kind })
  bar.style.width = `${Math.min(100, 100 * share)}%`
  return el("span", { class: "meter", "aria-hidden": "true" }, bar)
}

// A search field whose words stand in the address, and a function that tells whether an object has all of them.
export function search(query, changed) {
  const oninput = () => {
    history.replaceState(null, "", place({ ...query, q: field.value }))
    changed()
  }
  const field = el("input", {
    type: "search",
    value: query.q ?? "",
    "aria-label": t("Search"),
    placeholder: t("Search"),
    oninput,
  })
  const has = (text) =>
    field.value
      .toLowerCase()
      .split(/\s+/)
      .every((word) => text.includes(word))
  return [
    field,
    (item) =>
      has(
        Object.values(item)
          .flat(2)
          .filter((value) => typeof value === "string")
          .join(" ")
          .toLowerCase(),
      ),
  ]
}

export function notice(text) {
  const node = document.getElementById("notice")
  fill(node, prose(text))
  clearTimeout(notice.timer)
  notice.timer = setTimeout(() => (node.textContent = ""), 8000)
}

// A button that cannot be pressed twice, and says what went wrong.
export function button(label, action, attributes = {}) {
  const press = async (event) => {
    const self = event.currentTarget
    self.disabled = true
    try {
      const answer = await action()
      // The node may refuse a part of a job, and still answer with success.
      const { refused, why } = (await answer?.json?.().catch(() => undefined)) ?? {}
      if (refused && why) notice(why)
      document.dispatchEvent(new Event("changed"))
    } catch (error) {
      notice(error.hint ? `${error.message} (${error.hint})` : error.message)
    } finally {
      self.disabled = false
    }
  }
  return el("button", { type: "button", "data-key": label, onclick: press, ...attributes }, label)
}

// A button that changes the cluster. A browser that may only look does not show it.
export const changer = (label, action, attributes) => button(label, action, { ...attributes, "data-changes": "yes" })

// A button that sends one request about the thing with this name.
export const order = (label, name, method, path, body) =>
  changer(label, () => ask(method, path, body), { "data-key": `${label} ${path}`, "aria-label": `${label}: ${name}` })

// A button for narrow screens, which shows the parts of `node` that they fold away.
export function unfolder(node, label) {
  const onclick = () => self.setAttribute("aria-expanded", node.classList.toggle("unfolded"))
  const self = el("button", { type: "button", class: "unfolder", "aria-expanded": "false", onclick }, label)
  return self
}

// Two steps for what cannot be undone.
export const removal = (warning, name, ...request) =>
  el(
    "details",
    { class: "removal" },
    el("summary", { "aria-label": `${t("Remove")}: ${name}` }, t("Remove")),
    el("p", { class: "small" }, warning),
    order(t("Remove for good"), name, ...request),
  )

// When a removal is opened, adds the schedules, services and secrets that it would break.
export function withBreakage(details, query) {
  const [list, confirm] = [el("div"), details.lastChild]
  const show = (texts) =>
    fill(
      list,
      texts.map((text) => el("p", { class: "alert bad" }, prose(text))),
    )
  details.insertBefore(list, confirm)
  details.addEventListener("toggle", async () => {
    if (!details.open) return
    confirm.disabled = true
    const broken = await get(`/v1/breakage?${new URLSearchParams(query)}`).catch((error) => [{ text: error.message }])
    show(broken.map(({ text }) => text))
    confirm.disabled = false
  })
  return details
}

export const ENDED = ["completed", "failed", "timeout", "cancelled"]

const WORDS = {
  pending: "waiting",
  queued: "waiting",
  assigned: "starting",
  suspect: "not responding",
  dead: "offline",
  timeout: "timed out",
  in_use: "in use",
}

// A state with a sign of its own: nobody has to tell colours apart.
export function state(word, count) {
  const sign = {
    completed: "✓",
    failed: "✕",
    timeout: "✕",
    cancelled: "⊘",
    running: "▶",
    working: "▶",
    in_use: "▶",
    offline: "○",
    unavailable: "✕",
    idle: "●",
    ready: "●",
    failing: "✕",
    stopped: "○",
    dead: "○",
  }[word]
  return el("span", { class: `state ${word}` }, [sign ?? "…", count, t(WORDS[word] ?? word)].filter(Boolean).join(" "))
}

// A duration as the command line prints it.
export function seconds(value) {
  if (value === undefined || value === null) return "–"
  const whole = (unit, below = Infinity) => Math.floor(value / unit) % below
  if (value < 120) return t("{0} s", value < 10 ? Math.max(0, value).toFixed(1) : whole(1))
  if (value < 7200) return t("{0} m {1} s", whole(60), whole(1, 60))
  return value < 172800 ? t("{0} h {1} m", whole(3600), whole(60, 60)) : t("{0} d {1} h", whole(86400), whole(3600, 24))
}

export const between = (from, to) => (from ? (Date.parse(to ?? new Date()) - Date.parse(from)) / 1000 : undefined)

// A time that goes on while it is shown.
function clock(time, say) {
  // On demand, because a browser needs long for its first local date.
  const onpointerenter = () => (node.title = new Date(time).toLocaleString())
  const node = el("time", { datetime: time, onpointerenter }, say())
  node.say = say
  return node
}

export const ago = (time) =>
  time ? clock(time, () => t("{0} ago", seconds(Math.max(1, Math.round(between(time)))))) : "–"
export const took = (from, to) => (from && !to ? clock(from, () => seconds(between(from))) : seconds(between(from, to)))

// The time of day, without the browser's slow first local date.
export const hour = (ms, length = 5) => new Date(ms).toTimeString().slice(0, length)

export function tick() {
  for (const node of document.getElementsByTagName("time")) {
    const text = node.say?.()
    if (text && text !== node.textContent) node.textContent = text
  }
}

// A size as the command line prints it.
export function size(bytes) {
  if (bytes === undefined || bytes === null) return "–"
  if (bytes < 1024) return `${Math.round(bytes)} B`
  const step = [1, 2, 3].find((step) => bytes / 1024 ** step < 1000) ?? 4
  return `${(bytes / 1024 ** step).toFixed(1)} ${"KMGT"[step - 1]}iB`
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: finding them is the purpose
const CONTROL_CHARACTERS = /[\u0000-\u0008\u000b-\u001f]/g

// Output for people: control characters have signs, and a progress line that rewrites itself becomes lines.
export const visible = (text) =>
  text.replace(/\r\n?/g, "\n").replace(CONTROL_CHARACTERS, (c) => String.fromCharCode(0x2400 + c.charCodeAt(0)))
