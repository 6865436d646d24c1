//! The calls of micromamba.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;

use super::settings::host_of;
use super::tool::{ToolOutput, ToolSession, write};
use super::{cache, failure};
use crate::lock::PackageKind;
use crate::{LockedPackage, MinorVersion, SoftwareError, SoftwarePlatform};

/// The time in which a mirror must begin to answer. Where packets vanish, micromamba would try twelve times, whatever
/// its settings say.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The first three tries outlast [`ANSWER_TIMEOUT`], so micromamba notes no failure that looks like an answer.
const CONNECT_TIMEOUT_SECONDS: u32 = 8;
const LIST_TTL_SECONDS: u32 = 3600;
const ESCAPED_IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// A package of a solution.
#[derive(Clone, Deserialize)]
pub(super) struct CondaRecord {
    pub name: String,
    pub version: String,
    #[serde(rename = "fn")]
    pub file: String,
    subdir: String,
    #[serde(default)]
    sha256: String,
    #[serde(default)]
    size: u64,
    /// Versions up to 2.6 give `null` for none.
    depends: Option<Vec<String>>,
}

impl CondaRecord {
    pub fn locked(&self) -> LockedPackage {
        let Self { name, version, file, subdir, sha256, size, .. } = self.clone();
        LockedPackage { name, version, file, subdir, sha256, bytes: size, sha512: String::new() }
    }

    pub fn needs_python(&self) -> bool {
        self.depends.iter().flatten().any(|spec| name_of(spec) == "python")
    }
}

/// The package or project that a requirement names.
pub(super) fn name_of(spec: &str) -> &str {
    spec.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)).next().unwrap_or_default()
}

/// `micromamba create` with these settings and no others.
fn create(session: &ToolSession<'_>, prefix: &Path, packages: &Path, own: &Value) -> Result<Command, SoftwareError> {
    let mut settings = json!({
        "add_pip_as_python_dependency": false,
        "skip_run_link_scripts": true,
        "compile_pyc": false,
        "remote_connect_timeout_secs": CONNECT_TIMEOUT_SECONDS,
    });

    for (key, value) in [&session.channel.network, own].into_iter().filter_map(Value::as_object).flatten() {
        settings[key] = value.clone();
    }

    // JSON is YAML. Unlike an argument, the file hides the password of a mirror from other users.
    let file = session.lane.work().join("settings.yaml");
    write(&file, &settings.to_string())?;
    let mut command = session.command(&session.micromamba.clone()?);
    command.args(["create", "--yes", "--rc-file"]).arg(file).arg("--prefix").arg(prefix);
    command.env("MAMBA_ROOT_PREFIX", session.lane.work().join("root")).env("CONDA_PKGS_DIRS", packages);
    command.env("XDG_CACHE_HOME", session.lane.lists());
    Ok(command)
}

/// Calls `attempt` for one mirror after the other, until one is reached.
async fn with_mirrors<T, F: Future<Output = Result<T, SoftwareError>>>(
    session: &ToolSession<'_>,
    attempt: impl Fn(String) -> F,
) -> Result<T, SoftwareError> {
    let mut result = Err(SoftwareError::Unreachable("conda-forge has no mirror".to_owned()));
    for mirror in &session.channel.mirrors {
        result = attempt(mirror.clone()).await;
        if !matches!(result, Err(SoftwareError::Unreachable(_))) {
            break;
        }
    }
    result
}

/// The command that solves `specs` and installs nothing.
fn dry_run(
    session: &ToolSession<'_>,
    platform: Option<&SoftwarePlatform>,
    specs: &[String],
    own: &Value,
) -> Result<Command, SoftwareError> {
    let mut command = create(session, &session.lane.work().join("unused"), &session.lane.lists(), own)?;
    if let Some(platform) = platform {
        // The solution must not rely on this device's graphics card, processor or kernel.
        let version = platform.version.unwrap_or(MinorVersion(0, 0)).to_string();
        let system = if platform.system == "macos" { "CONDA_OVERRIDE_OSX" } else { "CONDA_OVERRIDE_GLIBC" };
        command
            .env(system, version)
            .env("CONDA_OVERRIDE_CUDA", platform.cuda.map(|it| it.to_string()).unwrap_or_default())
            .env("CONDA_OVERRIDE_LINUX", "4.18");
        command.env("CONDA_OVERRIDE_ARCHSPEC", &platform.arch);
        command.args(["--platform", platform.conda_subdir().unwrap_or("noarch")]);
    }

    command.arg("--dry-run").args(specs);
    Ok(command)
}

