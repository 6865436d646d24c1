//! Runs micromamba, pip and the scripts of packages, each in the sandbox and without network.

mod further;

use rc_node_base::file_system::set_mode;
use rc_node_packages::pip_files::UNKNOWN_VERSION;
use std::ffi::OsString;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rc_node_base::units::show_duration;
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{
    AccessPolicy, LaunchError, PIPE_GRACE, ProcessLimits, ProgramChannels, ProgramSpec, Sandbox, SandboxTier,
    SystemRoot,
};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::watch;

use super::activation::{self, ActivationVariables};
use super::directory::{PREFIX, PROJECTS_DIR, StoredEnvironment};
use super::error::InstallStop;
use super::installer::InstallDirectories;
use super::plan::InstallPlan;
use super::{EnvironmentStore, blocking};
use crate::{LockSection, LockedPackage, PACK_MICROMAMBA};

/// The longest run of a tool or script. One that hangs would hold up all other installations.
const STEP_TIME_MAX: Duration = Duration::from_secs(3600);
const PROCESSES_MAX: u64 = 512;
/// The end of each output stream that is kept, bytes.
const OUTPUT_BYTES_MAX: usize = 256 << 10;
/// The end of a failed program's output that its error quotes, bytes.
const QUOTE_BYTES_MAX: usize = 600;
/// The directory of micromamba's unpacked packages. It lies beside the prefix, because hard links cannot leave a mount.
const CACHE: &str = "cache";
/// Has micromamba leave the scripts of packages to us: it ignores their exit codes.
const SKIP_SCRIPTS: &str = "--skip-run-link-scripts";
/// The variable that identifies the processes of an installation.
const MARK: &str = "RC_SOFTWARE_INSTALLATION";
/// Runs its arguments with bash, for which conda packages write their scripts, or else with `sh`.
const ANY_SHELL: &str = r#"command -v bash >/dev/null && exec bash "$@"; exec sh "$@""#;
const PIP_VARIABLES: [(&str, &str); 2] = [("PIP_CONFIG_FILE", "/dev/null"), ("PIP_DISABLE_PIP_VERSION_CHECK", "1")];

type VariableList = Vec<(OsString, OsString)>;

/// The end of a program.
struct StepOutput {
    code: i32,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl StepOutput {
    /// Fails with the program's last words, unless it has succeeded.
    fn checked(self, name: &str) -> Result<Self, InstallStop> {
        if self.code == 0 {
            return Ok(self);
        }
        let said = if self.stderr.trim_ascii().is_empty() { &self.stdout } else { &self.stderr };
        let said = String::from_utf8_lossy(&said[said.len().saturating_sub(QUOTE_BYTES_MAX)..]);
        let said = said.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
        let said = said.collect::<Vec<_>>().join(" ");
        let colon = if said.is_empty() { "" } else { ": " };
        Err(InstallStop::Failed(format!("{name} exited with code {}{colon}{said}", self.code)))
    }
}

/// The steps of one installation. Its paths are those that programs in the sandbox see.
pub(super) struct InstallSteps<'a> {
    sandbox: &'a Sandbox,
    dirs: &'a InstallDirectories,
    policy: AccessPolicy,
    prefix: PathBuf,
    pack: PathBuf,
    home: PathBuf,
    path: OsString,
    system: Option<SystemRoot>,
    /// Becomes true when the running program must be killed.
    aborted: watch::Receiver<bool>,
}

