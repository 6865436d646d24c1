// Shows what the node says needs attention: a title, a cause, advice, and buttons or links that act on it.

import { ago, button, el, get, link, order, part, prose, quoted, recent, visible } from "./base.js"
import { attachAdvice } from "./jobs.js"
import { t } from "./words.js"

const DISMISSED_MAX = 200
const NEARBY_MAX = 5
const OUTPUT_LINES = 3
const SEVERITIES = ["failure", "warning", "note"]

export const runCause = (detail) => detail.replace(/^a run failed: (task_error: )?/, "")

function ofService({ name, count, total }) {
  if (!count) return t("The service {0} is down", name)
  if (count < total) return t("The service {0} has {1} of {2} replicas", name, count, total)
  return t("The service {0} cannot be updated", name)
}

function ofFailed({ name, count, total, severity }) {
  if (severity === "note") return t("{0} has failed, and is being retried", name)
  if (total) return t("{0}: {1} of {2} tasks have failed", name, count, total)
  return count > 1 ? t("{0} and {1} more tasks have failed", name, count - 1) : t("{0} has failed", name)
}

function retry({ name, count, task_id: task, batch_id: batch, no_retry: isFutile }) {
  if (isFutile) return
  if (batch) return [t("Retry"), name, "POST", `/v1/batches/${batch}/retry-failed`]
  return count === 1 && [t("Retry"), name, "POST", `/v1/tasks/${task}/retry`]
}

// Offers to continue an unavailable volume on another device, and says first what that sets aside.
export const takeover = ({ name, at, remedy_device: device }) =>
  el(
    "details",
    { class: "removal" },
    el("summary", {}, t("Continue {0} on {1}", name, device)),
    el(
      "p",
      { class: "small" },
      t("Last snapshot:"),
      " ",
      ago(at),
      ". ",
      t(
        "All that was written since is set aside as a snapshot when the volume's device returns. Check first that the device is off, and not only out of reach.",
      ),
    ),
    order(t("Continue from the snapshot"), name, "POST", `/v1/volumes/${part(name)}/move`, { device, force: true }),
  )

// The title and the advice in the page's language, and the button that may mend it.
function words(trouble) {
  const { kind, name, count } = trouble
  const run = [t("Run now"), name, "POST", `/v1/schedules/${part(name)}/run`]
  const restart = [t("Restart"), name, "POST", `/v1/services/${part(name)}/restart`]
  const doctor = t("Run `rc-node doctor` on it.")
  const all = {
    run_failed: [t("The schedule {0} has failed", name), t("Read its output, mend the cause, and run it again."), run],
    run_late: [t("The schedule {0} is late", name), t("See what its run waits for, or cancel that run.")],
    run_missed: [
      t("The schedule {0} has missed a run", name),
      t("Run it now, and keep a device on at its times."),
      run,
    ],
    service_failing: [t("The service {0} fails", name), t("Read its output, mend the cause, and restart it."), restart],
    service_waiting: [ofService(trouble), t("See what it waits for. It needs a device that fits and allows `serve`.")],
    service_starting: [ofService(trouble), t("It is starting. If that takes long, read its output.")],
    update_withdrawn: [t("The service {0} runs its earlier revision", name), t("Mend the cause, and add it again.")],
    files_without_volume: [
      t("The service {0} has files outside of a volume", name),
      t("To keep its files, add it with `--volume NAME:DIR`."),
    ],
    definition_outdated: [trouble.title, trouble.advice],
    volume_unavailable: [
      t("The volume {0} is not available", name),
      trouble.remedy_device ? t("Bring its device back, or continue elsewhere.") : trouble.advice,
    ],
    volume_uncopied: [
      t("The volume {0} has no recent second copy", name),
      t("Start another device, or free some space."),
    ],
    volume_cannot_fail_over: [
      t("The volume {0} has no device to fail over to", name),
      t("Start a device of its architecture that can run its command."),
    ],
    volume_set_aside: [
      t("Writes to the volume {0} were set aside", name),
      t("`rc-node volume get {0} DIR --snapshot {1}` fetches them.", quoted(name), count),
    ],
    task_failed: [
      ofFailed(trouble),
      trouble.no_retry ? trouble.advice : t("Read its output, mend the cause, and retry."),
      retry(trouble),
    ],
    results_waiting: [t("The results of {0} are not written yet", name), ""],
    task_stuck: [
      count > 1 ? t("No device can run {0} tasks", count) : t("No device can run {0}", name),
      t("Switch on or add a device that fits, or cancel the task."),
    ],
    checkpoint_failed: [
      t("The checkpoints of {0} fail", name),
      t("Mend the cause; until then, the task loses its progress if its device stops."),
    ],
    store_full: [
      t("The store of {0} is full", name),
      t("Remove results that you no longer need, or raise `blobs_max_bytes`."),
    ],
    disk_full: [
      t("The disk of {0} is full", name),
      t("Remove results that you no longer need, or other files on that disk."),
    ],
    target_failing: [t("Notifications do not reach {0}", name), t("Check its address with `rc-node notify test`.")],
    device_offline: [
      t("{0} is offline", name),
      t("Switch it on, and check its network. If it is gone for good, remove it."),
    ],
    disk_unhealthy: [t("The disk of {0} takes no new records", name), doctor],
    duplicate_identity: [t("{0} has a duplicate identity", name), doctor],
    awaits_approval: [
      t("{0} waits for approval", name),
      t("If it is yours, run `rc-node peers approve {0}`.", quoted(name)),
    ],
  }
  return all[kind] ?? [t("Could not be checked: {0}", name), t("Run `rc-node doctor` on this device.")]
}