/// The packages for `specs`, in the order of installation. `pins` restrict packages without requesting them. Without a
/// platform, the packages are for this device.
pub(super) async fn solve(
    session: &ToolSession<'_>,
    platform: Option<&SoftwarePlatform>,
    specs: &[String],
    pins: &[String],
) -> Result<Vec<CondaRecord>, SoftwareError> {
    with_mirrors(session, |mirror| async move {
        // Each call asks once whether the lists have changed, so an update sees the newest versions.
        let subdir = platform.and_then(SoftwarePlatform::conda_subdir);
        let refreshed = session.lane.work().join(format!("refreshed-{}", subdir.unwrap_or("own")));
        let ttl = if refreshed.exists() { LIST_TTL_SECONDS } else { 0 };
        let own = json!({
            "channels": [&mirror], "pinned_packages": pins, "local_repodata_ttl": ttl, "repodata_shards_ttl": ttl,
        });
        let mut command = dry_run(session, platform, specs, &own)?;
        command.arg("--json");
        let output = tokio::select! {
            output = session.run(command) => output?,
            () = silence(session.lane.lists()), if ttl == 0 => {
                let why = format!("cannot get packages from conda-forge at {}: it does not answer", host_of(&mirror));
                return Err(SoftwareError::Unreachable(why));
            }
        };
        let mut said = all_messages(&output);
        if failure::misses_list(&said, output.succeeded) {
            return Err(failed(session, &said, &mirror));
        }
        write(&refreshed, "")?;
        if output.succeeded {
            return Ok(only_needed(read_solution(&output.stdout)?, specs));
        }

        // Versions up to 2.8 give their reasons only without `--json`.
        if messages(&output.stdout).is_empty() && output.stdout.contains("solver_problems") {
            said = session.run(dry_run(session, platform, specs, &own)?).await?.stderr;
        }
        let unsolvable = platform.and_then(|platform| failure::of_conda_solver(&said, platform));
        Err(unsolvable.map_or_else(|| failed(session, &said, &mirror), SoftwareError::Unsolvable))
    })
    .await
}

/// Ends if micromamba writes nothing to its lists in time. It also notes there that a list has not changed.
async fn silence(lists: PathBuf) {
    // The clock of file systems is coarse.
    let start = SystemTime::now() - Duration::from_millis(50);
    tokio::time::sleep(ANSWER_TIMEOUT).await;
    let mut has_answer = false;
    cache::visit_files(&lists, &|name| name != "uv", &mut |path, size| {
        has_answer |= size > 0 && path.metadata().and_then(|found| found.modified()).is_ok_and(|time| time >= start);
    });
    if has_answer {
        std::future::pending::<()>().await;
    }
}

/// micromamba adds pip to a request for Python, whatever its settings say. An environment is read-only, and pip's
/// dependencies would restrict the wheels.
fn only_needed(mut records: Vec<CondaRecord>, specs: &[String]) -> Vec<CondaRecord> {
    let mut open: Vec<&String> = specs.iter().collect();
    let mut needed = BTreeSet::new();
    while let Some(spec) = open.pop() {
        let name = name_of(spec).to_lowercase();
        let record = records.iter().find(|record| record.name == name);
        if needed.insert(name) {
            open.extend(record.into_iter().flat_map(|record| &record.depends).flatten());
        }
    }
    records.retain(|record| needed.contains(&record.name));
    records
}

pub(super) fn read_solution(stdout: &str) -> Result<Vec<CondaRecord>, SoftwareError> {
    let read =
        || serde_json::from_value(serde_json::from_str::<Value>(stdout)?.pointer("/actions/LINK").cloned().into());
    let unreadable = |why: String| SoftwareError::Failed(format!("cannot read the solution of micromamba: {why}"));
    let records: Vec<CondaRecord> = read().map_err(|error: serde_json::Error| unreadable(error.to_string()))?;
    records.iter().try_for_each(|record| record.locked().check(PackageKind::Conda)).map_err(unreadable)?;
    Ok(records)
}

