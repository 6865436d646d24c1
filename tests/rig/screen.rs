//! A terminal for tests: a tmux server of its own with one shell, whose keys are typed and whose screen is read.

use crate::wait::{PATIENCE, until};
use std::process::Command;
use tempfile::TempDir;

/// The terminal. Dropping it ends its server.
pub struct Screen(TempDir);

impl Screen {
    /// Starts `bash` after the words of `login`, in a window of 24 rows and 100 columns.
    pub fn open(login: &[String]) -> Self {
        crate::needs!(Program("tmux"), Program("pgrep"));
        let screen = Self(tempfile::tempdir().expect("a temporary directory"));
        let mut words = vec!["new-session", "-d", "-x", "100", "-y", "24"];
        words.extend(login.iter().map(String::as_str));
        screen.tmux(&[&words[..], &["env", "PS1=here>", "HISTFILE=", "LANG=C.UTF-8", "bash", "--norc"]].concat());
        screen.prompt("here>");
        screen
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut tmux = Command::new("tmux");
        tmux.args(["-u", "-f", "/dev/null", "-S"]).arg(self.0.path().join("socket")).args(args).env_remove("TMUX");
        tmux
    }

    /// Runs a command of tmux, and returns its output.
    pub fn tmux(&self, args: &[&str]) -> String {
        let said = self.command(args).output().expect("tmux runs");
        assert!(said.status.success(), "{args:?}: {said:?}");
        String::from_utf8_lossy(&said.stdout).trim_end().to_owned()
    }

    /// Presses a key, such as `C-c`.
    pub fn press(&self, key: &str) {
        self.tmux(&["send-keys", key]);
    }

    /// Types a line.
    pub fn enter(&self, line: &str) {
        self.tmux(&["send-keys", "-l", &format!("{line}\r")]);
    }

    /// Waits until the lines of the screen and above it meet a condition.
    pub fn until(&self, what: &str, holds: impl Fn(&[&str]) -> bool) {
        until(what, PATIENCE, || {
            let text = self.tmux(&["capture-pane", "-p", "-J", "-S", "-200"]);
            if holds(&text.lines().map(str::trim_end).collect::<Vec<_>>()) { Ok(()) } else { Err(text) }
        });
    }

    /// Waits for a line that ends with this text, which must not be how a typed line ends.
    pub fn shows(&self, end: &str) {
        self.until(end, |lines| lines.iter().any(|line| line.ends_with(end)));
    }

    /// Waits until the last line is this prompt.
    pub fn prompt(&self, prompt: &str) {
        self.until(prompt, |lines| lines.last() == Some(&prompt));
    }

    /// Runs `rc-node exec -t` with these flags and a shell whose prompt is `there>`. After its end, the screen shows
    /// `LABEL: CODE, restored` if the terminal has its earlier modes.
    pub fn connect(&self, label: &str, flags: &str) {
        self.run(label, &format!("rc-node exec -t --env 'PS1=there>' {flags} -- bash --norc"));
        self.prompt("there>");
    }

    /// Types a line that reports its end in the same way.
    pub fn run(&self, label: &str, line: &str) {
        let report = format!("echo \"{label}: $?, $(test $m = $(stty -g) && echo restored)\"");
        self.enter(&format!("m=$(stty -g); {line}; {report}"));
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        drop(self.command(&["kill-server"]).output());
    }
}
