// The parts that forms share: chosen files, and drafts. A draft keeps a form's content until its job has completed.

import { ask, button, changer, el, fill, get, go, link, notice, prose, size } from "./base.js"
import { t } from "./words.js"

// By the key of their form. The texts outlast a reload of the tab; a browser lets no page keep files that long.
const drafts = JSON.parse(sessionStorage.getItem("drafts") ?? "{}")
const chosenFiles = new Map()

function setDraft(key, draft) {
  if (draft) drafts[key] = draft
  else delete drafts[key]
  sessionStorage.setItem("drafts", JSON.stringify(drafts))
}

export const hasDraft = (key) => key in drafts

export async function dropCompletedDrafts(signal) {
  for (const [key, { job }] of Object.entries(drafts)) {
    if (!job) continue
    const now = await get(`/v1/${job.view === "task" ? "tasks" : "batches"}/${job.id}`, signal).catch(() => ({}))
    if (job.view === "task" ? now.status !== "completed" : now.progress !== 1) continue
    setDraft(key)
    chosenFiles.delete(key)
  }
}

// A link to the form that has started this job or task, if its draft is still there.
export const backToForm = (id) =>
  Object.values(drafts).some(({ job }) => job?.id === id) &&
  el("p", {}, link({ view: "submit" }, t("Change it and run it again")))

export const field = (label, input) => el("label", {}, label, input)

// A field for the files of `form`. Each choice adds to the earlier ones, because a camera gives one photo at a time.
export function filePicker(key, form, label) {
  const files = chosenFiles.get(key) ?? []
  chosenFiles.set(key, files)
  const input = el("input", { type: "file", multiple: true })
  const list = el("ul", { class: "chosen" })
  const row = (file, at) =>
    el(
      "li",
      {},
      `${file.name} · ${size(file.size)}`,
      button("✕", () => change(at, 1), { "aria-label": t("remove {0}", file.name) }),
    )
  const change = (...edit) => {
    files.splice(...edit)
    fill(list, files.map(row))
    form.dispatchEvent(new Event("input"))
  }
  fill(list, files.map(row))

  input.addEventListener("change", () => {
    change(files.length, 0, ...input.files)
    input.value = ""
  })
  // The whole form takes files, so that nobody has to aim.
  for (const kind of ["dragover", "dragleave", "drop"])
    form.addEventListener(kind, (event) => {
      event.preventDefault()
      form.classList.toggle("over", kind === "dragover")
      if (kind === "drop") change(files.length, 0, ...event.dataTransfer.files)
    })
  return [el("label", { class: "picker" }, label, input), list]
}

async function upload(files) {
  const sent = []
  for (const file of [...files]) {
    notice(t("sending {0}", `${file.name} (${t("{0} of {1}", sent.length + 1, files.length)})`))
    const { blob } = await (await ask("POST", "/v1/blobs", file)).json()
    sent.push({ name: file.name, blob })
  }
  return sent
}

// Restores the draft of `form`, and adds its button. `send` gets the uploaded files, and returns the node's answer.
export function runnable(key, form, label, send) {
  const inputs = () => [...form.querySelectorAll("input:not([type=file]), select, textarea")]
  const save = (job) => setDraft(key, { values: inputs().map((input) => input.value), job })
  for (const [at, value] of (drafts[key]?.values ?? []).entries()) {
    // A choice may bring other fields.
    const input = inputs()[at]
    if (input) input.value = value
    input?.dispatchEvent(new Event("change"))
  }
  form.addEventListener("input", () => save())

  const refusal = el("p", { class: "alert bad", role: "alert" })
  const run = async () => {
    if (!inputs().every((input) => input.reportValidity())) return
    fill(refusal)
    try {
      const answer = await send(await upload(chosenFiles.get(key) ?? []))
      const { batch_id: batch, task_id: task, unfit } = await answer.json()
      const job = task ? { view: "task", id: task } : { view: "batch", id: batch }
      notice(unfit?.[0]?.why ?? answer.headers.get("rc-notice") ?? "")
      save(job)
      go(job)
    } catch (error) {
      notice("")
      fill(refusal, prose(error.hint ? `${error.message} (${error.hint})` : error.message))
    }
  }
  form.append(refusal, changer(label, run, { class: "main", "data-key": key }))
  return form
}
