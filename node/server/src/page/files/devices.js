// The devices as cards, with their load and what their owners may order.

import { ask, button, el, fill, get, keep, metrics, part, search, state } from "./base.js"
import { chart } from "./charts.js"
import { t } from "./words.js"

const percent = (value) => (value === null || value === undefined ? undefined : `${Math.round(value)} %`)

function facts(peer) {
  const memory = peer.memory_total_gb ? 100 * (1 - peer.memory_available_gb / peer.memory_total_gb) : undefined
  const battery =
    peer.battery_level === null
      ? undefined
      : `${percent(peer.battery_level)}${peer.charging ? ` ${t("charging")}` : ""}`
  const rows = {
    tasks: peer.max_concurrent_tasks && `${peer.active_tasks} / ${peer.max_concurrent_tasks}`,
    speed: peer.speed,
    cpu: percent(peer.cpu_usage),
    memory: percent(memory),
    battery: battery,
    temperature: peer.temperature_c === null ? undefined : `${Math.round(peer.temperature_c)} °C`,
  }
  return Object.entries(rows).filter(([, value]) => value)
}

// What a card shows of a device. Of the rest, much changes all the time.
export const shown = (peer) => ({
  id: peer.id,
  name: peer.distinct_name ?? peer.name,
  me: peer.me,
  state: peer.state,
  blocked: peer.blocked,
  kind: [peer.platform, peer.arch, peer.version && `· rc-node ${peer.version}`].filter(Boolean).join(" "),
  facts: facts(peer),
  types: peer.task_types,
  why: (peer.blocked_causes ?? []).map((cause) => cause.text).join("; "),
})

// A device; `more` has what only its own page shows.
export const card = (device, ...more) =>
  el(
    "li",
    { class: "card device" },
    el("h3", {}, device.name, device.me && el("small", {}, ` ${t("this device")}`)),
    el("p", {}, state(device.state), " ", el("small", {}, device.kind)),
    device.why && el("p", { class: "why" }, t("takes no work: {0}", device.why)),
    el(
      "dl",
      {},
      device.facts.map(([name, value]) => el("div", {}, el("dt", {}, t(name)), el("dd", {}, value))),
    ),
    ...more,
  )

export function devices(body, query, signal) {
  const cards = el("ul", { class: "cards large" })
  const rules = el("section", { class: "card" })
  const [filter, fits] = search(query, () => linesOf && show(linesOf))
  body.append(el("h1", {}, t("Devices")), filter, cards, rules)
  let peers = []
  let lines, linesOf, removing
  // The lines of a device are drawn once for each set of metrics.
  const draw = (id, series) => {
    if (linesOf !== series) [lines, linesOf] = [new Map(), series]
    const line = (name, values) =>
      values?.some((value) => value !== null) && chart({ name, unit: "%", values }, series.step_seconds)
    const load = series.devices.find((device) => device.device_id === id)
    if (!lines.has(id)) lines.set(id, [line("cpu", load?.cpu_usage), line("memory", load?.memory_usage)])
    return lines.get(id)
  }
  const show = (series) => {
    keep(
      cards,
      peers
        .map(shown)
        .filter(fits)
        .map((device) => ({ ...device, to: series.to })),
      (device) => {
        const own = (label, word) =>
          button(t(label), () => ask("POST", `/v1/peers/${part(device.id)}/${word}`), {
            "data-key": `${word}${device.id}`,
            "aria-label": `${t(label)}: ${device.name}`,
          })
        const is = (word) => device.blocked.includes(word) || device.state === word
        // Two steps, because it cannot be undone.
        const removal = el(
          "details",
          { open: removing === device.id, ontoggle: ({ target }) => (removing = target.open && device.id) },
          el("summary", { "data-key": `remove${device.id}` }, t("Remove")),
          el("p", { class: "small" }, t("For a device that never comes back. Tasks that only it has are lost.")),
          own("Remove for good", "forget"),
        )
        return card(
          device,
          draw(device.id, series),
          el("p", { class: "small" }, t("runs: {0}", device.types.join(", ") || "–")),
          device.state === "dead"
            ? removal
            : el(
                "p",
                { class: "buttons" },
                is("paused") ? own("Resume", "resume") : own("Pause", "pause"),
                is("draining") ? own("Take work again", "undrain") : own("Drain", "drain"),
              ),
        )
      },
    )
  }
  const update = async () => {
    const [found, series, policy] = await Promise.all([
      get("/v1/peers", signal),
      metrics("1h", signal),
      get("/v1/policy", signal).catch(() => undefined),
    ])
    peers = found
    filter.hidden = peers.length < 8 && !filter.value
    show(series)
    // Nobody loses what they are typing.
    if (policy && !(document.activeElement.tagName === "INPUT" && rules.contains(document.activeElement)))
      fill(rules, el("h2", {}, t("Owner's limits of this device")), limits(policy))
  }
  return { title: t("Devices"), update }
}

// One field for each limit that is set, and one for a new one.
function limits(policy) {
  const save = (name, input) => () => ask("PATCH", "/v1/policy", { [name()]: input.value.trim() || null })
  const row = (limit) => {
    const input = el("input", { value: limit.value, "aria-label": limit.name, "data-key": limit.name })
    return el(
      "p",
      { class: "limit" },
      el("code", {}, limit.name),
      input,
      button(
        t("Save"),
        save(() => limit.name, input),
        { "data-key": `save ${limit.name}` },
      ),
    )
  }
  const name = el("input", { placeholder: "battery.min", "aria-label": t("name"), "data-key": "new name" })
  const value = el("input", { placeholder: "30", "aria-label": t("value"), "data-key": "new value" })
  return [
    policy.limits.map(row),
    el(
      "p",
      { class: "limit" },
      name,
      value,
      button(
        t("Add"),
        save(() => name.value.trim(), value),
      ),
    ),
    el(
      "p",
      { class: "small" },
      t("An empty value restores the default, `off` removes the limit. `rc-node help owner-policy` explains them."),
    ),
  ]
}
