//! The one spelling that help and hints teach, where several work.

use clap::{Args, Command};
use rc_node_model::task::request::requirements::RequirementsRequest;

/// The verbs that do the same as `jobs`, `show`, `wait` or `cancel`.
const DUPLICATES: [&str; 5] = ["batch ls", "batch show", "batch cancel", "flow ls", "flow show"];

pub(crate) fn is_duplicate(verb: &str) -> bool {
    DUPLICATES.contains(&verb)
}

/// Renames the flags in a text that are named after the fields of a request.
pub(crate) fn taught_flags(text: &str) -> String {
    let flags = RequirementsRequest::augment_args(Command::new(""));
    let taught = |word: &str| {
        let field = word.strip_prefix("--")?.replace('-', "_");
        Some(format!("--{}", flags.get_arguments().find(|flag| flag.get_id() == field.as_str())?.get_long()?))
    };
    Vec::from_iter(text.split(' ').map(|word| taught(word).unwrap_or_else(|| word.to_owned()))).join(" ")
}

/// A command without its duplicate and hidden verbs, all of which shells would offer.
pub(crate) fn for_completion(command: &Command) -> Command {
    let is_taught =
        |verb: &&Command| !verb.is_hide_set() && !is_duplicate(&format!("{} {}", command.get_name(), verb.get_name()));
    Command::new(&*command.get_name().to_owned().leak())
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments())
        .groups(command.get_groups())
        .subcommands(command.get_subcommands().filter(is_taught).map(for_completion))
}

#[test]
fn other_spellings_work_but_are_not_offered() {
    for line in ["batch show x", "flow ls", "exec --min-memory-gb 1 --required-arch x86_64 --device nas -- true"] {
        crate::grammar().no_binary_name(true).try_get_matches_from(line.split(' ')).expect(line);
    }
    let mut script = Vec::new();
    clap_complete::generate(clap_complete::Shell::Bash, &mut for_completion(&crate::grammar()), "rc-node", &mut script);
    let script = String::from_utf8(script).unwrap();
    assert!(script.contains("batch,submit") && script.contains("--arch"));
    assert!(!script.contains("batch,show") && !script.contains("--required-arch"));
}
