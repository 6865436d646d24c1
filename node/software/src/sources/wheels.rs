//! The calls of uv, which chooses wheels, and of pip, which downloads them: uv keeps only their unpacked files, whose
//! sums no other device could check. Both come from conda-forge.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use tokio::process::Command;

use super::cache::{self, AGE_MAX};
use super::conda::{self, CondaRecord};
use super::download::fetch_for_resolving;
use super::failure::{self, WheelProblem};
use super::settings::host_of;
use super::tool::{ToolSession, write};
use crate::{LockedPackage, MinorVersion, SoftwareError, SoftwarePlatform, SoftwareProgress, SoftwareStep};

/// Since this version, uv lists only the wheels that fit the platform.
const TOOLS: [&str; 3] = ["uv>=0.12", "python", "pip"];
const TOOLS_DIR: &str = "tools";
/// This file is written last.
const TOOLS_MARKER: &str = "tools/complete";

pub(super) fn has_tools(cache_dir: &Path) -> bool {
    let installed = cache_dir.join(TOOLS_MARKER).metadata().and_then(|marker| marker.modified());
    installed.is_ok_and(|time| time.elapsed().unwrap_or_default() < AGE_MAX)
}

/// Installs uv and pip unless they are there. The session must be in the lane for resolving.
pub(super) async fn install_tools(session: &ToolSession<'_>) -> Result<(), SoftwareError> {
    let cache_dir = &session.lane.cache_dir;
    if has_tools(cache_dir) {
        return Ok(());
    }
    (session.progress)(SoftwareProgress::new(SoftwareStep::Tools));
    drop(std::fs::remove_file(cache_dir.join(TOOLS_MARKER)));
    let records = conda::solve(session, None, &TOOLS.map(str::to_owned), &[]).await?;
    let packages: Vec<_> = records.iter().map(CondaRecord::locked).collect();
    // This also waits for a download that uses the old tools.
    let files = fetch_for_resolving(session, &packages, SoftwareStep::Tools).await?;
    cache::remove(cache_dir.join(TOOLS_DIR)).await;
    conda::install(session, &files, &cache_dir.join(TOOLS_DIR)).await?;
    (session.progress)(SoftwareProgress::new(SoftwareStep::Resolving));
    write(&cache_dir.join(TOOLS_MARKER), "")
}

fn tool_path(session: &ToolSession<'_>, name: &str) -> PathBuf {
    session.lane.cache_dir.join(TOOLS_DIR).join("bin").join(name)
}

fn tool(session: &ToolSession<'_>, name: &str) -> Command {
    let mut command = session.command(&tool_path(session, name));
    command.envs(session.index.variables.iter().cloned());
    command
}

/// Runs a tool, and returns its output, or its errors if it fails.
async fn run(session: &ToolSession<'_>, command: Command) -> Result<String, String> {
    let output = session.run(command).await.map_err(|error| error.to_string())?;
    if output.succeeded { Ok(output.stdout) } else { Err(output.stderr) }
}

fn failed(session: &ToolSession<'_>, name: &str, said: &str) -> SoftwareError {
    let mirror = session.index.url.as_ref().map(|url| format!("the wheel index at {}", host_of(url)));
    let source = mirror.unwrap_or_else(|| "PyPI".to_owned());
    let error = failure::of_tool(name, said, &source, &session.lane.cache_dir);
    if matches!(error, SoftwareError::Failed(_)) && !failure::is_wrong_sum(said) {
        // A power cut may have damaged the tools, so the next call installs them again.
        drop(std::fs::remove_file(session.lane.cache_dir.join(TOOLS_MARKER)));
    }
    error
}

/// A Python project that a conda package brings. An empty wheel stands in for it, so that uv checks its version and
/// needs no wheel of the index.
pub(super) struct StandIn {
    /// The conda package, whose name may differ: `py-opencv` brings `opencv-python`.
    pub package: String,
    pub project: String,
    pub version: String,
    url: String,
}

/// The projects that these packages bring. Only their files tell, so those that need Python are downloaded.
pub(super) async fn stand_ins(
    session: &ToolSession<'_>,
    records: &[CondaRecord],
) -> Result<Vec<StandIn>, SoftwareError> {
    let packages: Vec<_> = records.iter().filter(|record| record.needs_python()).map(CondaRecord::locked).collect();
    if packages.is_empty() {
        return Ok(Vec::new());
    }
    let dir = session.lane.scratch()?;
    let files = fetch_for_resolving(session, &packages, SoftwareStep::Downloading).await?;
    (session.progress)(SoftwareProgress::new(SoftwareStep::Resolving));
    for (file, package) in files.iter().zip(&packages) {
        conda::extract(session, file, &dir.join(&package.name)).await?;
    }
    let mut python = tool(session, "python");
    python.args(["-I", "-c", include_str!("stand_ins.py")]).arg(&dir);
    let listed = run(session, python).await.map_err(|said| failed(session, "python", &said))?;
    for package in &packages {
        cache::remove(dir.join(&package.name)).await;
    }
    let read = |line: &str| {
        let mut words = line.split(' ').map(str::to_owned);
        Some(StandIn { package: words.next()?, project: words.next()?, version: words.next()?, url: words.next()? })
    };
    Ok(listed.lines().filter_map(read).collect())
}

