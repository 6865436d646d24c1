//! Writes a notification for each kind of receiver. Strings of users stay text: they mention nobody, open no markup, and
//! reach a header only in base64.

use crate::address::{OutgoingPost, TargetAddress};
use crate::trouble::{RESOLVED, Trouble, TroubleReport, clipped};
use data_encoding::BASE64;
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::units::show_estimate;
use serde_json::{Value, json};
use std::time::Duration;

/// With the title, this stays below the 2,000 characters of Discord and the 4,096 bytes of ntfy, which would turn a longer
/// message into an attachment.
const TEXT_BYTES_MAX: usize = 1_750;
/// A message that comes later than this says so.
const LATE_MS: u64 = 120_000;
/// Discord's flag `SUPPRESS_EMBEDS`.
const NO_LINK_PREVIEWS: u32 = 1 << 2;
/// The event of `notify test`.
pub(crate) const TEST: &str = "test";

/// The kinds of receivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageFormat {
    Json,
    Text,
    Ntfy,
    Slack,
    Mattermost,
    Discord,
    Telegram,
    Gotify,
}

impl MessageFormat {
    pub(crate) const ALL: [(Self, &'static str); 8] = [
        (Self::Json, "json"),
        (Self::Text, "text"),
        (Self::Ntfy, "ntfy"),
        (Self::Slack, "slack"),
        (Self::Mattermost, "mattermost"),
        (Self::Discord, "discord"),
        (Self::Telegram, "telegram"),
        (Self::Gotify, "gotify"),
    ];

    pub(crate) fn from_word(word: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == word).map(|(format, _)| *format)
    }

    pub(crate) fn word(self) -> &'static str {
        Self::ALL.iter().find(|(format, _)| *format == self).map_or("", |(_, word)| word)
    }
}

/// One message.
#[derive(Clone, Debug)]
pub(crate) struct Notification {
    pub(crate) report: TroubleReport,
    /// The time of its event, in milliseconds since 1970.
    pub(crate) at_ms: u64,
}

impl Notification {
    /// The beginning of a trouble for an odd phase, its end for an even one.
    pub(crate) fn of(key: &str, trouble: &Trouble, phase: u32) -> Self {
        let id = format!("{key}#{phase}@{}", trouble.began_ms);
        let report = trouble.report.clone().field("key", key).field("id", id);
        if phase % 2 == 1 {
            return Self { report, at_ms: trouble.began_ms };
        }
        let end = TroubleReport::new(RESOLVED, &trouble.end_title, &format!("before: {}", report.title));
        let end = TroubleReport { job: report.job, device: report.device, fields: report.fields, ..end };
        Self { report: end.field("resolves", report.kind), at_ms: trouble.seen_ms }
    }

    /// One message in place of many.
    pub(crate) fn summary(troubles: &[(&String, &Trouble)], now_ms: u64) -> Self {
        let line = |trouble: &Trouble| match trouble.is_open() {
            true => format!("{}: {}", trouble.report.title, one_line(&trouble.report.cause)),
            false => format!("{} (before: {})", trouble.end_title, trouble.report.title),
        };
        let item = |(key, trouble): &(&String, &Trouble)| {
            let event = if trouble.is_open() { &trouble.report.kind[..] } else { RESOLVED };
            json!({"event": event, "key": key, "title": line(trouble), "hint": trouble.report.hint})
        };
        let title = format!("{} more notifications", troubles.len());
        let mut report = TroubleReport::new("summary", &title, "there were too many to send one by one");
        report.output = troubles.iter().map(|(_, trouble)| line(trouble) + "\n").collect();
        Self { report: report.field("notifications", troubles.iter().map(item).collect::<Value>()), at_ms: now_ms }
    }

    fn json(&self) -> Value {
        let TroubleReport { kind, title, cause, job, device, hint, output, fields, .. } = &self.report;
        let mut all = json!({
            "event": kind, "title": title, "cause": cause, "job": job, "device": device, "hint": hint,
            "output": output, "at": rfc3339(self.at_ms),
        });
        fields.iter().for_each(|(name, value)| all[name.as_str()] = value.clone());
        all
    }

