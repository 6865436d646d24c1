//! Packs that a test describes file by file, and a device that installs them with the real micromamba and pip.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use rc_node::handlers::TaskHandler;
use rc_node::{TaskContext, TaskError};
use rc_node_handler::TaskInfo;
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, WarmPool};
use rc_node_runner::warm_state::WarmState;
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{Sandbox, SandboxConfig, SandboxTier};
use rc_node_software::{
    EnvironmentSettings, EnvironmentStore, InstallError, LockSection, LockedPackage, SoftwareLock, SoftwarePlatform,
};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::cell::{open, program, quick, token};

pub(super) const TIERS: [SandboxTier; 3] = [SandboxTier::Namespaces, SandboxTier::Filters, SandboxTier::Limits];
/// Becomes the prefix in the files of a conda package.
pub(super) const PLACEHOLDER: &str = "/opt/anaconda1anaconda2anaconda3";
const SET_UP: &str = "as the test set it up";

/// Runs a shell line in a directory, and returns its output.
pub(super) fn shell(dir: &Path, line: &str) -> String {
    let output = Command::new("sh").args(["-ec", line]).current_dir(dir).output().expect(SET_UP);
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect(SET_UP)
}

/// A directory that is removed with the read-only ones in it.
pub(super) struct TestDirectory(pub(super) PathBuf);

impl TestDirectory {
    pub(super) fn new() -> Self {
        let path = tempfile::tempdir().expect(SET_UP).keep();
        open(&path, 0o755);
        Self(path)
    }
}

impl Drop for TestDirectory {
    fn drop(&mut self) {
        let _ = remove_path(&self.0);
    }
}

/// A private directory with a pack, and its section.
pub(super) struct TestPack {
    pub(super) dir: TestDirectory,
    pub(super) section: LockSection,
}

impl TestPack {
    pub(super) fn new(platform: SoftwarePlatform) -> Self {
        let dir = TestDirectory::new();
        open(&dir.0, 0o700);
        Self { dir, section: LockSection::new(platform) }
    }

    /// A pack of one conda package.
    pub(super) fn of(name: &str, files: &[(&str, &str)]) -> Self {
        Self::new(SoftwarePlatform::detect()).conda(name, files)
    }

    /// Adds a conda package. A text that starts with `->` is a link.
    pub(super) fn conda(mut self, name: &str, files: &[(&str, &str)]) -> Self {
        let index = json!({"name": name, "version": "1.0", "build": "x_7", "build_number": 7, "subdir": "noarch"});
        let list = |only: &str| {
            files.iter().filter(|(_, text)| text.contains(only)).fold(String::new(), |all, (path, _)| all + path + "\n")
        };
        let (index, all, with_prefix) = (index.to_string(), list(""), list(PLACEHOLDER));
        let info = [("info/index.json", &*index), ("info/files", &all), ("info/has_prefix", &with_prefix)];
        let file = format!("conda/noarch/{name}-1.0-x_7.tar.bz2");
        let mut package = self.add(name, &file, "tar cjf", &[files, &info].concat());
        "noarch".clone_into(&mut package.subdir);
        self.section.conda.push(package);
        shell(&self.dir.0, r#"[ -e micromamba ] || cp "$(command -v micromamba)" ."#);
        self
    }

    /// Adds a wheel with a module and a console script of this name, and pip.
    pub(super) fn wheel(self, name: &str) -> Self {
        self.wheel_with(name, String::new())
    }

    /// The same with a further file.
    pub(super) fn wheel_with(mut self, name: &str, data: String) -> Self {
        let info = |file: &str| format!("{name}-1.0.dist-info/{file}");
        let files = [
            (format!("{name}.py"), "def main(): print('from a wheel')\n".to_owned()),
            (format!("{name}_template.py"), "not { Python\n".to_owned()),
            (format!("{name}.data.txt"), data),
            (info("METADATA"), format!("Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n")),
            (info("WHEEL"), "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n".to_owned()),
            (info("entry_points.txt"), format!("[console_scripts]\n{name} = {name}:main\n")),
            (info("RECORD"), String::new()),
        ];
        let files: Vec<_> = files.iter().map(|(path, text)| (&**path, &**text)).collect();
        let file = format!("wheels/{name}-1.0-py3-none-any.whl");
        let wheel = self.add(name, &file, "/usr/bin/python3 -m zipfile -c", &files);
        self.section.wheels.push(wheel);
        let pip = shell(&self.dir.0, "mkdir -p pip; cp /usr/share/python-wheels/pip-*.whl pip; ls pip/*");
        self.section.pip = Some(self.describe("pip", pip.trim()));
        self
    }

    fn add(&self, name: &str, file: &str, archiver: &str, files: &[(&str, &str)]) -> LockedPackage {
        let (source, archive) = (TestDirectory::new(), self.dir.0.join(file));
        for (path, text) in files {
            let path = source.0.join(path);
            fs::create_dir_all(path.parent().expect(SET_UP)).expect(SET_UP);
            match text.strip_prefix("->") {
                Some(target) => std::os::unix::fs::symlink(target, &path).expect(SET_UP),
                None => fs::write(&path, text).map(|()| open(&path, 0o700)).expect(SET_UP),
            }
        }
        fs::create_dir_all(archive.parent().expect(SET_UP)).expect(SET_UP);
        shell(&source.0, &format!("{archiver} {} *", archive.display()));
        open(&archive, 0o400);
        self.describe(name, file)
    }

    fn describe(&self, name: &str, file: &str) -> LockedPackage {
        let mut package = LockedPackage::default();
        (package.name, package.version) = (name.to_owned(), "1.0".to_owned());
        file.rsplit('/').next().expect(SET_UP).clone_into(&mut package.file);
        shell(&self.dir.0, &format!("sha256sum {file}"))[..64].clone_into(&mut package.sha256);
        package.bytes = self.dir.0.join(file).metadata().expect(SET_UP).len();
        package
    }

    /// The lock of a request whose solution is this pack.
    pub(super) fn lock_for(&self, request: &str) -> SoftwareLock {
        let (request, sections) = ([request.trim_start_matches("pip:").to_owned()], vec![self.section.clone()]);
        let (conda, pip) =
            if self.section.conda.is_empty() { (&[][..], &request[..]) } else { (&request[..], &[][..]) };
        SoftwareLock::new(conda, pip, &[], sections)
    }

    pub(super) fn lock(&self) -> SoftwareLock {
        self.lock_for("anything")
    }
}

/// The parts of a node that install software and run commands.
pub(super) struct TestDevice {
    pub(super) environments: Arc<EnvironmentStore>,
    handler: CommandHandler,
    pub(super) sandbox: Arc<Sandbox>,
}

/// The settings of a device, whose files stay until this is dropped.
pub(super) struct DeviceHome {
    pub(super) dir: PathBuf,
    pub(super) settings: EnvironmentSettings,
    pub(super) tier: SandboxTier,
    software: Option<TestDirectory>,
}

impl DeviceHome {
    /// The data directory is private, and has this name in `dir`.
    pub(super) fn new(dir: &Path, name: &str, tier: SandboxTier) -> Self {
        let data_dir = dir.join(name);
        fs::create_dir_all(&data_dir).expect(SET_UP);
        open(&data_dir, 0o700);
        let settings = EnvironmentSettings { data_dir, bytes_max: u64::MAX / 2, provides: Vec::new() };
        Self { dir: dir.to_owned(), settings, tier, software: None }
    }

