//! Prepares a command with the field `map`: the node's own program, which reads and writes granted files for other
//! devices. It runs in the sandbox of every command, so it reaches no file that a command could not.

use rc_node_base::file_system::{directory_builder, set_mode};
use rc_node_model::command::payload::CommandFile;
use std::fs;
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use rc_node_handler::TaskContext;
use rc_node_model::map_job::{AGENT_FILES, AGENT_KIND, AgentStart};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::{CheckedCommand, CommandStdin};
use rc_node_sandbox::TaskUser;
use rc_node_streams::tunnel::TunnelHub;
use rustix::fs::{AtFlags, CWD, linkat};
use tokio::net::unix::pipe;
use tokio_util::task::AbortOnDropHandle;

use super::granted_paths::not_granted;
use super::workdir::AGENTS_DIR;
use crate::handlers::absent_disk;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::inputs::env_blob;

/// The path without links, as far as it exists.
fn resolved(path: &Path) -> Option<PathBuf> {
    let existing = path.ancestors().find(|above| above.symlink_metadata().is_ok() || above.ends_with(".."))?;
    Some(existing.canonicalize().ok()?.iter().chain(path.iter().skip(existing.iter().count())).collect())
}

fn give(path: &Path, user: Option<TaskUser>) -> io::Result<()> {
    user.map_or(Ok(()), |user| chown(path, Some(user.uid), Some(user.gid)))
}

/// Puts the program where the sandbox shows it, whatever the modes of its own directory are.
fn provide(program: &Path, at: &Path) -> io::Result<()> {
    let is_open = program.metadata()?.permissions().mode() & 0o005 == 0o005;
    if is_open && linkat(CWD, program, CWD, at, AtFlags::SYMLINK_FOLLOW).is_ok() {
        return Ok(());
    }
    fs::copy(program, at)?;
    set_mode(at, 0o555)
}

/// Opens both ends, so that neither side waits for the other.
fn named_pipe(path: &Path, user: Option<TaskUser>) -> io::Result<fs::File> {
    rc_node_sandbox::make_pipe(path)?;
    give(path, user)?;
    fs::File::options().read(true).write(true).open(path)
}

/// An agent submits in the name of this device, so all blobs that a guest names in its work are checked before.
async fn check_blobs(ctx: &TaskContext, work: &serde_json::Value) -> Result<(), TaskError> {
    let (Some(_), Some(blobs)) = (ctx.settings().scope.guest, ctx.blobs().and_then(|it| it.repository())) else {
        return Ok(());
    };
    for hash in work.to_string().split(|it: char| !it.is_ascii_hexdigit()).filter_map(|word| word.parse().ok()) {
        ctx.check_readable(hash).await?;
        // The word may as well be a checksum in the command.
        if blobs.ensure_for_task(hash, None).await.is_ok() {
            for member in blobs.members(hash).await.unwrap_or_default() {
                ctx.check_readable(member.hash).await?;
            }
        }
    }
    Ok(())
}

/// Lets a guest read the granted files that an agent has stored for it. Only the agent's output names them.
pub(crate) fn share_stored_files(ctx: &TaskContext, payload: &CheckedCommand) {
    // The output of other work is that of the guest's commands.
    if payload.agent.as_ref().is_none_or(|request| request.work.get("store").is_none()) {
        return;
    }
    let Some(guest) = ctx.settings().scope.guest else { return };
    let Some(blobs) = ctx.blobs().and_then(|blobs| blobs.repository()) else { return };

    let (stdout, _) = ctx.captured();
    let stored: Vec<(CommandFile, serde_json::Value)> = serde_json::from_str(&stdout.text()).unwrap_or_default();
    for hash in stored.iter().filter_map(|(file, _)| file.blob.parse().ok()) {
        blobs.share_with(guest, hash);
    }
}

impl CommandHandler {
    /// Passes the connections of agents to this hub.
    #[must_use]
    pub fn with_tunnels(mut self, tunnels: TunnelHub) -> Self {
        self.tunnels = tunnels;
        self
    }

    /// Turns the command into the start of an agent, if it asks for one. The node answers the agent until the result
    /// is dropped.
    pub(crate) async fn prepare_agent(
        &self,
        ctx: &TaskContext,
        payload: &mut CheckedCommand,
        work: &Path,
    ) -> Result<Option<AbortOnDropHandle<()>>, TaskError> {
        let Some(request) = &payload.agent else { return Ok(None) };
        if ctx.limits().sandbox.allow_filesystem != Some(true) {
            return Err(TaskError::invalid("`map` needs `sandbox.allow_filesystem`"));
        }

        check_blobs(ctx, &request.work).await?;
        let granted = self.granted_paths(ctx, payload)?;
        let disks = self.known_disks();
        let real = |path: &String| {
            let is_in = |all: &[PathBuf], real: &Path| all.iter().any(|dir| real.starts_with(dir));
            let real = resolved(path.as_ref()).filter(|real| is_in(&self.grants.paths, real));
            let real = real.ok_or_else(|| not_granted(ctx, path.as_ref()))?;
            disks.iter().try_for_each(|disks| disks.check(&real)).map_err(|disk| absent_disk::refusal(&disk))?;
            // A new directory beside the node's own needs the one that has both.
            let needed = real.ancestors().find(|above| is_in(&granted, above) || above.exists());
            self.check_not_own(ctx, needed.unwrap_or(&real))?;
            Ok::<_, TaskError>(real)
        };
        let paths = request.paths.iter().map(real).collect::<Result<_, _>>()?;
        let may_write = ctx.limits().sandbox.writes;
        let state_dir = self.work_root.join(AGENTS_DIR);
        let variables = env_blob::variables(ctx, payload).await?;
        let start = AgentStart {
            work: request.work.clone(),
            paths,
            disks: disks.map(|disks| disks.notes_within(&granted)).unwrap_or_default(),
            granted,
            may_write,
            state_dir: state_dir.clone(),
            variables,
        };
        let start = serde_json::to_vec(&start).map_err(|error| TaskError::invalid(error.to_string()))?;

        let [at, from_node, to_node] = AGENT_FILES.map(|name| work.join(name));
        let program = self.shelter.program().to_owned();
        let user = self.shelter.other_user();
        let prepare = move || {
            directory_builder(0o700).recursive(true).create(&state_dir)?;
            give(&state_dir, user)?;
            provide(&program, &at)?;
            let reader = pipe::Receiver::from_file(named_pipe(&to_node, user)?)?;
            Ok(tokio::io::join(reader, pipe::Sender::from_file(named_pipe(&from_node, user)?)?))
        };
        let pipes = tokio::task::spawn_blocking(prepare).await.map_err(io::Error::other).flatten();
        let pipes = pipes
            .map_err(|error| TaskError::new(ErrorClass::ResourceExhausted, format!("cannot start `map`: {error}")))?;

        payload.argv = vec![format!("./{}", AGENT_FILES[0]), "__worker".to_owned(), AGENT_KIND.to_owned()];
        payload.stdin = Some(CommandStdin::Bytes(start));
        Ok(Some(AbortOnDropHandle::new(rc_node_base::boxed::spawn(self.tunnels.clone().accept(Box::new(pipes))))))
    }
}
