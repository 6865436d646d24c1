//! Judges for each command of a script whether it is started, by the conditions, lists and functions around it. Assumes
//! that the script does not exit early, and that its loops run.

use crate::shell::{CommandLink, ShellLine, WordRole};
use std::collections::BTreeMap;

/// These fail as an answer, so a command after their `&&` is conditional.
const TESTS: [&str; 8] = ["[", "[[", "test", "grep", "cmp", "command", "which", "type"];
/// Longest chain of functions that is followed.
const CALLS_MAX: usize = 4;

/// How much a script depends on one of its commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StartCertainty {
    /// `|| true` follows it.
    Optional,
    /// It is in a branch.
    Possible,
    /// It is started, but the script may deal with its failure.
    Started,
    /// The script cannot work without it.
    #[default]
    Required,
}

use StartCertainty::{Optional, Possible, Required, Started};

/// The conditions under which a command or a block runs.
#[derive(Clone, Copy, Default)]
struct StartConditions<'a> {
    certainty: StartCertainty,
    /// The function that has to be called.
    function: Option<&'a str>,
}

impl StartConditions<'_> {
    fn at_most(self, certainty: StartCertainty) -> Self {
        Self { certainty: self.certainty.min(certainty), ..self }
    }
}

#[derive(Clone, Default)]
struct SimpleCommand<'a> {
    keywords: Vec<&'a str>,
    /// The program and its arguments.
    words: Vec<&'a str>,
    /// It has words or inner commands, unlike the rest of a line that ends with an operator.
    has_content: bool,
    /// The operator after it.
    end: &'static str,
    /// The program that a later `||` runs if it fails.
    fallback: Option<&'a str>,
    /// The limit that the operators before it set.
    in_list: StartCertainty,
    /// The limit that the command around it sets.
    in_parent: StartCertainty,
    conditions: StartConditions<'a>,
}

impl<'a> SimpleCommand<'a> {
    fn program(&self) -> &'a str {
        self.words.first().copied().unwrap_or_default()
    }

    fn defined_function(&self) -> Option<&'a str> {
        match (&self.words[..], self.end) {
            (["function", name, ..], _) | ([name], "(") => Some(name),
            _ => None,
        }
    }
}

/// The certainty of each command, by its number.
pub(super) fn of_commands(line: &ShellLine) -> Vec<StartCertainty> {
    let mut commands = simple_commands(line);
    let mut blocks = OpenBlocks::default();
    for (number, link) in line.links.iter().enumerate() {
        let earlier = &commands[link.from];
        let in_parent = if link.operator.is_some() { earlier.in_parent } else { earlier.conditions.certainty };
        let in_list = match link.operator {
            Some("||") => Possible,
            Some("&&") if TESTS.contains(&earlier.program()) => Possible,
            Some("&&" | "|" | "|&" | "(") => earlier.in_list,
            Some("\n") if !earlier.has_content => earlier.in_list,
            _ => Required,
        };

        let command = &mut commands[number];
        let is_piped = link.operator == Some("|") || command.end == "|";
        let by_fallback = match command.fallback {
            Some("true" | ":") if !is_piped => Optional,
            Some(_) => Started,
            None => Required,
        };
        command.in_parent = in_parent;
        command.in_list = in_list;
        command.conditions = blocks.advance(command).at_most(in_parent.min(in_list).min(by_fallback));
    }

    let mut called = BTreeMap::new();
    for _ in 0..CALLS_MAX {
        for command in commands.iter().filter(|command| command.defined_function().is_none()) {
            let certainty = with_calls(command.conditions, &called);
            let known = called.entry(command.program()).or_insert(Possible);
            *known = certainty.max(*known);
        }
    }
    commands.iter().map(|command| with_calls(command.conditions, &called)).collect()
}

fn with_calls(conditions: StartConditions<'_>, called: &BTreeMap<&str, StartCertainty>) -> StartCertainty {
    let Some(function) = conditions.function else { return conditions.certainty };
    conditions.certainty.min(called.get(function).copied().unwrap_or(Possible))
}

fn simple_commands(line: &ShellLine) -> Vec<SimpleCommand<'_>> {
    let mut commands = vec![SimpleCommand::default(); line.links.len()];
    for word in &line.words {
        let command = &mut commands[word.command];
        command.has_content = true;
        match word.role {
            WordRole::Keyword => command.keywords.extend(word.text()),
            WordRole::Program | WordRole::Argument => command.words.push(word.text().unwrap_or_default()),
            _ => {}
        }
    }

    for (number, &CommandLink { from, operator }) in line.links.iter().enumerate().skip(1).rev() {
        let Some(operator) = operator else {
            commands[from].has_content = true;
            continue;
        };
        commands[from].end = operator;
        commands[from].fallback = match operator {
            "||" => Some(commands[number].program()),
            "&&" | "|" | "|&" => commands[number].fallback,
            _ => None,
        };
    }
    commands
}

/// The blocks around the current command, the innermost last.
#[derive(Default)]
struct OpenBlocks<'a> {
    blocks: Vec<StartConditions<'a>>,
    /// The function whose body comes next.
    function: Option<&'a str>,
}

impl<'a> OpenBlocks<'a> {
    /// Opens and closes the blocks of the next command, and returns the conditions of the innermost one.
    fn advance(&mut self, command: &SimpleCommand<'a>) -> StartConditions<'a> {
        self.function = command.defined_function().or(self.function);
        let program = if matches!(command.words[..], ["function", _, "{", ..]) { "{" } else { command.program() };

        for word in command.keywords.iter().copied().chain([program]) {
            let outer = self.innermost().at_most(command.in_list);
            match word {
                "for" => self.blocks.push(outer),
                "if" | "while" | "until" => self.blocks.push(outer.at_most(Started)),
                "case" => self.blocks.push(outer.at_most(Possible)),
                "{" => {
                    let function = self.function.take().or(outer.function);
                    self.blocks.push(StartConditions { function, ..outer.at_most(Started) });
                }
                "then" => {
                    self.blocks.pop();
                    self.blocks.push(outer.at_most(Possible));
                }
                "fi" | "esac" | "}" | "done" => _ = self.blocks.pop(),
                _ => {}
            }
        }
        self.innermost()
    }

    fn innermost(&self) -> StartConditions<'a> {
        self.blocks.last().copied().unwrap_or_default()
    }
}
