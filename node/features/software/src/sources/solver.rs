//! Finds the section of one platform: conda packages, a version of Python, and wheels that fit both.

use rc_node_packages::pip_files::ProjectBuild;

use super::conda::{self, CondaRecord, name_of};
use super::failure::WheelProblem;
use super::tool::ToolSession;
use super::wheels::{self, StandIn, WheelAnswer, WheelQuery, WheelSolution};
use super::{dynamic_versions, python_tools};
use crate::{LockSection, LockedPackage, MinorVersion, SoftwareError, SoftwareLock, SoftwarePlatform};

const PYTHON_MINOR_MIN: u16 = 8;
/// The number of older Pythons that are compared with the newest one that has wheels.
const OLDER_PYTHONS: usize = 2;
/// The projects whose wheels need gigabytes of CUDA on any PC, each with its name in conda-forge.
const TORCH: [(&str, &str); 3] = [("torch", "pytorch"), ("torchaudio", "torchaudio"), ("torchvision", "torchvision")];

fn has_only(spec: &str, signs: &str) -> bool {
    spec.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && !spec.contains(" -")
        && spec.chars().all(|c| c.is_ascii_alphanumeric() || " ._-+*!,=<>~".contains(c) || signs.contains(c))
}

/// Whether the tools take a text for a project on the index.
pub(super) fn is_requirement(spec: &str) -> bool {
    let is_archive = [".zip", ".gz", ".tgz", ".tar", ".bz2", ".xz", ".whl"]
        .iter()
        .any(|end| name_of(spec).to_lowercase().ends_with(end));
    has_only(spec, "[]();'\"") && !is_archive
}

/// Refuses requirements that the tools would take for options, files or URLs. A lock may come from another device.
pub(super) fn check_requirements(lock: &SoftwareLock) -> Result<(), SoftwareError> {
    let projects = lock.files.iter().flat_map(|files| &files.projects).flat_map(|project| {
        let build = project.build.iter().flat_map(|build| &build.requires);
        project
            .requires
            .iter()
            .chain(&project.extras)
            .chain([&project.name, &project.version])
            .chain(&project.probable_version)
            .chain(build)
    });
    let overrides = lock.files.iter().flat_map(|files| &files.overrides);
    let mut wheels = lock.pip.iter().chain(&lock.constraints).chain(overrides).chain(projects);
    let wrong =
        lock.conda.iter().find(|spec| !has_only(spec, "|")).or_else(|| wheels.find(|spec| !is_requirement(spec)));
    wrong.map_or(Ok(()), |spec| Err(SoftwareError::Unsolvable(format!("{spec:?} is not a package with a version"))))
}

/// The section, with the notices about it.
pub(super) async fn section(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
) -> Result<(LockSection, Vec<String>), SoftwareError> {
    let solved = || lock.sections.iter().filter(|section| section.unsolved.is_none());
    let guide = solved().find(|section| section.platform.has_packages()).or_else(|| solved().next());
    let empty = LockSection::new(platform.clone());
    if lock.conda.is_empty() && lock.pip.is_empty() && lock.files.is_none() {
        return Ok((empty, Vec::new()));
    }
    SectionSolver { session, lock, platform, guide: guide.unwrap_or(&empty) }.solve().await
}

struct SectionSolver<'a, 'b> {
    session: &'a ToolSession<'b>,
    lock: &'a SoftwareLock,
    platform: &'a SoftwarePlatform,
    /// The section whose versions are kept where possible.
    guide: &'a LockSection,
}

/// The Pythons that have wheels, the best first, or the reason why there is none.
type PythonRanking = Result<Vec<(MinorVersion, WheelSolution)>, WheelProblem>;

