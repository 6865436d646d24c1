//! Finds the Debian package of a program, and the installed packages that add to it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use rc_node_base::further_packages::{APT, PREFER, PackageFallback};

use super::{ProgramFallback, ProgramOrigin, printed};

/// One line for each package, with the fields of [`InstalledDebianPackage`].
const FORMAT: &str = "-f${db:Status-Status}\t${Package}\t${Version}\t${source:Package}\t${Section}\t${Essential}\t\
    ${Pre-Depends}, ${Depends}\t${Recommends}\n";
/// The sections whose programs load any other package of their section.
const MODULAR_SECTIONS: [&str; 3] = ["tex", "gnu-r", "php"];
const LINKS_MAX: usize = 16;
/// Most added packages that the notice names.
const NAMED_MAX: usize = 4;

struct InstalledDebianPackage<'a> {
    version: &'a str,
    source: &'a str,
    section: &'a str,
    is_essential: bool,
    depends: &'a str,
    recommends: &'a str,
}

type InstalledPackages<'a> = BTreeMap<&'a str, InstalledDebianPackage<'a>>;

fn read_status(text: &str) -> InstalledPackages<'_> {
    let packages = text.lines().filter_map(|line| {
        let mut fields = line.strip_prefix("installed\t")?.split('\t');
        let [name, version, source, section, essential, depends, recommends] =
            [(); 7].map(|()| fields.next().unwrap_or_default());
        let section = section.rsplit('/').next()?;
        let is_essential = essential == "yes";
        Some((name, InstalledDebianPackage { version, source, section, is_essential, depends, recommends }))
    });
    packages.collect()
}

/// The names in a field such as `a (>= 1), b:any | c`.
fn names_in(field: &str) -> impl Iterator<Item = &str> {
    field.split([',', '|']).filter_map(|relation| relation.trim().split([' ', ':']).next())
}

/// The packages of a program and of the links that lead to it; none if they would not bring its name.
fn owners(program: &Path) -> Vec<String> {
    let real_dir = |path: &Path| Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    let next = |link: &PathBuf| real_dir(&link.with_file_name(link.read_link().ok()?));
    let chain = Vec::from_iter(std::iter::successors(real_dir(program), next).take(LINKS_MAX));
    if !chain.iter().any(|path| path.starts_with("/usr") && path.file_name() == program.file_name()) {
        return Vec::new();
    }
    // A package may list its files as they were before `/bin` became a link.
    let unmerged = chain.iter().filter_map(|path| Some(Path::new("/").join(path.strip_prefix("/usr").ok()?)));
    let found = printed(Command::new("dpkg-query").arg("--search").args(&chain).args(unmerged));
    let names = found.lines().filter_map(|line| line.split([':', ',']).next());
    names.filter(|name| !name.contains(' ')).map(str::to_owned).collect()
}

/// The owners with the installed packages that their programs use without depending on them.
fn with_additions<'a>(owners: &[&'a str], all: &InstalledPackages<'a>) -> BTreeSet<&'a str> {
    let is_useful = |name: &&str| {
        let is_bulk = ["-doc", "-dev", "-dbg", "-full"].iter().any(|ending| name.ends_with(ending));
        all.get(name).is_some_and(|package| !is_bulk && !["doc", "debug", "localization"].contains(&package.section))
    };
    // `python3-minimal` has the program, and `python3` of the same source makes it whole.
    let with_wholes = |parts: Vec<&'a str>| {
        let completes = |whole: &InstalledDebianPackage<'_>| {
            names_in(whole.depends).any(|part| parts.contains(&part) && all[part].source == whole.source)
        };
        let wholes = all.iter().filter(|(_, package)| completes(package)).map(|(name, _)| *name).filter(is_useful);
        BTreeSet::from_iter(wholes.chain(parts.iter().copied()))
    };

    let own = with_wholes(owners.to_vec());
    let extends = |name: &&str| {
        let section = all[name].section;
        own.iter().any(|own| {
            name.strip_prefix(own).is_some_and(|rest| rest.starts_with('-'))
                || all[own].section == section && MODULAR_SECTIONS.contains(&section)
        })
    };

    let recommended = owners.iter().flat_map(|owner| names_in(all[owner].recommends)).filter(is_useful).collect();
    all.keys().copied().filter(extends).filter(is_useful).chain(with_wholes(recommended)).chain(own.clone()).collect()
}

