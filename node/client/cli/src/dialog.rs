//! Connects the client library's notices and questions to the terminal.

use crate::progress::{OpenQuestion, ProgressReporter};
use rc_node_client::UserDialog;
use std::io::{self, IsTerminal, Write};

/// Talks to the user on standard error.
#[derive(Debug)]
pub(crate) struct StderrDialog;

impl UserDialog for StderrDialog {
    fn notice(&self, text: &str) {
        ProgressReporter::stderr().notice(text);
    }

    fn confirm(&self, question: &str) -> Option<bool> {
        if !is_interactive() {
            return None;
        }

        let _open = OpenQuestion::begin();
        let mut answer = String::new();
        // An error leaves the answer empty.
        drop(write!(io::stderr(), "{question} [y/N] ").and_then(|()| io::stdin().read_line(&mut answer)));
        Some(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
    }
}

impl UserDialog for ProgressReporter {
    fn notice(&self, text: &str) {
        Self::notice(&mut self.share(), text);
    }
}

/// Whether somebody can be asked.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Waits for a line from the terminal; `None` at the end of the input. Never reads in the background of a shell, where
/// that would suspend the process.
#[cfg(unix)]
pub(crate) async fn typed_line() -> Option<String> {
    let is_in_foreground = || rustix::termios::tcgetpgrp(io::stdin()) == Ok(rustix::process::getpgrp());
    while !is_in_foreground() || rustix::io::ioctl_fionread(io::stdin()).ok()? == 0 {
        tokio::time::sleep(std::time::Duration::from_millis(250)).await;
    }
    let mut line = [0; 4096];
    let length = rustix::io::read(io::stdin(), &mut line).ok()?;
    Some(String::from_utf8_lossy(&line[..length]).into_owned())
}

/// Waits for a line from the console; `None` at the end of the input.
#[cfg(windows)]
pub(crate) async fn typed_line() -> Option<String> {
    tokio::task::spawn_blocking(|| io::stdin().lines().next()?.ok()).await.ok()?
}
