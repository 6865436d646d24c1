//! Finds the device that keeps the work directory of a failed command, or has the terminal of a running one.

use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use async_trait::async_trait;
use rc_node_base::boxed;
use rc_node_model::api::{DeviceNames, DeviceState, InvalidRequest, OpenAttempt, WorkDirView, matching};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::{AttemptReport, DriverError, PeerReport, TaskReport};
use rc_node_model::routes::{ProgramFindings, ProgramSearch, WorkDirQuery};
use rc_node_model::task::removal::files_removed;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::StreamKind;
use rc_node_terminal::{TaskLocator, TaskPlace, TerminalHub};
use rc_node_workdirs::{KeptDirs, WorkDirContent, WorkDirPart, WorkDirRefusal, WorkDirRequest};
use rc_scheduler::{Capacity, DeviceId, ErrorClass, Status, TaskId};
use std::io;
use std::sync::Arc;

const NOT_KEPT: &str = "the task's work directory is not kept";
/// Longest path in a request, in bytes.
const PATH_BYTES_MAX: usize = 4096;

/// The kept directories and the terminals of this device, and the way to those of others.
#[derive(Clone)]
pub(crate) struct CommandAccess {
    pub(crate) me: DeviceId,
    pub(crate) network: Arc<dyn PeerNetwork>,
    pub(crate) kept: KeptDirs,
    pub(crate) terminals: TerminalHub,
    pub(crate) tunnels: rc_node_streams::tunnel::TunnelHub,
    pub(crate) programs: Arc<rc_node_runner::programs::ProgramSurvey>,
}

impl std::fmt::Debug for CommandAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CommandAccess")
    }
}

impl CommandAccess {
    async fn open_work_dirs(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        if device == self.me {
            let (near, far) = tokio::io::duplex(64 * 1024);
            boxed::spawn(rc_node_workdirs::serve(self.kept.clone(), |_| async { true }, Box::new(far)));
            return Ok(Box::new(near));
        }
        let mut stream = self.network.open(device).await?;
        StreamKind::WorkDirs.begin(&mut stream, &[]).await.map(|()| stream)
    }
}

/// The device of a command's last failed attempt, or else of its last one.
fn kept_on(report: &TaskReport) -> Result<DeviceId, ApiProblem> {
    let has_failed = |attempt: &&AttemptReport| {
        let class = ErrorClass::from_word(&attempt.outcome);
        matches!(class, Some(ErrorClass::Task | ErrorClass::Timeout | ErrorClass::ResourceExhausted))
    };
    let is_command = report.spec.as_ref().is_none_or(|spec| spec.task_type == CommandPayload::TASK_TYPE);
    let why = match (report.attempts.iter().rev().find(has_failed), report.status) {
        _ if !is_command => "only tasks of the type `command` leave one".to_owned(),
        (Some(attempt), _) => return Ok(attempt.device),
        (None, Status::Completed | Status::Cancelled) if let Some(last) = report.attempts.last() => {
            return Ok(last.device);
        }
        (None, Status::Failed) => "the command did not start, or was lost with its device".to_owned(),
        (None, status) => format!("only that of an ended command is, and the task's status is {status}"),
    };
    Err(ApiProblem::work_dir_not_found(NOT_KEPT, why))
}

/// A device whose record has not arrived may do so.
fn may_run_commands(peer: &PeerReport) -> bool {
    peer.record.as_ref().is_none_or(|record| record.capacity.task_types.contains(CommandPayload::TASK_TYPE))
}

fn allows_software(peer: &PeerReport) -> bool {
    peer.record.as_ref().is_some_and(|record| record.capacity.permissions.contains(Capacity::SOFTWARE_PERMISSION))
}

