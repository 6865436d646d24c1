// The manual and the description of the API, for everybody who reaches the node. The manual is in English.

import { ask, el, fill, get } from "./base.js"

const main = document.getElementById("main")
const API = "api"

// The anchor of a heading, as other pages name it.
const anchor = (text) =>
  text
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-")

// Links to other pages of the manual; what else is in the repository is not here.
function target(to) {
  const [, page, place = ""] = to.match(/^(?:([\w-]+)\.md)?(#.*)?$/) ?? []
  if (page) return `/docs?page=${page}${place}`
  return /^(https:\/\/|#)/.test(to) ? to : undefined
}

// The parts of a line: code, strong and emphasised text, links.
function inline(text) {
  const parts = []
  let from = 0
  for (const found of text.matchAll(
    /`([^`]+)`|\*\*(.+?)\*\*|\*([^*\s][^*]*)\*|\[((?:[^\]`]|`[^`]*`)+)\]\(([^)]+)\)/g,
  )) {
    const [all, code, strong, soft, label, to] = found
    parts.push(text.slice(from, found.index))
    if (code) parts.push(el("code", {}, code.replaceAll("\\|", "|")))
    else if (strong) parts.push(el("strong", {}, inline(strong)))
    else if (soft) parts.push(el("em", {}, inline(soft)))
    else parts.push(target(to) ? el("a", { href: target(to) }, inline(label)) : inline(label))
    from = found.index + all.length
  }
  return [...parts, text.slice(from)]
}

function table(lines) {
  const cells = (line) =>
    line
      .trim()
      .replace(/^\||\|$/g, "")
      .split(/(?<!\\)\|/)
      .map((cell) => cell.trim())
  const [head, , ...rows] = lines.map(cells)
  return el(
    "div",
    { class: "wide", tabindex: 0 },
    el(
      "table",
      {},
      head.some(Boolean) &&
        el(
          "thead",
          {},
          el(
            "tr",
            {},
            head.map((cell) => (cell ? el("th", { scope: "col" }, inline(cell)) : el("td"))),
          ),
        ),
      el(
        "tbody",
        {},
        rows.map((row) =>
          el(
            "tr",
            {},
            row.map((cell, at) => el("td", { "data-label": head[at] || false }, inline(cell))),
          ),
        ),
      ),
    ),
  )
}

// Markdown, as far as the manual uses it.
function read(text) {
  const lines = text.split("\n")
  const blocks = []
  // The lines from here on that belong together.
  const take = (belongs) => {
    const from = at
    while (at < lines.length && belongs(lines[at])) at += 1
    return lines.slice(from, at)
  }
  const isText = (line) => line.trim() && !/^(#|```|\||- |\d+\. )/.test(line)
  let at = 0
  while (at < lines.length) {
    const line = lines[at]
    const item = /^(- |\d+\. )/
    if (line.startsWith("```")) {
      at += 1
      blocks.push(el("pre", { tabindex: 0 }, take((line) => !line.startsWith("```")).join("\n")))
      at += 1
    } else if (line.startsWith("#")) {
      const [, signs, title] = line.match(/^(#+) (.*)/)
      blocks.push(el(`h${signs.length}`, { id: anchor(title) }, inline(title)))
      at += 1
    } else if (line.startsWith("|")) {
      blocks.push(table(take((line) => line.startsWith("|"))))
    } else if (item.test(line)) {
      const items = []
      while (at < lines.length && item.test(lines[at])) {
        at += 1
        items.push([lines[at - 1].replace(item, ""), ...take(isText)].join(" "))
      }
      blocks.push(
        el(
          line.startsWith("-") ? "ul" : "ol",
          {},
          items.map((text) => el("li", {}, inline(text))),
        ),
      )
    } else if (line.trim()) {
      blocks.push(el("p", {}, inline(take(isText).join(" "))))
    } else at += 1
  }
  return blocks
}

// A type in a few words. Named types are links.
function type(schema) {
  if (schema?.$ref) {
    const name = schema.$ref.split("/").pop()
    return el("a", { href: `#${name}` }, name)
  }
  const either = schema?.anyOf ?? schema?.oneOf
  if (either) return either.flatMap((one, at) => [at > 0 && " or ", type(one)])
  if (schema?.enum) return schema.enum.join(", ")
  if (schema?.const) return JSON.stringify(schema.const)
  if (schema?.type === "array") return ["a list of ", type(schema.items)]
  if (schema?.properties)
    return Object.entries(schema.properties).flatMap(([name, one], at) => [
      at > 0 && ", ",
      el("code", {}, name),
      ": ",
      type(one),
    ])
  return [schema?.type ?? "anything"].flat().join(" or ")
}

function fields(rows) {
  return (
    rows.length > 0 &&
    el(
      "div",
      { class: "wide", tabindex: 0 },
      el(
        "table",
        {},
        el(
          "tbody",
          {},
          rows.map(([name, schema, about]) =>
            el(
              "tr",
              {},
              el("th", { scope: "row" }, el("code", {}, name)),
              el("td", {}, type(schema)),
              el("td", {}, inline(about ?? "")),
            ),
          ),
        ),
      ),
    )
  )
}

function api({ info, paths, components }) {
  const groups = {}
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, route] of Object.entries(methods)) {
      groups[route.tags[0]] ??= []
      groups[route.tags[0]].push([`${method.toUpperCase()} ${path}`, route])
    }
  }
  const content = ({ content = {} }) =>
    Object.entries(content).map(([kind, one]) => [one.schema ?? one.itemSchema, kind])
  const row = ([name, route]) =>
    el(
      "details",
      {},
      el("summary", {}, el("code", {}, name), ` ${route.summary}`),
      route.description && el("p", {}, inline(route.description)),
      fields([
        ...route.parameters.map((one) => [one.name, one.schema, one.description ?? ""]),
        ...content(route.requestBody ?? {}).map(([schema, kind]) => ["body", schema, kind]),
        ...Object.entries(route.responses)
          .filter(([status]) => status !== "default")
          .flatMap(([status, answer]) => {
            const kinds = content(answer)
            return kinds.length
              ? kinds.map(([schema, kind]) => [status, schema, kind])
              : [[status, { const: undefined, type: "nothing" }, answer.description]]
          }),
      ]),
    )
  const shape = ([name, schema]) => [
    el("h3", { id: name }, name),
    schema.description && el("p", {}, inline(schema.description)),
    schema.properties
      ? fields(Object.entries(schema.properties).map(([field, one]) => [field, one, one.description]))
      : el("p", {}, type(schema)),
  ]
  return [
    el("h1", {}, "All routes"),
    el("p", {}, inline(info.description)),
    el(
      "p",
      {},
      el("a", { href: "/openapi.json" }, "openapi.json"),
      " has the same for programs. ",
      el("a", { href: "/docs?page=http-api" }, "HTTP API"),
      " explains the rules.",
    ),
    Object.entries(groups).map(([group, routes]) => [el("h2", {}, group), routes.map(row)]),
    el("h2", {}, "Types"),
    Object.entries(components.schemas).map(shape),
  ]
}

async function show() {
  const topics = await get("/v1/manual")
  const page = new URLSearchParams(location.search).get("page") ?? topics[0].topic
  const entry = (topic, title) =>
    el("a", { href: `/docs?page=${topic}`, "aria-current": topic === page && "page" }, title)
  fill(
    document.getElementById("topics"),
    topics.map(({ topic, title }) => entry(topic, title)),
    entry(API, "All routes"),
  )
  fill(
    main,
    page === API
      ? api(await get("/openapi.json"))
      : read(await (await ask("GET", `/v1/manual/${encodeURIComponent(page)}`)).text()),
  )
  document.title = `${main.querySelector("h1")?.textContent} – rc-node`
  if (location.hash) document.getElementById(decodeURIComponent(location.hash.slice(1)))?.scrollIntoView()
}

show().catch((error) => fill(main, el("h1", {}, "Not found"), el("p", {}, error.message)))
