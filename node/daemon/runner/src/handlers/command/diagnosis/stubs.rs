//! Directories of *stubs*: scripts with the names of programs that this device lacks. A stub notes what it sees in the
//! command's temporary directory, and fails as a shell would. [`placeholders`](super::placeholders) and
//! [`witnesses`](super::witnesses) are the two kinds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rc_node_base::locks::locked;
use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::{AccessPolicy, PLACEHOLDERS_SUFFIX, ProgramSpec, WITNESSES_SUFFIX};

use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::{CommandHandler, system};

const SCRIPT: &str = include_str!("stub.sh");
const SCRIPT_FILE: &str = ".stub";
/// The note with the names of the placeholders that were started. The script finds its path in the `PATH`, because commands
/// change `TMPDIR`.
const STARTS_NOTE: &str = ".rc-node-missing";
/// The note with a line such as `jq feeds-file` for each start of any stub.
const OUTPUTS_NOTE: &str = ".rc-node-missing-outputs";
const NOTE_BYTES_MAX: u64 = 1 << 20;
/// Most directories of one kind that are kept for later commands.
const DIRS_MAX: usize = 4;
/// Most subsets in one of those directories.
const SUBSETS_MAX: usize = 16;

#[derive(Clone, Copy)]
pub(super) enum StubKind {
    /// Its start ends the attempt.
    Placeholder,
    /// The command goes on after its start.
    Witness,
}

/// The use that a command was going to make of the standard output of a missing program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutputUse {
    /// Print it, discard it, test it, capture it as `$(…)` does, or mix it with other output.
    Other,
    /// Pass it through a pipeline into a file, as that pipeline's only input.
    FeedsFile,
}

/// All that is needed to create a directory of stubs, besides their names.
pub(super) struct StubRecipe {
    kind: StubKind,
    root: PathBuf,
    shell: PathBuf,
}

/// A directory with a link for each name. All links lead to one script. Dropping it removes it.
#[derive(Debug)]
pub(super) struct StubDir {
    dir: tempfile::TempDir,
    pub(super) names: BTreeSet<String>,
    /// The names in its subdirectories, which are numbered from 0.
    subsets: Mutex<Vec<BTreeSet<String>>>,
}

/// The latest directories of one kind, each with its key; the latest first.
#[derive(Default)]
pub(super) struct StubDirs(tokio::sync::Mutex<VecDeque<(String, Option<Arc<StubDir>>)>>);

impl CommandHandler {
    /// `None` if the device has no shell for the script.
    pub(super) fn stub_recipe(&self, kind: StubKind) -> Option<StubRecipe> {
        Some(StubRecipe { kind, root: self.work_root.clone(), shell: self.programs.places.get()?.shell()? })
    }
}

impl StubDirs {
    /// The directory with this key, which is created from `names` unless it is kept. `None` if there are no names.
    pub(super) async fn get(
        &self,
        recipe: StubRecipe,
        key: String,
        names: impl FnOnce() -> BTreeSet<String>,
    ) -> Option<Arc<StubDir>> {
        let mut dirs = self.0.lock().await;
        if let Some((_, dir)) = dirs.iter().find(|(known, _)| *known == key) {
            return dir.clone();
        }

        let names = names();
        let create = move || (!names.is_empty()).then(|| StubDir::create(&recipe, names)).transpose();
        // On a full disk, the command runs without them.
        let dir = tokio::task::spawn_blocking(create).await.ok()?.ok()?.map(Arc::new);
        dirs.push_front((key, dir.clone()));
        dirs.truncate(DIRS_MAX);
        dir
    }
}

