//! Resolves `local:PROGRAM`. Asks this system where a program of the user's shell has come from, and lists the entries
//! that give a command the same program.

mod conda;
mod debian;
mod libraries;
mod python;
mod used;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rc_node_base::file_details::is_system_path;
use rc_node_base::text::{mentions, strip_os_error_code};
use rc_node_base::units::{show_limit, show_size};
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_model::command::software_request::InvalidSoftware;
use rc_node_packages::further_packages::{
    FurtherPackages, LIBRARIES_SUFFIX, LOCAL, NPM, PREFER, PROGRAM, PROGRAM_BYTES_MAX, PackageFallback,
};
use serde_json::Value;

use super::ListedSoftware;
use crate::deliver::NativePlatform;

pub use debian::{is_in_every_system, is_whole_package};
pub use used::software_of_files;

/// The length of a program's head, in which its interpreter or its loader is named.
const HEAD_BYTES: usize = 8 << 10;

/// The formulas of Homebrew that have other names in conda-forge. In conda-forge, `fd` and `yq` are other programs.
const CONDA_NAMES: [(&str, &str); 6] = [
    ("fd", "fd-find"),
    ("helm", "kubernetes-helm"),
    ("kubernetes-cli", "kubernetes-client"),
    ("node", "nodejs"),
    ("python-yq", "yq"),
    ("yq", "go-yq"),
];

/// The software for a program, and its origin in words.
struct ProgramOrigin {
    listed: ListedSoftware,
    /// Completes the notice `local:NAME is …`.
    words: String,
}

/// The reason for which other devices cannot get a local program.
#[derive(Debug, thiserror::Error)]
enum OriginError {
    #[error("this shell has no such program on its PATH")]
    NotFound,
    #[error("cannot read {}: {}", path.display(), strip_os_error_code(source))]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("{} is longer than {}", path.display(), show_limit(PROGRAM_BYTES_MAX))]
    TooLong { path: PathBuf },
    #[error("a snap or a flatpak cannot travel; name a package of Debian or conda-forge")]
    SnapOrFlatpak,
    #[error("a program for Windows cannot travel; name a package of Debian or conda-forge")]
    ForWindows,
    #[error("{} cannot list its packages", python.display())]
    NoPackageList { python: PathBuf },
    #[error("its package {package} is neither from an index nor editable in this directory")]
    NotFromIndex { package: String },
    #[error(transparent)]
    InvalidPackages(#[from] InvalidSoftware),
}

/// The file of a packaged program, for a device that cannot get the package.
struct ProgramFallback {
    name: String,
    file: ProgramOrigin,
}

impl ProgramOrigin {
    fn new(entries: impl IntoIterator<Item = String>, words: String) -> Self {
        Self { listed: ListedSoftware { entries: entries.into_iter().collect(), ..ListedSoftware::default() }, words }
    }

    /// Adds the software of another origin. `relation` joins the two descriptions.
    fn add(&mut self, relation: &str, Self { listed, words }: Self) {
        self.words.extend([relation, &words]);
        self.listed.entries.extend(listed.entries);
        self.listed.programs.extend(listed.programs);
        self.listed.files.projects.extend(listed.files.projects);
    }

    fn add_fallback(&mut self, package: &str, ProgramFallback { name, file }: ProgramFallback) {
        self.add("; where the sources lack that package, ", file);
        self.listed.entries.push(PackageFallback::File(&name).entry(package));
    }

    fn add_file(&mut self, name: &str, platform: &str, content: Vec<u8>) {
        self.listed.entries.push(format!("{PROGRAM}{name}:{platform}:{}", blake3::hash(&content)));
        self.listed.programs.push(content);
    }

    /// Adds a program's shared libraries. If that fails, the program still runs on the devices that have them.
    fn add_libraries(&mut self, program: &Path, platform: &str) {
        match libraries::archive(program) {
            Ok(None) => {}
            Ok(Some(archive)) => {
                self.words += &format!(", with its libraries ({})", show_size(archive.len() as u64));
                self.add_file(&[file_name(program), LIBRARIES_SUFFIX].concat(), platform, archive);
            }
            Err(error) => self.words += &format!(", without its libraries: {}", strip_os_error_code(&error)),
        }
    }

