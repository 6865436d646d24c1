//! Finds the Debian package of a program, and the installed packages that add to it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use rc_node_packages::further_packages::{APT, PREFER, PackageFallback};

use super::used::PackageUse;
use super::{ProgramFallback, ProgramOrigin, printed};

/// One line for each package, with the fields of [`InstalledDebianPackage`].
const FORMAT: &str = "-f${db:Status-Status}\t${Package}\t${Version}\t${source:Package}\t${Section}\t${Essential}\t\
    ${Pre-Depends}, ${Depends}\t${Recommends}\n";
/// The sections whose programs load any other package of their section.
const MODULAR_SECTIONS: [&str; 3] = ["tex", "gnu-r", "php"];
/// Limit on the symbolic links that are followed from a program.
const LINKS_MAX: usize = 16;
/// Limit on the added packages that the notice names.
const NAMED_MAX: usize = 4;

const DOCUMENTATION_DIRS: [&str; 3] = ["/usr/share/doc", "/usr/share/man", "/usr/share/lintian"];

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
    let mut packages = BTreeMap::new();
    for line in text.lines().filter_map(|line| line.strip_prefix("installed\t")) {
        let mut fields = line.split('\t');
        let [name, version, source, section, essential, depends, recommends] =
            [(); 7].map(|()| fields.next().unwrap_or_default());
        let section = section.rsplit('/').next().unwrap_or(section);
        let is_essential = essential == "yes";
        packages.insert(name, InstalledDebianPackage { version, source, section, is_essential, depends, recommends });
    }
    packages
}

/// The names in a field such as `a (>= 1), b:any | c`.
fn names_in(field: &str) -> impl Iterator<Item = &str> {
    field.split([',', '|']).filter_map(|relation| relation.trim().split([' ', ':']).next())
}

/// The packages that own a program and the links that lead to it. The list is empty if installing them would not provide
/// a program of this name.
fn owners(program: &Path) -> Vec<String> {
    let real_dir = |path: &Path| Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    let next = |link: &PathBuf| real_dir(&link.with_file_name(link.read_link().ok()?));
    // The program, and each file that a link leads to from there.
    let chain = Vec::from_iter(std::iter::successors(real_dir(program), next).take(LINKS_MAX));
    if !chain.iter().any(|path| path.starts_with("/usr") && path.file_name() == program.file_name()) {
        return Vec::new();
    }

    // On systems with a merged `/usr`, a package may still list `/usr/bin/x` as `/bin/x`.
    let unmerged = chain.iter().filter_map(|path| Some(Path::new("/").join(path.strip_prefix("/usr").ok()?)));
    let found = printed(Command::new("dpkg-query").arg("--search").args(&chain).args(unmerged));
    let names = found.lines().filter_map(|line| line.split([':', ',']).next());
    // A line such as `diversion by dash from: …` begins with no package name.
    names.filter(|name| !name.contains(' ')).map(str::to_owned).collect()
}

/// Whether a package is installed, and has more than documentation, headers, debug symbols or translations.
fn is_useful(name: &str, all: &InstalledPackages<'_>) -> bool {
    let is_bulk = ["-doc", "-dev", "-dbg", "-full"].iter().any(|ending| name.ends_with(ending));
    all.get(name).is_some_and(|package| !is_bulk && !["doc", "debug", "localization"].contains(&package.section))
}

/// These packages, and the packages of the same source that depend on them. For example, `python3-minimal` has the
/// program, and `python3` completes it.
fn with_completions<'a>(parts: &[&'a str], all: &InstalledPackages<'a>) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::from_iter(parts.iter().copied());
    for (name, package) in all {
        let completes =
            names_in(package.depends).any(|part| parts.contains(&part) && all[part].source == package.source);
        if completes && is_useful(name, all) {
            names.insert(name);
        }
    }
    names
}

/// Whether an installed package adds to `base`: it is called `BASE-…`, or both are in one of the [`MODULAR_SECTIONS`].
fn extends(name: &str, base: &str, all: &InstalledPackages<'_>) -> bool {
    let section = all[name].section;
    name.strip_prefix(base).is_some_and(|rest| rest.starts_with('-'))
        || (all[base].section == section && MODULAR_SECTIONS.contains(&section))
}

/// The packages that own a program, and the installed packages that the program may use without depending on them.
fn with_additions<'a>(owners: &[&'a str], all: &InstalledPackages<'a>) -> BTreeSet<&'a str> {
    let bases = with_completions(owners, all);
    let extensions = all.keys().copied().filter(|name| bases.iter().any(|base| extends(name, base, all)));
    let recommended = owners.iter().flat_map(|owner| names_in(all[owner].recommends));
    let recommended: Vec<_> = recommended.filter(|name| is_useful(name, all)).collect();

    let mut chosen: BTreeSet<_> = extensions.filter(|name| is_useful(name, all)).collect();
    chosen.extend(with_completions(&recommended, all));
    chosen.extend(bases);
    chosen
}

fn status() -> String {
    printed(Command::new("dpkg-query").args(["--show", FORMAT]))
}

/// Whether this device's apt lists have a package. They lack a package that was installed from a downloaded file, and
/// they are empty before `apt update`.
fn is_listed(package: &str) -> bool {
    !printed(Command::new("apt-cache").args(["madison", package])).is_empty()
}

