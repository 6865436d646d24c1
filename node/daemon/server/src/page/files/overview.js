// Answers "is everything all right?": what needs attention, what runs now, the devices, and then charts.

import { dismiss, dismissed, strangers, troubleRow, troubles } from "./attention.js"
import { ENDED, button, el, empty, fill, get, heading, keep, link, metrics } from "./base.js"
import { chart } from "./charts.js"
import { card, shown } from "./devices.js"
import { list } from "./tasks.js"
import { t } from "./words.js"

// The other charts are folded away.
const FIRST = ["running", "queue", "ended", "cpu"]
const DEVICES_MAX = 12
const TASKS_MAX = 8
const NEWEST_MAX = 5
// What somebody may want to do something about comes first. Devices that only begin or end work keep their places.
const RANKS = { suspect: 1, paused: 1, draining: 1, dead: 3 }

// The verdict with the troubles, and the function that shows them.
function attention() {
  const [title, summary] = [el("h1", {}, t("Checking…")), el("p")]
  const [verdict, rows] = [el("div", { class: "verdict" }, title, summary), el("ul")]
  const show = (found, status) => {
    const hidden = dismissed()
    const open = found.filter((trouble) => !hidden.includes(trouble.key))
    verdict.className = `verdict ${open.some((trouble) => trouble.bad) ? "bad" : open.length ? "warn" : "good"}`
    const calm = found.length ? t("Nothing new needs attention") : t("Everything is all right")
    fill(
      title,
      open.length > 1
        ? t("{0} things need attention", open.length)
        : open.length
          ? t("One thing needs attention")
          : calm,
    )
    fill(
      summary,
      t("{0} of {1} devices are online.", status.peers_up, status.members),
      " ",
      !found.length && t("No job has failed in the last 24 hours."),
      open.length < found.length && button(t("Show {0} dismissed", found.length - open.length), () => dismiss([])),
    )
    keep(rows, open, troubleRow)
  }
  return [el("section", { class: "attention" }, verdict, rows), show]
}

// The charts of this device, and the function that draws them.
function charts(period) {
  const [first, others] = [el("div", { class: "charts" }), el("div", { class: "charts" })]
  let drawn
  const all = () =>
    fill(others, more.open && drawn.series.filter(({ name }) => !FIRST.includes(name)).map((one) => chart(one, drawn)))
  const more = el("details", { hidden: true, ontoggle: all }, el("summary", {}, t("All charts")), others)
  const choice = (value, label) =>
    el("a", { href: `/?period=${value}`, "aria-current": value === period && "true" }, label)
  const draw = (series) => {
    if (drawn === series) return
    drawn = series
    more.hidden = !series.to
    fill(
      first,
      series.to
        ? FIRST.map((name) =>
            chart(
              series.series.find((one) => one.name === name),
              series,
            ),
          )
        : empty(t("The node has not run long enough for these charts.")),
    )
    all()
  }
  return [
    el(
      "section",
      {},
      heading("h2", t("Metrics of this device"), choice("1h", t("one hour")), choice("24h", t("one day"))),
      first,
      more,
    ),
    draw,
  ]
}

export function overview(body, query, signal) {
  const period = query.period === "24h" ? "24h" : "1h"
  const [[top, judge], [bottom, draw]] = [attention(), charts(period)]
  const [running, ended, devices] = [list(), list(), el("ul", { class: "cards" })]
  const [rest, all] = [el("div"), el("div")]
  const lately = el("details", { hidden: true }, el("summary", {}, t("Ended lately")), ended)
  body.append(
    top,
    el("section", {}, heading("h2", t("Running now"), link({ view: "tasks" }, t("All tasks"))), running, rest, lately),
    el("section", {}, heading("h2", t("Devices"), link({ view: "invite" }, t("Add a device"))), devices, all),
    bottom,
  )
  let rows = 0,
    before
  const update = async (pauseMs) => {
    const paths = ["cluster", "peers", "tasks?status=running&limit=1000", `tasks?limit=${NEWEST_MAX}`]
    const [series, status, peers, now, newest] = await Promise.all([
      metrics(period, signal),
      ...paths.map((path) => get(`/v1/${path}`, signal)),
    ])
    // The node reads all open tasks to find those that run.
    rows = 25 + Math.min(1000, status.tasks_open)
    running.show(now.slice(0, TASKS_MAX))
    const waiting =
      Object.values(status.queue).some((queue) => queue.tasks) ||
      newest.some((task) => ["pending", "queued"].includes(task.status))
    fill(
      rest,
      !now.length && empty(waiting ? t("Nothing runs now, but tasks wait.") : t("Nothing runs now.")),
      now.length > TASKS_MAX &&
        el("p", {}, link({ view: "tasks", status: "running" }, t("All {0} running tasks", now.length))),
    )
    ended.show(newest.filter((task) => ENDED.includes(task.status)))
    lately.hidden = ended.hidden
    const rank = (peer) => (peer.me ? 0 : (RANKS[peer.state] ?? 2))
    keep(
      devices,
      [...peers]
        .sort((a, b) => rank(a) - rank(b))
        .slice(0, DEVICES_MAX)
        .map(shown),
      (device) => card(device),
    )
    fill(all, peers.length > DEVICES_MAX && el("p", {}, link({ view: "devices" }, t("All {0} devices", peers.length))))
    draw(series)
    const signs = String([status.peers_up, newest.filter((task) => task.error).map((task) => task.finished_at)])
    const isUrgent = signs !== before
    // A longer pause pays for the checks.
    if (isUrgent && before) rows += 100
    judge((await Promise.all([troubles({ pauseMs, isUrgent }, signal), strangers(status, signal)])).flat(), status)
    before = signs
  }
  return { title: t("Overview"), update, rows: () => rows }
}