    /// A package of conda-forge, in this version if that version is available.
    fn of_package(name: &str, version: &str, source: &str) -> Self {
        Self::new([name.to_owned(), format!("{PREFER}{name}={version}")], format!("{name} {version}, from {source}"))
    }
}

/// The file that the user's shell would start for a name or a path.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let file = [name.trim_end_matches(".exe"), std::env::consts::EXE_SUFFIX].concat();
    let path = if name.contains('/') { ".".into() } else { std::env::var_os("PATH")? };
    let all = std::env::split_paths(&path).map(|dir| dir.join(&file));
    #[cfg(unix)]
    let all = all.filter(|file| rustix::fs::access(file, rustix::fs::Access::EXEC_OK).is_ok());
    all.filter(|file| file.is_file()).find_map(|file| std::path::absolute(file).ok())
}

/// The trimmed standard output of a command; empty if the command cannot be started.
fn printed(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output).trim().to_owned()
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

impl ListedSoftware {
    /// Lists the software of a program in the user's shell. The first notice says what that is.
    ///
    /// # Errors
    /// The shell has no such program, or other devices cannot get it.
    pub fn of_local_program(name: &str) -> Result<Self, InvalidSoftware> {
        let entry = [LOCAL, name].concat();
        let found = find_program(name).ok_or(OriginError::NotFound);
        let ProgramOrigin { mut listed, words } = found
            .and_then(|path| origin(&path, &mut BTreeSet::new()))
            .map_err(|why| InvalidSoftware::of_entry(&entry, &why.to_string()))?;
        listed.notices.insert(0, format!("{entry} is {words}"));
        Ok(listed)
    }

    /// Lists a program of the user's shell as a file, also if a package owns it. `None` if it may need other files.
    pub fn of_program_file(name: &str) -> Option<Self> {
        let path = find_program(name).filter(|path| !debian::has_further_files(path))?;
        let ProgramOrigin { mut listed, words } = of_lone_file(&path)?.file;
        listed.notices.insert(0, format!("{LOCAL}{name} is {words}"));
        Some(listed)
    }
}

/// Finds out where a program has come from. `sent` has the files that are already being sent, so that scripts which
/// call each other are sent once.
fn origin(path: &Path, sent: &mut BTreeSet<PathBuf>) -> Result<ProgramOrigin, OriginError> {
    let path = &behind_shim(path).unwrap_or_else(|| path.to_owned());
    let real = &path.canonicalize().map_err(|error| unreadable(path, error))?;
    // The program of a snap is a link to `snap` itself.
    if real.ends_with("snap") || real.iter().any(|part| part == "flatpak") {
        return Err(OriginError::SnapOrFlatpak);
    }
    if let Some(origin) = python::of_environment(path, real)? {
        return Ok(origin);
    }

    let fallback = || of_lone_file(path);
    // npm comes before Debian: other vendors pack npm into their `nodejs`, and Debian's package of that name lacks it.
    let packaged = conda::origin(real, fallback)
        .or_else(|| of_npm(real))
        .or_else(|| debian::origin(path, fallback))
        .or_else(|| of_homebrew(real))
        .or_else(|| of_rustup(path));
    match packaged {
        Some(origin) => Ok(origin),
        None => of_file(path, sent),
    }
}

fn unreadable(path: &Path, source: std::io::Error) -> OriginError {
    OriginError::Unreadable { path: path.to_owned(), source }
}

/// The program that a shim starts. pyenv, asdf, mise and similar tools keep shims in `NAME/shims`, and all answer
/// `NAME which`.
fn behind_shim(path: &Path) -> Option<PathBuf> {
    let top = path.parent().filter(|dir| dir.ends_with("shims"))?.parent()?;
    let name = file_name(top).trim_start_matches('.');
    let manager = find_program(name).unwrap_or_else(|| top.join("bin").join(name));
    let real = PathBuf::from(printed(Command::new(manager).args(["which", file_name(path)])));
    real.is_file().then_some(real)
}

