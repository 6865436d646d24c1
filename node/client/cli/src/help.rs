//! Lays out the help. Examples come first, and then the options that people use. `-h` ends there; `--help` goes on.

use crate::output::{OutputStyle, columns};
use crate::{grammar, manual};
use clap::{Arg, Command};
use rc_node_manual::ManualText;

const EXAMPLES_MAX: usize = 6;
const VERB_TEMPLATE: &str = "{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";
/// Stands for the spaces of an example while clap wraps the text.
const NO_BREAK: &str = "\u{a0}";

/// Clap's indentation of the text below an option.
const OPTION_TEXT_INDENT: &str = "          ";

/// The options in the `-h` of verbs that have too many.
const USUAL_OPTIONS: [(&str, &str); 8] = [
    ("exec", "here with in out env secret allow-network only-devices all detach tty timeout"),
    ("map", "here with in recursive include to jobs resume detach dry-run"),
    ("watch", "with in existing recursive include exclude quiet jobs delete timeout"),
    ("submit,plan", "wait here with in out env name after only-devices timeout param file"),
    ("batch submit", "array csv each-line wait here with in out jobs timeout"),
    ("serve add", "here with port publish connect replicas ready volume env secret allow-network detach"),
    ("schedule add", "here with zone missed volume env secret allow-network only-devices timeout dry-run"),
    ("run,service install", "name allow allowed-path tag listen peer max-concurrent-tasks policy page"),
];

/// The help that these words after the program's name ask for.
pub(super) fn text(words: &[String], pages: &dyn ManualText) -> String {
    let command = with_whole_examples(grammar());
    let command = match words.iter().find(|word| ["-h", "--help"].contains(&word.as_str())) {
        Some(flag) if flag == "-h" => short_overview(command),
        Some(_) => long_overview(manual::with_verbs(with_examples_first(command))),
        None => long_overview(manual::with_overview(command, pages)),
    };
    rendered(command, words.iter().map(String::as_str))
}

/// The `-h` of a verb such as `batch submit`.
pub(super) fn short(verb: &str) -> String {
    rendered(short_overview(with_whole_examples(grammar())), verb.split_whitespace().chain(["-h"]))
}

fn rendered<'a>(command: Command, words: impl Iterator<Item = &'a str>) -> String {
    let program = std::env::args_os().next().unwrap_or_default();
    let help = command.try_get_matches_from([program].into_iter().chain(words.map(Into::into))).err();
    let text = without_gaps(&help.map(|help| help.to_string().replace(NO_BREAK, " ")).unwrap_or_default());

    let Some(room) = OutputStyle::of_stdout().columns else { return text };
    let fit = |line: &str| if line.starts_with("  rc-node ") { continued(line, room) } else { line.to_owned() };
    text.lines().map(|line| fit(line) + "\n").collect()
}

/// Removes the empty lines that clap puts between options, which are a quarter of a long help.
fn without_gaps(text: &str) -> String {
    let lines = Vec::from_iter(text.lines());
    let is_indented = |at: usize| lines.get(at).is_some_and(|line| line.starts_with(' '));
    let is_gap = |at: usize| {
        lines[at].trim().is_empty() && at > 0 && lines[at - 1].starts_with(OPTION_TEXT_INDENT) && is_indented(at + 1)
    };
    (0..lines.len()).filter(|at| !is_gap(*at)).map(|at| format!("{}\n", lines[at])).collect()
}

/// Breaks an example that is wider than `room` between its arguments, so that a shell still reads it as one line.
fn continued(line: &str, room: usize) -> String {
    const BREAK: &str = " \\";

    let is_outside_quotes = |head: &str| ['\'', '"'].iter().all(|quote| head.matches(*quote).count().is_multiple_of(2));
    let mut splits = line.rmatch_indices(' ').map(|(at, _)| line.split_at(at));
    match splits.find(|(head, _)| columns(head) + BREAK.len() <= room && is_outside_quotes(head)) {
        Some((head, rest)) if columns(line) > room && !head.trim().is_empty() && cfg!(unix) => {
            format!("{head}{BREAK}\n{}", continued(&format!("     {rest}"), room))
        }
        _ => line.to_owned(),
    }
}

