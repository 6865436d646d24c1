//! Ends a run: sums it up, lets its tasks finish, or cancels them.

use super::{MapRun, RunRole};
use crate::error::CliError;
use crate::follow::hangup;
use crate::map::detach;
use crate::notices::NoticeKind;
use crate::session::NodeSession;
use futures_util::StreamExt;
use rc_node_model::routes::{CANCEL, CANCEL_BATCH, MAP_COMPLETED, MapCompletedQuery, NOT_LIVE, TASK};
use rc_scheduler::Status;

impl MapRun<'_> {
    /// Sums up a run whose commands have all ended.
    pub(super) async fn complete(&mut self, session: &mut NodeSession) -> u8 {
        self.work.has_ended.set(true);
        self.end_record().await;
        if !matches!(self.role, RunRole::Collecting) {
            for text in self.report.helpers.explain_failing(&mut session.client, &self.report.remarks.repeated).await {
                self.report.progress.notice(&text);
            }
        }
        if self.names.total().0 == 0 && !self.args.include.is_empty() {
            let text =
                "no file matches --include; a pattern is a name such as '*.jpg', or a path from the directory of -r";
            self.report.notice((NoticeKind::Differs, text.to_owned()));
        }
        drop(self.print_id());

        let code = self.report.end();
        if code == 0 {
            // The files are done, whether the node knows the route or not.
            let query = MapCompletedQuery { map: self.work.command.label.clone() };
            drop(session.client.call(MAP_COMPLETED.call().query(&query)).await);
        }
        code
    }

    /// Whether a signal has only ended this attempt of an agent. The next one takes its tasks over.
    pub(super) async fn is_started_again(&self, session: &mut NodeSession) -> bool {
        let RunRole::Agent(task) = &self.role else { return false };
        let task = session.client.call(TASK.of(task).query(&NOT_LIVE)).await;
        !task.is_ok_and(|task| matches!(task.status(), Some(Status::Cancelling | Status::Cancelled)))
    }

    /// Lets the running commands finish without this process, whose terminal has closed. Returns whether there are any.
    pub(super) async fn leave_running(&mut self, session: &mut NodeSession) -> Result<bool, CliError> {
        let work = self.work;
        let has_grant = work.command.traits.get().is_none_or(|traits| traits.grant.is_some());
        let has_piped_input = self.args.pipe || detach::check_flags(self.args).is_err();
        // A node in this process ends with it.
        if has_grant || has_piped_input || session.is_embedded() || work.hand_over.has_begun() {
            return Ok(false);
        }
        let (RunRole::Attached(file), Some(record)) = (&mut self.role, &mut self.record) else { return Ok(false) };
        record.begun().await?;

        self.report.is_muted = true;
        work.hand_over.hang_up();
        while let Some((command, outcome, _)) = self.running.next().await {
            let mut outcome = outcome?;
            let Some(sent) = outcome.sent.take() else { continue };
            if work.hand_over.admits_running() && hangup::leave_running(&mut session.client, &outcome.task).await {
                file.add(&sent)?;
                work.tasks.borrow_mut().remove(&command.number);
                self.report.add(&mut session.client, (command.number, command.turn), &command.names, outcome).await?;
            }
        }
        if !self.report.has_detached() {
            return Ok(false);
        }

        work.journal.borrow_mut().settle()?;
        file.mark_hung_up()?;
        self.end_record().await;
        self.report.progress.notice(&hangup::notice("the same command with --resume does the rest"));
        Ok(true)
    }

    /// Ends the job before all its commands have ended.
    pub(super) async fn stop(&mut self, session: &mut NodeSession) {
        self.work.tasks.borrow_mut().extend(self.report.take_back_detached());
        if self.work.hand_over.has_begun() {
            // The node may have accepted it.
            drop(session.client.call(CANCEL_BATCH.of(&self.work.batch_name())).await);
        }
        self.cancel_tasks(session).await;
        self.end_record().await;
    }

    async fn end_record(&mut self) {
        if let Some(record) = self.record.take() {
            // The files count, not the list of jobs.
            drop(record.end(self.report.job_progress(self.names.total(), 0)).await);
        }
    }

    /// Cancels the tasks under way, because nothing waits for them any more.
    pub(super) async fn cancel_tasks(&self, session: &mut NodeSession) {
        let tasks = std::mem::take(&mut *self.work.tasks.borrow_mut());
        for task in tasks.into_values().chain(self.work.submitter.abandoned().await) {
            // It may have ended, or the node may be gone.
            drop(session.client.call(CANCEL.of(&task)).await);
        }
    }
}