impl<'a> InstallSteps<'a> {
    pub(super) fn new(
        environments: &'a EnvironmentStore,
        dirs: &'a InstallDirectories,
        uses_own_python: bool,
        aborted: watch::Receiver<bool>,
    ) -> Self {
        let sandbox = &*environments.sandbox;
        let programs = environments.programs.get();
        let mut read = vec![dirs.pack.path().to_owned()];
        if uses_own_python {
            read.extend(programs.iter().flat_map(|programs| &programs.read).filter(|path| path.exists()).cloned());
        }

        let work = dirs.work.path().to_owned();
        let write = vec![dirs.target.path().to_owned()];
        let path = programs.map(|programs| programs.path.clone()).or_else(|| std::env::var_os("PATH"));
        Self {
            sandbox,
            dirs,
            aborted,
            system: None,
            prefix: sandbox.read_seen(dirs.target.path()).join(PREFIX),
            pack: sandbox.read_seen(dirs.pack.path()),
            home: sandbox.work_seen(&work),
            path: path.unwrap_or_default(),
            policy: AccessPolicy {
                work,
                network: false,
                read,
                write,
                processes_max: PROCESSES_MAX,
                groups: Vec::new(),
            },
        }
    }

    /// Installs everything, and returns the variables for commands.
    pub(super) async fn run(
        mut self,
        plan: &InstallPlan,
        base: Option<&StoredEnvironment>,
    ) -> Result<ActivationVariables, InstallStop> {
        let section = &plan.section;
        if !section.debian.is_empty() {
            self.install_system(plan, base).await?;
        }

        let has_conda = !section.conda.is_empty();
        if has_conda {
            self.link_conda_packages(section).await?;
            self.run_link_scripts(section).await?;
        } else if plan.is_virtual {
            let argv = ["python3", "-m", "venv", "--without-pip", "--system-site-packages"];
            self.start(arguments(&argv, [&self.prefix]), Vec::new()).await?.checked("the device's python3")?;
        }

        // The device's own packages may change later.
        self.install_wheels(section, "wheels", (!has_conda).then(|| "--ignore-installed".to_owned())).await?;
        if !section.projects.is_empty() {
            self.prepare_projects(section).await?;
        }

        self.compile().await?;
        let mut variables = match (has_conda, plan.is_virtual) {
            (true, _) => self.activate().await?,
            (_, true) => ActivationVariables::of_virtual_environment(&self.prefix),
            _ => ActivationVariables::of_prefix(&self.prefix),
        };

        if self.system.is_some() {
            variables.set("SSL_CERT_FILE", SystemRoot::CERTIFICATES.as_ref());
        }

        self.install_programs(section, &mut variables).await?;
        Ok(variables)
    }

    async fn add_to_pack(&self, name: &str, text: String) -> io::Result<()> {
        let file = self.dirs.pack.path().join(name);
        blocking(move || std::fs::write(&file, text).and_then(|()| set_mode(&file, 0o444))).await
    }

    async fn link_conda_packages(&self, section: &LockSection) -> Result<(), InstallStop> {
        let mut list = String::from("@EXPLICIT\n");
        for (name, package) in section.files().take(section.conda.len()) {
            // Writing to a string cannot fail.
            let _ = writeln!(list, "file://{}#{}", self.pack.join(name).display(), package.sha256);
        }
        self.add_to_pack("explicit.txt", list).await?;

        let mut argv = vec![self.pack.join(PACK_MICROMAMBA).into_os_string()];
        let options = ["create", "--yes", "--quiet", "--no-rc", "--offline", "--no-pyc", "--root-prefix"];
        argv.extend(arguments(&options, [self.prefix.with_file_name(CACHE)]));
        argv.extend(arguments(&["--prefix"], [&self.prefix]));
        argv.extend(arguments(&["--file"], [self.pack.join("explicit.txt")]));
        let mut output = self.start([&argv[..], &[SKIP_SCRIPTS.into()]].concat(), Vec::new()).await?;
        if output.code != 0 && String::from_utf8_lossy(&output.stderr).contains(SKIP_SCRIPTS) {
            // An older micromamba lacks the option, so the scripts run twice.
            output = self.start(argv, Vec::new()).await?;
        }
        output.checked("micromamba")?;
        let cache = self.dirs.target.path().join(CACHE);
        Ok(blocking(move || remove_path(&cache)).await?)
    }

