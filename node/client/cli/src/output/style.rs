//! Colours, times and ages. Colours appear only on a terminal, and not if `NO_COLOR` is set.

use crate::width::width;
use anstyle::AnsiColor;
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_base::units::show_duration;
use rc_node_model::api::DeviceState;
use rc_node_model::states::StateWord;
use rc_scheduler::Status;
use std::io::IsTerminal;
use std::time::Duration;
use terminal_size::terminal_size_of;

/// The meaning of a colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColourRole {
    /// No colour.
    Plain,
    /// Success.
    Good,
    /// In progress.
    Busy,
    /// A problem.
    Bad,
    /// Less important.
    Dim,
}

/// A text with a colour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StyledCell {
    pub(crate) text: String,
    pub(crate) paint: ColourRole,
}

impl StyledCell {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), paint: ColourRole::Plain }
    }

    pub(crate) fn some(text: Option<impl ToString>) -> Self {
        Self::new(text.map_or_else(String::new, |text| text.to_string()))
    }

    /// A device's state, with a colour for its meaning.
    pub(crate) fn device_state(state: &StateWord<DeviceState>) -> Self {
        let (text, paint) = match state {
            StateWord::Known(DeviceState::Idle) => (state.word(), ColourRole::Good),
            StateWord::Known(DeviceState::Working) => (state.word(), ColourRole::Busy),
            StateWord::Known(DeviceState::Paused | DeviceState::Draining) => (state.word(), ColourRole::Dim),
            StateWord::Known(DeviceState::NotResponding) => ("not responding", ColourRole::Bad),
            StateWord::Known(DeviceState::Offline) => ("offline", ColourRole::Bad),
            StateWord::Unknown(word) => (word.as_str(), ColourRole::Plain),
        };
        Self { text: text.to_owned(), paint }
    }

    /// The status of a task, an attempt or a schedule's run, with a colour if tasks have that status.
    pub(crate) fn status(word: &str) -> Self {
        let paint = Status::from_word(word).map_or(ColourRole::Plain, |status| match status {
            Status::Pending | Status::Queued => ColourRole::Plain,
            Status::Assigned | Status::Running | Status::Retrying | Status::Cancelling => ColourRole::Busy,
            Status::Completed => ColourRole::Good,
            Status::Failed | Status::Timeout => ColourRole::Bad,
            Status::Cancelled => ColourRole::Dim,
        });
        Self { text: word.to_owned(), paint }
    }
}

/// Whether to use colours, and the current time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutputStyle {
    pub(crate) colour: bool,
    /// Milliseconds since 1970, the reference for ages.
    pub(crate) now_ms: u64,
    /// Width of the terminal in characters; `None` if the output goes elsewhere and is not shortened.
    pub(crate) columns: Option<usize>,
}

impl OutputStyle {
    /// The style for standard output.
    pub(crate) fn of_stdout() -> Self {
        let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let terminal = std::io::stdout().is_terminal();
        let columns = terminal.then(|| width(terminal_size_of(std::io::stdout())));
        Self { colour: terminal && !no_colour, now_ms: now_ms(), columns }
    }

    pub(crate) fn paint(&self, text: &str, paint: ColourRole) -> String {
        let style = match paint {
            ColourRole::Good => AnsiColor::Green.on_default(),
            ColourRole::Busy => AnsiColor::Cyan.on_default(),
            ColourRole::Bad => AnsiColor::Red.on_default(),
            ColourRole::Dim => anstyle::Style::new().dimmed(),
            ColourRole::Plain => return text.to_owned(),
        };
        if !self.colour || text.is_empty() {
            return text.to_owned();
        }
        format!("{style}{text}{style:#}")
    }

    /// A point in time as local clock time: `22:00`, or `sat 22:00` for another day. Unreadable input is returned
    /// unchanged.
    pub(crate) fn clock(&self, at: &str) -> String {
        let read = |ms: u64| jiff::Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok();
        let zone = rc_node_base::calendar::time_zone::own();
        let said = parse_rfc3339(at).and_then(read).zip(read(self.now_ms)).map(|(at, now)| {
            let at = at.to_zoned_datetime(zone.clone());
            let now = now.to_zoned_datetime(zone);
            let form = if at.date() == now.date() { "%H:%M" } else { "%a %H:%M" };
            at.strftime(form).to_string().to_lowercase()
        });
        said.unwrap_or_else(|| at.to_owned())
    }

    /// Whether a point in time is over. An unreadable one is not.
    pub(crate) fn is_past(&self, at: &str) -> bool {
        parse_rfc3339(at).is_some_and(|at| at <= self.now_ms)
    }

    /// Takes the current time as the reference for ages.
    pub(super) fn look_at_the_clock(&mut self) {
        self.now_ms = now_ms();
    }

    /// The time since something happened. Clocks of devices differ, so a time in the future counts as now.
    pub(crate) fn age(&self, at: Option<&String>) -> StyledCell {
        let ms = at.and_then(|at| parse_rfc3339(at));
        StyledCell::some(ms.map(|ms| show_duration(Duration::from_millis(self.now_ms.saturating_sub(ms)))))
    }
}

fn now_ms() -> u64 {
    rc_node_base::clock::now().wall_ms
}
