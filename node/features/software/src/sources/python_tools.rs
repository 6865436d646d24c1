//! Installs and starts uv and pip. They come from conda-forge, or without micromamba from the wheel index.

use std::path::{Path, PathBuf};

use tokio::process::Command;

use super::builds::files_in;
use super::cache::{self, AGE_MAX};
use super::conda::{self, CondaRecord};
use super::download::fetch_for_resolving;
use super::failure;
use super::settings::host_of;
use super::tool::{ToolSession, write};
use crate::{MinorVersion, SoftwareError, SoftwareProgress, SoftwareStep};

/// Since this version, uv lists only the wheels that fit the platform.
const UV_VERSION_MIN: MinorVersion = MinorVersion(0, 12);
const TOOLS_DIR: &str = "tools";
/// This file is written last.
const TOOLS_MARKER: &str = "complete";
/// A `.pth` file that ends every Python but the one that tells uv about itself. So uv names the source package that it
/// would build, and runs none of its code.
const NO_BUILDS: &str = "import os, sys; end = 'get_interpreter_info import main; main()'; \
    sys.flags.isolated and getattr(sys, 'orig_argv', [end])[-1].endswith(end) or os._exit(1)\n";

pub(super) fn are_installed(cache_dir: &Path) -> bool {
    is_complete(&cache_dir.join(TOOLS_DIR))
}

/// Has the next call install the tools in `dir` again.
pub(super) fn distrust(dir: &Path) {
    drop(std::fs::remove_file(dir.join(TOOLS_MARKER)));
}

/// Whether the tools in `dir` are whole and recent.
pub(super) fn is_complete(dir: &Path) -> bool {
    let installed = dir.join(TOOLS_MARKER).metadata().and_then(|marker| marker.modified());
    installed.is_ok_and(|time| time.elapsed().unwrap_or_default() < AGE_MAX)
}

/// Installs uv and pip unless they are there. The session must be in the lane for resolving.
pub(super) async fn install(session: &ToolSession<'_>) -> Result<(), SoftwareError> {
    let dir = &directory(session);
    if is_complete(dir) {
        return Ok(());
    }
    if session.micromamba.is_ok() {
        let specs = [format!("uv>={UV_VERSION_MIN}"), "python".to_owned(), "pip".to_owned()];
        return install_from_conda(session, &specs, dir).await;
    }
    let from_index = async {
        let downloading = session.downloading().await?;
        downloading.lane.finish(install_from_index(session).await).await
    };
    replace(session, dir, from_index).await
}

/// Installs conda packages as the tools in `dir`.
pub(super) async fn install_from_conda(
    session: &ToolSession<'_>,
    specs: &[String],
    dir: &Path,
) -> Result<(), SoftwareError> {
    let from_conda = async {
        let packages: Vec<_> = conda::solve(session, None, specs, &[]).await?.iter().map(CondaRecord::locked).collect();
        // This also waits for a download that uses the old tools.
        let files = fetch_for_resolving(session, &packages, SoftwareStep::Tools).await?;
        cache::remove(dir.to_owned()).await;
        conda::install(session, &files, dir).await
    };
    replace(session, dir, from_conda).await
}

async fn replace(
    session: &ToolSession<'_>,
    dir: &Path,
    install: impl Future<Output = Result<(), SoftwareError>>,
) -> Result<(), SoftwareError> {
    (session.progress)(SoftwareProgress::new(SoftwareStep::Tools));
    distrust(dir);
    Box::pin(install).await?;
    (session.progress)(SoftwareProgress::new(SoftwareStep::Resolving));
    write(&dir.join(TOOLS_MARKER), "")
}