impl SectionSolver<'_, '_> {
    async fn solve(&self) -> Result<(LockSection, Vec<String>), SoftwareError> {
        let mut section = LockSection::new(self.platform.clone());
        let mut solution = WheelSolution::default();
        let wants_wheels = !self.lock.pip.is_empty();
        if self.platform.has_packages() {
            let mut records = self.conda(&[]).await?;
            if wants_wheels {
                python_tools::install(self.session).await?;
                (records, solution) = self.with_wheels(records).await?;
            }
            section.conda = records.iter().map(CondaRecord::locked).collect();
            let installer = conda::solve(self.session, Some(self.platform), &["micromamba".to_owned()], &[]).await?;
            section.micromamba = installer.iter().find(|record| record.name == "micromamba").map(CondaRecord::locked);
        } else {
            section.provided.clone_from(&self.lock.conda);
            if wants_wheels {
                let lack = || {
                    SoftwareError::Unsolvable(
                        "wheels need python3, which the device lacks; install it there".to_owned(),
                    )
                };

                let python = self.platform.python().ok_or_else(lack)?;
                python_tools::install(self.session).await?;
                solution = dynamic_versions::solve(self.session, self.query(python, &[], &[])).await??;
                // A wheel would hide the project that the owner provides.
                solution.wheels.retain(|wheel| !self.lock.conda.iter().any(|it| name_of(it) == wheel.name));

                let installed = self.platform.projects.iter().filter(|(name, _)| solution.projects.contains(name));
                section.provided.extend(installed.map(|(name, version)| format!("pip:{name}=={version}")));
            }
        }

        let projects = self.lock.files.iter().flat_map(|files| &files.projects);
        section.projects =
            projects.filter(|it| solution.projects.contains(&it.name)).filter_map(|it| it.build.clone()).collect();
        section.wheels = solution.wheels;
        if let Some(python) = section.python()
            && (!section.wheels.is_empty() || !section.projects.is_empty())
        {
            solution.notices.extend(self.avoid_cuda(&mut section, python).await?);
            section.projects.iter_mut().for_each(|build| replace_compiled_backend(build, self.platform));
            let backends: Vec<_> = section.projects.iter().flat_map(|build| build.requires.clone()).collect();
            section.backends = self.tools(python, &backends, &self.guide.backends).await?;
            section.pip = self.tools(python, &["pip".to_owned()], self.guide.pip.as_slice()).await?.pop();
        }
        Ok((section, solution.notices))
    }

    /// The wheels of tools that are installed apart from the others.
    async fn tools(
        &self,
        python: MinorVersion,
        requirements: &[String],
        preferred: &[LockedPackage],
    ) -> Result<Vec<LockedPackage>, SoftwareError> {
        if requirements.is_empty() {
            return Ok(Vec::new());
        }
        let platform = &self.platform.clone().with_projects(std::iter::empty());
        let query = WheelQuery {
            requirements,
            constraints: &[],
            files: None,
            preferred,
            platform,
            ..self.query(python, &[], &[])
        };
        Ok(wheels::solve(self.session, query).await??.wheels)
    }

    /// Replaces PyTorch with CUDA by the CPU build of conda-forge, unless the request is for a GPU. Returns a notice.
    async fn avoid_cuda(
        &self,
        section: &mut LockSection,
        python: MinorVersion,
    ) -> Result<Option<String>, SoftwareError> {
        let is_cuda = |name: &str| name != "nvidia-ml-py" && (name.starts_with("nvidia-") || name.starts_with("cuda-"));
        let cuda: Vec<_> =
            section.wheels.iter().filter(|wheel| is_cuda(&wheel.name)).map(|wheel| wheel.bytes).collect();
        if self.lock.is_for_gpu || cuda.is_empty() {
            return Ok(None);
        }
        let brings = format!("{} of CUDA", rc_node_base::units::show_size(cuda.iter().sum()));
        let version_of =
            |project: &str| Some(section.wheels.iter().find(|wheel| wheel.name == project)?.version.clone());
        let Some(torch) = version_of("torch") else {
            return Ok(Some(format!("the wheels include {brings}, also without a GPU")));
        };

        let same =
            TORCH.iter().filter_map(|(project, package)| Some(format!("{package}=={}=cpu*", version_of(project)?)));
        let mut choices = vec![Vec::from_iter(same)];
        let projects = self.lock.files.iter().flat_map(|files| &files.projects).flat_map(|project| &project.requires);
        let is_fixed = |spec: &String| TORCH.iter().any(|(project, _)| name_of(spec) == *project && spec != project);
        if !self.lock.pip.iter().chain(&self.lock.constraints).chain(projects).any(is_fixed) {
            choices.push(choices[0].iter().map(|spec| spec.replace("==", " <=").replace("=cpu", " cpu")).collect());
        }

        for specs in choices.into_iter().filter(|_| self.platform.has_packages()) {
            let records = match self.conda(&[specs, vec![format!("python={python}")]].concat()).await {
                Err(SoftwareError::Unsolvable(_)) => continue,
                other => other?,
            };
            section.conda = records.iter().map(CondaRecord::locked).collect();
            section.wheels.retain(|it| {
                !is_cuda(&it.name) && it.name != "triton" && TORCH.iter().all(|(name, _)| it.name != *name)
            });

            let own = records.iter().find(|record| record.name == "pytorch").map_or("", |record| &record.version);
            return Ok(Some(format!(
                "the CPU build {own} of conda-forge replaces pip:torch {torch} and its {brings}; for that, add --with build:gpu"
            )));
        }
        Ok(Some(format!(
            "pip:torch {torch} brings {brings}, because no CPU build of that version fits; --with pytorch-cpu needs none"
        )))
    }

