//! Reports progress on stderr: one changing line on a terminal, elsewhere a line per change.

mod bar;
pub(super) mod transfers;

pub(super) use bar::TransferBar;

use super::width::{clip, prose_for_stderr, shown_lines, width};
use std::cell::Cell;
use std::io::{IsTerminal, Write};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use terminal_size::terminal_size_of;

/// Longest progress report in characters.
const LINE_CHARS_MAX: usize = 160;

/// Whether the last line of the terminal has a progress bar. Any writer of a notice must remove that.
static BAR_SHOWN: AtomicBool = AtomicBool::new(false);
/// The same for the state of a task or a job.
static STATE_SHOWN: AtomicBool = AtomicBool::new(false);

/// The number of questions that wait for an answer.
static OPEN_QUESTIONS: AtomicUsize = AtomicUsize::new(0);

/// A question on the terminal. While it lasts, no progress report replaces the line on which the user types.
pub(super) struct OpenQuestion(());

impl OpenQuestion {
    pub(super) fn begin() -> Self {
        // A report that another thread is writing ends first.
        let _terminal = std::io::stderr().lock();
        OPEN_QUESTIONS.fetch_add(1, Ordering::Relaxed);
        Self(())
    }

    pub(super) fn count() -> usize {
        OPEN_QUESTIONS.load(Ordering::Relaxed)
    }
}

impl Drop for OpenQuestion {
    fn drop(&mut self) {
        OPEN_QUESTIONS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A writer of progress reports and notices.
#[derive(Debug)]
pub(super) struct ProgressReporter {
    terminal: bool,
    silent: bool,
    /// Transfers get a progress bar.
    bars: bool,
    last: String,
    line: Rc<StatusLine>,
}

/// The state of the terminal's line, shared by all writers.
#[derive(Debug, Default)]
struct StatusLine {
    quiet: Cell<bool>,
    /// The line has the end of a command's output, which a bar must not replace.
    is_taken: Cell<bool>,
}

impl ProgressReporter {
    /// Writes to stderr.
    pub(super) fn stderr() -> Self {
        let terminal = std::io::stderr().is_terminal();
        Self { terminal, silent: false, bars: false, last: String::new(), line: Rc::default() }
    }

    /// Also shows progress bars, if they are wanted and stderr is a terminal.
    pub(super) fn with_bars(mut self, are_wanted: bool) -> Self {
        self.bars = are_wanted && self.terminal;
        self
    }

    /// Begins a new line for the first bar, if the output of a command has ended within one.
    pub(super) fn after_output(self, is_within_line: bool) -> Self {
        self.line.is_taken.set(is_within_line);
        self
    }

    /// Writes to stderr only if it is a terminal; otherwise stderr belongs to the command.
    pub(super) fn terminal_only() -> Self {
        let mut stderr = Self::stderr();
        stderr.silent = !stderr.terminal;
        stderr
    }

    /// Whether stderr is a terminal.
    pub(super) const fn is_terminal(&self) -> bool {
        self.terminal
    }

    /// Whether progress reports are not shown, because stderr belongs to a command.
    pub(super) fn is_mute(&self) -> bool {
        self.silent || self.line.quiet.get()
    }

    /// A second writer for the same line.
    pub(super) fn share(&self) -> Self {
        Self { last: String::new(), line: Rc::clone(&self.line), ..*self }
    }

    /// Stops progress reports, because a command now writes to the terminal; notices still appear.
    pub(super) fn hush(&mut self) {
        self.clear();
        self.line.quiet.set(true);
    }

    /// Shows the current state. `ticking` changes all the time, e.g. the elapsed time, and causes no new line outside a
    /// terminal.
    pub(super) fn tell(&mut self, text: &str, ticking: &str) {
        let _terminal = std::io::stderr().lock();
        if self.is_mute() || BAR_SHOWN.load(Ordering::Relaxed) || OpenQuestion::count() > 0 {
            return;
        }
        if self.terminal {
            // A longer line would wrap, and only its last row could be replaced.
            let room = width(terminal_size_of(std::io::stderr())).saturating_sub(ticking.chars().count() + 2);
            let line = clip(&text.replace(char::is_control, ""), room.min(LINE_CHARS_MAX));
            self.write(&format!("\r\x1b[2K\x1b[?7l{line} {ticking}\x1b[?7h"));
            STATE_SHOWN.store(true, Ordering::Relaxed);
        } else if text != self.last {
            self.write(&format!("{}\n", shown_lines(text)));
        }
        self.last = text.to_owned();
    }

    /// Shows a bar instead of the state. `line` gets the number of columns.
    fn draw_bar(&self, line: impl FnOnce(usize) -> String) {
        let _terminal = std::io::stderr().lock();
        if !self.is_mute() && OpenQuestion::count() == 0 {
            let line = line(width(terminal_size_of(std::io::stderr())).saturating_sub(1).min(LINE_CHARS_MAX));
            let below = if self.line.is_taken.take() { "\n" } else { "" };
            self.write(&format!("{below}\r\x1b[2K\x1b[?7l{line}\x1b[?7h"));
            BAR_SHOWN.store(true, Ordering::Relaxed);
        }
    }

    /// Clears the line.
    pub(super) fn clear(&mut self) {
        let has_bar = BAR_SHOWN.swap(false, Ordering::Relaxed);
        if STATE_SHOWN.swap(false, Ordering::Relaxed) || has_bar {
            self.write("\r\x1b[2K");
        }
    }

    /// Prints a notice that stays.
    pub(super) fn notice(&mut self, text: &str) {
        let _terminal = std::io::stderr().lock();
        self.clear();
        self.write(&format!("{}\n", prose_for_stderr(&shown_lines(text), 2)));
    }

    fn write(&self, text: &str) {
        // If stderr is closed, there is no other place to report to.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
}

impl Drop for ProgressReporter {
    fn drop(&mut self) {
        self.clear();
    }
}
