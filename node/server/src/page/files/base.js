// What all views share: elements, requests and formats. Texts of users are set as text, never as markup.

import { t } from "./words.js"

const SVG = "http://www.w3.org/2000/svg"

function build(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value)
    else if (value === true) node.setAttribute(name, "")
    else if (value !== undefined && value !== null && value !== false) node.setAttribute(name, value)
  }
  node.append(...children.flat(Infinity).filter((child) => child !== undefined && child !== null && child !== false))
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
  change(node, () =>
    node.replaceChildren(
      ...children.flat(Infinity).filter((child) => child !== undefined && child !== null && child !== false),
    ),
  )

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
  })
  if (response.ok) return response
  const problem = await response.json().catch(() => ({ title: response.statusText }))
  if (response.status === 401) document.dispatchEvent(new Event("signed-out"))
  throw new Refused(response.status, problem)
}

export const get = async (path, signal) => (await ask("GET", path, undefined, { signal })).json()

// The metrics, which get new values every 15 seconds.
export async function metrics(period, signal) {
  const known = metrics[period]
  if (known && Date.now() - known.at < 15000) return known.series
  const series = await get(`/v1/series?period=${period}`, signal)
  if (series.to) metrics[period] = { series, at: Date.now() }
  return series
}

export const part = encodeURIComponent

// The address of a view. Empty values are left out.
export function place(values) {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(values)) if (value) query.set(name, value)
  return `/?${query}`
}

export const link = (values, ...children) => el("a", { href: place(values), "data-key": place(values) }, ...children)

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
  node.textContent = text
  clearTimeout(notice.timer)
  notice.timer = setTimeout(() => (node.textContent = ""), 8000)
}

// A button that cannot be pressed twice, and says what went wrong.
export function button(label, action, attributes = {}) {
  const press = async (event) => {
    const self = event.currentTarget
    self.disabled = true
    try {
      await action()
      document.dispatchEvent(new Event("changed"))
    } catch (error) {
      notice(error.hint ? `${error.message} (${error.hint})` : error.message)
    } finally {
      self.disabled = false
    }
  }
  return el("button", { type: "button", "data-key": label, onclick: press, ...attributes }, label)
}

const WORDS = {
  pending: "waiting",
  queued: "waiting",
  assigned: "starting",
  suspect: "not responding",
  dead: "offline",
  timeout: "timed out",
}

// A state with a sign of its own: nobody has to tell colours apart.
export function state(word) {
  const sign = {
    completed: "✓",
    failed: "✕",
    timeout: "✕",
    cancelled: "⊘",
    running: "▶",
    working: "▶",
    idle: "●",
    dead: "○",
  }[word]
  return el("span", { class: `state ${word}` }, `${sign ?? "…"} ${t(WORDS[word] ?? word)}`)
}

export function seconds(value) {
  if (value === undefined || value === null) return "–"
  if (value < 1) return `${Math.round(value * 1000)} ms`
  if (value < 90) return `${Number(value.toFixed(value < 10 ? 1 : 0))} s`
  if (value < 5400) return `${Math.round(value / 60)} min`
  return value < 172800 ? `${Math.round(value / 3600)} h` : `${Math.round(value / 86400)} d`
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

export const ago = (time) => (time ? clock(time, () => t("{0} ago", seconds(Math.max(0, between(time))))) : "–")
export const took = (from, to) => (from && !to ? clock(from, () => seconds(between(from))) : seconds(between(from, to)))

export function tick() {
  for (const node of document.getElementsByTagName("time")) {
    const text = node.say?.()
    if (text && text !== node.textContent) node.textContent = text
  }
}

export function size(bytes) {
  if (bytes === undefined || bytes === null) return "–"
  const step = bytes < 1000 ? 0 : Math.min(4, Math.floor(Math.log10(bytes) / 3))
  return `${Number((bytes / 1000 ** step).toFixed(step ? 1 : 0))} ${["B", "KB", "MB", "GB", "TB"][step]}`
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: finding them is the purpose
const CONTROL_CHARACTERS = /[\u0000-\u0008\u000b-\u001f]/g

// Output for people: control characters have signs, and a progress line that rewrites itself becomes lines.
export const visible = (text) =>
  text.replace(/\r\n?/g, "\n").replace(CONTROL_CHARACTERS, (c) => String.fromCharCode(0x2400 + c.charCodeAt(0)))
