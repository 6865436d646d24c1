// One task: its command and why it failed or waits, then its output as it comes, its result and its attempts.

import {
  ENDED,
  ago,
  ask,
  button,
  changer,
  el,
  facts,
  fill,
  get,
  go,
  heading,
  lines,
  link,
  part,
  place,
  quoted,
  size,
  state,
  table,
  took,
  visible,
  prose,
} from "./base.js"
import { asZip, save } from "./downloads.js"
import { backToForm } from "./form.js"
import { t } from "./words.js"

// More than anybody reads; the command line shows all.
const OUTPUT_MAX = 200000
const ROWS_MAX = 500
const LAST_LINES = 6
const PICTURE = /\.(png|jpe?g|gif|webp|avif|bmp)$/i
const PICTURE_BYTES_MAX = 20e6
// How pictures begin, in base64.
const MAGIC = { iVBORw0KGgo: "png", "/9j/": "jpeg", R0lGOD: "gif", UklGR: "webp" }

function timeline(task) {
  const begin = Date.parse(task.submitted_at)
  const end = Math.max(begin + 1, ...task.attempts.map((attempt) => Date.parse(attempt.finished_at ?? new Date())))
  return el(
    "ol",
    { class: "timeline" },
    task.attempts.map((attempt) => {
      const from = Date.parse(attempt.started_at ?? task.submitted_at)
      const bar = el("span", { class: `bar ${attempt.outcome}`, "aria-hidden": "true" })
      bar.style.setProperty("--from", Math.max(0, (100 * (from - begin)) / (end - begin)))
      bar.style.setProperty(
        "--size",
        Math.max(1, (100 * (Date.parse(attempt.finished_at ?? new Date()) - from)) / (end - begin)),
      )
      return el(
        "li",
        {},
        el("span", {}, `${attempt.attempt}. ${attempt.device}`),
        bar,
        el(
          "span",
          {},
          `${attempt.cause?.text ?? t(attempt.outcome)} · `,
          took(attempt.started_at, attempt.finished_at),
        ),
      )
    }),
  )
}

// Why the task is where it is, in one sentence.
function reason({ task, placement, chosen, runner_up: next, rows }) {
  const score = (name) => rows.find((row) => row.device === name)?.score.toFixed(2)
  if (placement)
    return t(
      "{0} chose {1} for attempt {2}, with a score of {3}.",
      placement.guardian,
      placement.device,
      placement.attempt,
      placement.score.toFixed(2),
    )
  if (chosen)
    return next
      ? t("{0} comes first, with a score of {1}; then {2}, with {3}.", chosen, score(chosen), next, score(next))
      : t("Only {0} can run it now.", chosen)
  return task.cause?.text ?? t("No device can run it now.")
}

const why = (explained) =>
  el(
    "details",
    {},
    el("summary", {}, prose(reason(explained))),
    table(
      [
        [t("Device"), (device) => [device.device, device.chosen && " ✓"]],
        [
          t("Fits"),
          (device) => [
            device.unmet.length ? prose(device.causes.map((cause) => cause.text).join("; ")) : t("yes"),
            device.fetch && `; ${device.fetch.text}`,
          ],
        ],
        [t("Score"), (device) => device.score.toFixed(2)],
        [t("Slots"), (device) => `${device.active_tasks} / ${device.max_concurrent_tasks}`],
      ],
      explained.rows,
    ),
  )

// A list of objects becomes a table, a text stays as it is, all else is JSON.
function value(result) {
  const isRow = (row) => row && typeof row === "object" && !Array.isArray(row)
  if (Array.isArray(result) && result.length && result.every(isRow)) {
    const names = [...new Set(result.slice(0, ROWS_MAX).flatMap(Object.keys))].slice(0, 30)
    const cell = (value) => (typeof value === "string" ? value : JSON.stringify(value))
    // The index keeps equal rows apart.
    return table(
      names.map((name) => [name, ([, row]) => cell(row[name])]),
      [...result.slice(0, ROWS_MAX).entries()],
    )
  }
  return el(
    "pre",
    { tabindex: 0 },
    visible(typeof result === "string" ? result : JSON.stringify(result, null, 2)).slice(0, OUTPUT_MAX),
  )
}