    /// Solves the conda requirements with some more. Keeps all of the guide's versions, or else those of the requested
    /// packages, or else as much of the preferred versions as possible, or else its Python, or else none.
    async fn conda(&self, more: &[String]) -> Result<Vec<CondaRecord>, SoftwareError> {
        let mut specs: Vec<String> = self.lock.conda.iter().chain(more).cloned().collect();
        let is_requested = |specs: &[String], name: &str| specs.iter().any(|spec| name_of(spec) == name);
        if !self.lock.pip.is_empty() && !is_requested(&specs, "python") {
            specs.push("python".to_owned());
        }

        let pin = |package: &LockedPackage| format!("{} =={}", package.name, package.version);
        let python = self.guide.python().filter(|_| !self.guide.conda.is_empty());
        let python: Vec<_> = python.iter().map(|version| format!("python {version}.*")).collect();
        let requested = self.guide.conda.iter().filter(|it| it.name != "python" && is_requested(&specs, &it.name));
        let requested: Vec<_> = requested.map(pin).chain(python.clone()).collect();
        let preferred = |numbers| {
            let own = self.lock.further.preferred.iter().filter(|(name, _)| !name.contains(':'));
            let start = |version: &str| Vec::from_iter(version.split('.').take(numbers)).join(".");
            Vec::from_iter(own.map(|(name, version)| format!("{name} {}.*", start(version))))
        };

        let mut choices = vec![self.guide.conda.iter().map(pin).collect(), requested];
        choices.extend([preferred(usize::MAX), preferred(2), preferred(1), python]);
        choices.dedup();
        choices.retain(|pins| !pins.is_empty());
        for pins in choices {
            match conda::solve(self.session, Some(self.platform), &specs, &pins).await {
                // With pins, micromamba may explain a conflict in other words, or not at all.
                Err(SoftwareError::Unsolvable(_) | SoftwareError::Failed(_)) => {}
                other => return other,
            }
        }

        conda::solve(self.session, Some(self.platform), &specs, &[]).await
    }

    fn query<'a>(&'a self, python: MinorVersion, records: &[CondaRecord], stand_ins: &'a [StandIn]) -> WheelQuery<'a> {
        let is_free_threaded = |it: &CondaRecord| it.name == "python" && it.file.ends_with("t.conda");
        WheelQuery {
            requirements: &self.lock.pip,
            constraints: &self.lock.constraints,
            files: self.lock.files.as_ref(),
            platform: self.platform,
            python,
            pure_only: records.iter().any(is_free_threaded),
            stand_ins,
            preferred: &self.guide.wheels,
        }
    }

    /// Adds wheels to conda's first solution, or to another one: with an older Python, or with the versions of its
    /// Python projects that the wheels need.
    async fn with_wheels(&self, first: Vec<CondaRecord>) -> Result<(Vec<CondaRecord>, WheelSolution), SoftwareError> {
        let newest = first.iter().find(|record| record.name == "python");
        let newest = newest.and_then(|python| MinorVersion::at_start_of(&python.version));
        let newest = newest.ok_or_else(|| SoftwareError::Failed("micromamba chose no Python".to_owned()))?;
        let brought = wheels::stand_ins(self.session, &first).await?;
        let mut problem = None;
        for keeps_versions in [true, false] {
            if !keeps_versions && brought.is_empty() {
                break;
            }

            let stand_ins = if keeps_versions { &brought[..] } else { &[] };
            let ranking = self.rank_pythons(self.query(newest, &first, stand_ins)).await?;
            for (python, solution) in ranking.map_err(|why| problem.get_or_insert(why)).unwrap_or_default() {
                if keeps_versions && python == newest {
                    return Ok((first, solution));
                }

                let changed = brought.iter().filter_map(|it| {
                    let wheel =
                        solution.wheels.iter().find(|wheel| wheel.name == it.project && wheel.version != it.version)?;
                    Some(format!("{}<={}", it.package, wheel.version))
                });

                let more: Vec<_> = changed.chain([format!("python={python}")]).collect();
                let records = match self.conda(&more).await {
                    Err(SoftwareError::Unsolvable(_)) => continue,
                    other => other?,
                };
                let stand_ins = wheels::stand_ins(self.session, &records).await?;

                if let Ok(wheels) =
                    dynamic_versions::solve(self.session, self.query(python, &records, &stand_ins)).await?
                {
                    return Ok((records, wheels));
                }
            }
        }

        match problem {
            Some(problem) => Err(problem.into()),
            // Wheels exist only for Pythons that the conda packages rule out.
            None => {
                Ok((first.clone(), dynamic_versions::solve(self.session, self.query(newest, &first, &brought)).await??))
            }
        }
    }

