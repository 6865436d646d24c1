// Maps, batches and flows: their progress and timeline, their results with downloads, and a flow as a graph that fills in.

import {
  ago,
  ask,
  button,
  changer,
  el,
  empty,
  fill,
  get,
  heading,
  isTemplatesOnly,
  keep,
  link,
  notice,
  part,
  place,
  prose,
  search,
  recent,
  state,
  svg,
  table,
  visible,
} from "./base.js"
import { asZip, csv, save } from "./downloads.js"
import { backToForm } from "./form.js"
import { allTasks, rowsOf, tabulate } from "./results.js"
import { attachAdvice, progress, timeLeft } from "./jobs.js"
import { download, failure, isPicture, preview } from "./task.js"
import { timeline } from "./timeline.js"
import { t } from "./words.js"

const BOX = { width: 150, height: 44, x: 190, y: 62 }
// A graph of more boxes says less than the list below it.
const BOXES_MAX = 200
const ROWS_MAX = 500
const FAILURES_SHOWN = 3
const NAME_CHARS_MAX = 200

// The table shows the beginning; the downloads have all.
const [CELL_CHARS_MAX, FIELDS_SHOWN, FILES_SHOWN] = [300, 12, 5]

const counts = (batch) =>
  Object.entries(batch.by_status)
    .filter(([, count]) => count)
    .map(([word, count]) => [state(word, count), " "])

export function batches(body, query, signal) {
  const rows = table([
    [
      t("Name"),
      (batch) => [
        link(
          { view: "batch", id: batch.batch_id },
          batch.name ?? batch.description?.slice(0, NAME_CHARS_MAX) ?? batch.batch_id.slice(0, 10),
        ),
        batch.kind === "flow" && el("small", {}, t("flow")),
        batch.kind === "map" && el("small", {}, "map"),
      ],
    ],
    [t("Progress"), progress],
    [t("Tasks"), counts],
    [t("Time left"), timeLeft],
    [t("Submitted"), (batch) => ago(batch.submitted_at)],
  ])
  const none = el("div")
  let found = []
  const show = () => rows.show(found.filter(fits))
  const [filter, fits] = search(query, show)
  body.append(heading("h1", t("Jobs"), filter), rows, none)
  const update = async () => {
    found = await get("/v1/batches?limit=100", signal)
    show()
    fill(none, !found.length && empty(t("No jobs yet.")))
  }
  return { title: t("Jobs"), update, rows: () => 10 * found.length }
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

function results({ parameters, fields, rows }) {
  const clip = (text = "") => visible(text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX)}…` : text)
  const column = (name) => [name, ({ cells }) => clip(cells[name])]
  const has = (name) => rows.some(({ cells }) => cells[name])
  const files = ({ files }) =>
    files.length > 0 &&
    el(
      "ul",
      {},
      files.slice(0, FILES_SHOWN).map((file) => el("li", {}, download(file))),
      files.length > FILES_SHOWN && el("li", {}, "…"),
    )
  const columns = [
    [t("Task"), ({ index, cells }) => link({ view: "task", id: cells.task_id }, cells.name || `#${index + 1}`)],
    ...parameters.filter((name) => name !== "name").map(column),
    [t("State"), ({ cells }) => state(cells.status)],
    [t("Device"), ({ cells }) => cells.device],
    ...fields.slice(0, FIELDS_SHOWN).map(column),
    (has("output") || has("error")) && [
      t("Output"),
      ({ cells }) =>
        [
          cells.output && el("pre", {}, clip(cells.output)),
          cells.error && el("pre", { class: "failed" }, prose(clip(cells.error))),
        ].filter(Boolean),
    ],
    rows.some((row) => row.files.length) && [t("Files"), files],
  ]
  return table(columns.filter(Boolean), rows)
}

// The files of a `map` that each device did, and where the results go.
function shares({ device, devices, attach_line: line }) {
  const rows = Object.entries(devices).sort((one, other) => other[1] - one[1])
  return [
    device && el("p", {}, line ? attachAdvice(line, device) : t("The files and the results are on {0}.", device)),
    rows.length > 0 &&
      table(
        [
          [t("Device"), ([name]) => name],
          [t("Files done"), ([, files]) => `${files}`],
        ],
        rows,
      ),
  ]
}

// A `map` lists its files, not its tasks: some have failed before they had one.
const mapFiles = (tasks) =>
  tasks.length > 0 &&
  table(
    [
      [t("File"), (task) => (task.task_id ? link({ view: "task", id: task.task_id }, task.name ?? "map") : task.name)],
      [t("State"), (task) => state(task.status)],
      [t("Device"), (task) => task.device],
      [t("Output"), (task) => task.error && el("pre", { class: "failed" }, prose(visible(task.error.message)))],
    ],
    tasks,
  )

// The first failures, each with the last lines of its program.
async function failures({ batch_id: id, failed }, signal) {
  const { tasks = [] } = failed ? await get(`/v1/batches/${id}?limit=${FAILURES_SHOWN}`, signal) : {}
  const shown = async (task) => {
    const name = task.name ?? `#${task.index + 1}`
    const result =
      task.task_id && (await recent(`/v1/tasks/${task.task_id}/result`, 15000, signal).catch(() => undefined))
    return failure(task, result, task.task_id ? link({ view: "task", id: task.task_id }, name) : name)
  }
  return Promise.all(tasks.filter((task) => task.error && task.error.class !== "dependency_failed").map(shown))
}

