// Finds what needs attention. A trouble has a title, a cause, advice, and buttons or links that act on it.

import { ago, between, button, el, get, link, order, part, prose, quoted, recent, size } from "./base.js"
import { t } from "./words.js"

const DAY_SECONDS = 86400
// Failed jobs with a line of their own; each costs a request.
const JOBS_MAX = 10
const DISMISSED_MAX = 200
// The node keeps this much of a disk free.
const SPARE_BYTES = 256 * 2 ** 20

// The same limits as for notifications.
export const isFull = (store) => store.used - store.prunable > 0.9 * store.max_bytes
const isDiskFull = (store) => (store.disk_free_bytes ?? Infinity) + store.prunable < SPARE_BYTES

function about({ name, command, task_type: type }) {
  const text = name ?? command ?? type ?? "?"
  return text.length > 50 ? `${text.slice(0, 49)}…` : text
}

function groups(items, key) {
  const found = new Map()
  for (const item of items) found.get(key(item))?.push(item) ?? found.set(key(item), [item])
  return [...found.values()]
}

const toTask = (id) => [t("Open the task"), { view: "task", id }]
const toBatch = (id) => [t("Open the batch"), { view: "batch", id }]
const toDevice = (id) => [t("Open the device"), { view: "device", id }]

export const runCause = (detail) => detail.replace(/^a run failed: (task_error: )?/, "")

function ofSchedule({ name, trouble, last }) {
  const { kind, detail, task_id: task, batch_id: batch } = trouble
  const run = [t("Run now"), name, "POST", `/v1/schedules/${part(name)}/run`]
  const words = {
    late: [t("The schedule {0} is late", name), t("See what its run waits for, or cancel that run.")],
    missed: [t("The schedule {0} has missed a run", name), t("Run it now, and keep a device on at its times.")],
  }
  const [title, advice] = words[kind] ?? [
    t("The schedule {0} has failed", name),
    t("Read its output, mend the cause, and run it again."),
  ]
  const to = task ? toTask(task) : batch ? toBatch(batch) : [t("Schedules"), { view: "schedules" }]
  return {
    bad: kind === "failed",
    title,
    at: trouble.due_at ?? last?.at,
    cause: [trouble.device, runCause(detail)].filter(Boolean).join(": "),
    advice,
    to,
    act: kind !== "late" && run,
  }
}

// A program that keeps crashing is "starting" much of the time.
const isDown = ({ status, replicas, ready_replicas: ready }) =>
  ["failing", "waiting"].includes(status) || ready < (status === "updating" ? 1 : replicas)

const ofService = ({ name, status, detail, replicas, ready_replicas: ready, tasks }) => ({
  bad: !ready,
  title: ready
    ? t("The service {0} has {1} of {2} replicas", name, ready, replicas)
    : t("The service {0} is down", name),
  cause: detail,
  advice:
    status === "failing"
      ? t("Read its output, mend the cause, and restart it.")
      : ["waiting", "partial"].includes(status)
        ? t("Switch on a device that can run it and has `--allow serve`.")
        : t("It is starting. If that takes long, read its output."),
  to: tasks.length
    ? toTask((tasks.find((replica) => replica.state !== "ready") ?? tasks[0]).task_id)
    : [t("Services"), { view: "services" }],
  act: status === "failing" && [t("Restart"), name, "POST", `/v1/services/${part(name)}/restart`],
})

function ofDevice(peer) {
  const [name, to] = [peer.distinct_name ?? peer.name, toDevice(peer.id)]
  const disk = peer.blocked_causes?.find((cause) => cause.code === "disk_unhealthy")
  // Guests come and go.
  if (peer.state === "dead")
    return (
      peer.membership !== "submit-only" && {
        key: `${peer.id} ${peer.incarnation}`,
        title: t("{0} is offline", name),
        advice: t("Switch it on, and check its network. If it is gone for good, remove it."),
        to,
      }
    )
  const doctor = t("Run `rc-node doctor` on it.")
  return [
    disk && { bad: true, title: t("The disk of {0} takes no new records", name), cause: disk.text, advice: doctor, to },
    peer.twins && { bad: true, title: t("{0} has a duplicate identity", name), advice: doctor, to },
    peer.membership === "waiting" && {
      title: t("{0} waits for approval", name),
      advice: t("If it is yours, run `rc-node peers approve {0}`.", quoted(name)),
      to,
    },
  ]
}

