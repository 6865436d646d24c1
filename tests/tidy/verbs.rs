//! The modules of the command line form layers: a verb uses shared modules, and nothing but the list of verbs uses a verb.

use crate::{complain, sources};
use std::collections::{BTreeMap, BTreeSet};

const COMMAND: &str = "node/client/cli/src/command";

fn first_word(text: &str) -> &str {
    text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// The names that follow a prefix in paths and in lists of imports.
fn named_after<'a>(prefix: &'a str, code: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(prefix).skip(1).flat_map(|rest| match rest.strip_prefix('{').and_then(|list| list.split_once('}')) {
        Some((list, _)) => list.split(',').map(first_word).collect(),
        None => vec![first_word(rest)],
    })
}

/// Splits a path below `command` behind its group: `data/rm.rs`, `shared/stored/rollout.rs`. `None` for a group's own file.
fn split_group(path: &str) -> Option<(&str, &str)> {
    let depth = if path.starts_with("shared/") { 2 } else { 1 };
    let (at, _) = path.match_indices('/').nth(depth - 1)?;
    Some((&path[..at], &path[at + 1..]))
}

#[test]
fn a_verb_needs_no_other_verb_and_no_modules_form_a_circle() {
    let files = sources();
    let folder = format!("{COMMAND}/");
    let grouped = files.iter().filter_map(|(name, text)| Some((split_group(name.strip_prefix(&folder)?)?, text)));
    let grouped = Vec::from_iter(grouped);
    let prefixes = grouped.iter().map(|((group, _), _)| format!("crate::command::{}::", group.replace('/', "::")));
    let prefixes = BTreeSet::from_iter(prefixes);

    let (mut uses, mut verbs) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
    for ((group, path), text) in grouped {
        let module = first_word(path);
        if !group.starts_with("shared/") {
            verbs.insert(module);
        }

        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        let siblings = named_after(if path.contains('/') { "super::super::" } else { "super::" }, code);
        let used = siblings.chain(prefixes.iter().flat_map(|prefix| named_after(prefix, code)));
        uses.entry(module).or_default().extend(used.filter(|other| *other != module));
    }
    assert!(verbs.len() > 40 && uses["rm"].contains("freed_space"), "the files were not understood");

    let needed =
        uses.iter().flat_map(|(user, used)| used.intersection(&verbs).map(move |verb| format!("{user}: {verb}")));
    complain("move what these need from a verb into a shared module", needed.collect());

    while let Some((&leaf, _)) = uses.iter().find(|(_, used)| used.iter().all(|other| !uses.contains_key(other))) {
        uses.remove(leaf);
    }
    complain("part of a circle, or built on one", uses.into_keys().map(str::to_owned).collect());
}

#[test]
fn the_stages_and_clients_need_no_verb() {
    let needs_verb = |(name, text): &(String, String)| {
        let is_below = name.starts_with("node/client/cli/src/") && !name.starts_with(COMMAND);
        is_below && text.split("#[cfg(test)]").next().is_some_and(|code| code.contains("use crate::command::"))
    };
    let names = sources().into_iter().filter(needs_verb).map(|(name, _)| name);
    complain(
        "move what these need out of `command`",
        names.filter(|name| !name.contains("/manual") && !name.ends_with("/tests.rs")).collect(),
    );
}

#[test]
fn only_the_client_library_judges_that_no_device_fits() {
    let judges =
        |(name, text): &(String, String)| name.starts_with("node/client/cli/") && text.contains("NoEligibleDevice");
    complain("use rc_node_client::follow", sources().into_iter().filter(judges).map(|(name, _)| name).collect());
}

/// The parts of the shared path that a client could assemble by itself, each with the only files that may name it.
const SIDE_DOORS: [(&str, &[&str]); 6] = [
    ("SHELL_PROGRAMS", &["api/src/prepare.rs"]),
    ("prepare::prepare(", &["cli/src/prepare.rs"]),
    ("ResultWriter::new", &["api/src/deliver/save.rs", "map/src/work.rs"]),
    ("ShellNeeds", &["api/src/describe/software_lists/", "cli/src/prepare/named_programs.rs"]),
    (
        "describe::guess::",
        &[
            "api/src/",
            "map/src/layout",
            "cli/src/describe/",
            "cli/src/batch/request",
            "cli/src/map/flags.rs",
            "cli/src/command/more_work/mcp/run.rs",
        ],
    ),
    ("call_through_restart(RESULT", &["api/src/follow/task.rs"]),
];

#[test]
fn clients_take_the_shared_path() {
    let files = sources();
    let mut outside = Vec::new();
    for (part, allowed) in SIDE_DOORS {
        let users = files.iter().filter(|(_, text)| text.contains(part));
        let users = Vec::from_iter(users.filter_map(|(name, _)| name.strip_prefix("node/client/")));
        assert!(!users.is_empty(), "nothing names {part}");

        let others = users.into_iter().filter(|name| allowed.iter().all(|start| !name.starts_with(start)));
        outside.extend(others.map(|name| format!("{name}: {part}")));
    }
    complain("use `prepare`, `follow` and `deliver` instead", outside);
}
