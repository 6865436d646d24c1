//! `rc-node help TOPIC` prints a page of the manual, `rc-node help --search WORDS` searches it, and `rc-node help` lists
//! the commands and the topics.

#[cfg(test)]
mod tests;

use super::error::{CliError, ExitKind};
use super::output::{FormatPrinter, OutputFormat, OutputStyle};
use super::width::prose;
use clap::Command;
use rc_node_manual::{ManualPage, ManualText, PAGES, search, section_text, sections, to_terminal};
use std::ffi::OsString;

/// Longer lines are hard to read.
const COLUMNS_MAX: usize = 120;
const HELP_COLUMNS_MAX: usize = 100;

/// The headings of the help, each with its verbs.
const PURPOSES: [(&str, &str); 7] = [
    ("Start here", "setup peers submit exec map"),
    ("Every day", "jobs batch ps logs result cancel status open doctor"),
    ("Devices", "demo start stop restart invite join allow config policy name leave"),
    ("More work", "watch schedule flow template serve forward mcp"),
    ("Examine", "show wait attach retry workdir history explain plan sched"),
    ("Data", "undo software secret volume task blob rm"),
    ("Other", "service run notify events stats metrics completions"),
];

pub(super) enum ManualRequest {
    Page(&'static ManualPage),
    /// A page, and an anchor in it.
    Section(&'static ManualPage, String),
    Search(String),
}

/// The request in these arguments; `None` leaves them to clap, which knows the verbs.
pub(super) fn asked_for(args: impl Iterator<Item = OsString>) -> Option<ManualRequest> {
    let mut args = args.peekable();
    // The page is the same for every node.
    if args.next_if(|arg| arg == "--data-dir").is_some() {
        args.next();
    }
    args.next_if(|arg| arg == "help")?;

    let words: Vec<_> = args.map(|arg| arg.to_string_lossy().into_owned()).collect();
    match &words[..] {
        [flag, query @ ..] if flag == "--search" => Some(ManualRequest::Search(query.join(" "))),
        [word] if let Some((topic, anchor)) = word.split_once('#') => {
            Some(ManualRequest::Section(ManualPage::find(topic)?, anchor.to_owned()))
        }
        [topic] => ManualPage::find(topic).map(ManualRequest::Page),
        _ => None,
    }
}

/// The topics, in the order in which they are listed.
pub(super) fn topics() -> impl Iterator<Item = &'static str> {
    PAGES.iter().map(|page| page.topic)
}

/// The sections that a search finds, each with the command that prints it.
fn hits(query: &str, text: &dyn ManualText, columns: usize) -> Result<String, CliError> {
    if query.is_empty() {
        return Err(CliError::usage("--search needs the words to look for", "rc-node help --search battery"));
    }

    let mut listed = Vec::new();
    for hit in search(text, query) {
        let excerpt = prose(&format!("    {}\n", hit.excerpt), columns, 4);
        listed.push(format!("{} (rc-node help {}#{})\n{excerpt}", hit.title, hit.page.topic, hit.anchor));
    }
    if listed.is_empty() {
        let what = format!("the manual does not mention {query:?}");
        return Err(CliError::new(ExitKind::NotFound, what, "", "`rc-node help` lists its pages"));
    }
    Ok(listed.join("\n"))
}

/// The page that has a section, and the section's Markdown. The sections of a guide include those of its details.
fn find_section(
    page: &'static ManualPage,
    anchor: &str,
    text: &dyn ManualText,
) -> Result<(&'static ManualPage, &'static str), CliError> {
    for page in [Some(page), page.details()].into_iter().flatten() {
        if let Some(markdown) = section_text(text.markdown(page), anchor) {
            return Ok((page, markdown));
        }
    }
    let what = format!("the page has no section {anchor:?}");
    Err(CliError::new(ExitKind::NotFound, what, "", format!("rc-node help {}", page.topic)))
}

fn html_section<'a>(html: &'a str, anchor: &str) -> Option<&'a str> {
    let rest = &html[html[..html.find(&format!(" id=\"{anchor}\""))?].rfind("<h")?..];
    let ends = ('1'..=rest.chars().nth(2)?).filter_map(|level| rest[1..].find(&format!("<h{level}")));
    Some(&rest[..ends.min().map_or(rest.len(), |end| end + 1)])
}

