// The cluster's services and volumes, its software, and the names of its secrets.

import { takeover } from "./attention.js"
import {
  ago,
  el,
  empty,
  facts,
  fill,
  get,
  keep,
  link,
  order,
  part,
  prose,
  quoted,
  removal,
  size,
  state,
  table,
  withBreakage,
} from "./base.js"
import { t } from "./words.js"

function service({
  name,
  status,
  command,
  detail,
  port,
  replicas,
  ready_replicas: ready,
  tasks,
  unsaved_file: unsaved,
}) {
  const path = `/v1/services/${part(name)}`
  const scale = (label, count) => order(label, name, "POST", `${path}/scale`, { replicas: count })
  const replica = (task) =>
    el(
      "li",
      {},
      link({ view: "task", id: task.task_id }, task.device ?? t("Output")),
      " ",
      state(task.state),
      task.restarts && el("small", {}, " ", t("restarted {0}", task.restarts)),
    )
  return el(
    "li",
    { class: "card" },
    el("h2", {}, name, " ", state(status)),
    el("pre", { tabindex: 0 }, command),
    detail && el("p", { class: status === "failing" ? "alert bad" : "alert" }, prose(detail)),
    unsaved && el("p", { class: "alert" }, prose(t("{0} goes at a restart. `--volume` keeps a directory.", unsaved))),
    facts([
      [t("Ready"), t("{0} of {1}", ready, replicas)],
      [t("Replicas"), tasks.length && el("ul", {}, tasks.map(replica))],
      [t("Port"), port],
      [t("Reach it with"), port && el("code", {}, `rc-node forward ${quoted(name)}`)],
    ]),
    el(
      "div",
      { class: "buttons" },
      tasks.some((task) => task.state !== "waiting") && order(t("Restart"), name, "POST", `${path}/restart`),
      scale(t("One more"), replicas + 1),
      replicas > 0 && scale(t("One fewer"), replicas - 1),
      removal(t("The service is stopped and deleted."), name, "DELETE", path),
    ),
  )
}

function volumeTable() {
  const remove = (warning, label, { name }, query = "") =>
    removal(warning, label, "DELETE", `/v1/volumes/${part(name)}${query}`)
  const setAside = (volume) =>
    volume.snapshots
      .filter((snapshot) => snapshot.set_aside)
      .map(({ number }) => [
        el("small", {}, t("Snapshot {0} was set aside", number)),
        remove(t("The writes that only it has are lost."), `${volume.name} ${number}`, volume, `?snapshot=${number}`),
      ])
  const elsewhere = ({ name, copies, successors, copied_at: at }) => {
    const device = successors.find((device) => copies.includes(device)) ?? successors[0]
    return device && copies.length > 0 && takeover({ name, at, remedy_device: device })
  }
  return table([
    [t("Name"), (volume) => volume.name],
    [t("State"), (volume) => [state(volume.status), volume.problem && el("small", {}, prose(volume.problem))]],
    [t("Device"), (volume) => volume.device],
    [t("Size"), (volume) => size(volume.bytes ?? 0)],
    [t("Copies"), (volume) => (volume.copied_at ? [volume.copies.join(", "), " · ", ago(volume.copied_at)] : "–")],
    [
      t("Actions"),
      (volume) => [
        ["offline", "unavailable"].includes(volume.status)
          ? elsewhere(volume)
          : !volume.used_by && remove(t("It is deleted with all its snapshots."), volume.name, volume),
        ...setAside(volume).flat(),
      ],
    ],
  ])
}

export function services(body, _query, signal) {
  const [cards, none, rows] = [el("ul", { class: "cards large" }), el("div"), volumeTable()]
  const title = el("h2", { hidden: true }, t("Volumes"))
  body.append(el("h1", {}, t("Services")), cards, none, title, rows)
  let found = []
  const update = async () => {
    found = await get("/v1/services", signal)
    keep(cards, found, service)
    fill(none, !found.length && empty(t("No services yet. `rc-node serve add` keeps a program running.")))

    // A guest is told of no volumes.
    const volumes = await get("/v1/volumes", signal).catch((error) =>
      error.status === 409 ? [] : Promise.reject(error),
    )
    title.hidden = !volumes.length
    rows.show(volumes)
  }
  return { title: t("Services"), update, rows: () => 10 * found.length }
}

// The versions of the requested packages, without those of their dependencies.
function versions({ with: wanted, platforms }) {
  const names = wanted.map((word) =>
    word
      .replace(/^(pip|apt|npm|program):/, "")
      .split(/(?!^)[^\w.+/-]/)[0]
      .toLowerCase(),
  )
  const packages = platforms
    .flatMap((platform) => platform.packages)
    .filter(({ name }) => names.includes(name.toLowerCase()))
  return [...new Set(packages.map(({ name, version }) => `${name} ${version}`))].join(", ")
}

export function software(body, _query, signal) {
  const name = (one) => one.with.join(" ")
  const rows = table([
    [t("Software"), (one) => [name(one), !one.current && el("small", {}, t("only for earlier tasks"))]],
    [
      t("Versions"),
      (one) => [
        versions(one),
        one.platforms.map(({ platform, unsolved }) => unsolved && el("small", {}, prose(`${platform}: ${unsolved}`))),
      ],
    ],
    [
      t("Installed on"),
      (one) => one.installed.map(({ device, bytes }) => `${device} (${size(bytes)})`).join(", ") || "–",
    ],
    [t("Chosen"), (one) => ago(one.resolved_at)],
    [
      t("Actions"),
      (one) =>
        el(
          "div",
          { class: "buttons" },
          one.current && order(t("Update"), name(one), "POST", `/v1/software/${one.id}/update`),
          withBreakage(removal(t("It is deleted from every device."), name(one), "DELETE", `/v1/software/${one.id}`), {
            software: name(one),
          }),
        ),
    ],
  ])
  const [busy, rest] = [el("div"), el("div")]
  body.append(el("h1", {}, t("Software")), busy, rows, rest)
  const update = async () => {
    const { software, activities, devices } = await get("/v1/software", signal)
    rows.show(software)
    fill(
      busy,
      activities.map((one) =>
        el("p", { class: one.failed ? "alert bad" : "alert" }, `${name(one)} · ${one.device}: `, prose(one.text)),
      ),
    )
    fill(
      rest,
      !software.length && empty(t("No software yet. `rc-node exec --with NAME` installs what a command needs.")),
      el(
        "p",
        { class: "small" },
        t("Online devices that allow software: {0}", devices.map(({ device }) => device).join(", ") || "–"),
      ),
    )
  }
  return { title: t("Software"), update, rows: () => 50 }
}

export function secrets(body, _query, signal) {
  const rows = table([
    [t("Name"), (secret) => el("code", {}, secret.name)],
    [t("Devices"), (secret) => secret.devices.join(", ")],
    [t("Not yet on"), (secret) => secret.pending.join(", ") || "–"],
    [t("Changed"), (secret) => [ago(secret.changed_at), ` · ${secret.changed_by}`]],
  ])
  body.append(
    el("h1", {}, t("Secrets")),
    rows,
    empty(t("Values are never shown. `rc-node secret set NAME --for DEVICE` stores one.")),
  )
  return { title: t("Secrets"), update: async () => rows.show(await get("/v1/secrets", signal)), rows: () => 50 }
}
