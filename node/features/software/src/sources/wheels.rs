//! The calls of uv, which chooses wheels, and of pip, which downloads them: uv keeps only their unpacked files, whose
//! sums no other device could check.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use rc_node_packages::pip_files::{LocalProject, PipFiles};

use super::conda::{self, CondaRecord};
use super::download::fetch_for_resolving;
use super::failure::{self, WheelProblem};
use super::pylock::{PylockFile, PylockPackage};
use super::python_tools::{failed, pip, run, tool, uv};
use super::tool::{ToolSession, write};
use super::{builds, cache, projects};
use crate::{LockedPackage, MinorVersion, SoftwareError, SoftwarePlatform, SoftwareProgress, SoftwareStep};

/// Most releases of one project that are built for a solution. uv may try all of them.
const RELEASES_MAX: usize = 3;
/// Most projects that a notice names.
const NAMED_MAX: usize = 4;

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
    pub files: Option<&'a PipFiles>,
    pub platform: &'a SoftwarePlatform,
    pub python: MinorVersion,
    /// Whether the Python is one for which uv cannot choose binary wheels.
    pub pure_only: bool,
    pub stand_ins: &'a [StandIn],
    /// Versions to keep where possible.
    pub preferred: &'a [LockedPackage],
}

/// The answer of uv.
#[derive(Clone, Default)]
pub(super) struct WheelSolution {
    pub wheels: Vec<LockedPackage>,
    /// The names of the local projects in it.
    pub projects: Vec<String>,
    /// The reasons why it differs from pip's.
    pub notices: Vec<String>,
}

/// The wheels, or the reason why there are none.
pub(super) type WheelAnswer = Result<WheelSolution, WheelProblem>;

/// The end of one run of uv.
enum UvOutcome {
    Ended(WheelAnswer),
    /// It has chosen these releases, by name and version, which have no fitting wheels.
    Lacks(Vec<(String, String)>),
}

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

/// Chooses as uv does, and builds the wheels that are missing. If one cannot be built, its project is limited to the
/// releases that have wheels.
pub(super) async fn solve(session: &ToolSession<'_>, query: WheelQuery<'_>) -> Result<WheelAnswer, SoftwareError> {
    let mut built = Vec::new();
    // For each such project, a sentence with the reason.
    let mut limited = BTreeMap::<String, String>::new();
    // A project of the device's own Python is like a local one that needs no installation.
    let mut files = query.files.cloned().unwrap_or_default();
    let answer = loop {
        let outcome = run_uv(session, &query, &files, &limited).await?;
        let mut takes_installed = |name: &String| {
            let version =
                query.platform.projects.get(name).filter(|_| files.projects.iter().all(|it| it.name != *name));
            let project = |version: &String| LocalProject {
                name: name.clone(),
                version: version.clone(),
                ..LocalProject::default()
            };
            files.projects.extend(version.map(project));
            version.is_some()
        };

        let releases = match outcome {
            UvOutcome::Ended(Err(WheelProblem::NoWheel(name))) if takes_installed(&name) => continue,
            UvOutcome::Lacks(releases) if releases.iter().any(|(name, _)| takes_installed(name)) => continue,
            UvOutcome::Ended(answer) => break answer,
            UvOutcome::Lacks(releases) => releases,
        };

        if let Some((name, _)) = releases.iter().find(|(name, _)| limited.contains_key(name)) {
            break Err(WheelProblem::NoWheel(name.clone()));
        }

        for (name, version) in releases {
            let outcome = if built.iter().filter(|other| **other == name).count() < RELEASES_MAX {
                builds::build_release(session, &name, &version).await?
            } else {
                Err("none of its builds fits".to_owned())
            };
            match outcome {
                Ok(()) => built.push(name),
                Err(why) => {
                    _ = limited.insert(name.clone(), format!("{}, and {why}", query.lack(&format!("{name} {version}"))))
                }
            }
        }
    };

    Ok(answer.map_err(|problem| explained(problem, &query, &limited)).map(|solution| {
        let is_named = |name: &String| {
            limited.contains_key(name) || query.requirements.iter().any(|it| conda::name_of(it) == name)
        };
        let named = solution.wheels.iter().filter(|wheel| is_named(&wheel.name)).take(NAMED_MAX);
        let named = Vec::from_iter(named.map(|wheel| format!("{} {}", wheel.name, wheel.version))).join(", ");
        let mut notices =
            Vec::from_iter(limited.values().map(|why| format!("{why}; so older releases are used ({named})")));
        if query.is_for_other_pythons(&solution) {
            notices
                .push(format!("most requirements are left out, because their markers exclude Python {}", query.python));
        }

        WheelSolution { notices, ..solution }
    }))
}