/// The npm package that contains the file `real`, together with the version of Node.js in the user's shell.
fn of_npm(real: &Path) -> Option<ProgramOrigin> {
    let (top, package) = real.ancestors().find_map(|dir| {
        let package: Value = serde_json::from_slice(&std::fs::read(dir.join("package.json")).ok()?).ok()?;
        dir.ends_with(format!("node_modules/{}", package["name"].as_str()?)).then_some((dir, package))
    })?;
    let version = package["version"].as_str()?;
    if package["private"] == true {
        return None;
    }

    let node = printed(Command::new("node").arg("--version"));
    let of_node = node.strip_prefix('v').map(|version| ProgramOrigin::of_package("nodejs", version, "conda-forge"));
    // npm itself comes with Node.js.
    if top.ends_with("node_modules/npm") {
        return of_node;
    }

    let entry = format!("{NPM}{}@{version}", package["name"].as_str()?);
    let entries = of_node.into_iter().flat_map(|node| node.listed.entries).chain([entry.clone()]);
    Some(ProgramOrigin::new(entries, entry))
}

/// Homebrew installs into `Cellar/FORMULA/VERSION_REVISION`.
fn of_homebrew(real: &Path) -> Option<ProgramOrigin> {
    let mut below = real.iter().skip_while(|part| *part != "Cellar").skip(1).filter_map(|part| part.to_str());
    let formula = below.next()?.split('@').next()?;
    let version = below.next()?.split('_').next()?;
    let source =
        "Homebrew; conda-forge's package of that name stands in; if that is another program, name yours with --with";
    let name = CONDA_NAMES.iter().find(|(in_homebrew, _)| *in_homebrew == formula).map_or(formula, |(_, name)| name);
    Some(ProgramOrigin::of_package(name, version, source))
}

/// The package `rust` for a program that is rustup under another name, as `cargo` and `rustc` are. rustup itself cannot
/// be sent, because it needs the user's home directory.
fn of_rustup(path: &Path) -> Option<ProgramOrigin> {
    // A program counts as rustup if the `rustup` beside it has the same length.
    if path.with_file_name("rustup").metadata().ok()?.len() != path.metadata().ok()?.len() {
        return None;
    }

    let output = printed(Command::new(path.with_file_name("rustc")).arg("--version"));
    Some(ProgramOrigin::of_package("rust", output.split([' ', '-']).nth(1)?, "rustup; conda-forge's stands in for it"))
}

/// The file of a packaged program as a fallback for its package. Returns `None` if the file needs another program, or
/// has a name that an entry cannot hold.
fn of_lone_file(path: &Path) -> Option<ProgramFallback> {
    let mut sent = BTreeSet::new();
    let file = of_file(path, &mut sent).ok()?;
    let is_file = |entry: &String| entry.starts_with(PROGRAM) && FurtherPackages::default().add(entry).is_ok();
    (sent.len() == 1 && file.listed.entries.iter().all(is_file))
        .then(|| ProgramFallback { name: file_name(path).to_owned(), file })
}

/// The platform in the entry of a program that begins with these bytes.
fn platform_name(head: &[u8]) -> Result<String, OriginError> {
    let Some(NativePlatform { system, arch }) = NativePlatform::of_head(head) else { return Ok("script".to_owned()) };
    let system = match system {
        "windows" => return Err(OriginError::ForWindows),
        "linux" if mentions(head, b"/ld-musl") => "musl",
        "linux" if !mentions(head, b"/ld-linux") => "static",
        other => other,
    };
    Ok(format!("{system}-{}", if arch == "x86" { "i686" } else { arch }))
}

