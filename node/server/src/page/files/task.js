// One task: why it is where it is, its attempts, its output as it comes, and its result.

import { ago, ask, button, el, fill, get, link, part, size, state, took, visible } from "./base.js"
import { t } from "./words.js"

const ENDED = ["completed", "failed", "timeout", "cancelled"]
// More than anybody reads; the command line shows all.
const OUTPUT_MAX = 200000
const ROWS_MAX = 500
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

function why(explained) {
  const row = (device) =>
    el(
      "tr",
      {},
      el("th", { scope: "row" }, device.device, device.chosen && ` ✓`),
      el(
        "td",
        { "data-label": t("Fits") },
        device.unmet.length ? device.causes.map((cause) => cause.text).join("; ") : t("yes"),
        device.fetch && `; ${device.fetch.text}`,
      ),
      el("td", { "data-label": t("Score") }, device.score.toFixed(2)),
      el("td", { "data-label": t("Slots") }, `${device.active_tasks} / ${device.max_concurrent_tasks}`),
    )
  return el(
    "details",
    {},
    el("summary", {}, reason(explained)),
    el(
      "table",
      {},
      el(
        "thead",
        {},
        el(
          "tr",
          {},
          ["Device", "Fits", "Score", "Slots"].map((head) => el("th", { scope: "col" }, t(head))),
        ),
      ),
      el("tbody", {}, explained.rows.map(row)),
    ),
  )
}

// A list of objects becomes a table, a text stays as it is, all else is JSON.
function value(result) {
  const isRow = (row) => row && typeof row === "object" && !Array.isArray(row)
  if (Array.isArray(result) && result.length && result.every(isRow)) {
    const names = [...new Set(result.slice(0, ROWS_MAX).flatMap(Object.keys))].slice(0, 30)
    const cell = (row, name) =>
      el(
        "td",
        { "data-label": name },
        row[name] === undefined ? "" : typeof row[name] === "string" ? row[name] : JSON.stringify(row[name]),
      )
    return el(
      "table",
      {},
      el(
        "thead",
        {},
        el(
          "tr",
          {},
          names.map((name) => el("th", { scope: "col" }, name)),
        ),
      ),
      el(
        "tbody",
        {},
        result.slice(0, ROWS_MAX).map((row) =>
          el(
            "tr",
            {},
            names.map((name) => cell(row, name)),
          ),
        ),
      ),
    )
  }
  return el(
    "pre",
    { tabindex: 0 },
    visible(typeof result === "string" ? result : JSON.stringify(result, null, 2)).slice(0, OUTPUT_MAX),
  )
}

function file({ path, blob, bytes }) {
  const address = `/v1/blobs/${part(blob)}`
  const isPicture = PICTURE.test(path) && bytes < PICTURE_BYTES_MAX
  return el(
    "li",
    {},
    el("a", { href: address, download: path.split("/").pop() }, path),
    ` ${size(bytes)}`,
    isPicture && el("img", { src: address, alt: path, loading: "lazy" }),
  )
}

function outcome(result) {
  const inner = result.result
  const files = [
    ...(inner?.files ?? []),
    inner?.files_archive && { ...inner.files_archive, path: "files.tar" },
    ...["stdout", "stderr"]
      .filter((name) => inner?.[`${name}_blob`])
      .map((name) => ({ path: `${name}.txt`, blob: inner[`${name}_blob`] })),
  ].filter(Boolean)
  const isCommand = inner?.return_code !== undefined
  const picture = Object.entries(MAGIC).find(([begin]) => result.stdout_base64?.startsWith(begin))
  const whole = new Blob([JSON.stringify(result, null, 2)], { type: "application/json" })
  return [
    result.error && el("p", { class: "why" }, `${t(result.error.class)}: ${result.error.message}`),
    files.length > 0 && el("ul", { class: "files" }, files.map(file)),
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
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ""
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
  for (;;) {
    const { done, value: text } = await reader.read()
    if (done) return
    const parts = (rest + text).split("\n")
    rest = parts.pop()
    for (const line of parts.filter(Boolean)) write(JSON.parse(line))
  }
}

export function task(body, query, signal) {
  const id = query.id ?? "last"
  const [head, attempts, explained, result] = [el("div"), el("section"), el("section"), el("section")]
  const output = el("pre", { tabindex: 0, class: "output", "aria-label": t("Output") })
  const written = el("section", {}, el("h2", {}, t("Output")), output)
  body.append(head, explained, attempts, written, result)
  let isShown = false,
    whyShown = ""
  follow(id, output, signal)
    .catch(() => undefined)
    .finally(() => !signal.aborted && document.dispatchEvent(new Event("changed")))
  const update = async () => {
    const now = await get(`/v1/tasks/${part(id)}`, signal)
    const isOver = ENDED.includes(now.status)
    const extra = now.extra ?? {}
    fill(
      head,
      el("h1", {}, extra.name ?? now.task_type ?? now.task_id),
      el("p", {}, state(now.status), now.progress ? ` ${now.progress} % ${now.progress_text ?? ""}` : ""),
      now.cause && el("p", { class: "why" }, now.cause.text),
      el(
        "p",
        { class: "small" },
        `${now.task_type} · ${now.task_id} · `,
        ago(now.submitted_at),
        ` · ${t("by {0}", now.submitter ?? now.acceptor ?? "–")}`,
        now.batch && [" · ", link({ view: "batch", id: now.batch.batch_id }, t("batch"))],
      ),
      el(
        "p",
        { class: "buttons" },
        isOver
          ? now.status !== "completed" &&
              button(t("Retry"), async () => {
                await ask("POST", `/v1/tasks/${part(now.task_id)}/retry`)
                isShown = false
              })
          : button(t("Cancel"), () => ask("DELETE", `/v1/tasks/${part(now.task_id)}`), { class: "danger" }),
      ),
      el(
        "details",
        {},
        el("summary", {}, t("Payload")),
        el("pre", { tabindex: 0 }, visible(JSON.stringify(now.payload, null, 2) ?? "").slice(0, OUTPUT_MAX)),
      ),
    )
    fill(attempts, now.attempts.length > 0 && [el("h2", {}, t("Attempts")), timeline(now)])
    if (whyShown !== now.status) {
      whyShown = now.status
      fill(explained, why(await get(`/v1/tasks/${part(id)}/explain`, signal)))
    }
    if (isOver && !isShown) {
      isShown = true
      fill(result, el("h2", {}, t("Result")), outcome(await get(`/v1/tasks/${part(id)}/result`, signal)))
    }
    written.hidden = isOver && !output.textContent
  }
  return { title: t("Task"), update }
}