    /// Everything but the title. The end of the output has precedence over its beginning.
    fn text(&self, now_ms: u64) -> String {
        let report = &self.report;
        let late_ms = Some(now_ms.saturating_sub(self.at_ms)).filter(|late_ms| *late_ms >= LATE_MS);
        let ago = late_ms.map(|late_ms| format!("{} ago", show_estimate(Duration::from_millis(late_ms))));
        let mut text = printable(&report.cause);
        let [command, progress] =
            ["command", "progress"].map(|name| Some(report.fields.get(name)?.as_str()?.to_owned()));
        let job = [("job", &report.job), ("command", &command), ("progress", &progress)];
        for (label, value) in job.into_iter().chain([("device", &report.device), ("time", &ago), ("see", &report.hint)])
        {
            text.extend(value.iter().map(|value| format!("\n{label}: {}", one_line(value))));
        }

        let output = printable(report.output.trim_end());
        let room = TEXT_BYTES_MAX.saturating_sub(text.len() + "\n\n".len());
        if !output.is_empty() {
            text = format!("{text}\n\n{}", &output[output.ceil_char_boundary(output.len().saturating_sub(room))..]);
        }

        clipped(text.trim(), TEXT_BYTES_MAX)
    }

    /// The request that tells a target.
    pub(crate) fn post(&self, format: MessageFormat, to: &TargetAddress, now_ms: u64) -> OutgoingPost {
        let title = one_line(&self.report.title);
        let text = self.text(now_ms);
        let is_good = [RESOLVED, TEST].contains(&self.report.kind.as_str());
        let sign = if is_good { "✅" } else { "⚠️" };
        // Code spans are the one markup that all three chats read alike, and that makes them ignore any other.
        let markdown = |escape: fn(&str) -> String| {
            let [title, text] = [&title, &text].map(|part| escape(&part.replace('`', "ˋ")));
            format!("{sign} `{title}`\n```\n{text}\n```")
        };
        let plain = || vec![("content-type", "text/plain; charset=utf-8".to_owned())];

        let body = match format {
            MessageFormat::Text => return to.post(plain(), format!("{title}\n{text}\n").into_bytes()),
            MessageFormat::Ntfy => {
                let mut headers = plain();
                headers.push(("title", format!("=?UTF-8?B?{}?=", BASE64.encode(title.as_bytes()))));
                headers.push(("tags", if is_good { "white_check_mark" } else { "warning" }.to_owned()));
                return to.post(headers, text.into_bytes());
            }
            MessageFormat::Json => self.json(),
            MessageFormat::Slack => {
                let escape = |text: &str| inert(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({"text": markdown(escape), "unfurl_links": false, "unfurl_media": false})
            }
            // It shows entities in code as they are, and rewrites `<!channel>` and `<url|text>` even there.
            MessageFormat::Mattermost => json!({"text": markdown(|text| inert(text).replace('<', "˂"))}),
            MessageFormat::Discord => {
                json!({"content": markdown(str::to_owned), "allowed_mentions": {"parse": []}, "flags": NO_LINK_PREVIEWS})
            }
            MessageFormat::Telegram => {
                // Telegram finds mentions, commands and links everywhere but in code.
                let [sign_units, title_units, text_units] =
                    [sign, &title, &text].map(|part| part.encode_utf16().count());
                let entities = json!([
                    {"type": "code", "offset": sign_units + 1, "length": title_units},
                    {"type": "pre", "offset": sign_units + title_units + 2, "length": text_units},
                ]);
                json!({
                    "chat_id": to.parameter("chat_id"), "text": format!("{sign} {title}\n{text}"), "entities": entities,
                    "link_preview_options": {"is_disabled": true},
                })
            }
            MessageFormat::Gotify => json!({
                "title": format!("{sign} {title}"), "message": text, "priority": if is_good { 4 } else { 8 },
                "extras": {"client::display": {"contentType": "text/plain"}},
            }),
        };
        to.post(vec![("content-type", "application/json".to_owned())], body.to_string().into_bytes())
    }
}

/// Breaks mentions with a space of no width.
fn inert(text: &str) -> String {
    text.replace('@', "@\u{200b}")
}

/// Drops control characters, and those that reverse the direction of what follows.
fn printable(text: &str) -> String {
    let is_hidden = |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|c: char| is_hidden(c) && c != '\n' && c != '\t', "")
}

fn one_line(text: &str) -> String {
    printable(text).replace(['\n', '\t'], " ")
}