/// The package of a program, with the additions as optional packages. If apt may not find the package, `file` is called
/// for the program's own file as a fallback.
pub(super) fn origin(program: &Path, file: impl FnOnce() -> Option<ProgramFallback>) -> Option<ProgramOrigin> {
    let owners = owners(program);
    if owners.is_empty() {
        return None;
    }

    let status = status();
    let all = read_status(&status);
    let owners = Vec::from_iter(owners.iter().map(String::as_str).filter(|name| all.contains_key(name)));
    let first = *owners.first()?;
    let chosen = with_additions(&owners, &all);

    let added = Vec::from_iter(chosen.iter().copied().filter(|name| *name != first));
    let mut words = format!("{APT}{first} {}", all[first].version);
    if !added.is_empty() {
        words += &format!(", with {}", added[..added.len().min(NAMED_MAX)].join(", "));
    }
    if added.len() > NAMED_MAX {
        words += &format!(" and {} more", added.len() - NAMED_MAX);
    }

    let packages = chosen.iter().map(|name| [APT, name].concat());
    let preferred = owners.iter().map(|name| format!("{PREFER}{APT}{name}={}", all[name].version));
    let optional = added.iter().filter(|name| !owners.contains(name)).map(|name| PackageFallback::Nothing.entry(name));
    let mut origin = ProgramOrigin::new(packages.chain(preferred).chain(optional), words);

    if !all[first].is_essential
        && !is_listed(first)
        && let Some(file) = file()
    {
        origin.add_fallback(first, file);
    }
    Some(origin)
}

/// Removes the files that belong to a package of Debian.
pub(super) fn take_owned(files: &mut BTreeSet<PathBuf>) -> PackageUse {
    // A command calls `python3` or `gcc`, which are links from packages of their own.
    let programs = Path::new("/usr/bin").read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let links =
        programs.filter(|path| path.is_symlink() && path.canonicalize().is_ok_and(|real| files.contains(&real)));
    let paths = Vec::from_iter(links.chain(files.iter().filter(|file| file.starts_with("/usr")).cloned()));
    let unmerged = paths.iter().filter_map(|path| Some(Path::new("/").join(path.strip_prefix("/usr").ok()?)));
    if paths.is_empty() {
        return PackageUse::default();
    }

    let found = printed(Command::new("dpkg-query").arg("--search").args(&paths).args(unmerged));
    let mut owners = BTreeSet::new();
    for (names, path) in found.lines().filter_map(|line| line.split_once(": /")) {
        owners.extend(names.split([':', ',']).next());
        files.remove(&Path::new("/").join(path));
        files.remove(&Path::new("/usr").join(path));
    }
    package_use(&owners, &read_status(&status()))
}

fn package_use(owners: &BTreeSet<&str>, all: &InstalledPackages<'_>) -> PackageUse {
    let mut packages = PackageUse::default();
    for (name, package) in all {
        // apt installs the first of several alternatives.
        let required = package.depends.split(',').filter_map(|relation| names_in(relation).next());
        packages.dependencies.insert((*name).to_owned(), required.map(str::to_owned).collect());
        if package.is_essential || *name == "mawk" {
            packages.given.insert((*name).to_owned());
        }
    }

    for name in owners.iter().filter(|name| all.get(*name).is_some_and(|package| package.section != "localization")) {
        // Such a package is not meant to be installed alone.
        let whole = name.strip_suffix("-minimal").filter(|whole| all.contains_key(whole));
        packages.used.insert(whole.unwrap_or(name).to_owned());
    }
    packages
}

/// Whether commands with Debian's packages have this program without asking for it.
pub fn is_in_every_system(program: &Path) -> bool {
    let owners = owners(program);
    let status = status();
    let all = read_status(&status);
    // Devices install `mawk` in addition to the essential packages.
    owners.iter().any(|name| name == "mawk" || all.get(&**name).is_some_and(|package| package.is_essential))
}

/// Whether the packages of a program have further files that it may need, apart from documentation.
pub(super) fn has_further_files(program: &Path) -> bool {
    let owners = owners(program);
    if owners.is_empty() {
        return false;
    }

    let listed = printed(Command::new("dpkg-query").arg("--listfiles").args(owners));
    let is_documentation = |path: &Path| DOCUMENTATION_DIRS.iter().any(|dir| path.starts_with(dir));
    let files = listed.lines().map(Path::new).filter(|path| path.is_file() && !is_documentation(path));
    files.count() > 1
}

/// Whether a program is a shell script whose package has nothing else to offer: no further files, and no relations to other
/// packages.
pub fn is_whole_package(program: &Path) -> bool {
    let mut head = [0; 10];
    let read = std::fs::File::open(program).and_then(|mut file| std::io::Read::read_exact(&mut file, &mut head));
    if read.is_err() || head != *b"#!/bin/sh\n" {
        return false;
    }

    let [owner] = &owners(program)[..] else { return false };
    let status = status();
    let all = read_status(&status);
    let stands_alone = all.get(&**owner).is_some_and(|package| names_in(package.depends).all(str::is_empty));
    stands_alone && with_additions(&[owner], &all).len() == 1 && !has_further_files(program)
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

#[test]
fn used_packages_are_named_without_those_that_come_anyway() {
    let rows = "dash|shells|yes|libc6\nlibc6|libs|no|\nlibc-l10n|localization|no|\npython3|python|no|python3.11\n\
        python3-minimal|python|no|\npython3.11|python|no|libssl3 (>= 3), gawk / mawk\nlibssl3|libs|no|\ngawk|text|no|\nfonts-a|fonts|no|";
    let line =
        |row: &str| format!("installed\t{}\n", row.replacen('|', "\t1\ta\t", 1).replace('|', "\t").replace('/', "|"));
    let status = String::from_iter(rows.lines().map(line));

    let owners = "dash libc6 libc-l10n python3-minimal python3.11 libssl3 gawk fonts-a".split(' ').collect();
    assert_eq!(Vec::from_iter(package_use(&owners, &read_status(&status)).needed()), ["fonts-a", "python3"]);
}
