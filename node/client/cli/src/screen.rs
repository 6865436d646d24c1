//! Keeps a list up to date on the screen: redraws it on a terminal, elsewhere prints each new or changed row. Refreshes
//! after an event of the node, at most once a second, and at a regular interval for changes that have no event.

use super::error::CliError;
use super::output::{FormatPrinter, OutputFormat, OutputStyle, TableRow};
use super::progress::ProgressReporter;
use crate::client::{ApiClient, ClientError};
use rc_node_base::boxed;
use rc_node_model::routes::{EVENTS, EventsQuery};
use std::collections::HashMap;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;
use terminal_size::{Height, terminal_size_of};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Minimum time between two requests.
const PAUSE: Duration = Duration::from_secs(1);
/// Assumed height of a terminal that does not report it.
const LINES_DEFAULT: usize = 24;

/// A watched list, and how to refresh it.
pub(super) struct RefreshPlan<'a, T> {
    /// The events that trigger a refresh.
    pub(super) events: EventsQuery,
    /// Refresh interval without events.
    pub(super) every: Duration,
    /// The parts of a row whose change makes it appear again.
    pub(super) changes: &'a dyn Fn(&T) -> String,
}

/// Rows, and an optional note below them.
pub(super) type ScreenRows<T> = (Vec<T>, Option<String>);

/// Runs until Ctrl-C, or until the reader of the output is gone.
pub(super) async fn watch<T: TableRow>(
    client: &mut ApiClient,
    format: OutputFormat,
    watched: RefreshPlan<'_, T>,
    mut ask: impl AsyncFnMut(&mut ApiClient) -> Result<ScreenRows<T>, ClientError>,
) -> Result<(), CliError> {
    let changed = Arc::new(Notify::new());
    let events = EVENTS.call().query(&watched.events).uri;
    boxed::spawn(listen(client.another(), events, Arc::clone(&changed)));
    let in_place = std::io::stdout().is_terminal() && matches!(format, OutputFormat::Table | OutputFormat::Wide);
    let mut known: HashMap<String, String> = HashMap::new();
    let mut progress = ProgressReporter::stderr();
    let mut away = false;

    loop {
        let asked = Instant::now();
        match ask(client).await {
            Ok((rows, note)) => {
                if in_place {
                    draw(format, &rows, note.as_deref())?;
                } else {
                    let is_news = |row: &&T| known.get(&row.id()) != Some(&(watched.changes)(row));
                    let news: Vec<&T> = rows.iter().filter(is_news).collect();
                    FormatPrinter::stdout(format).lines(&news)?;
                    known = rows.iter().map(|row| (row.id(), (watched.changes)(row))).collect();
                }
                away = false;
            }
            Err(error @ ClientError::Problem(_)) => return Err(error.into()),
            Err(error) => {
                if !std::mem::replace(&mut away, true) {
                    progress.notice(&format!("{error}; waiting for the node to come back"));
                }
            }
        }

        sleep_until(asked + PAUSE).await;
        // A timeout just means that there was no event; refresh anyway.
        let _ = timeout(watched.every, changed.notified()).await;
    }
}

/// Signals `changed` whenever the node reports an event.
async fn listen(mut client: ApiClient, path: String, changed: Arc<Notify>) {
    loop {
        let on_line = |line: &[u8]| {
            if line.starts_with(b"data:") {
                changed.notify_one();
            }
            true
        };
        // Reconnect after any error, as long as the list is shown.
        let _ = client.get_lines(&path, on_line).await;
        sleep(PAUSE).await;
    }
}

/// Draws from the upper left corner, as many lines as fit.
fn draw<T: TableRow>(format: OutputFormat, rows: &[T], note: Option<&str>) -> Result<(), CliError> {
    let mut table = Vec::new();
    FormatPrinter::new(format, OutputStyle::of_stdout(), &mut table).list(rows)?;
    let table = String::from_utf8_lossy(&table).into_owned();
    let room = terminal_size_of(std::io::stdout()).map_or(LINES_DEFAULT, |(_, Height(rows))| usize::from(rows));
    FormatPrinter::stdout(format).text(&frame(&table, note, room.max(2)))
}

/// Overwrites the previous content, cuts lines at the edge and clears what is left below.
fn frame(table: &str, note: Option<&str>, room: usize) -> String {
    let lines: Vec<_> = table.lines().chain(note).collect();
    let fits = lines.len() < room;
    let shown = if fits { lines.len() } else { room - 2 };
    let mut text = String::from("\x1b[H\x1b[?7l");
    for line in &lines[..shown] {
        text.push_str(line);
        text.push_str("\x1b[K\n");
    }
    if !fits {
        text.push_str(&format!("… and {} more\x1b[K\n", lines.len() - shown));
    }
    text.push_str("\x1b[?7h\x1b[J");
    text
}

#[cfg(test)]
mod tests {
    use super::frame;

    #[test]
    fn lines_that_do_not_fit_are_counted() {
        let table = "HEAD\na\nb\nc\n";
        let visible = |room| -> Vec<String> {
            let text = frame(table, Some("note"), room);
            let plain = text.replace("\x1b[K", "").replace("\x1b[H\x1b[?7l", "").replace("\x1b[?7h\x1b[J", "");
            plain.lines().map(str::to_owned).collect()
        };
        assert_eq!(visible(6), ["HEAD", "a", "b", "c", "note"]);
        assert_eq!(visible(5), ["HEAD", "a", "b", "… and 2 more"]);
        assert_eq!(visible(2), ["… and 5 more"]);
    }
}
