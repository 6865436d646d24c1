// The signed-in browsers.

import { ago, ask, changer, el, fill, get, part, prose } from "./base.js"
import { t } from "./words.js"

function rights(session) {
  if (session.templates_only) return t("may only run templates")
  return session.read_only ? t("may only look") : t("may change everything")
}

export function browsers(body, _query, signal) {
  const rows = el("ul", { class: "cards" })
  body.append(
    el("h1", {}, t("Signed-in browsers")),
    el("p", {}, prose(t("`rc-node open --phone` signs in another one."))),
    rows,
  )
  const update = async () => {
    const found = await get("/v1/sessions", signal)
    fill(
      rows,
      found.map((session) =>
        el(
          "li",
          { class: "card" },
          el("h2", {}, session.browser, session.this && el("small", {}, ` ${t("this browser")}`)),
          el("p", {}, rights(session), " · ", ago(session.signed_in_at)),
          changer(t("Sign out"), () => ask("DELETE", `/v1/sessions/${part(session.id)}`), { "data-key": session.id }),
        ),
      ),
    )
  }
  return { title: t("Signed-in browsers"), update }
}