    /// Asks uv for the Python of `query` and for older ones. A new Python often lacks the wheels of a project's current
    /// release, and uv would then settle for a release that is years old.
    async fn rank_pythons(&self, query: WheelQuery<'_>) -> Result<PythonRanking, SoftwareError> {
        let MinorVersion(major, newest) = query.python;
        let is_fixed = self.lock.conda.iter().any(|spec| {
            let version = spec.strip_prefix("python=").map(|rest| rest.trim_start_matches('='));
            version.and_then(MinorVersion::at_start_of).is_some() && !spec.contains('|')
        });
        let oldest = if is_fixed { newest } else { PYTHON_MINOR_MIN.min(newest) };
        let mut found = Vec::new();
        let mut problem = None::<WheelProblem>;
        let mut last_resort = None;

        for python in (oldest..=newest).rev().map(|minor| MinorVersion(major, minor)) {
            let answer: WheelAnswer = dynamic_versions::solve(self.session, WheelQuery { python, ..query }).await?;
            match answer {
                Ok(wheels) if query.is_for_other_pythons(&wheels) => _ = last_resort.get_or_insert((python, wheels)),
                Ok(wheels) => found.push((python, wheels)),
                Err(_) if !found.is_empty() => break,
                Err(why @ WheelProblem::Unknown(_)) => return Ok(Err(why)),
                // A conflict says more than the lack of a wheel for the newest Python.
                Err(why @ (WheelProblem::Conflict(_) | WheelProblem::Hash(_)))
                    if matches!(problem, Some(WheelProblem::NoWheel(_))) =>
                {
                    problem = Some(why);
                }
                Err(why) => drop(problem.get_or_insert(why)),
            }

            if found.len() > OLDER_PYTHONS {
                break;
            }
        }

        let all: Vec<LockedPackage> = found.iter().flat_map(|(_, solution)| solution.wheels.clone()).collect();
        let is_outdated = |wheel: &&LockedPackage| {
            all.iter().any(|other| other.name == wheel.name && release(&other.version) > release(&wheel.version))
        };
        found.sort_by_cached_key(|(_, it)| (it.notices.len(), it.wheels.iter().filter(is_outdated).count()));
        found.extend(last_resort);
        Ok(problem.filter(|_| found.is_empty()).map_or(Ok(found), Err))
    }
}

/// The numbers at the start of a version.
fn release(version: &str) -> Vec<u64> {
    version.split('.').map_while(|part| part.parse().ok()).collect()
}

/// Where uv's backend has no wheel, Hatchling takes its place, which expects the same layout.
fn replace_compiled_backend(build: &mut ProjectBuild, platform: &SoftwarePlatform) {
    let has_wheel = platform.conda_subdir().is_some() || platform.system == "musl" && platform.arch.ends_with("64");
    if build.build_backend.as_deref() == Some("uv_build") && !has_wheel {
        build.build_backend = Some("hatchling.build".to_owned());
        build.requires = ["hatchling", "editables"].map(String::from).into();
    }
}

#[test]
fn only_a_device_without_the_wheel_of_uv_gets_another_backend() {
    for (platform, backend) in [("android-aarch64", "hatchling.build"), ("linux-x86_64 2.36 bare", "uv_build")] {
        let mut build = ProjectBuild { build_backend: Some("uv_build".to_owned()), ..ProjectBuild::default() };
        replace_compiled_backend(&mut build, &platform.parse().expect("a platform"));
        assert_eq!(build.build_backend.as_deref(), Some(backend));
    }
}