impl WheelQuery<'_> {
    /// Whether markers have kept most requirements out of a solution. Poetry writes the Pythons of a project behind each.
    pub(super) fn is_for_other_pythons(&self, solution: &WheelSolution) -> bool {
        let is_left_out = |requirement: &&String| {
            let mut present =
                solution.wheels.iter().map(|it| &it.name).chain(self.stand_ins.iter().map(|it| &it.project));
            requirement.split_once(';').is_some_and(|(_, marker)| marker.contains("python_"))
                && !present.any(|name| name == conda::name_of(requirement))
        };
        2 * self.requirements.iter().filter(is_left_out).count() > self.requirements.len()
    }

    fn lack(&self, release: &str) -> String {
        format!("pip:{release} has no wheel for Python {} on {}", self.python, self.platform.name())
    }
}

/// Writes the files that uv reads.
fn write_query(query: &WheelQuery<'_>, files: &PipFiles, dir: &Path) -> Result<(), SoftwareError> {
    let stand_ins = query.stand_ins.iter().filter(|it| files.projects.iter().all(|own| own.name != it.project));
    let mut constraints = query.constraints.to_vec();
    constraints.extend(stand_ins.map(|it| format!("{} @ {}", it.project, it.url)));
    for (number, project) in files.projects.iter().enumerate() {
        constraints.push(projects::stand_in(project, dir, number)?);
    }

    // uv keeps the versions that it finds in its output file.
    let mut preferred = "lock-version = \"1.0\"\ncreated-by = \"uv\"\npackages = [\n".to_owned();
    for wheel in query.preferred {
        let _ = writeln!(preferred, "{{ name = {:?}, version = {:?} }},", wheel.name, wheel.version);
    }
    write(&dir.join("pylock.toml"), &(preferred + "]\n"))?;
    write(&dir.join("requirements.in"), &query.requirements.join("\n"))?;
    write(&dir.join("constraints.txt"), &constraints.join("\n"))?;
    write(&dir.join("overrides.txt"), &files.overrides.join("\n"))
}

async fn run_uv(
    session: &ToolSession<'_>,
    query: &WheelQuery<'_>,
    files: &PipFiles,
    limited: &BTreeMap<String, String>,
) -> Result<UvOutcome, SoftwareError> {
    let dir = session.lane.scratch()?;
    write_query(query, files, &dir)?;

    let target = uv_platform(query.platform, query.python);
    let pure_only = query.pure_only || target.is_none();
    let mut uv = uv(session, &dir, &["pip", "compile", "requirements.in", "--no-sources"]).await?;
    uv.args(["--constraints=constraints.txt", "--overrides=overrides.txt", "--output-file=pylock.toml"]);
    uv.args(limited.keys().map(|name| format!("--only-binary={name}"))).args(files.is_complete.then_some("--no-deps"));
    uv.args(files.exclude_newer.iter().map(|date| format!("--exclude-newer={date}")));
    uv.arg("--find-links").arg(conda::file_url(&session.attachments)).arg(format!("--python-version={}", query.python));
    // For other platforms, the Linux with the fewest binary wheels gives the markers.
    uv.arg("--python-platform").arg(target.as_deref().unwrap_or("riscv64-unknown-linux"));
    // Without `--refresh`, an update would see the index of some minutes ago.
    uv.args((!session.lane.work().join("refreshed").exists()).then_some("--refresh"));
    if let ("macos", Some(version)) = (query.platform.system.as_str(), query.platform.version) {
        uv.env("MACOSX_DEPLOYMENT_TARGET", version.to_string());
    }
    write(&session.lane.work().join("refreshed"), "")?;

    match run(session, uv).await {
        Ok(stdout) => {
            let unreadable = |why| SoftwareError::Failed(format!("cannot use the solution of uv: {why}"));
            read_solution(&stdout, files, &session.attachments, pure_only).map_err(unreadable)
        }
        Err(said) if let Some(release) = failure::unbuilt_release(&said) => Ok(UvOutcome::Lacks(vec![release])),
        Err(said) => Ok(UvOutcome::Ended(Err(failure::of_uv(&said).ok_or_else(|| failed(session, "uv", &said))?))),
    }
}

