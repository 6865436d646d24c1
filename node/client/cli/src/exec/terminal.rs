//! `exec -t` and `-T`: connects this terminal, or the pipes of this process, to the command.

use super::follow::{ExecOutcome, WatchedCommand, cancel, until_end};
use crate::client::post_duplex;
use crate::error::{CliError, ExitKind};
use crate::follow::task::{WaitOutcome, is_end, waits_for_device};
use crate::interrupt::InterruptListener;
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::routes::{NOT_LIVE, RESULT, ResultQuery, TASK, TERMINAL, TerminalQuery};
use rc_node_terminal::{SessionEnd, SessionStart, TerminalClient};
use std::time::Duration;

/// Longest wait for the node when a session is given up; it may be the node that hangs.
const CANCEL_TIME_MAX: Duration = Duration::from_secs(3);
const ONCE: &str = "a command with -t or -T is not started again; run it anew";

/// Waits for the command's start, and then lends it the terminal until it ends.
pub(super) async fn attend(
    session: &mut NodeSession,
    (watched, key): (&WatchedCommand<'_>, &str),
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<ExecOutcome, CliError> {
    let id = watched.id;
    let socket = session.client.socket().to_owned();
    let uri = TERMINAL.of(id).query(&TerminalQuery { key: key.to_owned() }).uri;
    let mut connect = std::pin::pin!(async {
        loop {
            match TerminalClient::start(Box::new(post_duplex(&socket, &uri).await?)).await {
                SessionStart::Started(terminal) => return Ok::<_, CliError>(Some(terminal)),
                SessionStart::Declined => {}
                SessionStart::Closed => return Ok(None),
            }
        }
    });

    let mut client = session.client.another();
    let terminal = tokio::select! {
        terminal = &mut connect => terminal?,
        left = until_end(&mut client, watched, interrupt, progress) => match left? {
            // A short command may have ended before its output is read.
            ExecOutcome::Ended(WaitOutcome::Settled(_)) => connect.await?,
            left => return Ok(left),
        },
    };

    progress.clear();
    let Some(terminal) = terminal else { return until_end(&mut session.client, watched, interrupt, progress).await };
    let epoch = terminal.epoch();
    let has_pipes = watched.own.is_some_and(|own| own.args.pipes);
    let run = async { if has_pipes { terminal.run_with_pipes().await } else { terminal.run().await } };
    let end = tokio::select! {
        end = run => end,
        () = interrupt.hit() => return Ok(ExecOutcome::Ended(WaitOutcome::Interrupted)),
    };

    let (what, why, hint) = match end {
        Ok(SessionEnd::Stopped) if moves_on(session, id, epoch).await? => {
            ("the command was stopped", "its device has stopped working, or its owner's limit was reached".into(), ONCE)
        }
        Ok(SessionEnd::Ended | SessionEnd::Stopped) => {
            return until_end(&mut session.client, watched, interrupt, progress).await;
        }
        Ok(SessionEnd::Closed) => ("the terminal was closed; the command is cancelled", String::new(), ""),
        Ok(SessionEnd::Lost) => {
            ("the connection to the command was lost", "its device or this node is gone".into(), ONCE)
        }
        Err(error) if has_pipes && error.kind() == std::io::ErrorKind::BrokenPipe => return Ok(ExecOutcome::Unread),
        Err(error) if has_pipes => ("cannot pass on input or output; the command is cancelled", error.to_string(), ""),
        Err(error) => ("cannot use the terminal; the command is cancelled", error.to_string(), ""),
    };

    drop(tokio::time::timeout(CANCEL_TIME_MAX, cancel(session, id)).await);
    Err(CliError::new(ExitKind::ExecOurs, what, why, hint))
}

/// Whether a task whose attempt was stopped goes on to another one, and does not end.
async fn moves_on(session: &mut NodeSession, id: &str, epoch: u64) -> Result<bool, CliError> {
    loop {
        session.client.call(RESULT.of(id).query(&ResultQuery { wait: Some(1.0) })).await?;
        let task = session.client.call(TASK.of(id).query(&NOT_LIVE)).await?;
        let has_later = task.attempts.iter().filter(|attempt| attempt.epoch >= epoch).count() > 1;
        if is_end(task.status()) || has_later || waits_for_device(task.status()) {
            return Ok(!is_end(task.status()));
        }
    }
}
