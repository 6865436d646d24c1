//! Runs the build backends of source packages and of projects, in the sandbox and without network.

use std::fs;
use std::path::{Path, PathBuf};

use rc_node_packages::pip_files::normalised_name;

use super::cache::link_or_copy;
use super::python_tools::{self, failed, pip, run, tool};
use super::solver::is_requirement;
use super::tool::ToolSession;
use crate::{SoftwareError, SoftwareProgress, SoftwareStep};

/// Most requirements that a build may ask for, one after the other.
const ROUNDS_MAX: usize = 16;

/// The inner error is the package's fault.
pub(super) type BuildOutcome<T> = Result<Result<T, String>, SoftwareError>;

pub(super) fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.sort();
    files
}

/// Builds the wheel of a release, unless that was done before, and adds it to the session's attachments.
pub(super) async fn build_release(session: &ToolSession<'_>, name: &str, version: &str) -> BuildOutcome<()> {
    let key = blake3::hash(format!("{:?} {name} {version}", session.index.url).as_bytes()).to_string();
    let built = session.lane.lists().join("built").join(&key);
    let failure = session.lane.work().join(&key);
    if let Ok(why) = fs::read_to_string(&failure) {
        return Ok(Err(why));
    }

    if files_in(&built).is_empty() {
        match build_wheel(session, name, version).await? {
            Ok(wheel) => link_or_copy(wheel.clone(), built.join(wheel.file_name().unwrap_or_default())).await?,
            Err(why) => return super::tool::write(&failure, &why).map(|()| Err(why)),
        }
    }
    for wheel in files_in(&built) {
        link_or_copy(wheel.clone(), session.attachments.join(wheel.file_name().unwrap_or_default())).await?;
    }
    Ok(Ok(()))
}

async fn build_wheel(session: &ToolSession<'_>, name: &str, version: &str) -> BuildOutcome<PathBuf> {
    const COMPILED: &str = "it has compiled code";
    let dir = session.lane.scratch()?;
    let mut python = tool(session, "python");
    python.current_dir(&dir).args(["-I", "-c", include_str!("sdist.py"), name, version]);
    run(session, python).await.map_err(|said| failed(session, "python", &said))?;
    let Some(source) = files_in(&dir).pop() else { return Ok(Err(COMPILED.to_owned())) };

    let source = source.file_name().unwrap_or_default().to_string_lossy();
    let made = run_pip(session, &dir, &["wheel", "--wheel-dir=out", &format!("./{source}")]).await?;
    Ok(made.and_then(|wheel| {
        let file = wheel.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        // A wheel with another name would stand for that project.
        let project = normalised_name(file.split('-').next().unwrap_or_default());
        match (file.ends_with("-none-any.whl"), project == name) {
            (true, true) => Ok(wheel),
            (true, false) => Err(format!("its build makes {file:.80}")),
            (false, _) => Err(COMPILED.to_owned()),
        }
    }))
}

/// Runs pip in a copy of `dir`, with the build requirements that it asks for. Returns the file that it leaves in `out`.
pub(super) async fn run_pip(session: &ToolSession<'_>, dir: &Path, words: &[&str]) -> BuildOutcome<PathBuf> {
    let Some(builder) = &session.sources.builder else {
        return Ok(Err("the device that downloads may not build it (--allow command,software)".to_owned()));
    };
    (session.progress)(SoftwareProgress::new(SoftwareStep::Building));

    let tools = python_tools::directory(session);
    let out = session.lane.scratch()?;
    let mut asked = Vec::new();
    let outcome = loop {
        let said = match builder.run_pip(&tools, dir, words, &out).await? {
            Ok(()) => break files_in(&out).pop().ok_or_else(|| "its build makes nothing".to_owned()),
            Err(said) => said,
        };
        let wanted =
            said.lines().find_map(|line| Some(line.split_once("No matching distribution found for ")?.1.trim()));
        let Some(wanted) = wanted
            .map(str::to_owned)
            .filter(|it| is_requirement(it) && !asked.contains(it) && asked.len() < ROUNDS_MAX)
        else {
            let cause = said
                .lines()
                .rfind(|line| line.contains("Error: "))
                .or_else(|| said.lines().find(|line| line.starts_with("      error")));
            break Err(format!(
                "its build fails: {}",
                super::failure::detail(cause.or(said.lines().last()).unwrap_or_default())
            ));
        };

        let mut download = pip(session, dir);
        download.args(["--dest=requirements", &wanted]);
        match run(session, download).await {
            Ok(_) => asked.push(wanted),
            Err(said) if said.contains("Retrying") => return Err(failed(session, "pip", &said)),
            Err(_) => break Err(format!("its build needs {wanted}, which has no wheel")),
        }
    };
    (session.progress)(SoftwareProgress::new(SoftwareStep::Resolving));
    Ok(outcome)
}