/// Adds what uv cannot know: the place, why a project was not built, and the origin of the stand-ins.
fn explained(problem: WheelProblem, query: &WheelQuery<'_>, limited: &BTreeMap<String, String>) -> WheelProblem {
    match problem {
        WheelProblem::NoWheel(project) => {
            let lack = limited.get(&project).cloned().unwrap_or_else(|| query.lack(&project));
            let has_conda = query.platform.has_packages();
            WheelProblem::NoWheel(if has_conda {
                format!("{lack}; conda-forge may have it: --with {project}")
            } else {
                lack
            })
        }
        // The requirement was satisfied until its project was limited.
        WheelProblem::Conflict(_) if let Some(project) = limited.keys().next() => {
            explained(WheelProblem::NoWheel(project.clone()), query, limited)
        }
        WheelProblem::Conflict(why) => {
            let is_cause = |it: &&StandIn| why.split("only ").skip(1).any(|rest| conda::name_of(rest) == it.project);
            WheelProblem::Conflict(match query.stand_ins.iter().find(is_cause) {
                Some(it) => format!("{why}; {} {} comes from the conda package {}", it.project, it.version, it.package),
                None if query.files.is_some() && !query.constraints.is_empty() => {
                    format!("{why}; is the lock file out of date?")
                }
                None => why,
            })
        }
        other => other,
    }
}

/// Chooses one wheel for each project in the output of uv. `built` is the directory of those that were built here.
fn read_solution(stdout: &str, files: &PipFiles, built: &Path, pure_only: bool) -> Result<UvOutcome, String> {
    let mut solution = WheelSolution::default();
    let mut lacking = Vec::new();
    for project in PylockFile::read(stdout)?.packages.into_iter().filter(|project| project.archive.is_none()) {
        let wheels = project.locked_wheels(pure_only);
        if project.directory.is_some() {
            solution.projects.push(project.name);
        } else if wheels.is_empty() {
            lacking.push((project.name, project.version));
        } else if let Some(mut best) = wheels.into_iter().rfind(|wheel| has_listed_hash(wheel, &project, files, built))
        {
            best.check(crate::lock::PackageKind::Wheel)?;
            best.bytes = built.join(&best.file).metadata().map_or(best.bytes, |about| about.len());
            solution.wheels.push(best);
        } else {
            let PylockPackage { name, version, .. } = project;
            let why =
                format!("no fitting file of {name} {version} on the wheel index has a hash that the request lists");
            return Ok(UvOutcome::Ended(Err(WheelProblem::Hash(why))));
        }
    }

    Ok(if lacking.is_empty() { UvOutcome::Ended(Ok(solution)) } else { UvOutcome::Lacks(lacking) })
}

fn has_listed_hash(wheel: &LockedPackage, project: &PylockPackage, files: &PipFiles, built: &Path) -> bool {
    let source = project.sdist.as_ref().filter(|_| built.join(&wheel.file).exists()).and_then(|sdist| sdist.sha256());
    files.hashes.get(&wheel.name).map_or(!files.needs_hashes, |sums| sums.contains(source.unwrap_or(&wheel.sha256)))
}

pub(super) fn fuzz(text: &str) {
    drop(read_solution(text, &PipFiles::default(), Path::new(""), false));
    PylockFile::read(text).iter().flat_map(|file| &file.packages).for_each(|package| drop(package.pin(&[], &[])));
}

/// Downloads wheels to some place below `dir`.
pub(super) async fn download(
    session: &ToolSession<'_>,
    wheels: &[&LockedPackage],
    python: Option<MinorVersion>,
    dir: &Path,
) -> Result<(), SoftwareError> {
    let mut list = String::new();
    let mut tags = BTreeSet::new();
    for wheel in wheels {
        let _ = writeln!(list, "{}=={} --hash=sha256:{}", wheel.name, wheel.version, wheel.sha256);
        // Among the files with these tags, pip picks the one with the sum.
        for (option, part) in ["--platform", "--abi"].into_iter().zip(wheel.file.trim_end_matches(".whl").rsplit('-')) {
            tags.extend(part.split('.').map(|tag| format!("{option}={tag}")));
        }
    }

    tags.extend(python.map(|version| format!("--python-version={version}")));
    write(&dir.join("wheels.txt"), &list)?;
    let mut pip = pip(session, dir);
    pip.args(["--requirement=wheels.txt", "--dest=wheels", "--no-deps", "--ignore-requires-python"]).args(tags);
    run(session, pip).await.map(drop).map_err(|said| failed(session, "pip", &said))
}
