// The results of a batch as a table, with the columns of `rc-node batch results`.

import { ENDED, ask, get, isTemplatesOnly } from "./base.js"
import { filesOf } from "./task.js"

const AT_ONCE = 4
const DEPTH_MAX = 4
// Fields that differ in every task would make the table grow as their square.
const FIELDS_MAX = 1000
const FIXED = ["status", "device", "output", "error", "task_id"]
const TOKEN = /"(?:[^"\\]|\\.)*"|NaN|-?Infinity|-?\d[\d.eE+-]*/g

// Parses JSON, and keeps numbers as they were written, behind a NUL: a seed of 64 bits does not fit into a number here.
const exact = (json) => JSON.parse(json.replace(TOKEN, (token) => (token[0] === '"' ? token : `"\\u0000${token}"`)))
const isObject = (value) => value !== null && typeof value === "object" && !Array.isArray(value)

function text(value) {
  if (typeof value === "string") return value.replace(/^\0/, "")
  return value === null || value === undefined ? "" : JSON.stringify(value).replace(/"\\u0000([\w.+-]+)"/g, "$1")
}

const flatten = (object, prefix = "", depth = 0) =>
  Object.entries(object).flatMap(([name, value]) =>
    depth < DEPTH_MAX && isObject(value) && Object.keys(value).length
      ? flatten(value, `${prefix}${name}.`, depth + 1)
      : [[prefix + name, text(value)]],
  )

// The text before a JSON object that is the whole output or its last line, and the fields of that object.
function split(output) {
  for (const at of [0, output.lastIndexOf("\n{")]) {
    try {
      const rest = output.slice(at).trim()
      const fields = at >= 0 && rest.startsWith("{") ? flatten(exact(rest)) : []
      if (fields.length) return [output.slice(0, at), fields]
    } catch {
      // It is ordinary text.
    }
  }
  return [output, []]
}

async function given(id, signal) {
  if (isTemplatesOnly()) return {}
  const { extra, payload } = exact(await (await ask("GET", `/v1/tasks/${id}?live=false`, undefined, { signal })).text())
  const named = extra?.metadata?.parameters
  const pairs = isObject(named) ? Object.entries(named) : Array.isArray(named) && named.every(Array.isArray) && named
  if (pairs) return { parameters: pairs.map((pair) => pair.map(text)) }
  return Array.isArray(payload?.argv) ? { argv: payload.argv.map(text) } : { input: text(payload) }
}

async function left(id, isWhole, signal) {
  const json = await (await ask("GET", `/v1/tasks/${id}/result`, undefined, { signal })).text()
  const ended = JSON.parse(json)
  const { result, error, stdout, stderr, cut } = ended
  const isCommand = ended.task_type === "command" || result?.return_code !== undefined
  let output = isCommand ? (stdout ?? "") : text(exact(json).result)
  const rest = isWhole && result?.stdout_blob
  if (rest) output = await (await ask("GET", `/v1/blobs/${rest}`, undefined, { signal })).text()
  const notes = [
    error && [error.class, error.message, stderr?.trim().split("\n").pop().slice(0, 200)].filter(Boolean).join(": "),
    cut?.includes("stdout") && !rest && `the output is cut; all of it: rc-node result ${id}`,
    ended.stdout_base64 && `the output is not UTF-8 text; its bytes: rc-node result ${id}`,
  ]
  return { output: output.replace(/[\r\n]+$/, ""), error: notes.filter(Boolean).join("\n"), files: filesOf(ended) }
}

// Adds parameters and results to the tasks of a batch. `known` has the rows of an earlier call, which are not read again.
export async function rowsOf(tasks, { known = [], isWhole, told, signal }) {
  const [rows, before] = [[], new Map(known.map((row) => [row.task_id, row]))]
  const read = async (task) => {
    const old = before.get(task.task_id)
    if (old?.status === task.status && old.device === task.device && !old.problem) return old
    const row = { ...task, error: task.error?.message, given: old?.given }
    try {
      row.given = row.given ?? (await given(task.task_id, signal))
      return ENDED.includes(task.status) ? { ...row, ...(await left(task.task_id, isWhole, signal)) } : row
    } catch (error) {
      if (!error.status) throw error
      return { ...row, error: error.message, problem: true }
    }
  }
  let next = 0
  const work = async () => {
    while (next < tasks.length) {
      const at = next++
      rows[at] = await read(tasks[at])
      told?.(next)
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, work))
  return rows
}

// Every task of a batch that a device lists.
export async function allTasks(id, signal) {
  const tasks = []
  for (let from = 0; ; from = tasks[tasks.length - 1].index + 1) {
    const page = await get(`/v1/batches/${id}?tasks=all&limit=10000&from=${from}`, signal)
    tasks.push(...(page.tasks ?? []))
    if (!page.more || !page.tasks?.length) return tasks
  }
}

// The names of the columns for parameters and for fields of outputs, and each row with its `cells` by column.
export function tabulate(rows) {
  const commands = rows.map((row) => row.given?.argv).filter(Boolean)
  // The words that all commands share say nothing about one.
  const isCommon = commands[0]?.map((word, at) => commands.every((argv) => argv[at] === word))
  const input = ({ argv, input } = {}) =>
    argv ? argv.filter((_, at) => !isCommon[at]).join(" ") || argv.join(" ") : input
  const own = rows.map((row) => [
    ...[
      ["name", row.name],
      ["input", input(row.given)],
    ].filter(([, value]) => value),
    ...(row.given?.parameters ?? []),
  ])
  let outputs = rows.map((row) => split(row.output ?? ""))
  const names = (lists) => [...new Set(lists.flatMap((pairs) => pairs.map(([name]) => name)))]
  if (names(outputs.map(([, fields]) => fields)).length > FIELDS_MAX)
    outputs = rows.map((row) => [row.output ?? "", []])
  const taken = new Set(FIXED)
  const headings = (lists, prefix) =>
    new Map(
      names(lists).map((name) => {
        let heading = name
        while (taken.has(heading)) heading = prefix + heading
        taken.add(heading)
        return [name, heading]
      }),
    )
  const [parameters, fields] = [
    headings(own, "parameter."),
    headings(
      outputs.map(([, fields]) => fields),
      "output.",
    ),
  ]
  const cells = (row, at) =>
    Object.assign(
      Object.create(null),
      Object.fromEntries([
        ...own[at].map(([name, value]) => [parameters.get(name), value]),
        ...outputs[at][1].map(([name, value]) => [fields.get(name), value]),
        ...FIXED.map((name) => [name, name === "output" ? outputs[at][0] : row[name]]),
      ]),
    )
  return {
    parameters: [...parameters.values()],
    fields: [...fields.values()],
    rows: rows.map((row, at) => ({ index: row.index, files: row.files ?? [], cells: cells(row, at) })),
  }
}