    pub(super) async fn start(&mut self) -> TestDevice {
        let work_root = self.dir.join("work");
        fs::create_dir_all(&work_root).expect(SET_UP);
        open(&work_root, 0o711);
        let config = SandboxConfig { program: program(), work_root: work_root.clone(), tier_max: self.tier };
        let sandbox = Arc::new(Sandbox::new(config).await.expect(SET_UP));
        crate::cell::require_tier(&sandbox, self.tier);
        let environments = EnvironmentStore::open(self.settings.clone(), Arc::clone(&sandbox)).await.expect(SET_UP);
        environments.loaded().await;
        self.software.get_or_insert_with(|| TestDirectory(environments.directory().to_owned()));
        let handler = CommandHandler::new(Arc::clone(&sandbox), work_root, CommandGrants::default());
        let warm = WarmState::default();
        warm.follow(&rc_scheduler::Capacity::default());
        let handler = handler.with_warm_pool(WarmPool::new(warm));
        TestDevice { handler: handler.with_environments(Arc::clone(&environments)), environments, sandbox }
    }
}

impl TestDevice {
    pub(super) async fn install(&self, pack: &TestPack) -> Result<SoftwareLock, InstallError> {
        let lock = pack.lock();
        self.environments.install(&lock, &pack.section.platform, &pack.dir.0, &|_| ()).await.map(|()| lock)
    }

    pub(super) async fn execute(&self, lock: Option<&str>, payload: Value) -> (TaskContext, Result<Value, TaskError>) {
        let mut env = vec![("RC_TASK_ID".to_owned(), token())];
        env.extend(lock.map(|lock| ("RC_SOFTWARE".to_owned(), lock.to_owned())));
        let info = TaskInfo { task: "t".into(), attempt: 1, epoch: 1, traceparent: None, env };
        let ctx = TaskContext::new(info, quick(), CancellationToken::new(), None);
        let ctx = ctx.with_settings(crate::warm::rig::warm_settings((1, "")));
        (ctx.clone(), self.handler.execute(ctx, payload).await)
    }

    /// The output of a shell line that must succeed.
    pub(super) async fn run(&self, lock: &SoftwareLock, line: &str) -> String {
        let (_, done) = self.execute(Some(&lock.id), json!({"argv": ["sh", "-ec", line]})).await;
        let done = done.unwrap_or_else(|error| panic!("{:?}: {line}: {error} {:?}", self.sandbox.tier(), error.result));
        done["stdout"].as_str().expect(SET_UP).trim_end().to_owned()
    }

    /// The number of directories, records and links that the software has on the disk.
    pub(super) fn entries(&self) -> usize {
        fs::read_dir(self.environments.directory()).map_or(0, Iterator::count)
    }

    /// The directory of a lock's environment, as the node sees it.
    pub(super) fn directory_of(&self, lock: &SoftwareLock) -> PathBuf {
        self.environments.directory().join(&lock.id).canonicalize().expect(SET_UP)
    }
}
