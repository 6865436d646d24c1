//! The layers of `node/src`: a module uses only its own layer and those below, and modules that stand beside each other
//! use each other in one direction only. So a reader of a module has to know nothing above it.

use super::{complain, sources};
use std::collections::{BTreeMap, BTreeSet};

/// From the lowest to the highest. `lib.rs`, `main.rs` and `parsers.rs` stand above them.
const LAYERS: [&str; 11] =
    ["base", "data", "device", "running", "observe", "node", "config", "plan", "api", "client", "cli"];

/// Modules whose files implement the same types together, and may use each other.
const TOGETHER: [&str; 9] = [
    "cli",
    "cli::command::service",
    "data::blobs",
    "data::storage",
    "node::driver",
    "observe::events",
    "running::handlers::wasm",
    "running::sandbox",
    "running::sandbox::linux",
];

/// The names of a module from the root of the crate.
type Module = Vec<String>;

/// A path that a file uses.
struct Use {
    /// `FILE:LINE`.
    place: String,
    by: Module,
    path: Vec<String>,
}

#[test]
fn modules_use_only_layers_below() {
    let (_, uses) = uses();
    let rank = |name: &str| LAYERS.iter().position(|layer| *layer == name);
    let wrong = |used: &Use| {
        let own = rank(used.by.first()?)?;
        let path = used.path.join("::");
        let why = match rank(used.path.first()?) {
            Some(other) if other <= own => return None,
            Some(other) => format!("the layer `{}` stands above `{}`", LAYERS[other], LAYERS[own]),
            None => "name it with its layer".to_owned(),
        };
        Some(format!("{}: crate::{path}: {why}", used.place))
    };
    complain("uses what stands above", uses.iter().filter_map(wrong).collect());
}

#[test]
fn modules_beside_each_other_form_no_circle() {
    let (modules, uses) = uses();
    let mut edges: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
    let mut found = Vec::new();
    for used in &uses {
        let target =
            (1..=used.path.len()).rev().map(|length| &used.path[..length]).find(|path| modules.contains(*path));
        let Some(target) = target else { continue };
        // Where the two paths part. A module and those below it may use each other.
        let Some(at) = used.by.iter().zip(target).position(|(by, target)| by != target) else { continue };
        // The other test finds what leads to a higher layer.
        if at == 0 || TOGETHER.contains(&used.by[..at].join("::").as_str()) {
            continue;
        }
        let (from, to) = (used.by[..=at].to_vec(), target[..=at].to_vec());
        edges.entry(from.clone()).or_default().insert(to.clone());
        found.push((used, from, to));
    }
    let closes = |(used, from, to): &(&Use, Module, Module)| {
        let (from_name, to_name) = (from.join("::"), to.join("::"));
        reaches(&edges, to, from).then(|| format!("{}: {to_name}, which uses {from_name}", used.place))
    };
    complain("uses a module that needs the one it stands in", found.iter().filter_map(closes).collect());
}

/// Whether a module uses another one, directly or through others.
fn reaches(edges: &BTreeMap<Module, BTreeSet<Module>>, from: &[String], to: &[String]) -> bool {
    let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
    while let Some(next) = open.pop() {
        if next == to {
            return true;
        }
        if seen.insert(next) {
            open.extend(edges.get(next).into_iter().flatten().map(Vec::as_slice));
        }
    }
    false
}

/// All modules of `node/src`, and the paths within the crate that they use outside of tests.
fn uses() -> (BTreeSet<Module>, Vec<Use>) {
    let (mut modules, mut uses) = (BTreeSet::new(), Vec::new());
    for (name, text) in sources() {
        let Some(file) = name.strip_prefix("node/src/").and_then(|file| file.strip_suffix(".rs")) else { continue };
        if file.contains("tests") || file.ends_with("fixture") {
            continue;
        }
        let by: Module = file.split('/').map(str::to_owned).collect();
        // The tests stand at the end of a file.
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        let lines = code.lines().map(|line| if line.trim_start().starts_with("//") { "" } else { line });
        let code = lines.collect::<Vec<_>>().join("\n");
        for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
            // Not `$crate::`, and each path from its beginning.
            if code[..at].ends_with(|c: char| is_part(c) || c == ':' || c == '$') {
                continue;
            }
            let mut found = Vec::new();
            read(&code[at..], &[], &mut found);
            let place = format!("{name}:{}", code[..at].matches('\n').count() + 1);
            uses.extend(found.iter().map(|path| Use { place: place.clone(), by: by.clone(), path: whole(path, &by) }));
        }
        modules.insert(by);
    }
    assert!(modules.len() > 100 && uses.len() > 1_000, "{} modules, {} paths", modules.len(), uses.len());
    (modules, uses)
}

/// The path from the root of the crate.
fn whole(path: &[&str], by: &[String]) -> Vec<String> {
    let ups = path.iter().take_while(|part| **part == "super").count();
    let above = if ups == 0 { 0 } else { by.len().saturating_sub(ups) };
    by[..above].iter().cloned().chain(path.iter().skip(ups.max(1)).map(|part| (*part).to_owned())).collect()
}

fn is_part(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Reads a path, or several with a common beginning, such as `a::{b, c::d}`. Returns the text after it.
fn read<'a>(mut text: &'a str, before: &[&'a str], found: &mut Vec<Vec<&'a str>>) -> &'a str {
    let mut path = before.to_vec();
    loop {
        if let Some(list) = text.strip_prefix('{') {
            text = list.trim_start();
            while !text.is_empty() && !text.starts_with('}') {
                // Another name for the path (`as …`) ends at the comma.
                let rest = read(text, &path, found);
                let end = rest.find([',', '}']).unwrap_or(rest.len());
                text = rest[end..].trim_start_matches(',').trim_start();
            }
            return text.strip_prefix('}').unwrap_or(text);
        }
        let (part, rest) = text.split_at(text.find(|c: char| !is_part(c)).unwrap_or(text.len()));
        if !part.is_empty() {
            path.push(part);
        }
        match rest.strip_prefix("::") {
            Some(rest) if !part.is_empty() => text = rest,
            _ => {
                found.push(path);
                return rest;
            }
        }
    }
}

#[test]
fn paths_are_read_as_they_are_meant() {
    let mut found = Vec::new();
    let rest = read("crate::a::{b, c::{D, e as f}, self, g::*}; more", &[], &mut found);
    let found: Vec<_> = found.iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["crate::a::b", "crate::a::c::D", "crate::a::c::e", "crate::a::self", "crate::a::g"]);
    assert_eq!(rest, "; more");
    let by = ["node", "driver", "run"].map(str::to_owned).to_vec();
    assert_eq!(whole(&["super", "disk"], &by).join("::"), "node::driver::disk");
    assert_eq!(whole(&["super", "super", "boot"], &by).join("::"), "node::boot");
    assert_eq!(whole(&["crate", "data", "blobs"], &by).join("::"), "data::blobs");
}
