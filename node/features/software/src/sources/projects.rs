//! Turns the [`PipFiles`] of a request into requirements, constraints and hashes. uv never sees a file of the user while
//! it has the network, because such a file could name any host or path.

use std::fs;
use std::path::{Component, Path};

use rc_node_packages::pip_files::{LocalProject, PipFiles, PipLockFile, normalised_name};
use serde::Deserialize;

use super::builds::{files_in, run_pip};
use super::failure::detail;
use super::pylock::PylockFile;
use super::python_tools::{self, run, uv};
use super::solver::is_requirement;
use super::tool::{ToolSession, write};
use crate::{SoftwareError, SoftwareLock};

/// The files among some attachments.
pub(super) fn pip_files_in(dir: &Path) -> Result<Vec<PipFiles>, SoftwareError> {
    let paths = files_in(dir).into_iter().filter(|path| path.extension().is_some_and(|ending| ending == "json"));
    let read = |path: std::path::PathBuf| {
        let json = fs::read(&path).map_err(SoftwareError::at(&path))?;
        serde_json::from_slice(&json)
            .map_err(|_| SoftwareError::Unsolvable("an entry with pip-files: is damaged".to_owned()))
    };
    paths.map(read).collect()
}

/// Adds the content of files to a request.
pub(super) async fn add_files(
    session: &ToolSession<'_>,
    request: &mut SoftwareLock,
    all: Vec<PipFiles>,
) -> Result<(), SoftwareError> {
    python_tools::install(session).await?;
    let mut whole = PipFiles { is_complete: request.pip.is_empty(), ..PipFiles::default() };
    for mut files in all {
        whole.is_complete &= files.lock.as_ref().is_some_and(|lock| lock.is_request);
        if let Some(lock) = files.lock.take() {
            let pins = pins(session, &lock, &mut files).await?;
            if lock.is_request {
                request.pip.extend(pins)
            } else {
                request.constraints.extend(pins)
            }
            // The lock file has obeyed it, and a mirror may know no dates.
            files.exclude_newer = None;
        }

        for mut project in files.projects {
            if !project.files.is_empty() {
                ask_backend(session, &mut project).await?;
            }
            request
                .pip
                .extend(project.requested.iter().map(|extras| format!("{}[{}]", project.name, extras.join(","))));
            whole.projects.retain(|known| known.name != project.name || known.build.is_some());
            if whole.projects.iter().all(|known| known.name != project.name) {
                whole.projects.push(project);
            }
        }

        request.pip.extend(files.requirements);
        whole.overrides.extend(files.overrides);
        whole.exclude_newer = whole.exclude_newer.or(files.exclude_newer);
        whole.needs_hashes |= files.needs_hashes;
        for (name, sums) in files.hashes {
            whole.hashes.entry(name).and_modify(|known| known.retain(|sum| sums.contains(sum))).or_insert(sums);
        }
    }

    request.files = Some(whole);
    Ok(())
}

/// The versions in a lock file. Adds its hashes to `files`.
async fn pins(
    session: &ToolSession<'_>,
    lock: &PipLockFile,
    files: &mut PipFiles,
) -> Result<Vec<String>, SoftwareError> {
    let unread = |why: &str| SoftwareError::Unsolvable(format!("cannot read the lock file: {}", detail(why)));
    let table: toml::Table = toml::from_str(&lock.text).map_err(|error: toml::de::Error| unread(error.message()))?;
    let text =
        if table.contains_key("lock-version") { lock.text.clone() } else { export(session, lock, &table).await? };
    let file = PylockFile::read(&text).map_err(|why| unread(&why))?;

    let groups = [&file.default_groups[..], lock.groups.as_deref().unwrap_or_default()].concat();
    let mut pins = Vec::new();
    for package in file.packages.iter().filter(|package| package.directory.is_none()) {
        if package.vcs.is_some() || package.archive.is_some() {
            let why = "a task cannot choose where packages come from";
            return Err(SoftwareError::Unsolvable(format!(
                "the lock file has {} from git, a URL or a file; {why}",
                package.name
            )));
        }
        pins.push(package.pin(&lock.extras, &groups));
        for sum in package.wheels.iter().chain(&package.sdist).filter_map(|file| file.sha256()) {
            files.hashes.entry(package.name.clone()).or_default().insert(sum.clone());
        }
    }
    Ok(pins)
}