/// A question for uv.
#[derive(Clone, Copy)]
pub(super) struct WheelQuery<'a> {
    pub requirements: &'a [String],
    pub constraints: &'a [String],
    pub platform: &'a SoftwarePlatform,
    pub python: MinorVersion,
    /// Whether the Python is one for which uv cannot choose binary wheels.
    pub pure_only: bool,
    pub stand_ins: &'a [StandIn],
    /// Versions to keep where possible.
    pub preferred: &'a [LockedPackage],
}

/// The wheels, or the reason why there are none.
pub(super) type WheelAnswer = Result<Vec<LockedPackage>, WheelProblem>;

/// The name that uv has for a platform, if it knows the wheels of that platform.
fn uv_platform(platform: &SoftwarePlatform, python: MinorVersion) -> Option<String> {
    let arch = Some(&platform.arch).filter(|arch| ["x86_64", "aarch64"].contains(&arch.as_str()))?;
    Some(match (platform.system.as_str(), platform.version) {
        ("linux", Some(MinorVersion(2, 17..=27))) => format!("{arch}-manylinux_2_17"),
        ("linux", Some(MinorVersion(2, 28..=30))) => format!("{arch}-manylinux_2_28"),
        ("linux", Some(MinorVersion(2, minor @ 31..))) => format!("{arch}-manylinux_2_{}", minor.min(40)),
        ("musl", _) => format!("{arch}-unknown-linux-musl"),
        ("macos", _) => format!("{arch}-apple-darwin"),
        // An older Python calls Android "linux", and has no wheels of its own.
        ("android", _) if python >= MinorVersion(3, 13) => format!("{arch}-linux-android"),
        _ => return None,
    })
}

pub(super) async fn solve(session: &ToolSession<'_>, query: WheelQuery<'_>) -> Result<WheelAnswer, SoftwareError> {
    let dir = session.lane.scratch()?;
    let stand_ins = query.stand_ins.iter().map(|it| format!("{} @ {}", it.project, it.url));
    let constraints: Vec<_> = query.constraints.iter().cloned().chain(stand_ins).collect();
    // uv keeps the versions that it finds in its output file.
    let mut preferred = "lock-version = \"1.0\"\ncreated-by = \"uv\"\npackages = [\n".to_owned();
    for wheel in query.preferred {
        let _ = writeln!(preferred, "{{ name = {:?}, version = {:?} }},", wheel.name, wheel.version);
    }
    write(&dir.join("pylock.toml"), &(preferred + "]\n"))?;
    write(&dir.join("requirements.in"), &query.requirements.join("\n"))?;
    write(&dir.join("constraints.txt"), &constraints.join("\n"))?;

    let target = uv_platform(query.platform, query.python);
    let pure_only = query.pure_only || target.is_none();
    let mut uv = tool(session, "uv");
    uv.current_dir(&dir).args(["pip", "compile", "requirements.in", "--constraints", "constraints.txt"]);
    uv.args(["--output-file", "pylock.toml", "--only-binary", ":all:", "--no-config", "--no-python-downloads"]);
    uv.arg("--python").arg(tool_path(session, "python")).arg("--python-version").arg(query.python.to_string());
    // For other platforms, the Linux with the fewest binary wheels gives the markers.
    uv.arg("--python-platform").arg(target.as_deref().unwrap_or("riscv64-unknown-linux"));
    // Without `--refresh`, an update would see the index of some minutes ago.
    uv.args((!session.lane.work().join("refreshed").exists()).then_some("--refresh"));
    uv.env("UV_CACHE_DIR", session.lane.lists().join("uv")).env("UV_HTTP_RETRIES", "1");
    uv.env("UV_HTTP_CONNECT_TIMEOUT", "5");
    if let ("macos", Some(version)) = (query.platform.system.as_str(), query.platform.version) {
        uv.env("MACOSX_DEPLOYMENT_TARGET", version.to_string());
    }
    write(&session.lane.work().join("refreshed"), "")?;
    let problem = match run(session, uv).await {
        Ok(stdout) => match read_solution(&stdout, pure_only)? {
            Ok(wheels) => return Ok(Ok(wheels)),
            Err(project) => WheelProblem::NoWheel(project),
        },
        Err(said) => failure::of_uv(&said).ok_or_else(|| failed(session, "uv", &said))?,
    };
    Ok(Err(explained(problem, &query)))
}

