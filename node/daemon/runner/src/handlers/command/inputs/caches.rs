//! Lends a command the directories of `--cache`, and dates its changed inputs so that build tools notice them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rc_node_base::file_details::{from_nanoseconds, to_nanoseconds};
use rc_node_handler::{CacheScope, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, FileStatus, OpenDirectory};
use rc_node_workdirs::{CacheTurn, KeptDirs};

use super::files::WorkDirSnapshot;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::results::search::open_parent;

/// The date that each input of the last command had there, by a hash of its path, its length and its own date.
type InputDates = BTreeMap<u64, i64>;

/// The caches of one command, each with its path below the work directory.
#[derive(Default)]
pub(crate) struct CommandCaches {
    turns: Vec<(CacheTurn, PathBuf)>,
    is_kept: bool,
}

/// The path of a cache below the one directory that the command cannot replace.
fn below_top(dirs: &TaskDirs, path: &Path) -> PathBuf {
    dirs.work.strip_prefix(&dirs.top).unwrap_or(Path::new("")).join(path)
}

impl CommandCaches {
    /// Waits until no other command has any of them.
    pub(crate) async fn take(ctx: &TaskContext, kept: &KeptDirs, payload: &CheckedCommand) -> Result<Self, TaskError> {
        let mut turns = Vec::new();
        let scope = ctx.settings().scope.caches;
        for cache in &payload.caches {
            let unknown = || TaskError::invalid("`cache` must be known when the task is submitted");
            let scope = match scope.ok_or_else(unknown)? {
                CacheScope::Members => String::new(),
                CacheScope::Guest(device) => device.to_string(),
                CacheScope::Nobody => "none".to_owned(),
            };
            // A cache may steer a command, or hold its token.
            let secrets = BTreeSet::from_iter(payload.secrets.iter().map(|secret| &secret.name));
            let key = blake3::hash(serde_json::json!([scope, secrets, cache.name]).to_string().as_bytes()).to_hex();

            let waiting = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                ctx.progress(0, &format!("another command has the cache {}", cache.name));
                std::future::pending().await
            };
            tokio::select! {
                turn = kept.caches().turn(&key[..32], cache.affinity_key()) => turns.extend(turn.zip(Some(cache.dir.clone()))),
                () = ctx.cancelled() => return Err(TaskError::stopped()),
                () = waiting => {}
            }
        }

        Ok(Self { turns, is_kept: scope.is_some_and(|scope| scope != CacheScope::Nobody) })
    }

    /// Moves them into a work directory that has its inputs. After any failure, the next command may have them.
    pub(crate) async fn place(
        &mut self,
        inputs: Result<WorkDirSnapshot, TaskError>,
    ) -> Result<WorkDirSnapshot, TaskError> {
        let mut turns = std::mem::take(&mut self.turns);
        let mut inputs = inputs?;
        if turns.is_empty() {
            return Ok(inputs);
        }
        if let Some((_, dir)) = turns.iter().find(|(_, dir)| inputs.files.keys().any(|file| file.starts_with(dir))) {
            return Err(TaskError::invalid(format!("{} cannot be a cache and an input", dir.display())));
        }

        let place = move || {
            let mut earlier = Vec::new();
            for (turn, dir) in &mut turns {
                inputs.make_directories(dir, None)?;
                inputs.cache_dirs.push(dir.clone());
                if turn.move_in(&inputs.dirs.top, &below_top(&inputs.dirs, dir))? {
                    earlier.push(serde_json::from_slice(&fs::read(turn.side_file())?).unwrap_or_default());
                }
            }
            let dates = serde_json::to_vec(&date_inputs(&mut inputs, &earlier)?)?;
            turns.iter().try_for_each(|(turn, _)| fs::write(turn.side_file(), &dates))?;
            io::Result::Ok((turns, inputs))
        };
        let placed = tokio::task::spawn_blocking(place).await.map_err(io::Error::other).flatten();
        let failed = |error| TaskError::new(ErrorClass::ResourceExhausted, format!("cannot provide a cache: {error}"));
        let (turns, inputs) = placed.map_err(failed)?;
        self.turns = turns;
        Ok(inputs)
    }

    /// Takes them out of the work directory, after the command's end.
    pub(crate) async fn keep(self, dirs: &TaskDirs) {
        if self.is_kept && !self.turns.is_empty() {
            let dirs = dirs.clone();
            let keep =
                move || self.turns.into_iter().for_each(|(turn, dir)| turn.keep(&dirs.top, &below_top(&dirs, &dir)));
            // An error means that the runtime is shutting down.
            let _ = tokio::task::spawn_blocking(keep).await;
        }
    }
}

/// Gives the present time to each input that the caches have not seen. Its own date comes from another clock, and may be
/// before the build that used its earlier content.
fn date_inputs(inputs: &mut WorkDirSnapshot, earlier: &[InputDates]) -> io::Result<InputDates> {
    let root = OpenDirectory::open(&inputs.dirs.work)?;
    let now_ns = to_nanoseconds(SystemTime::now()).unwrap_or(0);
    let mut dates = InputDates::new();
    for (path, input) in inputs.files.iter_mut().filter(|(_, input)| input.mark.kind == FileKind::Regular) {
        let own_ns = input.mark.modified_ns;
        let mut hasher = blake3::Hasher::new();
        hasher.update(&own_ns.to_le_bytes()).update(&input.mark.bytes.to_le_bytes());
        let mut key = [0; 8];
        hasher.update(path.as_os_str().as_encoded_bytes()).finalize_xof().fill(&mut key);
        let key = u64::from_le_bytes(key);

        let date_ns = earlier.iter().map(|dates| dates.get(&key).copied().unwrap_or(now_ns)).max();
        let date_ns = date_ns.unwrap_or(own_ns.min(now_ns));
        dates.insert(key, date_ns);
        if date_ns != own_ns {
            let file =
                open_parent(&root, path)?.as_ref().unwrap_or(&root).file(path.file_name().unwrap_or_default())?;
            file.set_modified(from_nanoseconds(date_ns))?;
            input.mark = FileStatus::of(&file)?;
        }
    }
    Ok(dates)
}