/// Prints the answer. A page is rendered on a terminal, and is Markdown for other programs.
pub(super) fn print(request: &ManualRequest, text: &dyn ManualText) -> Result<u8, CliError> {
    let style = OutputStyle::of_stdout();
    let answer = match (request, style.columns.map(|columns| columns.min(COLUMNS_MAX))) {
        (ManualRequest::Search(query), columns) => hits(query, text, columns.unwrap_or(COLUMNS_MAX))?,
        (ManualRequest::Section(page, anchor), columns) => {
            let (page, markdown) = find_section(page, anchor, text)?;
            let html = text.html(page);
            match columns.zip(html_section(&html, anchor)) {
                Some((columns, html)) => to_terminal(html, columns, style.colour),
                None => markdown.to_owned(),
            }
        }
        (ManualRequest::Page(page), Some(columns)) => to_terminal(&text.html(page), columns, style.colour),
        (ManualRequest::Page(page), None) => text.markdown(page).to_owned(),
    };

    FormatPrinter::stdout(OutputFormat::Table).text(&answer)?;
    Ok(ExitKind::Ok.code())
}

/// The visible verbs under their headings. A verb that [`PURPOSES`] lacks comes last.
pub(super) fn verbs_by_purpose(command: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let mut rest: Vec<_> = command.get_subcommands().filter(|verb| !verb.is_hide_set()).collect();
    let mut take = |name: &str| rest.iter().position(|verb| verb.get_name() == name).map(|at| rest.remove(at));
    let mut groups =
        Vec::from(PURPOSES.map(|(purpose, names)| (purpose, names.split(' ').filter_map(&mut take).collect())));
    groups.extend((!rest.is_empty()).then_some(("Other commands", rest)));
    groups
}

/// The first clauses of a description that fit into `room`; the whole of it if none does.
fn first_clauses(about: &str, room: usize) -> &str {
    if about.len() <= room {
        return about;
    }
    let ends = [": ", "; ", ", ", " ("].iter().flat_map(|mark| about.match_indices(mark)).map(|(at, _)| at);
    &about[..ends.filter(|end| *end <= room).max().unwrap_or(about.len())]
}

/// The command line with a list of its verbs by purpose. The options of a node are left to the help of `run`.
pub(super) fn with_verbs(command: Command) -> Command {
    const INDENT: usize = 15;

    let columns = OutputStyle::of_stdout().columns.unwrap_or(HELP_COLUMNS_MAX).min(HELP_COLUMNS_MAX);
    let mut verbs = String::new();
    for (purpose, group) in verbs_by_purpose(&command) {
        let row = |verb: &&Command| {
            let about = verb.get_about().map(ToString::to_string).unwrap_or_default();
            let about = first_clauses(&about, columns.saturating_sub(INDENT));
            prose(&format!("  {:11}  {about}\n", verb.get_name()), columns, INDENT)
        };
        verbs += &format!("\n{purpose}:\n{}", group.iter().map(row).collect::<String>());
    }

    let template = format!("{{about}}\n\n{{usage-heading}} {{usage}}\n{verbs}\nOptions:\n{{options}}{{after-help}}");
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let command = command.mut_args(|arg| if arg.is_global_set() { arg } else { arg.hide(true) });
    command.help_template(template).long_about(None).after_help(format!("{help}\n`rc-node help` lists the manual."))
}

/// The same with the topics of the manual.
pub(super) fn with_overview(command: Command, text: &dyn ManualText) -> Command {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let mut long = format!("{help}\n\nManual: rc-node help TOPIC, or rc-node help --search WORDS");
    let width = topics().map(str::len).max().unwrap_or(0);
    for (section, pages) in sections() {
        long += &format!("\n\n{section}:");
        long.extend(pages.iter().map(|page| format!("\n  {:width$}  {}", page.topic, text.title(page))));
    }

    let about = command.get_long_about().cloned().unwrap_or_default();
    with_verbs(command).long_about(about).after_long_help(long)
}
