// Line charts of the recorded metrics.

import { el, svg, seconds } from "./base.js"
import { t } from "./words.js"

const WIDTH = 240
const HEIGHT = 56

const show = (value, unit) => {
  if (value === undefined || value === null) return "–"
  if (unit === "s") return seconds(value)
  return `${Number(value.toFixed(value < 10 ? 1 : 0))}${unit === "%" || unit.startsWith("/") ? "" : " "}${t(unit)}`
}

// The parts of a line between unknown values, as points.
function lines(values, top) {
  const parts = [[]]
  values.forEach((value, at) => {
    if (value === null) {
      if (parts.at(-1).length) parts.push([])
      return
    }
    const x = values.length > 1 ? (at * WIDTH) / (values.length - 1) : 0
    parts.at(-1).push(`${x.toFixed(1)},${(HEIGHT - 2 - (value / top) * (HEIGHT - 6)).toFixed(1)}`)
  })
  // A line of one point would not be seen.
  return parts
    .filter((part) => part.length)
    .map((part) => (part.length > 1 ? part : [part[0], part[0].replace(/^[^,]*/, (x) => +x + 2)]))
}

export const newest = (measure) => measure?.values.findLast((value) => value !== null)

export function chart({ name, unit, values }, stepSeconds) {
  const known = values.filter((value) => value !== null)
  const most = Math.max(...known, 0)
  const top = unit === "%" ? 100 : most || 1
  const title = t(name)
  const says = known.length
    ? `${title}: ${t("now {0}, at most {1}", show(known.at(-1), unit), show(most, unit))}`
    : `${title}: ${t("unknown")}`
  const now = el("span", { class: "now" }, show(known.at(-1), unit))
  const marker = svg("line", { class: "marker", y1: 0, y2: HEIGHT })
  const picture = svg(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": says },
    lines(values, top).map((part) => [
      svg("polygon", {
        points: `${part[0].split(",")[0]},${HEIGHT} ${part.join(" ")} ${part.at(-1).split(",")[0]},${HEIGHT}`,
      }),
      svg("polyline", { points: part.join(" ") }),
    ]),
    marker,
  )
  picture.addEventListener("pointermove", (event) => {
    const box = picture.getBoundingClientRect()
    const at = Math.round(((event.clientX - box.left) / box.width) * (values.length - 1))
    if (!(at in values)) return
    const x = (at * WIDTH) / Math.max(1, values.length - 1)
    marker.setAttribute("x1", x)
    marker.setAttribute("x2", x)
    now.textContent = `${show(values[at], unit)} · ${t("{0} ago", seconds((values.length - 1 - at) * stepSeconds))}`
  })
  picture.addEventListener("pointerleave", () => {
    marker.removeAttribute("x1")
    marker.removeAttribute("x2")
    now.textContent = show(known.at(-1), unit)
  })
  return el("figure", { class: "chart" }, el("figcaption", {}, el("span", {}, title), now), picture)
}

export const figure = (label, value, unit) =>
  el("div", { class: "figure" }, el("dt", {}, t(label)), el("dd", {}, show(value, unit)))
