//! Finds the verb and its first operand in a command line that clap may refuse.

use clap::{Arg, Command};

/// The parts of a command line, up to its first operand.
pub(crate) struct TypedLine<'a> {
    /// The verb with its group, such as `batch submit`; empty if the line has none.
    pub(crate) verb_name: String,
    pub(crate) verb: &'a Command,
    /// The index of the first word that is neither a verb, nor a flag or its value. `None` if `--` comes first.
    pub(crate) operand: Option<usize>,
}

impl<'a> TypedLine<'a> {
    /// Reads the words after the program's name. An unknown flag is taken to have no value.
    pub(crate) fn read(grammar: &'a Command, words: &[String]) -> Self {
        let mut line = Self { verb_name: String::new(), verb: grammar, operand: None };
        let mut words = words.iter().enumerate().take_while(|(_, word)| *word != "--");

        while let Some((at, word)) = words.next() {
            if word.starts_with('-') {
                let globals = grammar.get_arguments().filter(|flag| flag.is_global_set());
                if line.verb.get_arguments().chain(globals).any(|flag| takes_next_word(flag, word)) {
                    words.next();
                }
            } else if let Some(verb) = line.verb.find_subcommand(word) {
                line.verb_name = format!("{} {}", line.verb_name, verb.get_name()).trim_start().to_owned();
                line.verb = verb;
            } else {
                line.operand = Some(at);
                break;
            }
        }
        line
    }

    /// Whether a word is part of the verb's name.
    pub(crate) fn is_verb(&self, word: &str) -> bool {
        self.verb_name.split(' ').any(|part| part == word)
    }

    /// Whether the verb has this long or short flag.
    pub(crate) fn has_flag(&self, word: &str) -> bool {
        self.verb.get_arguments().any(|flag| is_named(flag, word))
    }
}

fn is_named(flag: &Arg, word: &str) -> bool {
    match word.strip_prefix("--") {
        Some(long) => flag.get_long() == Some(long) || flag.get_all_aliases().unwrap_or_default().contains(&long),
        None => flag.get_short().is_some_and(|short| word == format!("-{short}")),
    }
}

/// Whether `word` is this flag, and its value is the following word.
fn takes_next_word(flag: &Arg, word: &str) -> bool {
    is_named(flag, word) && flag.get_action().takes_values() && !flag.is_require_equals_set()
}

#[test]
fn values_of_flags_are_no_operands() {
    let grammar = crate::grammar();
    for (typed, verb, operand) in [
        ("submit ls -la", "submit", Some("ls")),
        ("--data-dir ps submit --name a --wait --device b -o json --tag=c -eA=b df -h", "submit", Some("df")),
        ("submit --config c.toml --here make", "submit", Some("make")),
        ("submit --wait -- ls", "submit", None),
        ("submit --name", "submit", None),
        ("batch submit --wait jobs.json", "batch submit", Some("jobs.json")),
        ("squeue -u me", "", Some("squeue")),
    ] {
        let words = Vec::from_iter(typed.split(' ').map(str::to_owned));
        let line = TypedLine::read(&grammar, &words);
        assert_eq!((line.verb_name.as_str(), line.operand.map(|at| words[at].as_str())), (verb, operand), "{typed}");
    }
}
