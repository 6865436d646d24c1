//! Fresh hosts whose users type into terminals. No test helps their nodes along.

use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::Family;
use rc_rig::screen::Screen;
use rc_rig::wait::until;
use rustix::process::Signal;
use std::time::Duration;

/// The hosts, each with a terminal. Dropping them ends the nodes that were started in the background.
pub struct Newcomers {
    pub screens: Vec<Screen>,
    pub lan: Lan,
}

impl Newcomers {
    pub fn new(count: usize) -> Self {
        let lan = Lan::new(count, Family::Both);
        let mut screens = Vec::new();
        for host in &lan.hosts {
            // They would reach the service manager of the machine.
            host.hide("systemctl");
            host.hide("loginctl");
            let policy = "RC_NODE_POLICY=battery.min=off; charge_only=off; temp.max=off".to_owned();
            screens.push(Screen::open(&[host.login(), vec![policy]].concat()));
        }
        Self { screens, lan }
    }

    pub fn text(&self, host: usize) -> String {
        self.screens[host].tmux(&["capture-pane", "-p", "-J", "-S", "-"])
    }

    /// Types a line that must succeed, and returns the screen. Questions get the `answers`, and then Enter alone.
    pub fn type_line(&self, host: usize, line: &str, answers: &[&str]) -> String {
        let screen = &self.screens[host];
        screen.enter(r"PS1='exit $?>'; printf '\e[H\e[2J\e[3J'");
        screen.until("it is empty", |lines| lines == ["exit 0>"]);
        screen.enter(line);

        let (mut answers, mut answered) = (answers.iter(), 1);
        let (text, _) = until(line, Duration::from_mins(10), || {
            let text = self.text(host);
            let is_question = ["/n]", "/N]", "]:", "first:", "words:"].iter().any(|end| text.ends_with(end));
            if is_question && text.lines().count() > answered {
                answered = text.lines().count();
                screen.enter(answers.next().unwrap_or(&""));
            }
            if text.contains("\nexit ") && text.ends_with('>') { Ok(text) } else { Err(text) }
        });
        assert!(text.ends_with("exit 0>"), "{text}");
        text
    }

    /// The rest of the first line on the screen that has this beginning.
    pub fn shown_after(&self, host: usize, beginning: &str) -> String {
        let (rest, _) = until(beginning, PATIENCE, || {
            let text = self.text(host);
            text.lines().find_map(|line| Some(line.strip_prefix(beginning)?.trim().to_owned())).ok_or(text)
        });
        rest
    }
}

impl Drop for Newcomers {
    fn drop(&mut self) {
        (0..self.lan.hosts.len()).for_each(|host| self.lan.net.signal(host, Signal::KILL));
    }
}
