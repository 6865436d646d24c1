//! Connects the client library's notices and questions to the terminal.

use crate::progress::ProgressReporter;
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
        if !(io::stdin().is_terminal() && io::stderr().is_terminal()) {
            return None;
        }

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