/// Installs them with the device's own Python, and its uv or pip.
async fn install_from_index(session: &ToolSession<'_>) -> Result<(), SoftwareError> {
    let lack = || session.micromamba.clone().expect_err("this is for devices without micromamba");
    let python = session.sources.program("python3").ok_or_else(lack)?;
    cache::remove(directory(session)).await;
    let packages = virtual_environment(session, &python, &directory(session)).await?;

    let own_uv = session.sources.program("uv");
    let mut installer = with_index(session, own_uv.as_ref().unwrap_or(&python));
    let mut uv = None;
    if let Some(own) = own_uv {
        let mut version = session.command(&own);
        version.arg("--version");
        let version = run(session, version).await.unwrap_or_default().split(' ').find_map(MinorVersion::at_start_of);
        uv = (version >= Some(UV_VERSION_MIN)).then_some(own);
        installer.args(["pip", "install", "--no-config", "--python"]).arg(tool_path(session, "python"));
    } else {
        installer.args(["-m", "pip", "install", "--retries=1", "--timeout=15"]);
        installer.envs(session.sources.variables.home().map(|home| ("PYTHONUSERBASE", home.join(".local"))));
    }
    installer.args(["--only-binary=:all:", "--target"]).arg(&packages).arg("pip");
    installer.args(uv.is_none().then(|| format!("uv>={UV_VERSION_MIN}")));

    let failure =
        |said: String| if said.contains("No module named pip") { lack() } else { failed(session, "pip", &said) };
    run(session, installer).await.map_err(failure)?;
    let uv = uv.unwrap_or_else(|| packages.join("bin/uv"));
    cache::link_or_copy(uv.canonicalize().unwrap_or(uv), tool_path(session, "uv")).await
}

/// Makes an empty virtual environment, and returns its directory for packages.
async fn virtual_environment(session: &ToolSession<'_>, python: &Path, dir: &Path) -> Result<PathBuf, SoftwareError> {
    let mut python = session.command(python);
    python.args(["-I", "-m", "venv", "--without-pip"]).arg(dir);
    run(session, python).await.map_err(|said| failed(session, "python", &said))?;
    let packages = files_in(&dir.join("lib")).pop().map(|lib| lib.join("site-packages"));
    packages.ok_or_else(|| failed(session, "python", "its virtual environment has no place for packages"))
}

pub(super) fn directory(session: &ToolSession<'_>) -> PathBuf {
    session.lane.cache_dir.join(TOOLS_DIR)
}

fn tool_path(session: &ToolSession<'_>, name: &str) -> PathBuf {
    directory(session).join("bin").join(name)
}

fn with_index(session: &ToolSession<'_>, program: &Path) -> Command {
    let mut command = session.command(program);
    command.envs(session.index.variables.iter().cloned()).env("PIP_CONFIG_FILE", "/dev/null");
    command
}

pub(super) fn tool(session: &ToolSession<'_>, name: &str) -> Command {
    with_index(session, &tool_path(session, name))
}

/// A command of uv in `dir`, with a Python that [builds nothing](NO_BUILDS).
pub(super) async fn uv(session: &ToolSession<'_>, dir: &Path, words: &[&str]) -> Result<Command, SoftwareError> {
    let python = session.lane.work().join("no-builds");
    if !python.join("complete").exists() {
        let packages = virtual_environment(session, &tool_path(session, "python"), &python).await?;
        write(&packages.join("no-builds.pth"), NO_BUILDS)?;
        write(&python.join("complete"), "")?;
    }

    let mut uv = tool(session, "uv");
    uv.current_dir(dir).args(words).args(["--no-config", "--no-python-downloads", "--no-build-isolation"]);
    uv.arg("--python").arg(python.join("bin/python")).env("UV_CACHE_DIR", session.lane.lists().join("uv"));
    uv.env("UV_HTTP_RETRIES", "1").env("UV_HTTP_CONNECT_TIMEOUT", "5");
    Ok(uv)
}

/// `pip download` of wheels in `dir`.
pub(super) fn pip(session: &ToolSession<'_>, dir: &Path) -> Command {
    let mut pip = tool(session, "python");
    pip.current_dir(dir).env("TMPDIR", dir).args(["-I", "-m", "pip", "download", "--only-binary=:all:"]);
    pip.args(["--no-cache-dir", "--no-input", "--disable-pip-version-check", "--retries=1", "--timeout=15"]);
    pip
}

/// Runs a tool, and returns its output, or its errors if it fails.
pub(super) async fn run(session: &ToolSession<'_>, command: Command) -> Result<String, String> {
    let output = session.run(command).await.map_err(|error| error.to_string())?;
    if output.succeeded { Ok(output.stdout) } else { Err(output.stderr) }
}

pub(super) fn failed(session: &ToolSession<'_>, name: &str, said: &str) -> SoftwareError {
    let mirror = session.index.url.as_ref().map(|url| format!("the wheel index at {}", host_of(url)));
    let source = mirror.unwrap_or_else(|| "PyPI".to_owned());
    let error = failure::of_tool(name, said, &source, &session.lane.cache_dir);
    if matches!(error, SoftwareError::Failed(_)) && !failure::is_wrong_sum(said) {
        // A power cut may have damaged the tools, so the next call installs them again.
        distrust(&directory(session));
    }
    error
}