/// Adds what uv cannot know: the place, and the origin of the stand-ins.
fn explained(problem: WheelProblem, query: &WheelQuery<'_>) -> WheelProblem {
    match problem {
        WheelProblem::NoWheel(project) => {
            let lack = format!("pip:{project} has no wheel for Python {} on {}", query.python, query.platform.name());
            WheelProblem::NoWheel(if query.platform.has_packages() {
                format!("{lack}, and source packages are not built; conda-forge may have it: --with {project}")
            } else {
                lack
            })
        }
        WheelProblem::Conflict(why) => {
            let is_cause = |it: &&StandIn| why.split("only ").skip(1).any(|rest| conda::name_of(rest) == it.project);
            WheelProblem::Conflict(match query.stand_ins.iter().find(is_cause) {
                Some(it) => format!("{why}; {} {} comes from the conda package {}", it.project, it.version, it.package),
                None => why,
            })
        }
        unknown @ WheelProblem::Unknown(_) => unknown,
    }
}

#[derive(Deserialize)]
struct PylockFile {
    #[serde(default)]
    packages: Vec<PylockPackage>,
}

#[derive(Deserialize)]
struct PylockPackage {
    name: String,
    version: String,
    /// A stand-in has an `archive` instead.
    wheels: Option<Vec<PylockWheel>>,
    archive: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
struct PylockWheel {
    name: Option<String>,
    #[serde(alias = "path")]
    url: String,
    #[serde(default)]
    size: u64,
    #[serde(default)]
    hashes: std::collections::BTreeMap<String, String>,
}

/// One wheel for each project in the output of uv, or the name of a project that has none.
pub(super) fn read_solution(
    stdout: &str,
    pure_only: bool,
) -> Result<Result<Vec<LockedPackage>, String>, SoftwareError> {
    let unreadable = |why: &str| SoftwareError::Failed(format!("cannot use the solution of uv: {why}"));
    let solution: PylockFile = toml::from_str(stdout).map_err(|error| unreadable(error.message()))?;
    let mut chosen = Vec::new();
    for project in solution.packages.into_iter().filter(|project| project.archive.is_none()) {
        let wheels = project.wheels.into_iter().flatten().map(|mut wheel| {
            let last = wheel.url.split(['?', '#']).next().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
            let file =
                wheel.name.unwrap_or_else(|| percent_encoding::percent_decode_str(last).decode_utf8_lossy().into());
            let (name, version) = (project.name.clone(), project.version.clone());
            let sha256 = wheel.hashes.remove("sha256").unwrap_or_default();
            LockedPackage { name, version, file, subdir: String::new(), sha256, bytes: wheel.size }
        });
        let is_pure = |wheel: &LockedPackage| wheel.file.ends_with("-none-any.whl");
        // As pip does, this prefers compiled code, and code for this very Python.
        let best = (wheels.filter(|wheel| !pure_only || is_pure(wheel)))
            .max_by_key(|wheel| (!is_pure(wheel), !wheel.file.contains("-abi3-"), wheel.file.clone()));
        let Some(best) = best else { return Ok(Err(project.name)) };
        best.check(true).map_err(|why| unreadable(&why))?;
        chosen.push(best);
    }
    Ok(Ok(chosen))
}

/// Downloads wheels to some place below `dir`.
pub(super) async fn download(
    session: &ToolSession<'_>,
    wheels: &[&LockedPackage],
    python: Option<MinorVersion>,
    dir: &Path,
) -> Result<(), SoftwareError> {
    let (mut list, mut tags) = (String::new(), BTreeSet::new());
    for wheel in wheels {
        let _ = writeln!(list, "{}=={} --hash=sha256:{}", wheel.name, wheel.version, wheel.sha256);
        // Among the files with these tags, pip picks the one with the sum.
        for (option, part) in ["--platform", "--abi"].into_iter().zip(wheel.file.trim_end_matches(".whl").rsplit('-')) {
            tags.extend(part.split('.').map(|tag| format!("{option}={tag}")));
        }
    }
    tags.extend(python.map(|version| format!("--python-version={version}")));
    write(&dir.join("wheels.txt"), &list)?;
    let mut pip = tool(session, "python");
    pip.current_dir(dir).env("TMPDIR", dir).env("PIP_CONFIG_FILE", "/dev/null");
    pip.args(["-I", "-m", "pip", "download", "--requirement=wheels.txt", "--dest=wheels", "--only-binary=:all:"]);
    pip.args(["--no-deps", "--ignore-requires-python", "--no-cache-dir", "--no-input", "--disable-pip-version-check"]);
    pip.args(["--retries=1", "--timeout=15"]).args(tags);
    run(session, pip).await.map(drop).map_err(|said| failed(session, "pip", &said))
}
