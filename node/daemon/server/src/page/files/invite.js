// "Add a device": the words and the QR code of an invitation, for a browser that got a key when it signed in.

import { ask, changer, el, fill, get, link, prose, seconds } from "./base.js"
import { t } from "./words.js"

const KEY = "rc-invite-key"

// Unlike a cookie, this storage belongs to one port.
export const keepInviteKey = (response) => localStorage.setItem(KEY, response.headers.get(KEY) ?? "")

export function invite(body, _query, signal) {
  const [content, left] = [el("section", { class: "card invitation" }), el("p", { class: "small" })]
  body.append(el("h1", {}, t("Add a device")), content)
  const call = (method, headers) =>
    ask(method, "/v1/invitations", undefined, {
      signal,
      headers: { [KEY]: localStorage.getItem(KEY) ?? "", ...headers },
    })
  const install = () =>
    el(
      "p",
      {},
      el("a", { href: "/docs?page=install" }, t("Install rc-node on the other device.")),
      " ",
      t("Then run this on it, in the same network:"),
    )
  const steps = async ({ words, ticket, role }) => {
    const picture = await (await call("GET", { Accept: "image/svg+xml" })).blob()
    return [
      el(
        "div",
        {},
        install(),
        el("pre", { class: "words" }, "rc-node join ", el("b", {}, words)),
        left,
        el("p", {}, t("If the words do not work there, scan or copy the ticket:")),
        el("pre", {}, `rc-node join ${ticket}`),
        !role &&
          el(
            "p",
            { class: "alert" },
            t("The ticket never expires, and lets in anybody who has it. Treat it like a password."),
          ),
        changer(t("End the invitation"), () => call("DELETE")),
      ),
      el("img", { src: URL.createObjectURL(picture), alt: t("QR code of the ticket"), width: 240, height: 240 }),
    ]
  }
  let shown, members
  const update = async () => {
    let open
    try {
      open = await (await call("GET")).json()
    } catch (error) {
      if (error.status !== 403) throw error
      const why = t(
        "This browser may not add devices. Sign in with `rc-node open` on the device itself, or run this there:",
      )
      return fill(content, el("div", {}, el("p", {}, prose(why)), el("pre", {}, "rc-node invite")))
    }
    const peers = await get("/v1/peers", signal)
    members = members ?? peers.map((peer) => peer.id)
    const joined = peers.filter((peer) => !members.includes(peer.id))
    if (open?.joined >= open?.devices) open = null
    if (open) fill(left, t("The words are valid for another {0}.", seconds(open.expires_s)))
    const now = String([open?.words, joined.map((peer) => peer.name)])
    if (shown === now) return
    // The secret is not on the screen until somebody asks for it.
    fill(
      content,
      open
        ? await steps(open)
        : el(
            "div",
            {},
            joined.map((peer) =>
              el("p", { class: "alert good" }, link({ view: "device", id: peer.id }, t("{0} has joined.", peer.name))),
            ),
            el(
              "p",
              {},
              t("Three words let one device join within 15 minutes. It can then read all tasks and submit its own."),
            ),
            changer(t("Show the words"), () => call("POST"), { class: "main" }),
          ),
    )
    shown = now
  }
  return { title: t("Add a device"), update }
}
