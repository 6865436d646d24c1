//! Runs a command as the replica of a service: starts its program again whenever it ends, and fails the attempt if that
//! happens too often. `rc_node_serve` watches the program's port.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use rc_node_base::units::show_duration;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command_result::CommandResult;
use rc_node_model::serve::{OPTIONS_VARIABLE, REPLICA_VARIABLE, ServeOptions};
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::{CheckedCommand, CommandStdin};
use rc_node_sandbox::ProgramSpec;
use rc_node_serve::{LocalReplica, ProgramPort, ReplicaHub, ReplicaStop};
use serde_json::Value;
use tokio::time::Instant;

use super::data::TaskData;
use super::files::WorkDirSnapshot;
use super::output::StdinFeed;
use super::supervise::{CommandEnd, CommandEndCause, supervise};
use super::{CommandHandler, EnvironmentGuard, LaunchedCommand, ProgramAccess};

/// The pause before the second start; it doubles.
const PAUSE_FIRST: Duration = Duration::from_millis(250);
/// Ends in a row after which another device is tried.
const ENDS_MAX: u32 = 5;
/// An end after a run of this length is the first in its row.
const STEADY_RUN: Duration = Duration::from_secs(60);
const PORT_PLACEHOLDER: &str = "{port}";

/// The key of the replica that an attempt runs, if it is one.
pub(super) fn key_of(ctx: &TaskContext) -> Option<&str> {
    ctx.env().iter().find(|(name, _)| name == REPLICA_VARIABLE).map(|(_, key)| key.as_str())
}

/// The parts of an attempt that last from one start of its program to the next.
struct ReplicaRun<'a> {
    ctx: &'a TaskContext,
    payload: CheckedCommand,
    inputs: Arc<WorkDirSnapshot>,
    given: (&'a TaskData, &'a EnvironmentGuard),
    replica: LocalReplica,
    port: Option<u16>,
}

impl CommandHandler {
    /// Lists the replicas of services in this hub.
    #[must_use]
    #[doc(hidden)]
    pub fn with_replicas(mut self, hub: ReplicaHub) -> Self {
        self.replicas = hub;
        self
    }

    /// Ends only with an error.
    pub(super) async fn run_replica(
        &self,
        (ctx, key): (&TaskContext, &str),
        mut payload: CheckedCommand,
        inputs: WorkDirSnapshot,
        given: (&TaskData, &EnvironmentGuard),
    ) -> Result<Value, TaskError> {
        let options = payload.env.extract_if(.., |(name, _)| name == OPTIONS_VARIABLE).last();
        let options: ServeOptions = options.and_then(|(_, json)| serde_json::from_str(&json).ok()).unwrap_or_default();
        let (port, replica) = (options.port, self.replicas.register(key, ctx.task(), options));
        let run = ReplicaRun { ctx, payload, inputs: Arc::new(inputs), given, replica, port };
        tokio::select! {
            ended = self.keep_running(&run) => ended,
            never = super::unsaved::watch(ctx, &run.inputs, &run.replica) => never,
        }
    }

    async fn keep_running(&self, run: &ReplicaRun<'_>) -> Result<Value, TaskError> {
        let (ctx, mut ends) = (run.ctx, 0);
        while !ctx.is_cancelled() {
            let begun = Instant::now();
            let (end, stop) = self.run_once(run).await?;
            let failed = |why| {
                let result = CommandResult::new(end.exit.code(), String::new(), String::new());
                Err(TaskError::task(why).with_result(result.to_value()))
            };
            let how = match (stop, &end.why, end.exit.signal()) {
                _ if ctx.is_cancelled() => break,
                (Some(ReplicaStop::Unused), ..) => {
                    ends = 0;
                    ctx.cancel_token().run_until_cancelled(run.replica.until_needed()).await;
                    continue;
                }
                (Some(ReplicaStop::NeverReady(why)), ..) => return failed(why),
                (Some(ReplicaStop::Unhealthy(why)), ..) => format!("was stopped: {why}"),
                (_, CommandEndCause::OverLimit(limit), _) => format!("was stopped: {limit}"),
                // It could not be suspended.
                (_, CommandEndCause::Stopped, _) => break,
                (_, _, Some(signal)) => format!("was killed by signal {signal}"),
                _ => format!("exited with code {}", end.exit.code()),
            };
            run.replica.restarts(begun.elapsed(), &how);
            ends = if begun.elapsed() >= STEADY_RUN { 1 } else { ends + 1 };
            if ends == ENDS_MAX {
                return failed(format!("the program ended {ends} times in a row; the last time it {how}"));
            }
            let pause = PAUSE_FIRST * (1 << (ends - 1));
            let notice = format!("rc-node: the program {how}; it starts again in {}\n", show_duration(pause));
            ctx.output(OutputStream::Stderr, notice.as_bytes());
            ctx.cancel_token().run_until_cancelled(tokio::time::sleep(pause)).await;
        }
        Err(TaskError::stopped())
    }

    /// Runs the program until it ends, or has been stopped for the reason that is returned.
    async fn run_once(&self, run: &ReplicaRun<'_>) -> Result<(CommandEnd, Option<ReplicaStop>), TaskError> {
        let ReplicaRun { ctx, payload, inputs, given, replica, port } = run;
        let has_own_network = ctx.limits().sandbox.allow_network != Some(true);
        let port = port.map(|port| if has_own_network { Ok(port) } else { ProgramPort::free_number() }).transpose();
        let port =
            port.map_err(|error| TaskError::new(ErrorClass::ResourceExhausted, format!("no free port: {error}")))?;
        let access = if has_own_network && port.is_some() { ProgramAccess::Sockets } else { ProgramAccess::Pipes };
        let adjust = |program: &mut ProgramSpec| port.into_iter().for_each(|port| name_port(program, port));
        let stdin = match &payload.stdin {
            Some(CommandStdin::Blob(hash)) => Some(StdinFeed::File(ctx.blob(*hash).await?)),
            Some(CommandStdin::Bytes(bytes)) => Some(StdinFeed::Bytes(bytes.clone())),
            None => None,
        };
        let launched = self.launch(ctx, payload, inputs, *given, access, adjust).await?;
        let LaunchedCommand { mut process, bounds, group } = launched;
        let (port, mut stop) = (port.map(|number| ProgramPort::new(number, process.take_sockets())), None);
        let attended = async { stop = Some(replica.attend(ctx, port).await) };
        let end = supervise((ctx, attended), process, stdin, None, bounds, None).await;
        if let Some(group) = group {
            group.remove().await;
        }
        Ok((end?, stop))
    }
}

/// Tells a program its port: in `PORT`, unless the task sets that, and wherever its arguments and variables ask for it.
fn name_port(program: &mut ProgramSpec, port: u16) {
    let values = program.env.iter_mut().map(|(_, value)| value);
    for word in program.args.iter_mut().chain(values) {
        if let Some(text) = word.to_str().filter(|text| text.contains(PORT_PLACEHOLDER)) {
            // `${port}` belongs to the shell.
            let parts: Vec<_> =
                text.split("${port}").map(|it| it.replace(PORT_PLACEHOLDER, &port.to_string())).collect();
            *word = parts.join("${port}").into();
        }
    }
    program.env.insert(0, (OsString::from("PORT"), port.to_string().into()));
}
