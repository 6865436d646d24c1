// Submits a template, a command with its files, or a task of any type.

import { ask, el, empty, fill, get, isTemplatesOnly, notice, part } from "./base.js"
import { dropCompletedDrafts, field, filePicker, hasDraft, runnable } from "./form.js"
import { t } from "./words.js"

// The fields of the built-in types, with an example. A type without any here gets JSON.
const FIELDS = {
  echo: { message: "hi" },
  sleep: { duration: 5 },
  python_eval: { expression: "2**32" },
  system_info: {},
  http_request: { url: "", method: "GET" },
  file_operation: { operation: "list", path: ".", content: "" },
}
const PRIORITIES = ["urgent", "high", "normal", "low", "background"]

const option = (value, label = value) => el("option", { value }, label)

// What every task may have, and the function that reads it.
function common(peers) {
  const name = el("input")
  const device = el(
    "select",
    {},
    option("", t("the best one")),
    peers.map((peer) => option(peer.id, peer.distinct_name ?? peer.name)),
  )
  const priority = el(
    "select",
    {},
    PRIORITIES.map((word) => option(word, t(word))),
  )
  priority.value = "normal"
  const timeout = el("input", { type: "number", min: 1 })
  const shown = el(
    "details",
    {},
    el("summary", {}, t("More")),
    field(t("Name"), name),
    field(t("Device"), device),
    field(t("Priority"), priority),
    field(t("At most, in seconds"), timeout),
  )
  return [
    shown,
    () => ({
      ...(name.value && { name: name.value }),
      priority: priority.value,
      requirements: {
        ...(device.value && { only_devices: [device.value] }),
        ...(timeout.value && { timeout_seconds: Number(timeout.value) }),
      },
    }),
  ]
}

function command(types, peers) {
  const line = el("textarea", {
    rows: 3,
    required: true,
    spellcheck: "false",
    autocapitalize: "off",
    placeholder: "magick {} -resize 800x small/{/}",
  })
  const software = el("input", {
    spellcheck: "false",
    autocapitalize: "off",
    placeholder: "imagemagick python=3.13 pip:pillow",
  })
  const out = el("input", { autocapitalize: "off", placeholder: t("all that it writes") })
  const [more, rest] = common(peers)
  const form = el("section", { class: "card drop" })
  fill(
    form,
    el("h2", {}, t("Command")),
    !types.includes("command") &&
      el("p", { class: "why" }, t("No device runs commands now. Owners allow them with rc-node allow command.")),
    field(t("Command line"), line),
    el("small", {}, t("With {}, it runs once for each file.")),
    field(t("Software to install"), software),
    filePicker("command", form, t("Choose files, or drop them here")),
    field(t("Files to bring back"), out),
    more,
  )
  return runnable("command", form, t("Run"), (files) => {
    const [wanted, packages] = [out, software].map((input) => input.value.trim().split(/\s+/).filter(Boolean))
    if (packages.length) notice(t("choosing the versions of {0}", packages.join(" ")))
    const payload = {
      command: line.value,
      ...(wanted.length && { out: wanted }),
      ...(packages.length && { with: packages }),
    }
    return ask("POST", "/v1/file-jobs", { task: { task_type: "command", payload, ...rest() }, files })
  })
}

function other(types, peers) {
  const type = el(
    "select",
    {},
    types.filter((name) => name !== "command").map((name) => option(name)),
  )
  const [more, rest] = common(peers)
  const fields = el("div")
  let read
  const choose = () => {
    const known = FIELDS[type.value]
    const inputs = Object.entries(known ?? {}).map(([name, value]) => [
      name,
      el("input", { value, type: typeof value === "number" ? "number" : "text", step: "any" }),
    ])
    const json = el("textarea", { rows: 4, spellcheck: "false" }, "{}")
    const set = () =>
      inputs
        .filter(([, input]) => input.value !== "")
        .map(([name, input]) => [name, input.type === "number" ? Number(input.value) : input.value])
    read = () => (known ? Object.fromEntries(set()) : JSON.parse(json.value || "{}"))
    fill(fields, known ? inputs.map(([name, input]) => field(name, input)) : field(t("Payload (JSON)"), json))
  }
  type.addEventListener("change", choose)
  choose()
  const form = el(
    "section",
    { class: "card" },
    el("h2", {}, t("Task of another type")),
    field(t("Type"), type),
    fields,
    more,
  )
  return runnable("other", form, t("Submit"), () =>
    ask("POST", "/v1/tasks", { task_type: type.value, payload: read(), ...rest() }),
  )
}

function template({ name, description, variables, takes_files: takesFiles }, _at, all) {
  // A draft fits only the variables that it was made for.
  const key = JSON.stringify([name, variables])
  const inputs = Object.entries(variables).map(([variable, value]) => [
    variable,
    el("input", {
      value: typeof value === "object" ? value && JSON.stringify(value) : `${value}`,
      required: value === null,
    }),
  ])
  const form = el("details", { class: "card template", open: hasDraft(key) || (isTemplatesOnly() && all.length === 1) })
  fill(
    form,
    el("summary", {}, el("b", {}, name), description && el("small", {}, description)),
    takesFiles && filePicker(key, form, t("Choose files, or drop them here")),
    inputs.map(([variable, input]) => field(variable, input)),
  )
  return runnable(key, form, t("Run"), (files) => {
    if (takesFiles && !files.length) throw new Error(t("Choose files first."))
    const changed = inputs.filter(([, input]) => input.value !== input.defaultValue)
    const set = Object.fromEntries(changed.map(([variable, input]) => [variable, input.value]))
    return ask("POST", `/v1/templates/${part(name)}/run`, { set, files })
  })
}

export function submit(body, _query, signal) {
  const [stored, forms] = [el("div"), el("div", { class: "forms" })]
  body.append(el("h1", {}, t("Submit")), el("h2", {}, t("Templates")), stored, forms)
  let isMade = false
  const update = async () => {
    // Nobody loses what they are typing.
    if (isMade) return
    const [templates, peers] = await Promise.all([
      get("/v1/templates", signal),
      !isTemplatesOnly() && get("/v1/peers", signal),
      dropCompletedDrafts(signal),
    ])
    isMade = true
    fill(stored, templates.length ? templates.map(template) : empty(t("`rc-node template add` stores a form here.")))
    if (!peers) return
    const types = [...new Set(peers.flatMap((peer) => peer.task_types))].sort()
    fill(forms, command(types, peers), other(types, peers))
  }
  return { title: t("Submit"), update }
}