const ofStore = (store) => ({
  title: isFull(store) ? t("The store of {0} is full", store.device) : t("The disk of {0} is full", store.device),
  cause: isFull(store)
    ? t("{0} of {1}", size(store.used), size(store.max_bytes))
    : t("{0} free", size(store.disk_free_bytes)),
  advice: isFull(store)
    ? t("Remove results that you no longer need, or raise `--blobs-max-bytes`.")
    : t("Remove results that you no longer need, or other files on that disk."),
  to: toDevice(store.device_id),
})

const ofTarget = ({ name, error }) => ({
  title: t("Notifications do not reach {0}", name),
  cause: error,
  advice: t("Check its address with `rc-node notify test`."),
})

const isStuck = (task) =>
  task.reason === "NoEligibleDevice" || ["software_unavailable", "stranded"].includes(task.cause?.code)

const ofStuck = ([task, ...others]) => ({
  key: `waits ${task.task_id}`,
  title: others.length ? t("No device can run {0} tasks", others.length + 1) : t("No device can run {0}", about(task)),
  at: task.submitted_at,
  cause: task.cause?.text ?? task.detail,
  advice: t("Switch on or add a device that fits, or cancel the task."),
  to: toTask(task.task_id),
})

const ofCheckpoint = (task) => ({
  title: t("The checkpoints of {0} fail", about(task)),
  cause: task.checkpoint.problem,
  advice: t("Mend the cause; until then, the task loses its progress if its device stops."),
  to: toTask(task.task_id),
})

// The tasks that failed within a day. Only a list that is full of them is asked for again in full.
async function failedTasks(ask) {
  const isFresh = (task) => between(task.finished_at ?? task.submitted_at) < DAY_SECONDS
  const list = async (status) => {
    const few = await ask(`/v1/tasks?status=${status}&limit=20`)
    if (few.length < 20 || !few.some(isFresh)) return few
    const all = await ask(`/v1/tasks?status=${status}&limit=1000`, true)
    return [...few, ...all.filter((task) => !few.some(({ task_id: id }) => id === task.task_id))]
  }
  return (await Promise.all(["failed", "timeout"].map(list))).flat().filter(isFresh)
}

// A task's batch and labels never change.
const details = new Map()

// One trouble for each batch, `map` or single task. Schedules report their runs themselves, and know of later ones.
async function failedJobs(tasks, ask, signal) {
  const all = groups(tasks, (task) => task.trace_id)
  const key = ([task]) => `${task.task_id} ${task.finished_at}`
  const withJob = async (group) => {
    const id = group[0].task_id
    if (!details.has(id)) {
      const { batch, extra, idempotency_key: given } = await get(`/v1/tasks/${id}?live=false`, signal)
      details.set(id, { batch: batch?.batch_id, map: extra?.labels?.map, isRun: given?.startsWith("schedule/") })
    }
    return { ...details.get(id), id, group }
  }
  const jobs = (await Promise.all(all.slice(0, JOBS_MAX).map(withJob))).filter((job) => !job.isRun)
  const describe = async (parts) => {
    const [{ batch, id }, failed] = [parts[0], parts.flatMap((job) => job.group)]
    const task = failed.find((task) => task.error?.class !== "dependency_failed") ?? failed[0]
    const cause = [task.device, task.error?.message].filter(Boolean).join(": ")
    const common = {
      bad: true,
      key: key(failed),
      at: task.finished_at,
      cause,
      advice: t("Read its output, mend the cause, and retry."),
    }
    if (batch) {
      const whole = await ask(`/v1/batches/${batch}?tasks=none`)
      const name = about({ name: whole.name ?? whole.description ?? batch.slice(0, 10) })
      const act = [t("Retry"), name, "POST", `/v1/batches/${batch}/retry-failed`]
      return {
        ...common,
        title: t("{0}: {1} of {2} tasks have failed", name, Math.max(whole.failed, failed.length), whole.total),
        to: toBatch(batch),
        act,
      }
    }
    if (failed.length > 1)
      return {
        ...common,
        title: t("{0} and {1} more tasks have failed", about(task), failed.length - 1),
        to: [t("Tasks"), { view: "tasks", status: task.status }],
      }
    return {
      ...common,
      title: t("{0} has failed", about(task)),
      to: toTask(id),
      act: [t("Retry"), about(task), "POST", `/v1/tasks/${id}/retry`],
    }
  }
  const rest = all.slice(JOBS_MAX).flat()
  return [
    await Promise.all(groups(jobs, (job) => job.batch ?? job.map ?? job.id).map(describe)),
    rest.length > 0 && {
      bad: true,
      key: key(rest),
      title: t("{0} more tasks have failed", rest.length),
      advice: t("Look through the list."),
      to: [t("Tasks"), { view: "tasks", status: rest[0].status }],
    },
  ]
}

