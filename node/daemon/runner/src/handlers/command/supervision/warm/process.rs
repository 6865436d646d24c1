//! Holds a warm process together with all that must stay as long as it does.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::process::{ChildStderr, ChildStdin, ChildStdout};

use rc_node_handler::TaskContext;
use rc_node_sandbox::{MemoryKills, SandboxedProcess, TaskCgroup};
use rc_node_software::EnvironmentGuard;

use super::ATTEMPT_VARIABLES;
use super::meter::ProcessMeter;
use super::pool::ListedKey;
use crate::handlers::command::LaunchedCommand;
use crate::handlers::command::confinement::workdir::WorkDir;
use crate::handlers::command::inputs::data::TaskData;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search;

/// The file in the work directory that describes the current attempt.
pub(crate) const TASK_FILE: &str = ".rc-task.json";

/// A process that reads tasks. Dropping it kills it; [`end`](Self::end) does so without blocking.
pub(super) struct WarmProcess {
    pub(super) process: SandboxedProcess,
    pub(super) stdin: ChildStdin,
    pub(super) stdout: ChildStdout,
    pub(super) stderr: ChildStderr,
    pub(super) meter: ProcessMeter,
    pub(super) memory_kills: MemoryKills,
    pub(super) granted_dirs: Arc<[PathBuf]>,
    pub(super) inputs: Arc<WorkDirSnapshot>,
    /// The entry of its environment by which its children are found.
    pub(super) mark: String,
    /// Stays open, because the process could put a link in its place.
    task_file: File,
    group: Option<TaskCgroup>,
    guards: ProcessGuards,
}

type ProcessGuards = (WorkDir, TaskData, EnvironmentGuard, ListedKey);

impl WarmProcess {
    pub(super) fn new(
        launched: LaunchedCommand,
        inputs: WorkDirSnapshot,
        task_file: File,
        mark: String,
        guards: ProcessGuards,
    ) -> io::Result<Self> {
        let LaunchedCommand { mut process, bounds, group, .. } = launched;
        let pipes = process.stdin.take().zip(process.stdout.take()).zip(process.stderr.take());
        let ((stdin, stdout), stderr) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let memory_kills = bounds.memory_kills.clone();
        let granted_dirs = bounds.granted_dirs.clone();
        let inputs = Arc::new(inputs);
        let meter = ProcessMeter::new(&process, bounds);
        Ok(Self {
            process,
            stdin,
            stdout,
            stderr,
            meter,
            memory_kills,
            granted_dirs,
            inputs,
            mark,
            task_file,
            group,
            guards,
        })
    }

    /// Writes the variables of an attempt into [`TASK_FILE`].
    pub(super) fn describe(&self, ctx: &TaskContext) -> io::Result<()> {
        let own = ctx.env().iter().filter(|(name, _)| ATTEMPT_VARIABLES.contains(&name.as_str()));
        let json: serde_json::Value = own.map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let json = json.to_string();
        self.task_file.write_all_at(json.as_bytes(), 0)?;
        // Truncating waits for the file system's journal, even if the length stays.
        let bytes = json.len() as u64;
        if self.task_file.metadata()?.len() == bytes { Ok(()) } else { self.task_file.set_len(bytes) }
    }

    /// Removes the files that a task has returned. Returns `false` if the next task would return one of them again.
    pub(super) async fn remove_outputs(&self, globs: Vec<String>) -> bool {
        if search::are_absent(&self.inputs, &globs) {
            return true;
        }
        let inputs = Arc::clone(&self.inputs);
        matches!(tokio::task::spawn_blocking(move || search::remove_matches(&inputs, &globs)).await, Ok(Ok(true)))
    }

    /// Kills the process with all its children, and removes its files.
    pub(super) async fn end(self) {
        let Self { mut process, mark, group, guards: (dir, _data, _environment, listed), .. } = self;
        drop(listed);
        process.kill_tree(vec![mark]).await;
        // An error means that the spawner has died, and the process with it.
        let _ = process.wait().await;
        if let Some(group) = group {
            group.remove().await;
        }
        dir.remove().await;
    }
}