// Reads all results, and lets `make` turn them into a file.
async function saveAll(batch, ending, make, signal) {
  const tasks = await allTasks(batch.batch_id, signal)
  const told = (count) => notice(t("Reading {0} of {1} results", count, tasks.length))
  const rows = await rowsOf(tasks, { isWhole: ending === "csv", told, signal })
  save(`${batch.name ?? batch.batch_id}.${ending}`, await make(rows, signal))
  const missing = batch.total - rows.filter((row) => row.files).length
  notice(missing ? t("Saved, but {0} tasks have no result now.", missing) : t("Saved."))
}

function asCsv(read) {
  const { parameters, fields, rows } = tabulate(read)
  const head = [...parameters, "status", "device", ...fields, "output", "error", "task_id"]
  return csv([head, ...rows.map(({ cells }) => head.map((name) => cells[name] ?? ""))])
}

export function batch(body, query, signal) {
  let id = part(query.id ?? "last")
  const [head, summary, lanes, causes, picture, choices, content, rest] = Array.from({ length: 8 }, () => el("div"))
  const previews = el("ul", { class: "files previews" })
  body.append(head, summary, causes, previews, lanes, picture, choices, content, rest)
  const limit = Math.min(ROWS_MAX, Number(query.limit) || 30)
  const which = query.tasks === "failed" ? "failed" : "all"
  let found,
    rows = []
  const choice = (value, label) =>
    el("a", { href: place({ ...query, tasks: value }), "aria-current": value === which && "true" }, label)
  const saveCsv = !isTemplatesOnly() && button(t("Download CSV"), () => saveAll(found, "csv", asCsv, signal))
  const saveFiles = button(t("Download files"), () => saveAll(found, "zip", asZip, signal), { class: "main" })
  let drawn = { nextAt: 0 }
  // The node works for at most a tenth of the time on the timeline of a large job, and once for an ended one.
  const draw = async (ended) => {
    const began = Date.now()
    if (ended ? ended === drawn.ended : began < drawn.nextAt) return
    fill(lanes, heading("h2", t("Timeline")), timeline(await get(`/v1/jobs/${id}/timeline`, signal)))
    drawn = { ended, nextAt: began + 10 * (Date.now() - began) }
  }
  const update = async () => {
    found = await get(`/v1/batches/${id}?tasks=${which}&limit=${limit}`, signal)
    id = found.batch_id
    const isMap = found.kind === "map"
    const map = isMap && (await get(`/v1/maps/${id}`, signal))
    const isOver = found.completed + found.failed + found.cancelled + found.forgotten >= found.total
    fill(
      head,
      heading(
        "h1",
        found.name ?? (isMap ? "map" : found.kind === "flow" ? t("Flow") : t("Batch")),
        found.failed > 0 &&
          !map.no_retry &&
          changer(t("Retry what failed"), () => ask("POST", `/v1/batches/${id}/retry-failed`)),
        !isOver && changer(t("Cancel"), () => ask("DELETE", `/v1/batches/${id}`), { class: "danger" }),
        !isMap && [saveCsv, saveFiles],
      ),
    )
    fill(
      summary,
      el(
        "p",
        {},
        progress(found),
        " ",
        counts(found),
        timeLeft(found) && el("small", {}, t("about {0} left", timeLeft(found))),
      ),
      found.description && el("p", { class: "typed", title: found.description }, found.description),
    )
    const failed = await failures(found, signal)
    fill(causes, found.failed > 0 && [backToForm(id), failed, map.no_retry && el("p", {}, map.no_retry)])
    if (isMap) fill(picture, shares(map))
    fill(
      choices,
      (!isMap || found.tasks) &&
        heading("h2", t("Results"), found.failed > 0 && [choice("all", t("all")), choice("failed", t("failed"))]),
    )
    if (found.kind === "flow" && found.total <= BOXES_MAX)
      fill(picture, graph((await get(`/v1/flows/${id}`, signal)).tasks))
    const known = rows
    rows = isMap ? (found.tasks ?? []) : await rowsOf(found.tasks ?? [], { known, signal })
    const files = rows.flatMap((row) => row.files ?? [])
    keep(previews, files.filter(isPicture), preview)
    // Tasks that are not listed may have files, too.
    saveFiles.hidden = !files.length && rows.length === found.total
    if (isMap) fill(content, mapFiles(rows))
    else if (rows.length !== known.length || rows.some((row, at) => row !== known[at]))
      fill(content, results(tabulate(rows)))
    fill(
      rest,
      found.more &&
        el(
          "p",
          {},
          t("Only the first {0} are shown.", rows.length),
          " ",
          limit < ROWS_MAX && link({ ...query, limit: Math.min(ROWS_MAX, 4 * limit) }, t("Show more")),
        ),
    )
    if (!isTemplatesOnly()) await draw(isOver && JSON.stringify(found.by_status))
  }
  return { title: t("Job"), update, rows: () => 2 * rows.length }
}
