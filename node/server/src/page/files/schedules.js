// The schedules: when each is due next, and how its latest run went.

import { ago, ask, button, el, fill, get, keep, link, part, search, state } from "./base.js"
import { t } from "./words.js"

const SHOWN = 5

export function schedules(body, query, signal) {
  const cards = el("ul", { class: "cards large" })
  const none = el("p")
  let found = []
  const show = () => keep(cards, found.filter(fits), card)
  const [filter, fits] = search(query, show)
  body.append(el("h1", {}, t("Schedules")), filter, cards, none)
  const time = (at) =>
    el("time", { datetime: at }, new Date(at).toLocaleString([], { dateStyle: "medium", timeStyle: "short" }))
  const run = ({ status, task_id: task, batch_id: batch, at, detail, cause }) => [
    task || batch
      ? link(task ? { view: "task", id: task } : { view: "batch", id: batch }, state(status))
      : state(status),
    " ",
    ago(at),
    detail && el("small", {}, ` ${cause?.text ?? detail}`),
  ]
  const card = (schedule) => {
    const order = (label, method, path = "") =>
      button(t(label), () => ask(method, `/v1/schedules/${part(schedule.name)}${path}`), {
        "data-key": `${label} ${schedule.name}`,
        "aria-label": `${t(label)}: ${schedule.name}`,
        class: method === "DELETE" && "danger",
      })
    return el(
      "li",
      { class: "card" },
      el("h2", {}, schedule.name),
      el("p", {}, el("code", {}, schedule.when), el("small", {}, ` ${schedule.zone}`)),
      el("p", { class: "small" }, schedule.runs),
      schedule.paused
        ? el("p", {}, state("paused"))
        : el(
            "ul",
            { "aria-label": t("Next") },
            schedule.next.slice(0, SHOWN).map((at) => el("li", {}, time(at))),
          ),
      schedule.trouble && el("p", { class: "failed" }, schedule.trouble.detail),
      schedule.last && el("p", {}, t("Latest run"), ": ", run(schedule.last)),
      el(
        "p",
        { class: "buttons" },
        order("Run now", "POST", "/run"),
        schedule.paused ? order("Resume", "POST", "/resume") : order("Pause", "POST", "/pause"),
        order("Remove", "DELETE"),
      ),
    )
  }
  const update = async () => {
    found = await get("/v1/schedules", signal)
    show()
    fill(none, !found.length && t("`rc-node schedule add` makes one."))
  }
  return { title: t("Schedules"), update, rows: () => 10 * found.length }
}