// All troubles, the worst first. The checks ask every device several questions, so the answers may be many times
// `pauseMs` old, unless something has just gone wrong.
export async function troubles({ peers, running, pauseMs, isUrgent }, signal) {
  const ask = (path, isCostly) => recent(path, pauseMs * (isCostly ? 30 : isUrgent ? 0 : 12), signal)
  const [schedules, services] = [ask("/v1/schedules"), ask("/v1/services")]
  // Only tasks with an idempotency key, such as runs and replicas, have no time in their id.
  const notOf = async (owners, tasks) => {
    const [named, all] = await Promise.all([owners, tasks])
    return all.filter((task) => !task.task_id.startsWith("0000000000") || !named.some(({ name }) => name === task.name))
  }
  const checks = [
    [t("Schedules"), schedules.then((all) => all.filter((one) => one.trouble).map(ofSchedule))],
    [t("Services"), services.then((all) => all.filter(isDown).map(ofService))],
    [t("Failed tasks"), notOf(schedules, failedTasks(ask)).then((tasks) => failedJobs(tasks, ask, signal))],
    [
      t("Waiting tasks"),
      notOf(services, ask("/v1/tasks?status=pending&limit=1000")).then((all) =>
        groups(all.filter(isStuck), (task) => task.cause?.text)
          .slice(0, JOBS_MAX)
          .map(ofStuck),
      ),
    ],
    [
      t("Stored data"),
      ask("/v1/stores?limit=0", true).then(({ devices }) =>
        devices.filter((store) => isFull(store) || isDiskFull(store)).map(ofStore),
      ),
    ],
    [t("Notifications"), ask("/v1/notify/targets").then((all) => all.filter((target) => target.error).map(ofTarget))],
  ]
  // A check that fails must not pass for "all right". A guest may not ask for notifications.
  const unknown = (what) => (error) => {
    if (!error.status || error.status === 401) throw error
    return (
      error.status !== 403 && {
        title: t("Could not be checked: {0}", what),
        cause: error.message,
        advice: t("Run `rc-node doctor` on this device."),
      }
    )
  }
  const found = await Promise.all(checks.map(([what, check]) => check.catch(unknown(what))))
  const all = [found, peers.map(ofDevice), running.filter((task) => task.checkpoint?.problem).map(ofCheckpoint)]
  return all
    .flat(Infinity)
    .filter(Boolean)
    .sort((a, b) => Boolean(b.bad) - Boolean(a.bad))
}

// The keys of the troubles that this browser no longer shows.
export const dismissed = () => JSON.parse(localStorage.getItem("dismissed") ?? "[]")
export const dismiss = (keys) => localStorage.setItem("dismissed", JSON.stringify(keys.slice(-DISMISSED_MAX)))

export const troubleRow = ({ bad, key, title, at, cause, advice, to, act }) =>
  el(
    "li",
    { class: bad ? "trouble bad" : "trouble" },
    el(
      "div",
      {},
      el("h2", {}, title),
      (cause || at) && el("p", { class: "cause" }, cause, cause && at && " · ", at && ago(at)),
      el("p", { class: "small" }, prose(advice)),
    ),
    el(
      "div",
      { class: "buttons" },
      to && link(to[1], to[0]),
      act && order(...act),
      key && button(t("Dismiss"), () => dismiss([...dismissed(), key]), { "aria-label": `${t("Dismiss")}: ${title}` }),
    ),
  )
