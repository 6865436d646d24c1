//! `rc-node help TOPIC` prints a page of the manual, and `rc-node help` lists the topics after the commands.

#[cfg(test)]
mod tests;

use super::error::{CliError, ExitKind};
use super::output::{FormatPrinter, OutputFormat, OutputStyle};
use clap::Command;
use rc_node_manual::{ManualPage, PAGES, to_terminal};
use std::ffi::OsString;

/// Longer lines are hard to read.
const COLUMNS_MAX: usize = 120;

/// The page that these arguments ask for; `None` leaves them to clap, which knows the verbs.
pub(super) fn asked_for(args: impl Iterator<Item = OsString>) -> Option<&'static ManualPage> {
    let mut args = args.peekable();
    // The page is the same for every node.
    if args.next_if(|arg| arg == "--data-dir").is_some() {
        args.next();
    }
    let (help, topic) = (args.next()?, args.next()?);
    let page = ManualPage::find(topic.to_str()?)?;
    (help == "help" && args.next().is_none()).then_some(page)
}

/// The topics, in the order in which they are listed.
pub(super) fn topics() -> impl Iterator<Item = &'static str> {
    PAGES.iter().map(|page| page.topic)
}

/// Prints a page: rendered on a terminal, and as Markdown for other programs.
pub(super) fn print(page: &ManualPage) -> Result<u8, CliError> {
    let style = OutputStyle::of_stdout();
    let rendered = style.columns.map(|columns| to_terminal(&page.html(), columns.min(COLUMNS_MAX), style.colour));
    FormatPrinter::stdout(OutputFormat::Table).text(rendered.as_deref().unwrap_or(page.markdown))?;
    Ok(ExitKind::Ok.code())
}

/// The command line with the topics in its help: all of them in the long one, and where to find them in the short one.
pub(super) fn with_topics(command: Command) -> Command {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let short = format!("{help}\nManual: `rc-node help TOPIC`; `rc-node help` lists the topics.");
    let width = PAGES.iter().map(|page| page.topic.len()).max().unwrap_or(0);
    let rows = PAGES.iter().map(|page| format!("\n  {:width$}  {}", page.topic, page.title()));
    let long = format!("{help}\n\nManual: rc-node help TOPIC{}", rows.collect::<String>());
    command.after_help(short).after_long_help(long)
}