fn with_whole_examples(command: Command) -> Command {
    let command = command.mut_subcommands(with_whole_examples);
    let Some(text) = command.get_after_help().map(ToString::to_string) else { return command };
    let bind = |line: &str| {
        // A comment follows after two spaces.
        let example = line.strip_prefix("  ").and_then(|rest| rest.split("  ").next()).unwrap_or_default();
        if example.is_empty() {
            line.to_owned()
        } else {
            line.replacen(' ', NO_BREAK, 2 + example.matches(' ').count())
        }
    };
    command.after_help(text.split_inclusive('\n').map(bind).collect::<String>())
}

/// Splits the text after a verb's options into its examples and the remaining notes.
fn examples_and_notes(text: &str) -> (Vec<&str>, String) {
    let mut notes = Vec::from_iter(text.lines());
    let Some(heading) = notes.iter().position(|line| line.starts_with("Example")) else {
        return (Vec::new(), text.to_owned());
    };

    let count = notes[heading + 1..].iter().take_while(|line| line.starts_with(char::is_whitespace)).count();
    let examples = notes.drain(heading..=heading + count).skip(1).collect();
    (examples, notes.join("\n").trim_matches('\n').to_owned())
}

fn after_help(command: &Command) -> String {
    command.get_after_help().map(ToString::to_string).unwrap_or_default()
}

/// At most so many examples of a verb, as a paragraph.
fn examples(command: &Command, most: usize) -> String {
    let text = after_help(command);
    let (mut lines, _) = examples_and_notes(&text);
    lines.truncate(most);
    if lines.is_empty() { String::new() } else { format!("\n\nExamples:\n{}", lines.join("\n")) }
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// All verbs on one screen.
fn short_overview(command: Command) -> Command {
    let mut text = format!("{}\n\nUsage: rc-node [COMMAND]; without one, it runs a node until Ctrl-C", about(&command));
    let groups = manual::verbs_by_purpose(&command);
    text.extend(groups[0].1.iter().map(|verb| format!("\n  {:8}{}", verb.get_name(), about(verb))));
    text += &(examples(&command, EXAMPLES_MAX) + "\n\n");
    for (purpose, verbs) in &groups[1..] {
        let names: Vec<_> = verbs.iter().map(|verb| verb.get_name()).collect();
        text += &format!("{:11}{}\n", format!("{purpose}:"), names.join(" "));
    }
    text += "\n`rc-node COMMAND -h` explains one; `rc-node help` lists all, and the manual.";

    let command = command.about(text).help_template("{about}").mut_args(|arg| arg.hide(true));
    command.mut_subcommands(|verb| shortened(verb, ""))
}

fn usual_options(verb: &str) -> Option<&'static str> {
    USUAL_OPTIONS.iter().find(|(verbs, _)| verbs.split(',').any(|name| name == verb)).map(|(_, options)| *options)
}

fn place_among(options: &str, arg: &Arg) -> Option<usize> {
    options.split(' ').position(|long| arg.get_long() == Some(long))
}

fn with_examples_first(command: Command) -> Command {
    let head = about(&command) + &examples(&command, usize::MAX);
    let (_, notes) = examples_and_notes(&after_help(&command));
    command.about(head).after_help(notes)
}

fn long_overview(command: Command) -> Command {
    command.mut_subcommands(|verb| reordered(verb, ""))
}

/// The whole help of a verb, in the order of its short help.
fn reordered(verb: Command, group: &str) -> Command {
    let name = format!("{group}{}", verb.get_name());
    let usual = usual_options(&name);
    let reorder = |arg: Arg| match usual.map(|usual| place_among(usual, &arg)) {
        Some(Some(place)) => arg.help_heading(None).display_order(place),
        Some(None) if !arg.is_positional() && arg.get_help_heading().is_none() => arg.help_heading("More options"),
        _ => arg,
    };

    let about = verb.get_long_about().map_or_else(|| about(&verb), ToString::to_string);
    let head = about + &examples(&verb, usize::MAX);
    let (_, notes) = examples_and_notes(&after_help(&verb));
    let verb = if notes.is_empty() { verb.after_help(None) } else { verb.after_help(notes) };
    verb.before_help(head)
        .help_template(VERB_TEMPLATE)
        .mut_args(reorder)
        .mut_subcommands(|verb| reordered(verb, &format!("{name} ")))
}