export const download = ({ path, blob }) =>
  el("a", { href: `/v1/blobs/${part(blob)}`, download: path.split("/").pop() }, path)

export const isPicture = ({ path, bytes }) => PICTURE.test(path) && bytes < PICTURE_BYTES_MAX

// A file of a result, with its picture if it is one.
export const preview = (file) =>
  el(
    "li",
    {},
    isPicture(file) && el("img", { src: `/v1/blobs/${part(file.blob)}`, alt: file.path, loading: "lazy" }),
    download(file),
    el("small", {}, ` ${size(file.bytes)}`),
  )

// The files that a task has left, with its output if that was too long for the result.
export const filesOf = ({ result }) =>
  [
    ...(Array.isArray(result?.files) ? result.files : []),
    result?.files_archive && { ...result.files_archive, path: "files.tar" },
    ...["stdout", "stderr"].map((name) => ({ path: `${name}.txt`, blob: result?.[`${name}_blob`] })),
  ].filter((file) => file?.blob && file.path)

function outcome(result) {
  const [inner, files] = [result.result, filesOf(result)]
  const isCommand = inner?.return_code !== undefined
  const picture = Object.entries(MAGIC).find(([begin]) => result.stdout_base64?.startsWith(begin))
  const whole = new Blob([JSON.stringify(result, null, 2)], { type: "application/json" })
  const saveAll = async () => save(`${result.task_id}.zip`, await asZip([{ index: 0, files }]))
  return [
    files.length > 1 && button(t("Download files"), saveAll, { class: "main" }),
    el("ul", { class: files.length > 1 ? "files previews" : "files" }, files.map(preview)),
    picture &&
      el(
        "p",
        { class: "files" },
        el("img", { src: `data:image/${picture[1]};base64,${result.stdout_base64}`, alt: t("Output") }),
      ),
    // `python_eval` repeats the expression beside its value.
    !isCommand && inner !== null && value(inner.expression ? inner.result : inner),
    el(
      "p",
      {},
      el("a", { href: URL.createObjectURL(whole), download: `${result.task_id}.json` }, t("Download the result")),
    ),
  ]
}

// Writes the output into `output` until the task ends. Resolves then.
async function follow(id, output, signal) {
  const response = await ask("GET", `/v1/tasks/${part(id)}/logs?follow=true`, undefined, {
    signal,
    headers: { Accept: "application/jsonl" },
  })
  const write = (line) => {
    const isLow = output.scrollHeight - output.scrollTop - output.clientHeight < 40
    if (line.event === "output")
      output.append(el("span", { class: line.stream }, visible(line.text ?? atob(line.base64 ?? ""))))
    else if (line.event === "over")
      output.append(
        el("span", { class: "note" }, `\n— ${t("attempt {0} ended on {1}", line.attempt, line.device)} —\n`),
      )
    else if (line.event === "missing")
      output.append(el("span", { class: "note" }, `\n— ${t("{0} are missing", size(line.bytes))} —\n`))
    while (output.textContent.length > OUTPUT_MAX && output.childNodes.length > 1) output.firstChild.remove()
    if (isLow) output.scrollTop = output.scrollHeight
  }
  await lines(response, write)
}

// The client has replaced `local` in `with` by the id of its offer.
const asTyped = (json) => json.replace(/"local-view:\w+:[0-9a-f]{32}:[0-9a-f]{32}"/g, '"local"')

