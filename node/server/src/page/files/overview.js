// The metrics that people look at most, the devices, the newest tasks, and an hour of everything.

import { el, fill, get, keep, link, metrics } from "./base.js"
import { chart, figure, newest } from "./charts.js"
import { card, shown } from "./devices.js"
import { list } from "./tasks.js"
import { t } from "./words.js"

// Above the rest, with their lines.
const FIRST = ["cpu", "memory", "response", "errors"]
const GROUPS = { application: "Tasks", network: "Network", storage: "Storage", device: "This device" }
const DEVICES_MAX = 12
const TASKS_MAX = 8
// What somebody may want to do something about comes first. Devices that only begin or end work keep their places.
const RANKS = { suspect: 1, paused: 1, draining: 1, dead: 3 }

export function overview(body, query, signal) {
  const period = query.period === "24h" ? "24h" : "1h"
  const numbers = el("dl", { class: "figures" })
  const first = el("div", { class: "charts" })
  const devices = el("ul", { class: "cards" })
  const all = el("p")
  const [table, show] = list()
  const none = el("p", {}, t("No tasks yet."), " ", link({ view: "submit" }, t("Submit one")))
  const charts = el("div")
  const choice = (value, label) =>
    el("a", { href: `/?period=${value}`, "aria-current": value === period && "true" }, t(label))
  body.append(
    el("h1", { class: "quiet" }, t("Overview")),
    numbers,
    first,
    el("section", {}, el("h2", {}, t("Devices")), devices, all),
    el("section", {}, el("h2", {}, t("Newest tasks")), table, none),
    el(
      "section",
      {},
      el(
        "h2",
        {},
        t("Metrics of this device"),
        " ",
        el("span", { class: "choice" }, choice("1h", "one hour"), choice("24h", "one day")),
      ),
      charts,
    ),
  )
  let drawn
  const draw = (series) => {
    if (drawn === series) return
    drawn = series
    const known = series.series.filter((measure) => measure.values.some((value) => value !== null))
    const of = (name) => series.series.find((measure) => measure.name === name)
    const line = (measure) => chart(measure, series.step_seconds)
    fill(
      numbers,
      figure("queue", newest(of("queue")), "tasks"),
      figure("ended", newest(of("ended")), "tasks/min"),
      figure("delay", newest(of("delay")), "s"),
      figure("errors", newest(of("errors")), "%"),
    )
    fill(
      first,
      FIRST.map(of)
        .filter((measure) => known.includes(measure))
        .map(line),
    )
    fill(
      charts,
      Object.entries(GROUPS).map(([group, label]) => {
        const own = known.filter((measure) => measure.group === group && !FIRST.includes(measure.name))
        return (
          own.length > 0 && el("section", {}, el("h3", {}, t(label)), el("div", { class: "charts" }, own.map(line)))
        )
      }),
      !series.to && el("p", {}, t("The first metrics come half a minute after the node's start.")),
    )
  }
  const update = async () => {
    const [series, peers, tasks] = await Promise.all([
      metrics(period, signal),
      get("/v1/peers", signal),
      get(`/v1/tasks?limit=${TASKS_MAX}`, signal),
    ])
    draw(series)
    const rank = (peer) => (peer.me ? 0 : (RANKS[peer.state] ?? 2))
    keep(
      devices,
      peers
        .toSorted((a, b) => rank(a) - rank(b))
        .slice(0, DEVICES_MAX)
        .map(shown),
      (device) => card(device),
    )
    fill(all, peers.length > DEVICES_MAX && link({ view: "devices" }, t("All {0} devices", peers.length)))
    show(tasks)
    table.hidden = !tasks.length
    none.hidden = tasks.length > 0
  }
  return { title: t("Overview"), update, rows: () => TASKS_MAX }
}