fn status() -> String {
    printed(Command::new("dpkg-query").args(["--show", FORMAT]))
}

/// Whether this device's lists of apt have a package. They lack one from a downloaded file, and all before `apt update`.
fn is_listed(package: &str) -> bool {
    !printed(Command::new("apt-cache").args(["madison", package])).is_empty()
}

/// The package of a program, with the additions as wishes. If the package may have no source, the file is its fallback.
pub(super) fn origin(program: &Path, file: impl FnOnce() -> Option<ProgramFallback>) -> Option<ProgramOrigin> {
    let owners = Some(owners(program)).filter(|owners| !owners.is_empty())?;
    let status = status();
    let all = read_status(&status);
    let owners = Vec::from_iter(owners.iter().map(String::as_str).filter(|name| all.contains_key(name)));
    let first = *owners.first()?;
    let chosen = with_additions(&owners, &all);

    let added = Vec::from_iter(chosen.iter().copied().filter(|name| *name != first));
    let mut words = format!("{APT}{first} {}", all[first].version);
    words.extend((!added.is_empty()).then(|| format!(", with {}", added[..added.len().min(NAMED_MAX)].join(", "))));
    words.extend((added.len() > NAMED_MAX).then(|| format!(" and {} more", added.len() - NAMED_MAX)));

    let packages = chosen.iter().map(|name| [APT, name].concat());
    let preferred = owners.iter().map(|name| format!("{PREFER}{APT}{name}={}", all[name].version));
    let wishes = added.iter().filter(|name| !owners.contains(name)).map(|name| PackageFallback::Nothing.entry(name));
    let mut origin = ProgramOrigin::new(packages.chain(preferred).chain(wishes), words);

    if !all[first].is_essential
        && !is_listed(first)
        && let Some(file) = file()
    {
        origin.add_fallback(first, file);
    }
    Some(origin)
}

/// Whether commands with Debian's packages have this program without asking for it.
pub fn is_in_every_system(program: &Path) -> bool {
    let owners = owners(program);
    let status = status();
    let all = read_status(&status);
    owners.iter().any(|name| name == "mawk" || all.get(&**name).is_some_and(|package| package.is_essential))
}

pub(super) fn fuzz_status(text: &str) {
    let all = read_status(text);
    with_additions(&Vec::from_iter(all.keys().take(2).copied()), &all);
}

#[test]
fn a_program_brings_the_installed_packages_that_it_uses() {
    let status = "cmake|cmake|devel||gcc, make, absent\ngcc|gcc|devel\ng++|gcc|devel|gcc (= 4)\nmake|make|devel
        latexmk|latexmk|universe/tex\nbiber|biber|tex\ntexlive-full|texlive|tex\ncmake-doc|cmake|doc
        python3-minimal|py|python\npython3|py|python|python3-minimal:any\npython3-yaml|yaml|python\nblack|black|python|python3";
    let line = |line: &str| {
        let fields = Vec::from_iter(line.trim().split('|'));
        format!("installed\t{}\t1\t{}\t{}\tno\t{}\n", fields[0], fields[1], fields[2], fields[3..].join("\t"))
    };
    let status = String::from_iter(status.lines().map(line));
    for (owner, expected) in [
        ("cmake", "cmake g++ gcc make"),
        ("latexmk", "biber latexmk"),
        ("python3-minimal", "python3 python3-minimal python3-yaml"),
    ] {
        assert_eq!(Vec::from_iter(with_additions(&[owner], &read_status(&status))).join(" "), expected);
    }
}