/// Sends a program as a file, with the libraries, the interpreter and the user's other programs that it needs.
fn of_file(path: &Path, sent: &mut BTreeSet<PathBuf>) -> Result<ProgramOrigin, OriginError> {
    sent.insert(path.to_owned());
    if path.metadata().is_ok_and(|metadata| metadata.len() > PROGRAM_BYTES_MAX) {
        return Err(OriginError::TooLong { path: path.to_owned() });
    }

    let mut content = std::fs::read(path).map_err(|error| unreadable(path, error))?;
    let head = content[..content.len().min(HEAD_BYTES)].to_vec();
    let platform = platform_name(&head)?;
    let mut all = ProgramOrigin::new([], format!("the file {} ({})", path.display(), show_size(content.len() as u64)));

    let first_line = head.split(|byte| *byte == b'\n').next().and_then(|line| str::from_utf8(line).ok());
    let shebang = first_line.and_then(|line| line.strip_prefix("#!")).unwrap_or_default();
    let mut words = shebang.split_whitespace().skip_while(|word| word.ends_with("/env") || *word == "-S");
    let mut parts = str::from_utf8(&content).map(|text| own_parts(path, text)).unwrap_or_default();
    if let Some(interpreter) = words.next().and_then(find_program) {
        if let Some(origin) = python::of_script(&interpreter, path)? {
            return Ok(origin);
        }
        // The devices have their own shells and system interpreters.
        if is_own(&interpreter) && !file_name(&interpreter).ends_with("sh") {
            parts.push(interpreter.clone());
            // The interpreter has another path on the device, so the line after `#!` is rewritten to find it by its name.
            let command = Vec::from_iter([file_name(&interpreter)].into_iter().chain(words));
            let split = if command.len() > 1 { "-S " } else { "" };
            content.splice(2..2 + shebang.len(), format!("/usr/bin/env {split}{}", command.join(" ")).into_bytes());
        }
    }

    for part in parts {
        if !sent.contains(&part) {
            all.add("; it uses ", origin(&part, sent)?);
        }
    }
    if platform.starts_with("linux") || platform.starts_with("musl") {
        all.add_libraries(path, &platform);
    }
    all.add_file(file_name(path), &platform, content);
    Ok(all)
}

/// Whether the user has installed a program, so that other devices may lack it.
fn is_own(program: &Path) -> bool {
    (!is_system_path(program) || program.starts_with("/usr/local")) && !program.ends_with("rc-node")
}

/// The user's own programs that a script names, and the scripts and Python modules beside it.
fn own_parts(script: &Path, text: &str) -> Vec<PathBuf> {
    let mut needs = ShellNeeds::default();
    // A Python script is not read as shell code.
    needs.add_script(if script.extension() == Some("py".as_ref()) { "" } else { text });
    let programs = needs.programs().filter_map(find_program).filter(|path| is_own(path));

    let imports =
        text.lines().map(str::trim).filter_map(|line| line.strip_prefix("import ").or(line.strip_prefix("from ")));
    let modules = imports.flat_map(|names| names.split([',', ' '])).map(|module| format!("{module}.py"));
    let real = script.canonicalize().unwrap_or_default();
    let beside =
        modules.chain(needs.scripts.clone()).filter(|name| !name.contains('/')).map(|name| real.with_file_name(name));
    programs.chain(beside.filter(|path| path.is_file())).collect()
}

/// Reads any text as the output of `dpkg-query` and of `ldd`.
pub(super) fn fuzz_listings(text: &str) {
    debian::fuzz_status(text);
    libraries::read_listing(text);
}

#[test]
fn a_formula_does_not_become_another_program_of_its_name() {
    let entries = |path: &str| of_homebrew(path.as_ref()).unwrap().listed.entries;
    assert_eq!(entries("/opt/homebrew/Cellar/yq/4.53.2/bin/yq"), ["go-yq", "prefer:go-yq=4.53.2"]);
    assert_eq!(entries("/usr/local/Cellar/node@22/22.1.0_1/bin/node"), ["nodejs", "prefer:nodejs=22.1.0"]);
    assert_eq!(entries("/opt/homebrew/Cellar/jq/1.7/bin/jq"), ["jq", "prefer:jq=1.7"]);
}