function destination({ topic, count, task_id: task, batch_id: batch, device_id: device }) {
  if (topic === "volumes") return [t("Volumes"), { view: "services" }]
  if (batch) return [t("Open the job"), { view: "batch", id: batch }]
  if (topic === "tasks" && count > 1) return [t("Tasks"), { view: "tasks" }]
  if (task) return [t("Open the task"), { view: "task", id: task }]
  if (device) return [t("Open the device"), { view: "device", id: device }]
  return { schedules: [t("Schedules"), { view: "schedules" }], services: [t("Services"), { view: "services" }] }[topic]
}

function shown(trouble) {
  const [title, advice, act] = words(trouble)
  const { severity, key, at, cause = "", output, effects = [], attach_line: line, remedy_device: device } = trouble
  return {
    bad: severity === "failure",
    key,
    at,
    title,
    advice,
    act,
    cause: effects.length ? "" : runCause(cause),
    effects: effects.map((effect) => [destination(effect)[1], words(effect)[0]]),
    output: output?.split("\n").slice(-OUTPUT_LINES).join("\n"),
    attach: line && !advice.includes(line) && [line, device],
    volumes: [trouble, ...effects].filter((one) => one.kind === "volume_unavailable" && one.remedy_device),
    to: destination(trouble),
  }
}

// All troubles, the worst first. The node asks every device several questions for most topics, so their answers may be
// many times `pauseMs` old, unless something has just gone wrong.
export async function troubles({ pauseMs, isUrgent }, signal) {
  const ask = (topics, pauses, more = "") =>
    recent(`/v1/troubles?topics=${topics}${more}`, pauseMs * pauses, signal).catch((error) => {
      if (!error.status || error.status === 401) throw error
      // A check that fails must not pass for "all right".
      return [{ kind: "unchecked", severity: "note", name: topics, cause: error.message }]
    })
  const asked = [
    ask("schedules,services,volumes,tasks,notifications,devices", isUrgent ? 0 : 12, "&grouped=true"),
    ask("stores", 30),
  ]
  const rank = ({ severity }) => SEVERITIES.indexOf(severity)
  return (await Promise.all(asked))
    .flat()
    .sort((a, b) => rank(a) - rank(b))
    .map(shown)
}

// A row for a device that is alone although other nodes are nearby.
export async function strangers({ members }, signal) {
  const { nodes } = members > 1 ? { nodes: [] } : await get("/v1/nearby", signal)
  const row = {
    key: "alone",
    title: t("This device is alone in its cluster"),
    cause: t("Nodes nearby: {0}", nodes.slice(0, NEARBY_MAX).join(", ")),
    advice: t("To join one, get three words from `rc-node invite` there, and run `rc-node join WORDS` here."),
    to: [t("Add a device"), { view: "invite" }],
  }
  return nodes.length ? [row] : []
}

// The keys of the troubles that this browser no longer shows.
export const dismissed = () => JSON.parse(localStorage.getItem("dismissed") ?? "[]")
export const dismiss = (keys) => localStorage.setItem("dismissed", JSON.stringify(keys.slice(-DISMISSED_MAX)))

export const troubleRow = ({
  bad,
  key,
  title,
  at,
  cause,
  advice,
  to,
  act,
  effects = [],
  output,
  attach,
  volumes = [],
}) =>
  el(
    "li",
    { class: bad ? "trouble bad" : "trouble" },
    el(
      "div",
      {},
      el("h2", {}, title),
      (cause || at) && el("p", { class: "cause" }, prose(cause), cause && at && " · ", at && ago(at)),
      effects.length > 0 &&
        el(
          "ul",
          { class: "effects" },
          effects.map((effect) => el("li", {}, link(...effect))),
        ),
      output && el("pre", {}, visible(output)),
      el("p", { class: "small" }, prose(advice), " ", attach && attachAdvice(...attach)),
      volumes.map(takeover),
    ),
    el(
      "div",
      { class: "buttons" },
      to && link(to[1], to[0]),
      act && order(...act),
      key && button(t("Dismiss"), () => dismiss([...dismissed(), key]), { "aria-label": `${t("Dismiss")}: ${title}` }),
    ),
  )
