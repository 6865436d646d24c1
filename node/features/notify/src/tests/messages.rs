//! The bodies for each kind of receiver, with strings that try to be more than text.

use crate::address::TargetAddress;
use crate::format::{MessageFormat, Notification};
use crate::{OutgoingPost, OutputTail, TroubleReport};
use serde_json::{Value, json};

const PIECES: [&str; 16] = [
    "@everyone",
    "<!channel>",
    "<@U123>",
    "<https://a.example|b>",
    "```",
    "`",
    "\r\nX-Header: 1",
    "\n",
    "&",
    "é",
    "😀",
    "\u{202e}",
    "\u{0}",
    "**[a](b)**",
    "=?UTF-8?B?",
    " ",
];

fn post(report: &TroubleReport, format: MessageFormat) -> OutgoingPost {
    let to = TargetAddress::parse("https://me:p%40ss@chat.example/bot1/sendMessage?chat_id=-7").unwrap();
    Notification { report: report.clone(), at_ms: 0 }.post(format, &to, 3 * 3_600_000)
}

fn body(report: &TroubleReport, format: MessageFormat) -> Value {
    serde_json::from_slice(&post(report, format).body).unwrap()
}

#[test]
fn a_message_names_the_job_the_device_the_cause_and_the_last_lines() {
    let report = TroubleReport::new("task_failed", "backup failed on nas", "exit code 3").job("backup").device("nas");
    let report = TroubleReport { output: "one\ntwo".to_owned(), ..report.hint("rc-node show 01k") };
    let text = "exit code 3\njob: backup\ndevice: nas\ntime: 3 h ago\nsee: rc-node show 01k\n\none\ntwo";
    let plain = post(&report, MessageFormat::Text);
    assert_eq!(String::from_utf8(plain.body).unwrap(), format!("backup failed on nas\n{text}\n"));
    assert_eq!(plain.url, "https://chat.example/bot1/sendMessage?chat_id=-7");
    assert_eq!(plain.headers[1], ("authorization", "Basic bWU6cEBzcw==".to_owned()));
    let markdown = format!("⚠️ `backup failed on nas`\n```\n{text}\n```");
    assert_eq!(body(&report, MessageFormat::Slack)["text"], markdown);
    assert_eq!(body(&report, MessageFormat::Mattermost), json!({"text": markdown}));
    let discord = json!({"content": markdown, "allowed_mentions": {"parse": []}, "flags": 4});
    assert_eq!(body(&report, MessageFormat::Discord), discord);
    assert_eq!(body(&report, MessageFormat::Telegram)["chat_id"], "-7");
    let gotify = body(&report, MessageFormat::Gotify);
    assert_eq!([&gotify["message"], &gotify["extras"]["client::display"]["contentType"]], [text, "text/plain"]);
}

#[test]
fn strings_of_users_stay_text_and_within_the_limits() {
    let mut random = 1_usize;
    let mut text = |pieces: usize| -> String {
        let mut piece = || {
            random = (random * 75 + 74) % 65_537;
            PIECES[random % PIECES.len()]
        };
        (0..pieces).map(|_| piece()).collect()
    };
    for pieces in (0..300).chain([5_000]) {
        let report = TroubleReport::new("task_failed", &format!("a{}", text(pieces)), &format!("b{}", text(pieces)));
        let report = TroubleReport { output: text(pieces) + "last", ..report.job(&text(pieces)).device(&text(pieces)) };
        let ntfy = post(&report, MessageFormat::Ntfy);
        assert!(ntfy.body.len() < 4_096 && ntfy.body.ends_with(b"last"));
        assert!(
            ntfy.headers
                .iter()
                .all(|(_, value)| value.len() < 1_024 && value.bytes().all(|byte| matches!(byte, b' '..=b'~')))
        );
        for (format, field) in
            [(MessageFormat::Slack, "text"), (MessageFormat::Mattermost, "text"), (MessageFormat::Discord, "content")]
        {
            let text = body(&report, format)[field].as_str().unwrap().to_owned();
            assert_eq!(text.matches('`').count(), 8, "no code ends early: {text}");
            assert!(!text.contains(['\r', '\0', '\u{202e}']) && text.lines().next().unwrap().ends_with('`'), "{text}");
            match format {
                MessageFormat::Discord => assert!(text.encode_utf16().count() <= 2_000),
                _ => assert!(!text.contains('<') && !text.contains("@e"), "{text}"),
            }
        }
        let telegram = body(&report, MessageFormat::Telegram);
        let mut units: Vec<_> = telegram["text"].as_str().unwrap().encode_utf16().collect();
        assert!(units.len() <= 4_096 && telegram["parse_mode"].is_null());
        for entity in telegram["entities"].as_array().unwrap().iter().rev() {
            let [offset, length] =
                ["offset", "length"].map(|name| usize::try_from(entity[name].as_u64().unwrap()).unwrap());
            units.drain(offset..offset + length);
        }
        assert_eq!(String::from_utf16(&units).unwrap(), "⚠️ \n", "all else is code");
    }
}

#[test]
fn the_format_follows_from_the_address() {
    for (url, format) in [
        ("https://ntfy.sh/topic", "ntfy"),
        ("http://ntfy.home.example:8080/topic", "ntfy"),
        ("https://hooks.slack.com/services/T/B/x", "slack"),
        ("https://notslack.com/services/T/B/x", "json"),
        ("https://chat.example/hooks/abcdefghijklmnopqrstuvwx12", "mattermost"),
        ("https://chat.example/hooks/deploy", "json"),
        ("https://discord.com/api/webhooks/1/x", "discord"),
        ("https://api.telegram.org/bot1:x/sendMessage?chat_id=2", "telegram"),
        ("https://push.example/message?token=x", "gotify"),
    ] {
        assert_eq!(TargetAddress::parse(url).unwrap().usual_format().word(), format, "{url}");
    }
    assert_eq!(TargetAddress::parse("https://a:b@c.example:8/d?e#f").unwrap().shown(), "https://c.example:8/…");
}

#[test]
fn the_last_lines_are_those_that_a_terminal_shows() {
    let lines = |parts: &[&[u8]]| {
        let mut tail = OutputTail::default();
        parts.iter().for_each(|part| tail.push(part));
        tail.lines()
    };
    assert_eq!(lines(&[b"\x1b[1;31mre", b"d\x1b[0m\r\n1%\r50%\r99%\n\xff\n\n"]), "red\n99%\n\u{fffd}");
    let numbers: String = (1..=100_000).map(|number| format!("{number}\n")).collect();
    assert_eq!(lines(&[numbers.as_bytes()]).lines().collect::<Vec<_>>()[..2], ["99991", "99992"]);
    assert_eq!(lines(&["é".repeat(100_000).as_bytes(), b"!"]), format!("{}!", "é".repeat(499)));
}