    /// Runs the scripts of the conda packages as conda does: in the order of installation, in the activated environment.
    async fn run_link_scripts(&self, section: &LockSection) -> Result<(), InstallStop> {
        let prefix = self.dirs.target.path().join(PREFIX);
        let packages = section.conda.clone();
        let scripts = blocking(move || Ok(link_scripts(&prefix, &packages))).await?;
        if scripts.is_empty() {
            return Ok(());
        }

        // Activation may need the work of these scripts. It counts when it runs after them.
        let activated = self.activate().await.unwrap_or_else(|_| ActivationVariables::of_prefix(&self.prefix));
        for script in scripts {
            let mut variables = activated.for_command(&self.path, &self.home);
            variables.push(("PREFIX".into(), self.prefix.clone().into()));
            variables.extend(script.variables.map(|(name, value)| (name.into(), value.into())));
            // Scripts leave their reasons in this file.
            let line =
                format!(r#"cd "$PREFIX/bin"; ({ANY_SHELL}) || {{ s=$?; cat ../.messages.txt >&2 2>&-; exit $s; }}"#);
            let argv = arguments(&["sh", "-c", &line, "sh"], [self.prefix.join(&script.path)]);
            self.start(argv, variables).await?.checked(&script.name)?;
        }
        Ok(())
    }

    /// Installs the wheels in one directory of the pack.
    async fn install_wheels(
        &self,
        section: &LockSection,
        dir: &str,
        option: Option<String>,
    ) -> Result<(), InstallStop> {
        let url = |(name, wheel): (PathBuf, &LockedPackage)| {
            format!("file://{}#sha256={}", self.pack.join(name).display(), wheel.sha256)
        };
        let wheels: Vec<_> = section.files().filter(|(name, _)| name.starts_with(dir)).map(url).collect();
        if wheels.is_empty() {
            return Ok(());
        }

        let pip = section.files().find(|(name, _)| name.starts_with("pip"));
        let (pip, _) = pip.ok_or_else(|| InstallStop::Failed("its lock lacks pip".to_owned()))?;
        let mut argv = vec![self.python().into_os_string(), self.pack.join(pip).join("pip").into()];
        let options = ["install", "--quiet", "--no-index", "--no-deps", "--no-compile", "--no-cache-dir"];
        // uv has checked the lower bounds, and ignores upper ones.
        argv.extend(arguments(
            &options,
            wheels.into_iter().chain(option).chain(["--ignore-requires-python".to_owned()]),
        ));
        self.start(argv, variables(&PIP_VARIABLES)).await?.checked("pip").map(drop)
    }

    /// Adds `project.py` and all that it needs.
    async fn prepare_projects(&self, section: &LockSection) -> Result<(), InstallStop> {
        const WRITE: &str = r#"mkdir -p "$1"; printf %s "$2" >"$1/project.py"; printf %s "$3" >"$1/projects.json"
            for site in "$1"/../python3*/site-packages; do echo "$4" >"$site/rc-node.pth"; done"#;
        const PTH: &str = "import os, site; 'RCNODE_PROJECT_SITE' in os.environ and site.addsitedir(os.environ['RCNODE_PROJECT_SITE'])";
        let dir = self.prefix.join(PROJECTS_DIR).display().to_string();
        let texts = [&dir, include_str!("project.py"), &serde_json::json!(section.projects).to_string(), PTH];
        self.start(arguments(&["sh", "-ec", WRITE, "sh"], texts), Vec::new()).await?.checked("sh")?;
        self.install_wheels(section, "backends", Some(format!("--target={dir}/backends"))).await
    }

    /// See [`EnvironmentStore::run_pip`].
    pub(super) async fn run_pip(&self, words: &[&str]) -> Result<Result<(), String>, InstallStop> {
        const LINE: &str = r#"cp -R "$0/input/." . && chmod -R u+w ./* && mkdir -p out requirements &&
            PIP_FIND_LINKS=$PWD/requirements exec "$0/tools/bin/python" -m pip "$@" --no-deps --use-pep517 --ignore-requires-python 2>&1"#;
        // Compiled code would fit only this device.
        let own = [("CC", "false"), ("CXX", "false"), ("PIP_NO_INDEX", "1"), ("SOURCE_DATE_EPOCH", "315532800")];
        let mut all = variables(&[&PIP_VARIABLES[..], &own].concat());
        all.extend(
            words.contains(&"--dry-run").then(|| ("SETUPTOOLS_SCM_PRETEND_VERSION".into(), UNKNOWN_VERSION.into())),
        );
        let output = self.start(arguments(&["sh", "-c", LINE, &self.pack.to_string_lossy()], words), all).await?;
        Ok(if output.code == 0 {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
        })
    }

    /// Compiles the Python files, which commands could not save in the read-only directory.
    async fn compile(&self) -> Result<(), InstallStop> {
        if self.dirs.target.path().join(PREFIX).join("bin/python").symlink_metadata().is_err() {
            return Ok(());
        }
        let mut argv = vec![self.python().into_os_string()];
        argv.extend(arguments(&["-m", "compileall", "-qf", "-dlib"], [self.prefix.join("lib")]));
        // Without dates and paths in them, the files are equal in all environments. Python before 3.7 lacks the option.
        let undated = [&argv[..], &["--invalidation-mode=unchecked-hash".into()]].concat();
        let mut output = self.start(undated, variables(&[("PYTHONHASHSEED", "0")])).await?;
        if output.code == 2 || output.stdout.starts_with(b"option --") {
            output = self.start(argv, Vec::new()).await?;
        }
        // Code 1 names files that are not valid for this Python. Many packages have such examples and templates.
        if output.code == 1 && !output.stdout.is_empty() { Ok(()) } else { output.checked("python").map(drop) }
    }

    async fn activate(&self) -> Result<ActivationVariables, InstallStop> {
        let micromamba = self.pack.join(PACK_MICROMAMBA);
        let argv =
            arguments(&["sh", "-c", ANY_SHELL, "sh", "-c", activation::SCRIPT, "sh"], [&micromamba, &self.prefix]);
        let output = self.start(argv, Vec::new()).await?.checked("the activation")?;
        if !output.stderr.is_empty() {
            tracing::warn!(said = %String::from_utf8_lossy(&output.stderr).trim(), "an activation script may have failed");
        }
        ActivationVariables::read(&output.stdout, &self.prefix, &self.path, &self.home).map_err(InstallStop::Failed)
    }

    fn python(&self) -> PathBuf {
        self.prefix.join("bin/python")
    }

    /// Runs a program until it ends, and ends the processes that it leaves.
    async fn start(&self, mut argv: Vec<OsString>, variables: VariableList) -> Result<StepOutput, InstallStop> {
        let mark = self.dirs.work.path().file_name().unwrap_or_default();
        let mut env: VariableList = vec![
            (MARK.into(), mark.into()),
            ("PATH".into(), self.path.clone()),
            ("LANG".into(), activation::LANGUAGE.into()),
            ("HOME".into(), self.home.clone().into()),
            ("TMPDIR".into(), self.home.clone().into()),
        ];

        env.extend(rc_node_sandbox::system_variables());
        env.extend(variables);
        let program = argv.remove(0);
        let limits = ProcessLimits::default();
        let name = Path::new(&program).file_name().unwrap_or_default().to_string_lossy().into_owned();
        let program = ProgramSpec { program, args: argv, env, cwd: PathBuf::new(), stdin: false, limits };
        let channels = ProgramChannels { system: self.system.clone(), ..ProgramChannels::default() };
        let launched = self.sandbox.launch_with_channels(program, &self.policy, 0o022, channels).await;
        let mut process = launched.map_err(|error: LaunchError| InstallStop::Failed(error.to_string()))?;
        let pipes = (process.stdout.take(), process.stderr.take());
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();

        let ended = async {
            let mut aborted = self.aborted.clone();
            let (has_ended, is_late) = tokio::select! {
                _ = process.wait() => (true, false),
                _ = aborted.wait_for(|aborted| *aborted) => (false, false),
                () = tokio::time::sleep(STEP_TIME_MAX) => (false, true),
            };
            if !has_ended || self.sandbox.tier() == SandboxTier::Limits {
                process.kill_tree(vec![format!("{MARK}={}", mark.display())]).await;
            }
            let end = process.wait().await;
            (!is_late).then_some(end)
        };

        let exit = {
            let reading = async { tokio::join!(keep_end(pipes.0, &mut stdout), keep_end(pipes.1, &mut stderr)) };
            tokio::pin!(ended, reading);
            tokio::select! {
                _ = &mut reading => ended.await,
                exit = &mut ended => {
                    // A process that has escaped may keep the pipes open.
                    let _ = tokio::time::timeout(PIPE_GRACE, reading).await;
                    exit
                }
            }
        };

        let late = || InstallStop::Failed(format!("{name} did not finish within {}", show_duration(STEP_TIME_MAX)));
        Ok(StepOutput { code: exit.ok_or_else(late)??.code(), stdout, stderr })
    }
}

fn variables(pairs: &[(&str, &str)]) -> VariableList {
    pairs.iter().map(|(name, value)| (name.into(), value.into())).collect()
}

fn arguments(words: &[&str], more: impl IntoIterator<Item = impl Into<OsString>>) -> Vec<OsString> {
    words.iter().map(OsString::from).chain(more.into_iter().map(Into::into)).collect()
}

/// Reads a pipe to its end, and keeps the last bytes.
async fn keep_end(pipe: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut pipe) = pipe else { return };
    while pipe.read_buf(kept).await.is_ok_and(|read| read > 0) {
        if kept.len() > 2 * OUTPUT_BYTES_MAX {
            kept.drain(..kept.len() - OUTPUT_BYTES_MAX);
        }
    }
}

