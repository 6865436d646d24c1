//! The unit with systemd, for the system or for the user's own manager.

use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, UnitLaunch, UnitLog, may, must, words};

const FILE: &str = "rc-node.service";

pub(super) fn unit(host: &AutostartHost, system: bool, start: &UnitLaunch) -> AutostartUnit {
    let dir = if system { host.root.join("etc/systemd/system") } else { host.home.join(".config/systemd/user") };
    let call = |words: &[&'static str]| {
        let user = (!system).then_some("--user");
        ["systemctl"].into_iter().chain(user).chain(words.iter().copied()).collect::<Vec<_>>()
    };
    let journal = if system { ["journalctl", "--unit", FILE] } else { ["journalctl", "--user-unit", FILE] };
    let uid = host.uid.to_string();
    let linger = words(&["loginctl", "show-user", "--property=Linger", "--value", &uid]);

    AutostartUnit {
        manager: "systemd",
        file: dir.join(FILE),
        is_executable: false,
        comment: ("# ", ""),
        text: text(system, start),
        start: vec![
            must(&call(&["daemon-reload"])),
            must(&call(&["enable", FILE])),
            // Also ends a node that runs with earlier options.
            must(&call(&["restart", FILE])),
        ],
        settle: Vec::new(),
        restart: vec![must(&call(&["daemon-reload"])), must(&call(&["restart", FILE]))],
        // The systemd of a Synology NAS has no `--now`.
        stop: vec![must(&call(&["disable", FILE])), must(&call(&["stop", FILE]))],
        is_loaded: None,
        forget: vec![may(&call(&["daemon-reload"]))],
        is_running: Some(words(&call(&["is-active", "--quiet", FILE]))),
        log: UnitLog::Command(words(&journal)),
        needs: if system {
            BootPrerequisite::Nothing
        } else {
            BootPrerequisite::Unless(
                linger,
                "it runs only while you are logged in; to change that, run: sudo loginctl enable-linger $USER",
            )
        },
    }
}

fn text(system: bool, start: &UnitLaunch) -> String {
    let mut text = String::from("[Unit]\nDescription=Node of an rc-node cluster\n");
    if system {
        text.push_str("Wants=network-online.target\nAfter=network-online.target\n");
    }

    let command =
        std::iter::once(quoted(&start.program, false)).chain(start.args.iter().map(|word| quoted(word, true)));
    text.push_str(&format!("\n[Service]\nExecStart={}\n", command.collect::<Vec<_>>().join(" ")));
    // Lets the node limit the memory and CPU time of tasks, and end its tasks itself.
    text.push_str("Delegate=yes\nKillMode=mixed\nRestart=on-failure\nRestartSec=10\n");
    if let Some(user) = &start.user {
        text.push_str(&format!("User={user}\n"));
    }

    if let Some(home) = &start.home {
        text.push_str(&format!("Environment={}\n", quoted(&format!("HOME={home}"), false)));
    }

    let target = if system { "multi-user.target" } else { "default.target" };
    text.push_str(&format!("\n[Install]\nWantedBy={target}\n"));
    text
}

/// A word as systemd reads it back. Only arguments may contain variables, so only there `$` is written twice.
fn quoted(word: &str, is_argument: bool) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-=:,@+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let mut text = String::from('"');
    for c in word.chars() {
        match c {
            '\\' | '"' => text.extend(['\\', c]),
            '%' => text.push_str("%%"),
            '$' if is_argument => text.push_str("$$"),
            c => text.push(c),
        }
    }
    text.push('"');
    text
}