/// Has uv write a `uv.lock` as `pylock.toml`.
async fn export(session: &ToolSession<'_>, lock: &PipLockFile, table: &toml::Table) -> Result<String, SoftwareError> {
    let is_top = |package: &&toml::Value| {
        let source = package.get("source").and_then(toml::Value::as_table);
        source.is_some_and(|source| source.values().any(|path| path.as_str() == Some(".")))
    };
    let top = table.get("package").and_then(toml::Value::as_array).into_iter().flatten().find(is_top);
    let mut project = match top.and_then(|package| package.get("name")?.as_str()) {
        Some(name) => format!("[project]\nname = {name:?}\nversion = \"0\"\n"),
        None => String::new(),
    };
    // Also keeps uv from looking for a workspace above.
    project += "[tool.uv.workspace]\n[dependency-groups]\n";
    project.extend(
        std::collections::BTreeSet::from_iter(lock.groups.iter().flatten())
            .iter()
            .map(|name| format!("{name:?} = []\n")),
    );

    let dir = session.lane.scratch()?;
    write(&dir.join("pyproject.toml"), &project)?;
    write(&dir.join("uv.lock"), &lock.text)?;
    let mut uv = uv(session, &dir, &["export", "--frozen", "--offline", "--no-build", "--format=pylock.toml"]).await?;
    uv.args(lock.extras.iter().map(|name| format!("--extra={name}"))).args(top.is_none().then_some("--all-packages"));
    if let Some(groups) = &lock.groups {
        uv.arg("--no-default-groups").args(groups.iter().map(|name| format!("--group={name}")));
    }
    let stale =
        |said: String| SoftwareError::Unsolvable(format!("uv cannot use uv.lock: {}; run `uv lock`", detail(&said)));
    run(session, uv).await.map_err(stale)
}

/// Gets the name and the requirements of a project from its build backend.
async fn ask_backend(session: &ToolSession<'_>, project: &mut LocalProject) -> Result<(), SoftwareError> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct CoreMetadata {
        name: String,
        version: String,
        requires_dist: Vec<String>,
        provides_extra: Vec<String>,
    }

    let dir = session.lane.scratch()?;
    let is_below = |name: &str| Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    for (name, text) in std::mem::take(&mut project.files).iter().filter(|(name, _)| is_below(name)) {
        write(&dir.join("project").join(name), text)?;
    }

    let unknown = |why: String| {
        SoftwareError::Unsolvable(format!("the project does not list its dependencies in pyproject.toml, and {why}"))
    };
    let words = ["install", "--dry-run", "--ignore-installed", "--report=out/report", "./project"];
    let report = run_pip(session, &dir, &words).await?.map_err(unknown)?;
    let report: serde_json::Value = serde_json::from_slice(&fs::read(report).unwrap_or_default()).unwrap_or_default();
    let mut metadata =
        CoreMetadata::deserialize(&report["install"][0]["metadata"]).map_err(|error| unknown(error.to_string()))?;

    let requested = project.requested.clone().unwrap_or_default();
    project.extras = metadata.provides_extra.iter().map(|extra| normalised_name(extra)).collect();
    if let Some(extra) = requested.iter().find(|extra| !project.extras.contains(extra)) {
        return Err(SoftwareError::Unsolvable(format!(
            "the project has no extra {extra}; it has {:?}",
            project.extras
        )));
    }
    // An extra with a URL matters only to a command that asks for it.
    let is_unasked =
        |line: &str| line.split_once("extra ==").is_some_and(|(_, rest)| !requested.iter().any(|it| rest.contains(it)));
    metadata.requires_dist.retain(|line| is_requirement(line) || !is_unasked(line));
    project.name = normalised_name(&metadata.name);
    project.version = metadata.version;
    project.requires = metadata.requires_dist;
    Ok(())
}

/// Writes a project with static metadata below `dir`, and returns the constraint that makes uv take it.
pub(super) fn stand_in(project: &LocalProject, dir: &Path, number: usize) -> Result<String, SoftwareError> {
    let LocalProject { name, version, requires, extras, .. } = project;
    let mut text = format!("[project]\nname = {name:?}\nversion = {version:?}\ndependencies = {requires:?}\n");
    text.extend(extras.iter().map(|extra| format!("optional-dependencies.{extra:?} = []\n")));
    write(&dir.join(format!("{number}/pyproject.toml")), &text)?;
    Ok(format!("{name} @ ./{number}"))
}