/// A script that a conda package runs at its installation.
struct LinkScript {
    /// For errors.
    name: String,
    /// Below the prefix.
    path: String,
    variables: [(&'static str, String); 3],
}

/// Finds the scripts of packages in their prefix. Blocks.
fn link_scripts(prefix: &Path, packages: &[LockedPackage]) -> Vec<LinkScript> {
    let is_file = |path: &Path| path.symlink_metadata().is_ok_and(|about| about.is_file());
    let build_number = |package: &LockedPackage| {
        let stem = package.file.trim_end_matches(".conda").trim_end_matches(".tar.bz2");
        let path = Some(prefix.join(format!("conda-meta/{stem}.json"))).filter(|path| is_file(path))?;
        let record = serde_json::from_reader(io::BufReader::new(std::fs::File::open(path).ok()?));
        record.ok().map(|record: PackageRecord| record.build_number)
    };

    let script = |kind: &str, package: &LockedPackage| {
        let path = Some(format!("bin/.{}-{kind}.sh", package.name)).filter(|path| is_file(&prefix.join(path)))?;
        let variables = [
            ("PKG_NAME", package.name.clone()),
            ("PKG_VERSION", package.version.clone()),
            ("PKG_BUILDNUM", build_number(package).unwrap_or(0).to_string()),
        ];
        Some(LinkScript { name: format!("the {kind} script of {}", package.name), path, variables })
    };

    let of_kind = |kind: &'static str| packages.iter().filter_map(move |package| script(kind, package));
    of_kind("pre-link").chain(of_kind("post-link")).collect()
}

/// The part of micromamba's record of a package that its scripts get.
#[derive(serde::Deserialize)]
struct PackageRecord {
    build_number: u64,
}