fn refused(refusal: WorkDirRefusal, device: &str, path: &str) -> ApiProblem {
    match refusal {
        WorkDirRefusal::NotKept => {
            let why = format!(
                "{device} does not have it: the command left nothing in it but its results, it was too large or too \
                 old, it gave way to other data, or it was removed; that of a command with secrets or a terminal is never kept"
            );
            ApiProblem::work_dir_not_found(NOT_KEPT, why).hint("to run the command again: `rc-node retry ID`")
        }
        WorkDirRefusal::NoSuchPath(dropped) => {
            let more = format!("; {device} has deleted its {dropped} largest files to stay within --keep-failed-bytes");
            let why = format!("it has no {path:?}{}", if dropped > 0 { &more } else { "" });
            ApiProblem::work_dir_not_found("there is no such file in the work directory", why)
        }
        WorkDirRefusal::NotAFile(kind) => {
            InvalidRequest::new("path", format!("{path:?} is not a regular file ({kind})")).into()
        }
        WorkDirRefusal::Failed(why) => ApiProblem::new(ErrorCode::NoAnswer, format!("{device} cannot read it: {why}")),
    }
}

/// Looks at the programs, work directories and terminals of commands.
pub struct ExamineOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> ExamineOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> ExamineOperations<'_, N> {
    /// Takes the programs of the user's shell; `false` if their names are needed.
    pub fn set_shell_programs(&self, programs: rc_node_model::routes::ShellPrograms) -> Result<bool, ApiProblem> {
        Ok(self.cluster.real_node()?.commands().programs.set_shell_programs(programs.version, programs.names))
    }

    /// Compares these programs with those of the devices that run commands.
    pub async fn survey_programs(&self, search: ProgramSearch) -> Result<ProgramFindings, ApiProblem> {
        let node = self.cluster.real_node()?;
        let mut peers = node.peers().await?;
        let all = Vec::from_iter(peers.iter().map(|peer| (peer.id, peer.name())));
        let has = |list: &[String], id: &DeviceId| list.iter().any(|text| matching(&all, text).contains(id));
        let chosen = Vec::from_iter(all.iter().map(|(id, _)| *id).filter(|id| {
            (search.only_devices.is_empty() || has(&search.only_devices, id)) && !has(&search.exclude_devices, id)
        }));
        peers.retain(|peer| chosen.contains(&peer.id) && may_run_commands(peer));
        let (online, offline): (Vec<_>, Vec<_>) =
            peers.iter().partition(|peer| peer.me || DeviceState::answers(peer.state));

        let devices = Vec::from_iter(online.iter().map(|peer| peer.id));
        let programs = &node.commands().programs;
        let mut findings = programs.survey(&devices, search.names.clone(), search.trusts_old_answers).await;

        let installers = Vec::from_iter(online.iter().filter(|peer| allows_software(peer)).map(|peer| peer.id));
        if !findings.missing.is_empty() && installers.len() < devices.len() {
            let present = Vec::from_iter(search.names.into_iter().filter(|name| !findings.missing.contains(name)));
            findings.only_without_software = programs.survey(&installers, present, false).await.missing;
        }

        findings.other_devices = online.iter().filter(|peer| !peer.me).count();
        findings.has_offline_device = !offline.is_empty();
        findings.installs_here = online.iter().any(|peer| peer.me && allows_software(peer));
        findings.installs_elsewhere = online.iter().any(|peer| !peer.me && allows_software(peer));
        Ok(findings)
    }

    /// Makes room for so many bytes that a client of this node stores or fetches. Returns whether originals have gone.
    pub async fn make_disk_room(&self, bytes: u64) -> bool {
        let Ok(node) = self.cluster.real_node() else { return false };
        node.commands().kept.give_way(rc_node_workdirs::RoomUser::OwnJob, bytes).await
    }

    /// Removes data that can be made again until the disk has so many bytes free.
    pub async fn drop_caches(&self, bytes: u64) {
        if let Ok(node) = self.cluster.real_node() {
            let kept = node.commands().kept.clone();
            // An error means that the node is stopping.
            drop(tokio::task::spawn_blocking(move || kept.make_room(bytes)).await);
        }
    }

    /// Describes the work directory of a failed command, and opens the content that `part` asks for.
    pub async fn work_dir(
        &self,
        id: &str,
        query: WorkDirQuery,
        part: WorkDirPart,
    ) -> Result<(WorkDirView, WorkDirContent), ApiProblem> {
        let typed = query.path.unwrap_or_default();
        let path = typed.split('/').filter(|name| !["", "."].contains(name)).collect::<Vec<_>>().join("/");
        if typed.starts_with('/') || typed.split('/').any(|name| name == "..") || path.len() > PATH_BYTES_MAX {
            let rule =
                format!("must be relative to the work directory, without `..`, and at most {PATH_BYTES_MAX} bytes");
            return Err(InvalidRequest::new("path", rule).into());
        }

        let report = self.cluster.node().task(self.cluster.resolve(id).await?).await?;
        let names = self.cluster.names().await;
        if report.are_files_removed() {
            return Err(files_removed(report.id));
        }

        let device = match query.device {
            Some(name) => names.find(&name).map_err(|why| ApiProblem::new(ErrorCode::NoDevice, why))?,
            None => kept_on(&report)?,
        };
        let name = names.name(device);
        let request = WorkDirRequest { task: report.id, path, part };
        let unreached = |why: String| ApiProblem {
            title: "cannot reach the task's work directory".into(),
            ..ApiProblem::new(ErrorCode::NoAnswer, why)
        };
        let stream = self.cluster.real_node()?.commands().open_work_dirs(device).await.map_err(|_| {
            unreached(format!("only {name} can have it, and that device is offline"))
                .hint("try again when it is online")
        })?;

        let answer = rc_node_workdirs::ask(stream, &request).await;
        let answer = answer.map_err(|error| unreached(format!("{name} did not answer: {error}")).hint("try again"))?;

        let (view, content) = answer.map_err(|refusal| refused(refusal, &name, &request.path))?;
        let task_id = report.id.to_string();
        let device_id = device.to_string();
        Ok((WorkDirView { task_id, device: name, device_id, ..view }, content))
    }

    /// Starts relaying between a client and the terminal of a task.
    pub async fn relay_terminal(&self, id: &str, key: String, client: Box<dyn PeerStream>) -> Result<(), ApiProblem> {
        let task = self.cluster.resolve(id).await?;
        let node = self.cluster.real_node()?.detached();
        let report = node.task(task).await?;
        // A long payload is a blob. The command's device checks the key in any case.
        let is_long = report.spec.is_some_and(|spec| spec.payload_blob.is_some());
        if !is_long && CommandPayload::decode(&report.payload).terminal.read() != Some(rc_node_terminal::key_hash(&key))
        {
            return Err(InvalidRequest::new("key", "does not open a terminal of this task").into());
        }
        boxed::spawn(async move {
            let CommandAccess { me, network, terminals, .. } = node.commands().clone();
            terminals.relay((me, &*network), (task.to_string(), key), &RelayedTask { node, task }, client).await;
        });
        Ok(())
    }
}

struct RelayedTask {
    node: NodeHandle,
    task: TaskId,
}

#[async_trait]
impl TaskLocator for RelayedTask {
    async fn place(&self) -> TaskPlace {
        match self.node.task(self.task).await {
            Ok(report) if !report.status.is_terminal() => {
                let open = report.attempts.last().filter(|attempt| OpenAttempt::goes_on(&attempt.outcome));
                open.map_or(TaskPlace::Waiting, |attempt| TaskPlace::On(attempt.device))
            }
            Ok(_) | Err(DriverError::Stopping | DriverError::NotFound) => TaskPlace::Ended,
            Err(_) => TaskPlace::Waiting,
        }
    }

    async fn cancel(&self) {
        if let Err(error) = self.node.cancel(self.task).await {
            tracing::debug!(task = %self.task, %error, "cannot cancel the task of a closed terminal");
        }
    }
}
