// Batches and flows: their progress, and a flow as a graph that fills in.

import { ago, ask, button, el, fill, get, link, part, search, seconds, state, svg } from "./base.js"
import { t } from "./words.js"

const BOX = { width: 150, height: 44, x: 190, y: 62 }
// A graph of more boxes says less than the list below it.
const BOXES_MAX = 200
const ROWS_MAX = 500

function progress(batch) {
  const share = Math.round(batch.progress * 100)
  return el(
    "span",
    { class: "progress" },
    el("progress", { max: 100, value: share, "aria-label": t("Progress") }),
    ` ${share} %`,
  )
}

const counts = (batch) =>
  Object.entries(batch.by_status)
    .filter(([, count]) => count)
    .map(([word, count]) => [el("span", {}, `${count} `, state(word)), " "])

export function batches(body, query, signal) {
  const rows = el("div")
  let found = []
  const [filter, fits] = search(query, () => show())
  body.append(el("h1", {}, t("Batches and flows")), filter, rows)
  const row = (batch) =>
    el(
      "tr",
      {},
      el(
        "th",
        { scope: "row" },
        link({ view: "batch", id: batch.batch_id }, batch.name ?? batch.batch_id.slice(0, 10)),
        el("small", {}, t(batch.kind)),
      ),
      el("td", { "data-label": t("Progress") }, progress(batch)),
      el("td", { "data-label": t("Tasks") }, batch.total),
      el("td", { "data-label": t("Failed") }, batch.failed),
      el("td", { "data-label": t("Submitted") }, ago(batch.submitted_at)),
    )
  const show = () => {
    const head = ["Name", "Progress", "Tasks", "Failed", "Submitted"].map((label) =>
      el("th", { scope: "col" }, t(label)),
    )
    fill(
      rows,
      found.length
        ? el("table", {}, el("thead", {}, el("tr", {}, head)), el("tbody", {}, found.filter(fits).map(row)))
        : el("p", {}, t("There are no batches yet.")),
    )
  }
  const update = async () => {
    found = await get("/v1/batches?limit=100", signal)
    show()
  }
  return { title: t("Batches and flows"), update, rows: () => 10 * found.length }
}

// Each task stands one column to the right of the last one that it waits for.
function graph(tasks) {
  const byName = new Map(tasks.map((task) => [task.name, task]))
  const columns = new Map()
  const column = (task, above = new Set()) => {
    if (columns.has(task)) return columns.get(task)
    if (above.has(task)) return 0
    const before = task.after.map((name) => byName.get(name)).filter(Boolean)
    const at = Math.max(-1, ...before.map((other) => column(other, new Set(above).add(task)))) + 1
    columns.set(task, at)
    return at
  }
  for (const task of tasks) column(task)
  const filled = []
  const spots = new Map(
    tasks.map((task) => {
      const at = columns.get(task)
      filled[at] = (filled[at] ?? 0) + 1
      return [task, { x: at * BOX.x + 4, y: (filled[at] - 1) * BOX.y + 4 }]
    }),
  )
  const [width, height] = [filled.length * BOX.x, Math.max(...filled) * BOX.y]
  const lines = tasks.flatMap((task) =>
    task.after
      .map((name) => byName.get(name))
      .filter(Boolean)
      .map((before) => {
        const [from, to] = [spots.get(before), spots.get(task)]
        const [x, y] = [from.x + BOX.width, from.y + BOX.height / 2]
        const end = to.y + BOX.height / 2
        return svg("path", { d: `M${x} ${y}C${x + 20} ${y} ${to.x - 20} ${end} ${to.x} ${end}` })
      }),
  )
  const short = (text) => (text.length > 20 ? `${text.slice(0, 19)}…` : text)
  const boxes = tasks.map((task) => {
    const { x, y } = spots.get(task)
    const box = svg(
      "g",
      { class: task.status, transform: `translate(${x} ${y})` },
      svg("rect", { width: BOX.width, height: BOX.height, rx: 8 }),
      svg("text", { x: 10, y: 18 }, short(task.name ?? "")),
      svg("text", { x: 10, y: 35, class: "small" }, short(`${t(task.status)} ${task.device ?? ""}`)),
    )
    return task.task_id ? svg("a", { href: `/?view=task&id=${part(task.task_id)}`, tabindex: -1 }, box) : box
  })
  return el(
    "div",
    { class: "graph" },
    svg("svg", { width, height, viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true" }, lines, boxes),
  )
}

export function batch(body, query, signal) {
  const id = part(query.id ?? "last")
  const [head, content] = [el("div"), el("div")]
  body.append(head, content)
  const row = (task) =>
    el(
      "tr",
      {},
      el(
        "th",
        { scope: "row" },
        task.task_id
          ? link(
              { view: "task", id: task.task_id },
              task.name ?? task.input ?? String(task.index ?? task.task_id.slice(0, 10)),
            )
          : (task.name ?? ""),
      ),
      el("td", { "data-label": t("State") }, state(task.status)),
      el("td", { "data-label": t("Device") }, task.device ?? "–"),
      el("td", { "data-label": t("Error") }, task.error?.message ?? ""),
    )
  const limit = Math.min(ROWS_MAX, Number(query.limit) || 30)
  let tasks = []
  const update = async () => {
    const found = await get(`/v1/batches/${id}?tasks=all&limit=${limit}`, signal)
    const isFlow = found.kind === "flow"
    tasks = isFlow ? (await get(`/v1/flows/${id}`, signal)).tasks : found.tasks
    const isOver = found.completed + found.failed + found.cancelled >= found.total
    fill(
      head,
      el("h1", {}, found.name ?? t(found.kind)),
      el("p", {}, progress(found), " ", counts(found)),
      found.description && el("p", {}, found.description),
      found.eta_seconds && el("p", { class: "small" }, t("about {0} left", seconds(found.eta_seconds))),
      el(
        "p",
        { class: "buttons" },
        found.failed > 0 && button(t("Retry what failed"), () => ask("POST", `/v1/batches/${id}/retry-failed`)),
        !isOver && button(t("Cancel"), () => ask("DELETE", `/v1/batches/${id}`), { class: "danger" }),
      ),
    )
    const labels = ["Task", "State", "Device", "Error"].map((label) => el("th", { scope: "col" }, t(label)))
    fill(
      content,
      isFlow && tasks.length <= BOXES_MAX && graph(tasks),
      el("table", {}, el("thead", {}, el("tr", {}, labels)), el("tbody", {}, tasks.map(row))),
      found.more &&
        !isFlow &&
        el(
          "p",
          {},
          t("Only the first {0} are shown.", tasks.length),
          " ",
          limit < ROWS_MAX && link({ ...query, limit: ROWS_MAX }, t("Show more")),
        ),
    )
  }
  return { title: t("Batch"), update, rows: () => 2 * tasks.length }
}
