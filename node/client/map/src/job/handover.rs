//! Passes a command from one process to a later one: records what was sent with it, and resumes it from that record.

use super::{JobOutcome, MapJob, RunEnd};
use crate::client::ApiClient;
use crate::deliver::GivenFile;
use crate::error::{CliError, ExitKind};
use crate::inputs::RestoredInput;
use crate::journal::journal_path;
use crate::sent::SentCommand;
use crate::system::file_name;
use crate::trees::{JobInputs, PlacedTree};
use crate::uploads::FileSnapshot;
use crate::work::MapContext;
use rc_node_client::ShortHash;
use rc_node_model::routes::{CANCEL, NOT_LIVE, PEERS, RESULT, TASK};
use rc_node_model::task::request::TaskRequest;
use rc_scheduler::{RerunCause, Status};

impl MapJob<'_> {
    /// The command as it was sent.
    pub(super) fn as_sent(&self, task: Option<&str>) -> Box<SentCommand> {
        let here = &self.work.command.here;
        let trees = self.inputs.trees.iter().map(|tree| tree.stored.as_sent(here, Some(&tree.place)));
        Box::new(SentCommand {
            number: self.number,
            names: self.names.to_vec(),
            subject: self.subject.clone(),
            task: task.map(str::to_owned),
            place: None,
            is_cancelled: false,
            layout: self.layout.stored(),
            given: self.given.iter().map(|given| (given.before.stamp, given.sent.clone(), given.is_packed)).collect(),
            inputs: trees.chain(self.inputs.data.iter().map(|stored| stored.as_sent(here, None))).collect(),
            hidden: self.inputs.hidden.iter().map(|path| journal_path(here, path)).collect(),
        })
    }

    /// Leaves the command to the cluster: with its running `task`, or as a `request` for the batch in which a detached job
    /// submits its remaining commands.
    pub(super) fn detached(&mut self, task: Option<&str>, request: Option<TaskRequest>) -> RunEnd {
        // The cluster still needs the command's blobs, so they must not be released.
        self.held.clear();

        let sent = Some(self.as_sent(task));
        let task = task.unwrap_or_default().to_owned();
        RunEnd::finished(JobOutcome { task, sent, request, is_detached: true, ..JobOutcome::default() })
    }

    /// The outcome of a command that was interrupted by a closed terminal. It is empty unless the command has a task.
    pub(super) fn after_hangup(&self) -> JobOutcome {
        let Some(task) = self.task.clone() else { return JobOutcome::default() };
        JobOutcome { sent: Some(self.as_sent(Some(&task))), task, is_detached: true, ..JobOutcome::default() }
    }

    /// Decides what happens to an unfinished task when the job is detached: it keeps running if another device runs it.
    /// Otherwise it is cancelled, and its command goes into the batch. Returns `None` if the caller has to wait for the
    /// task's end instead.
    pub(super) async fn hand_over(&mut self, id: &str) -> Result<Option<RunEnd>, CliError> {
        let task = self.client.call(TASK.of(id).query(&NOT_LIVE)).await?;
        let peers = self.client.call(PEERS.call()).await?;
        let is_elsewhere = peers.iter().any(|peer| !peer.me && Some(&peer.id) == task.device_id.as_ref());

        Ok(match task.status() {
            Some(status) if status.is_terminal() => None,
            Some(Status::Running) if is_elsewhere && self.work.hand_over.admits_running() => {
                Some(self.detached(Some(id), None))
            }
            // The task has started or is about to, and its effects must not be repeated. So it is left to finish.
            Some(status)
                if status != Status::Pending && !self.work.command.may_rerun_anywhere(RerunCause::Detached) =>
            {
                None
            }
            // The cancellation fails if the task has ended meanwhile. The caller then gets its result.
            _ => self.client.call(CANCEL.of(id)).await.ok().map(|_| RunEnd::AgainDetached),
        })
    }

    /// Waits for the task of a command that an earlier process has sent, and writes its results.
    pub(super) async fn adopt(&mut self, sent: SentCommand) -> Result<RunEnd, CliError> {
        let work = self.work;
        let here = &self.work.command.here;
        let Some(task) = sent.task else {
            return Ok(RunEnd::Again(RerunCause::LostDevice, "its task is gone".to_owned()));
        };

        self.inputs = JobInputs::default();
        self.inputs.hidden = sent.hidden.into_iter().map(|path| here.join(file_name(path.0))).collect();
        for input in sent.inputs {
            match work.inputs.restore(&work.place, here, input).await {
                Ok(RestoredInput { place: Some(place), stored }) => {
                    self.inputs.trees.push(PlacedTree { place, stored })
                }
                Ok(RestoredInput { place: None, stored }) => self.inputs.data.push(stored),
                Err(error) if error.exit == ExitKind::NotFound => {
                    return Ok(without_files(work, self.client, &task, &error).await);
                }
                Err(error) => return Err(error),
            }
        }

        for (named, (stamp, sent_file, is_packed)) in self.layout.named.iter().zip(sent.given) {
            let is_result =
                stamp.is_some() && work.journal.borrow().owner(ShortHash::of_path(named.local_path())).is_some();
            // For this process, all results of the earlier process have the command number 0.
            let before = FileSnapshot { stamp, writer: is_result.then_some(0) };
            self.given.push(GivenFile { named: named.clone(), before, sent: sent_file, is_packed });
        }

        self.is_adopted = true;
        let end = self.follow_to_end(&task, None).await;
        self.is_adopted = false;
        end
    }
}

/// Ends a run whose files the cluster no longer has. Normally a device was lost, and then any command may run again. If
/// the user has removed the files instead, a command with effects outside of its files fails.
pub(super) async fn without_files(work: &MapContext, client: &mut ApiClient, task: &str, error: &CliError) -> RunEnd {
    // `Detached` is a cause for which only a command without such effects, or an idempotent one, may run again.
    if !work.command.may_rerun_anywhere(RerunCause::Detached)
        && client.call(RESULT.of(task)).await.is_ok_and(|view| view.are_files_removed())
    {
        let why = "its results were deleted with `rc-node rm`, and another run would repeat its effects";
        return RunEnd::failed(why.to_owned());
    }
    RunEnd::Again(RerunCause::LostDevice, error.in_one_line())
}