fn shortened(verb: Command, group: &str) -> Command {
    let name = format!("{group}{}", verb.get_name());
    let usual = usual_options(&name);
    let shorten = |arg: Arg| {
        let Some(usual) = usual else { return arg };
        if arg.is_positional() {
            return arg;
        }
        let Some(place) = place_among(usual, &arg) else { return arg.hide(true) };
        let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
        arg.help(help.split("; ").next().unwrap_or_default().to_owned()).help_heading(None).display_order(place)
    };

    let head = about(&verb) + &examples(&verb, EXAMPLES_MAX);
    let is_hidden = verb.is_hide_set() || crate::spelling::is_duplicate(&name);
    verb.hide(is_hidden)
        .before_help(head)
        .help_template(VERB_TEMPLATE)
        .after_help(format!("`rc-node {name} --help` has all options and details."))
        .mut_args(shorten)
        .mut_subcommands(|verb| shortened(verb, &format!("{name} ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_verbs(command: &Command) -> Vec<Command> {
        command.get_subcommands().flat_map(|verb| [vec![verb.clone()], all_verbs(verb)].concat()).collect()
    }

    #[test]
    fn the_short_help_is_short() {
        let top = short_overview(grammar());
        let text = top.clone().render_help().to_string();
        assert!(text.lines().count() < 24 && text.lines().all(|line| line.len() <= 80), "{text}");

        for mut verb in all_verbs(&top).into_iter().filter(|verb| !verb.is_hide_set()) {
            let options = verb.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_positional()).count();
            let text = verb.render_help().to_string();
            assert!(options <= 12 && text.lines().count() <= 50, "{text}");
            assert!(text.find("Examples:") < text.find("Usage:"), "{text}");
        }
    }

    #[test]
    fn the_long_help_begins_like_the_short_one() {
        let long =
            |line: &str| text(&Vec::from_iter(line.split(' ').map(str::to_owned)), &rc_node_manual::CheckoutManual);
        assert!(long("--help").lines().count() <= 100, "{}", long("--help"));
        assert!(long("help").contains("recipe-photos"));

        for verb in ["submit", "exec", "map", "batch submit"] {
            let help = long(&format!("{verb} --help"));
            let places = ["Examples:", "Usage:", "  --here", "  --with <", "  --priority <", "  --crash-limit <"];
            assert!(places.map(|part| help.find(part).expect(part)).is_sorted(), "{help}");
            assert_eq!(help.matches("Examples:").count(), 1, "{help}");
        }
        assert!(long("submit --help").contains("Exits with 7"));
    }

    #[test]
    fn the_usual_options_exist() {
        let top = grammar();
        for (verbs, options) in USUAL_OPTIONS {
            for name in verbs.split(',') {
                let verb = name.split(' ').fold(&top, |group, word| group.find_subcommand(word).expect(word));
                for long in options.split(' ') {
                    assert!(verb.get_arguments().any(|arg| arg.get_long() == Some(long)), "{name} --{long}");
                }
            }
        }
    }

    #[test]
    fn json_is_a_flag_wherever_it_is_a_format() {
        for verb in all_verbs(&grammar()) {
            let is_format = |arg: &Arg| {
                arg.get_short() == Some('o') && arg.get_possible_values().iter().any(|it| it.get_name() == "json")
            };
            let has_flag = verb.get_arguments().any(|arg| arg.get_long() == Some("json"));
            assert_eq!(verb.get_arguments().any(is_format), has_flag, "{}", verb.get_name());
        }
    }

    #[test]
    #[cfg(unix)]
    fn a_long_example_continues_outside_of_its_quotes() {
        let line = "  rc-node map 'gzip -k {}' *.txt";
        assert_eq!(continued(line, 32), line);
        assert_eq!(continued(line, 26), "  rc-node map \\\n      'gzip -k {}' *.txt");
        assert_eq!(continued(line, 5), line);
    }
}
