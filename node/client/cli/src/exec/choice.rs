//! Asks what Ctrl-C means for a command that runs on another device.

use crate::error::ExitKind;
use crate::interrupt::InterruptListener;
use crate::progress::{OpenQuestion, ProgressReporter};
use std::io::IsTerminal;
use tokio::sync::oneshot;

/// The answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InterruptChoice {
    /// End the command.
    Cancel,
    /// Leave it running, and end this program.
    Detach,
    /// Watch it as before.
    GoOn,
}

fn read(line: &str) -> InterruptChoice {
    match line.trim() {
        "d" | "D" => InterruptChoice::Detach,
        // Standard input has ended, and nobody can answer.
        "" if line.is_empty() => InterruptChoice::Cancel,
        _ => InterruptChoice::GoOn,
    }
}

/// Whether a signal came from a person who can answer a question.
pub(crate) fn is_asked(interrupt: &InterruptListener) -> bool {
    let is_terminal = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
    is_terminal && interrupt.code() == ExitKind::Interrupted.code()
}

/// Waits for an answer on the terminal. A second Ctrl-C cancels the command.
pub(crate) async fn ask(interrupt: &mut InterruptListener, progress: &mut ProgressReporter) -> InterruptChoice {
    let _open = OpenQuestion::begin();
    let keys = "press Ctrl-C again to cancel the command, Enter to keep watching it, or d and Enter to leave it in the background";
    progress.notice(&format!("\nrc-node: {keys}"));
    let (tell, line) = oneshot::channel();
    // Ends with the process, if nobody answers.
    std::thread::spawn(move || {
        let mut line = String::new();
        // An unreadable terminal is one that has ended.
        let _ = std::io::stdin().read_line(&mut line);
        // The question may be over.
        let _ = tell.send(line);
    });
    tokio::select! {
        () = interrupt.hit() => InterruptChoice::Cancel,
        line = line => line.map_or(InterruptChoice::Cancel, |line| read(&line)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_keeps_the_command() {
        let answers = ["d\n", " D \r\n", "\n", "what?\n", ""].map(read);
        assert_eq!(
            answers,
            [
                InterruptChoice::Detach,
                InterruptChoice::Detach,
                InterruptChoice::GoOn,
                InterruptChoice::GoOn,
                InterruptChoice::Cancel
            ]
        );
    }
}
