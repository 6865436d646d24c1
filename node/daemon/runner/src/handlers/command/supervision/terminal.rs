//! Runs a command on a terminal. Its output goes to the client alone: a terminal repeats what is typed, which must not be
//! stored.

use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::SandboxedProcess;
use rc_node_terminal::{CommandStreams, TerminalHub, TerminalSession};

use crate::handlers::command::CommandHandler;

const NO_CLIENT: &str = "no terminal was connected, so the command did not start; only the `rc-node exec -t` that \
                         submitted the task can connect, and only once";

impl CommandHandler {
    /// Lets commands offer their terminals in this hub.
    #[must_use]
    pub fn with_terminals(mut self, hub: TerminalHub) -> Self {
        self.terminals = hub;
        self
    }

    /// Waits for the client of a command that asks for a terminal.
    pub(crate) async fn accept_terminal(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
    ) -> Result<Option<TerminalSession>, TaskError> {
        let Some(hash) = &payload.terminal else { return Ok(None) };
        let accepted = Box::pin(TerminalSession::accept(&self.terminals, ctx.task(), hash));
        match ctx.cancel_token().run_until_cancelled(accepted).await.ok_or_else(TaskError::stopped)? {
            None => {
                ctx.set_device_fault(None);
                Err(TaskError::task(NO_CLIENT))
            }
            session => Ok(session),
        }
    }
}

/// Supervises a process, and meanwhile connects its terminal, if it has one.
pub(crate) async fn attend<F: Future>(
    ctx: &TaskContext,
    session: Option<TerminalSession>,
    mut process: SandboxedProcess,
    supervise: impl FnOnce(SandboxedProcess) -> F,
) -> F::Output {
    let Some(session) = session else { return supervise(process).await };
    let streams = CommandStreams::take(&mut process);
    let kill = process.killer();
    Box::pin(session.serve((streams, ctx.epoch()), ctx.cancelled(), kill, supervise(process))).await
}