/// The messages in the JSON of micromamba. Older versions print them as errors instead.
pub(super) fn messages(stdout: &str) -> String {
    let answer: Value = serde_json::from_str(stdout).unwrap_or_default();
    let entries = answer["log_history"].as_array().into_iter().flatten();
    entries.filter_map(|entry| entry["message"].as_str()).collect::<Vec<_>>().join("\n")
}

fn all_messages(output: &ToolOutput) -> String {
    format!("{}\n{}", messages(&output.stdout), output.stderr)
}

fn failed(session: &ToolSession<'_>, said: &str, mirror: &str) -> SoftwareError {
    failure::of_tool("micromamba", said, &format!("conda-forge at {}", host_of(mirror)), &session.lane.cache_dir)
}

/// Runs `create` for a list of URLs, with the packages somewhere below `dir`.
async fn create_from(
    session: &ToolSession<'_>,
    urls: impl Iterator<Item = String>,
    dir: &Path,
    prefix: Option<&Path>,
    mirror: &str,
) -> Result<(), SoftwareError> {
    let list = dir.join("explicit.txt");
    let unused = dir.join("unused");
    let mut text = "@EXPLICIT\n".to_owned();
    for url in urls {
        let _ = writeln!(text, "{url}");
    }
    write(&list, &text)?;
    let mut command = create(session, prefix.unwrap_or(&unused), &dir.join("packages"), &json!({}))?;
    command.args(["--json", "--file"]).arg(list).args(prefix.is_none().then_some("--download-only"));
    let output = session.run(command).await?;
    if output.succeeded { Ok(()) } else { Err(failed(session, &all_messages(&output), mirror)) }
}

/// Downloads packages to some place below `dir`. micromamba also unpacks them there, and runs nothing.
pub(super) async fn download(
    session: &ToolSession<'_>,
    packages: &[&LockedPackage],
    dir: &Path,
) -> Result<(), SoftwareError> {
    with_mirrors(session, |mirror| async move {
        let urls: Vec<_> = packages.iter().map(|it| format!("{mirror}/{}/{}", it.subdir, it.file)).collect();
        create_from(session, urls.into_iter(), dir, None, &mirror).await
    })
    .await
}

pub(super) fn file_url(path: &Path) -> String {
    format!("file://{}", utf8_percent_encode(&path.to_string_lossy(), ESCAPED_IN_URL))
}

/// Installs downloaded packages at `prefix`, without their scripts.
pub(super) async fn install(session: &ToolSession<'_>, files: &[PathBuf], prefix: &Path) -> Result<(), SoftwareError> {
    let urls: Vec<_> = files.iter().map(|file| file_url(file)).collect();
    create_from(session, urls.into_iter(), &session.lane.scratch()?, Some(prefix), "this device").await
}

pub(super) async fn extract(session: &ToolSession<'_>, archive: &Path, dir: &Path) -> Result<(), SoftwareError> {
    let mut command = session.command(&session.micromamba.clone()?);
    command.args(["package", "extract"]).arg(archive).arg(dir);
    let output = session.run(command).await?;
    if !output.succeeded {
        return Err(failed(session, &output.stderr, "this device"));
    }

    // micromamba does not report every write that fails.
    let list = std::fs::read(dir.join("info/paths.json")).unwrap_or_default();
    let list: Value = serde_json::from_slice(&list).unwrap_or_default();
    let is_whole = |entry: &Value| {
        let found = dir.join(entry["_path"].as_str().unwrap_or_default()).symlink_metadata();
        found.is_ok_and(|found| {
            !found.is_file() || entry["size_in_bytes"].as_u64().is_none_or(|size| size == found.len())
        })
    };

    if list["paths"].as_array().is_some_and(|entries| entries.iter().all(is_whole)) {
        return Ok(());
    }

    let name = archive.file_name().unwrap_or_default().display();
    Err(SoftwareError::Failed(format!("cannot unpack {name}: files are missing or incomplete")))
}
