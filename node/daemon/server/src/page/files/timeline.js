// The timeline of a job: a lane for each device, and a sentence about what limits the job.

import { el, place, seconds, state, svg } from "./base.js"
import { t } from "./words.js"

const WIDTH = 1000
const ROWS_MAX = 12

const phaseNames = () => ({
  run: t("run"),
  transfer: t("transfer"),
  install: t("installation"),
  suspended: t("suspended"),
  again: t("repeated"),
  failure: t("failed or lost"),
})

const total = (items, of) => items.reduce((sum, item) => sum + of(item), 0)
const percent = (share) => Math.round(100 * share)

function phaseOf({ state, repeated }) {
  if (state === "fetching") return "transfer"
  if (["failed", "lost"].includes(state)) return "failure"
  return repeated || state === "stopped" ? "again" : "run"
}

// The phases of a lane, in rows where none overlap. An attempt of a sample is as long as all that it stands for.
function spansOf({ attempts, installations }, beginMs) {
  const spans = installations.map(([from, to], row) => ({ phase: "install", from: Math.max(from, beginMs), to, row }))
  const ends = spans.map((span) => span.to)
  for (const attempt of attempts) {
    let from = attempt.from_ms - attempt.fetch_ms
    let row = ends.findIndex((end) => end <= from)
    if (row < 0) row = ends.length < ROWS_MAX ? ends.length : ends.indexOf(Math.min(...ends))

    const run = Math.max(1, attempt.to_ms - attempt.from_ms)
    for (const [phase, ms] of [
      ["transfer", attempt.fetch_ms],
      [phaseOf(attempt), run],
      ["transfer", attempt.store_ms],
    ]) {
      if (ms) spans.push({ phase, from, to: from + ms * attempt.weight, row, attempt, ms })
      from += ms * attempt.weight
    }
    for (const pause of attempt.suspensions ?? []) {
      spans.push({ phase: "suspended", from: pause.from_ms, to: pause.to_ms, row, attempt, why: pause.why })
    }
    ends[row] = from
  }
  return { spans, rows: Math.max(1, ends.length) }
}

function limitText(limit) {
  if (!limit) return t("No device has begun yet.")
  const { code, percent: n, device } = limit
  if (code === "transfers") return t("Transfers limit this job: they take {0} % of the devices' time.", n)
  if (code === "software") return t("Installing software takes {0} % of the devices' time.", n)
  if (code === "failures") return t("Failed attempts take {0} % of the devices' time.", n)
  if (code === "last_device") return t("For the last {0} % of the time, only {1} worked.", n, device)
  if (code === "jobs") return t("--jobs limits this job: the devices have more slots.")
  if (code === "memory") return t("Memory limits this job: the devices have more slots.")
  if (code === "tasks") return t("The tasks themselves limit this job: they take {0} % of the devices' time.", n)
  return t("For {0} % of the time, no task of this job ran.", n)
}

function picture({ spans, rows }, beginMs, length) {
  const names = phaseNames()
  const box = ({ phase, from, to, row, attempt, why, ms = to - from }) => {
    const width = Math.max(phase === "failure" ? 5 : 0.3, (WIDTH * (to - from)) / length)
    const x = Math.min(WIDTH - Math.min(5, width), (WIDTH * (from - beginMs)) / length)
    const tip = [attempt?.name, names[phase], why, attempt?.state !== "lost" && seconds(ms / 1000)]
      .filter(Boolean)
      .join(" · ")
    // A failure differs in shape, too.
    const [y, height] = phase === "failure" ? [row, 1] : [row + 0.12, 0.76]
    const rect = svg(
      "rect",
      { class: phase, x, y, width: width > 6 ? width - 1 : width, height },
      svg("title", {}, tip),
    )
    return attempt ? svg("a", { href: place({ view: "task", id: attempt.task_id }), tabindex: -1 }, rect) : rect
  }
  const layer = (span) => ["again", "failure", "suspended"].indexOf(span.phase)
  return svg(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${rows}`, height: 28 + 6 * rows, preserveAspectRatio: "none", "aria-hidden": "true" },
    [...spans].sort((a, b) => layer(a) - layer(b)).map(box),
  )
}

export function timeline({ from_ms: beginMs, to_ms: endMs, lanes: found, limit, waits }) {
  const length = Math.max(1, endMs - beginMs)
  const lanes = found.map((lane) => ({ ...lane, ...spansOf(lane, beginMs) }))
  const idle = lanes.filter((lane) => !lane.spans.length).map((lane) => lane.device)
  const isSample = lanes.some((lane) => lane.attempts.some((attempt) => attempt.weight > 1))
  const count = (lane, word) => total(lane.attempts, (attempt) => (attempt.state === word ? attempt.weight : 0))
  const completed = total(lanes, (lane) => count(lane, "completed"))

  const summary = (lane) => [
    completed > 0 && t("{0} % of the tasks done", percent(count(lane, "completed") / completed)),
    count(lane, "failed") > 0 && t("{0} failed", count(lane, "failed")),
    count(lane, "lost") > 0 && t("{0} lost", count(lane, "lost")),
  ]
  const row = (lane) =>
    el(
      "li",
      {},
      el(
        "div",
        {},
        el("b", {}, lane.device),
        " ",
        lane.offline && state("dead"),
        " ",
        el("small", {}, summary(lane).filter(Boolean).join(" · ")),
      ),
      picture(lane, beginMs, length),
    )
  return el(
    "figure",
    { class: "card lanes" },
    waits && el("p", {}, t("It waits: {0}", waits)),
    el("p", {}, limitText(limit)),
    el("ul", {}, lanes.filter((lane) => lane.spans.length).map(row)),
    el(
      "div",
      { class: "times" },
      [0, 0.5, 1].map((part) => el("span", {}, seconds((part * length) / 1000))),
    ),
    el(
      "figcaption",
      {},
      Object.entries(phaseNames()).map(([phase, name]) => el("span", {}, el("i", { class: phase }), name)),
      idle.length > 0 && el("p", {}, t("No part in this job: {0}", idle.join(", "))),
      isSample && el("p", {}, t("This is a sample: one bar stands for several tasks.")),
    ),
  )
}