const commandOf = ({ payload, extra }) => {
  // The script that `map` has written stays in the payload.
  if (payload?.command && typeof extra?.labels?.map === "string") return extra.labels.map.replace(/ #\w+$/, "")
  const line = Array.isArray(payload?.argv)
    ? payload.argv.map(String).map(quoted).join(" ")
    : (payload?.command ?? payload?.expression)
  return typeof line === "string" ? line : undefined
}

// The cause of a failure. An exit code says little, so the last lines of output follow it.
export function failure({ error, status, device }, result, name) {
  const said = visible(result?.stderr?.trim() || result?.stdout?.trim() || "")
  return el(
    "section",
    { class: "alert bad" },
    el("h2", {}, status === "timeout" ? t("Timed out") : t("Failed"), name && [" · ", name], device && ` · ${device}`),
    el("p", {}, prose(error.message)),
    said && el("pre", { tabindex: 0 }, said.split("\n").slice(-LAST_LINES).join("\n").slice(-2000)),
  )
}

export function task(body, query, signal) {
  let id = part(query.id ?? "last")
  const [head, command, cause, about, attempts, explained, result, payload] = Array.from({ length: 8 }, () => el("div"))
  const output = el("pre", { tabindex: 0, class: "output", "aria-label": t("Output") })
  const written = el("section", { hidden: true }, el("h2", {}, t("Output")), output)
  body.append(head, command, cause, about, written, result, attempts, explained, payload)
  const begin = (now) => {
    // `last` and names may mean another task later.
    id = now.task_id
    follow(id, output, signal)
      .catch(() => undefined)
      .finally(() => !signal.aborted && document.dispatchEvent(new Event("changed")))
    const line = commandOf(now)
    fill(
      command,
      line &&
        el("pre", { tabindex: 0, class: "command", "aria-label": t("Command") }, visible(line).slice(0, OUTPUT_MAX)),
    )
    fill(
      payload,
      el(
        "details",
        {},
        el("summary", {}, t("Payload")),
        el("pre", { tabindex: 0 }, visible(asTyped(JSON.stringify(now.payload, null, 2) ?? "")).slice(0, OUTPUT_MAX)),
      ),
    )
  }
  const retry = async () => {
    await ask("POST", `/v1/tasks/${id}/retry`)
    go({ view: "task", id })
  }
  let shown, target
  const update = async () => {
    // A name may find a newer task each time.
    if (target?.task_id !== id) target = await get(`/v1/targets/${id}`, signal)
    if (target.job) return location.replace(place({ view: "batch", id: target.job.batch_id }))
    const now = await get(`/v1/tasks/${id}`, signal)
    if (!payload.firstChild) begin(now)
    const isOver = ENDED.includes(now.status)
    const job = target.part_of
    // Only the `exec` or `map` that has waited for such a task writes its files.
    const isAttended = now.extra?.keep_files === false
    const last = now.attempts[now.attempts.length - 1]
    fill(
      head,
      heading(
        "h1",
        [now.extra?.name ?? (now.task_type === "command" ? t("Command") : now.task_type), " ", state(now.status)],
        isOver
          ? now.status !== "completed" && !isAttended && changer(t("Retry"), retry)
          : changer(t("Cancel"), () => ask("DELETE", `/v1/tasks/${id}`), { class: "danger" }),
      ),
    )
    fill(
      about,
      facts([
        [t("Progress"), !isOver && now.progress && `${now.progress} % ${now.progress_text ?? ""}`],
        [t("Device"), now.device && link({ view: "device", id: now.device_id }, now.device)],
        [t("Took"), last?.started_at && took(last.started_at, last.finished_at)],
        [t("Submitted"), [ago(now.submitted_at), ` · ${t("by {0}", now.submitter ?? now.acceptor ?? "–")}`]],
        [t("Job"), job && link({ view: "batch", id: job }, job.slice(0, 10))],
        ["ID", now.task_id],
      ]),
    )
    fill(attempts, last && [el("h2", {}, t("Attempts")), timeline(now)])
    written.hidden = isOver && !output.textContent
    if (!isOver) fill(cause, now.cause && el("p", { class: "alert" }, prose(now.cause.text)))
    if (shown === now.status) return
    const hasFailed = now.error && now.status !== "cancelled"
    if (isOver) fill(cause, hasFailed ? failure(now) : now.cause && el("p", { class: "alert" }, prose(now.cause.text)))
    const ended = isOver && (await get(`/v1/tasks/${id}/result`, signal))
    if (ended && hasFailed) fill(cause, backToForm(id), failure(now, ended))
    fill(result, ended && [el("h2", {}, t("Result")), outcome(ended)])
    fill(explained, why(await get(`/v1/tasks/${id}/explain`, signal)))
    shown = now.status
  }
  return { title: t("Task"), update }
}
