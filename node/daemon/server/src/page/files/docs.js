// The manual and the description of the API, for everybody who reaches the node. The manual is in English.

import { ask, el, fill, get, prose } from "./base.js"

const main = document.getElementById("main")
const API = "api"
const INDEX = "README"

// Lets a table scroll, and labels its cells for narrow screens, which show no headings.
function fitTable(table) {
  const head = [...table.tHead.rows[0].cells]
  const labels = head.map((cell) => cell.textContent)
  for (const cell of table.querySelectorAll("td")) {
    if (labels[cell.cellIndex]) cell.dataset.label = labels[cell.cellIndex]
  }
  for (const cell of head) {
    if (cell.textContent) cell.scope = "col"
    else cell.replaceWith(el("td"))
  }
  if (!labels.some(Boolean)) table.deleteTHead()
  const frame = el("div", { class: "wide", tabindex: 0 })
  table.replaceWith(frame)
  frame.append(table)
}

// A page of the manual. The node renders it from its own files, and escapes all their text.
async function manual(topic) {
  const answer = await ask("GET", `/v1/manual/${encodeURIComponent(topic)}`, undefined, {
    headers: { Accept: "text/html" },
  })
  const { body } = new DOMParser().parseFromString(await answer.text(), "text/html")
  for (const table of body.querySelectorAll("table")) fitTable(table)
  for (const code of body.querySelectorAll("pre")) {
    code.textContent = code.textContent.trimEnd()
    code.tabIndex = 0
  }
  return [...body.children]
}

async function found(words) {
  document.querySelector("#search input").value = words
  const hits = await get(`/v1/manual?search=${encodeURIComponent(words)}`)
  const entry = ({ topic, anchor, title, excerpt }) => [
    el("h2", {}, el("a", { href: `/docs?page=${topic}#${anchor}` }, prose(title))),
    el("p", {}, prose(excerpt)),
  ]
  return [el("h1", {}, `Search: ${words}`), hits.length ? hits.map(entry) : el("p", {}, "No page has these words.")]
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
              el("td", {}, prose(about ?? "")),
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
      groups[route.tags[0]] = groups[route.tags[0]] ?? []
      groups[route.tags[0]].push([`${method.toUpperCase()} ${path}`, route])
    }
  }
  const content = (body) =>
    Object.entries(body.content ?? body["x-content"] ?? {}).map(([kind, one]) => [
      one["x-itemSchema"] ?? one.schema,
      kind,
    ])
  const row = ([name, route]) =>
    el(
      "details",
      {},
      el("summary", {}, el("code", {}, name), ` ${route.summary}`),
      route.description && el("p", {}, prose(route.description)),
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
    schema.description && el("p", {}, prose(schema.description)),
    schema.properties
      ? fields(Object.entries(schema.properties).map(([field, one]) => [field, one, one.description]))
      : el("p", {}, type(schema)),
  ]
  return [
    el("h1", {}, "All routes"),
    el("p", {}, prose(info.description)),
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
  const query = new URLSearchParams(location.search)
  const page = query.get("page") ?? INDEX
  const entry = (topic, title) =>
    el("a", { href: `/docs?page=${topic}`, "aria-current": topic === page && "page" }, title)
  // The menu has the headings and the links of the index.
  const link = (a) => entry(new URL(a.getAttribute("href"), location).searchParams.get("page"), a.textContent)
  const menu = (await manual(INDEX)).map((part) =>
    part.matches("h2") ? el("strong", {}, part.textContent) : [...part.querySelectorAll("li a")].map(link),
  )
  fill(document.getElementById("topics"), menu.flat(), entry(API, "All routes"))
  if (query.has("search")) fill(main, await found(query.get("search")))
  else fill(main, page === API ? api(await get("/openapi.json")) : await manual(page))
  document.title = `${main.querySelector("h1")?.textContent} – rc-node`
  if (location.hash) showSection(page)
}

// The sections of a guide include those of its page of details.
function showSection(page) {
  const section = document.getElementById(decodeURIComponent(location.hash.slice(1)))
  const details = `/docs?page=${page}-details`
  const links = [...document.querySelectorAll("#topics a")]
  if (section) section.scrollIntoView()
  else if (links.some((a) => a.getAttribute("href") === details)) location.replace(details + location.hash)
}

// The page's security policy lets no form submit itself.
document.getElementById("search").onsubmit = (event) => {
  event.preventDefault()
  location.assign(`/docs?${new URLSearchParams(new FormData(event.target))}`)
}

show().catch((error) => fill(main, el("h1", {}, "Not found"), el("p", {}, error.message)))
