// One device: its address, version, hardware, software and stored data, and the owner's rules if it is this one.

import {
  el,
  empty,
  facts,
  fill,
  get,
  heading,
  link,
  meter,
  metrics,
  prose,
  recent,
  removal,
  seconds,
  size,
  state,
  table,
} from "./base.js"
import { chart } from "./charts.js"
import { orders, shown, whyIdle } from "./devices.js"
import { rules } from "./rules.js"
import { t } from "./words.js"

const gib = (value) => size(value * 2 ** 30)

// The port of another device is left out: it may be that of an outgoing connection.
function address(multiaddr, hasPort) {
  const [, kind, host, , port] = multiaddr.split("/")
  return hasPort ? `${kind === "ip6" ? `[${host}]` : host}:${port}` : host
}

function identity(peer, status) {
  const outward = status.listening.filter((own) => !/^\/ip(4\/127\.|6\/::1\/)/.test(own))
  const addresses = peer.me
    ? (outward.length ? outward : status.listening).map((own) => address(own, true))
    : [peer.address && address(peer.address)]
  return facts([
    [t("Address"), addresses.join(", ") || t("not connected")],
    [t("Last heard"), peer.state === "dead" && peer.heard_ms_ago && t("{0} ago", seconds(peer.heard_ms_ago / 1000))],
    [t("Version"), peer.version && `rc-node ${peer.version}`],
    [t("System"), peer.os_version ?? peer.platform],
    [t("Role"), [...new Set([peer.role, peer.membership])].filter(Boolean).join(", ")],
    [t("Tags"), peer.tags.join(", ")],
    [t("Task types"), peer.task_types.join(", ")],
    [t("Sandbox level"), peer.sandbox_level?.toString()],
    ["ID", peer.id],
  ])
}

function hardware(peer) {
  const room = (free, total) => total && t("{0} free of {1}", gib(free), gib(total))
  return facts([
    [t("CPU"), peer.cpu_cores && [t("{0} cores", peer.cpu_cores), peer.arch].join(", ")],
    [t("Speed"), peer.speed && t("{0} (100 is ordinary)", peer.speed)],
    [t("Memory"), room(peer.memory_available_gb, peer.memory_total_gb)],
    [t("Disk"), room(peer.storage_available_gb, peer.storage_total_gb)],
    ["GPU", peer.gpu ? t("yes") : t("no")],
    [
      t("Battery"),
      Number.isFinite(peer.battery_level) &&
        `${Math.round(peer.battery_level)} % ${peer.charging ? t("charging") : ""}`,
    ],
    [t("Temperature"), Number.isFinite(peer.temperature_c) && `${Math.round(peer.temperature_c)} °C`],
    [t("Sensors"), peer.sensors.join(", ")],
    [t("Tasks"), peer.max_concurrent_tasks && t("{0} of {1}", peer.active_tasks, peer.max_concurrent_tasks)],
  ])
}

function installed(peer, name, { software }) {
  const here = software.flatMap((one) =>
    one.installed.filter(({ device }) => device === name).map(({ bytes }) => [one.with.join(" "), size(bytes)]),
  )
  if (here.length) return facts(here)
  if (peer.state === "dead") return empty(t("Unknown while the device does not answer."))
  return empty(
    peer.permissions.includes("software")
      ? t("Nothing is installed yet.")
      : t("Its owner has not allowed software (`rc-node allow software`)."),
  )
}

const blobs = () =>
  table([
    [
      t("Largest files"),
      (blob) =>
        blob.task_id
          ? link({ view: "task", id: blob.task_id }, blob.path ?? blob.task_id)
          : (blob.path ?? blob.blob.slice(0, 12)),
    ],
    [t("Size"), (blob) => size(blob.bytes)],
    [t("Kept as"), (blob) => t(blob.reason_text)],
    [
      t("Actions"),
      (blob) =>
        blob.reason === "result" &&
        blob.task_id &&
        removal(
          t("All files of its task are deleted, on every device."),
          blob.path ?? blob.task_id,
          "POST",
          "/v1/stores/remove",
          { ids: [blob.task_id] },
        ),
    ],
  ])

export function device(body, query, signal) {
  const [head, who, parts, software, usage, owner] = Array.from({ length: 6 }, () => el("div"))
  const [files, charts, buttons, [form, showRules]] = [blobs(), el("div", { class: "charts" }), orders(), rules()]
  const panel = (title, content) => el("section", { class: "card" }, el("h2", {}, title), content)
  body.append(
    head,
    el(
      "div",
      { class: "cards large" },
      panel(t("Device"), who),
      panel(t("Hardware"), [parts, el("h2", {}, t("Software")), software]),
    ),
    charts,
    el("section", {}, el("h2", {}, t("Stored data")), usage, files),
    el("section", {}, el("h2", {}, t("Owner's rules")), owner),
  )
  let drawn
  const update = async (pauseMs) => {
    const [peers, status, series] = await Promise.all([
      get("/v1/peers", signal),
      recent("/v1/cluster", 15000, signal),
      metrics("1h", signal),
    ])
    const peer = peers.find((peer) => (query.id ? [peer.id, peer.name].includes(query.id) : peer.me))
    if (!peer) return fill(body, el("h1", {}, t("Device")), empty(t("The cluster has no such device.")))
    const [device, isFirst] = [shown(peer), !head.firstChild]
    fill(head, heading("h1", [device.name, " ", state(peer.state)], buttons(device)), whyIdle(device))
    fill(who, identity(peer, status))
    fill(parts, hardware(peer))
    const load = series.devices.find((load) => load.device_id === peer.id)
    charts.hidden = peer.state === "dead"
    if (load && drawn !== series)
      fill(
        charts,
        ["cpu", "memory"].map((name) => chart({ name, unit: "%", values: load[`${name}_usage`] }, series)),
      )
    drawn = series
    if (peer.me) showRules(await get("/v1/policy", signal))
    if (isFirst)
      fill(
        owner,
        peer.me
          ? form
          : el(
              "p",
              { class: "empty" },
              prose(
                t(
                  "Only its owner sets them: with `rc-node policy set`, or on the page that `rc-node open` shows there.",
                ),
              ),
            ),
      )
    const [all, stores, full] = await Promise.all(
      ["software", "stores?limit=8", "troubles?topics=stores"].map((path) =>
        recent(`/v1/${path}`, 10 * pauseMs, signal),
      ),
    )
    fill(software, installed(peer, device.name, all))
    const store = stores.devices.find((store) => store.device_id === peer.id)
    fill(
      usage,
      store
        ? el(
            "p",
            { class: "usage" },
            meter(store.used / store.max_bytes, full.some((trouble) => trouble.device_id === peer.id) ? "failed" : ""),
            t("{0} of {1}; results take {2}.", size(store.used), size(store.max_bytes), size(store.results)),
          )
        : empty(t("Unknown while the device does not answer.")),
    )
    files.show(store?.blobs ?? [])
    if (isFirst && query.show === "rules") owner.parentNode.scrollIntoView()
  }
  return { title: t("Device"), update }
}