impl StubDir {
    /// Blocks.
    fn create(recipe: &StubRecipe, names: BTreeSet<String>) -> io::Result<Self> {
        let (suffix, ends_attempt) = match recipe.kind {
            StubKind::Placeholder => (PLACEHOLDERS_SUFFIX, true),
            StubKind::Witness => (WITNESSES_SUFFIX, false),
        };

        let dir = tempfile::Builder::new().prefix("programs-").suffix(suffix).tempdir_in(&recipe.root)?;
        let script = dir.path().join(SCRIPT_FILE);
        std::fs::write(&script, format!("#!{}\nends_attempt={ends_attempt}\n{SCRIPT}", recipe.shell.display()))?;
        [dir.path(), &script].into_iter().try_for_each(|path| system::set_mode(path, 0o755))?;
        // A disk that forbids programs would turn "not found" into "Permission denied".
        #[cfg(unix)]
        rustix::fs::access(&script, rustix::fs::Access::EXEC_OK)?;

        names.iter().try_for_each(|name| system::symlink(SCRIPT_FILE.as_bytes(), &dir.path().join(name)))?;
        Ok(Self { dir, names, subsets: Mutex::default() })
    }

    pub(super) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Lets a program find the stubs at `dir_seen`, after all other programs. `seen` are its directories as it sees them.
    pub(super) fn add_to(
        &self,
        program: &mut ProgramSpec,
        hold: &mut AccessPolicy,
        dir_seen: PathBuf,
        seen: &TaskDirs,
    ) {
        let Some((_, path)) = program.env.iter_mut().rfind(|(name, _)| name == "PATH") else { return };
        for entry in [dir_seen, seen.tmp.join(STARTS_NOTE)] {
            path.extend([OsString::from(":"), entry.into()]);
        }
        hold.read.push(self.path().to_owned());
    }

    /// The relative path of a directory with only these stubs. Blocks.
    pub(super) fn subset(&self, names: &BTreeSet<String>) -> io::Result<PathBuf> {
        if *names == self.names {
            return Ok(PathBuf::new());
        }

        let mut subsets = locked(&self.subsets);
        let number = subsets.iter().position(|known| known == names).unwrap_or(subsets.len());
        let relative = PathBuf::from(format!(".{number}"));
        if number == SUBSETS_MAX {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }

        if number == subsets.len() {
            let dir = self.dir.path().join(&relative);
            std::fs::create_dir(&dir)?;
            system::set_mode(&dir, 0o755)?;
            let script = format!("../{SCRIPT_FILE}");
            names.iter().try_for_each(|name| system::symlink(script.as_bytes(), &dir.join(name)))?;
            subsets.push(names.clone());
        }
        Ok(relative)
    }
}

/// The names of the placeholders that a command with this temporary directory has started, in that order.
pub(super) fn started_placeholders(tmp: &Path) -> Vec<String> {
    read_note(tmp, STARTS_NOTE).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// The stubs of any kind that such a command has started. One start that feeds a file counts for all.
pub(super) fn output_uses(tmp: &Path) -> BTreeMap<String, OutputUse> {
    let mut uses = BTreeMap::new();
    for (name, word) in read_note(tmp, OUTPUTS_NOTE).unwrap_or_default().lines().filter_map(|it| it.split_once(' ')) {
        let seen = if word == "feeds-file" { OutputUse::FeedsFile } else { OutputUse::Other };
        let known = uses.entry(name.to_owned()).or_insert(seen);
        *known = seen.max(*known);
    }
    uses
}

/// The time at which such a command has last started a stub, by the clock for files.
pub(super) fn last_start(tmp: &Path) -> Option<SystemTime> {
    tmp.join(OUTPUTS_NOTE).symlink_metadata().and_then(|note| note.modified()).ok()
}

/// The command controls the file, so no link is followed.
fn read_note(tmp: &Path, name: &str) -> Option<String> {
    tmp.join(name).symlink_metadata().ok().filter(std::fs::Metadata::is_file)?;
    let note = OpenDirectory::open(tmp).ok()?.file(name.as_ref()).ok()?;
    io::read_to_string(note.take(NOTE_BYTES_MAX)).ok()
}
