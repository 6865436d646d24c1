//! `serve exec`: runs a command in the sandbox of a replica's program. Without a running program, or below sandbox level
//! 2, it gets a sandbox with the same directories, software, variables and permissions. The replica's attempt carries it
//! out, so it ends before those directories go.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::SandboxEntrance;
use rc_scheduler::service::BESIDE_PREFIX;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::replica::ReplicaRun;
use super::supervise::supervise;
use super::terminal;
use crate::handlers::command::confinement::launch::{LaunchSite, LaunchedCommand, ProgramAccess};
use crate::handlers::command::diagnosis::memory::SystemKills;
use crate::handlers::command::{CommandHandler, TerminalSession, stdin_feed};

/// The time for which a command waits for a replica that is starting.
const START_TIME_MAX: Duration = Duration::from_secs(10);

/// A command that waits for a replica to run it.
struct BesideRequest {
    ctx: TaskContext,
    payload: CheckedCommand,
    session: Option<TerminalSession>,
    done: oneshot::Sender<Result<Value, TaskError>>,
}

/// The replicas on this device, by their tasks.
#[derive(Default)]
pub(crate) struct BesideHosts(Mutex<BTreeMap<String, mpsc::Sender<BesideRequest>>>);

fn refused(why: &str) -> TaskError {
    TaskError::new(ErrorClass::PermissionDenied, why)
}

impl CommandHandler {
    /// Has the replica with this task or permission run a command, whose secrets are checked already.
    pub(crate) async fn run_beside(
        &self,
        ctx: TaskContext,
        task: &str,
        payload: CheckedCommand,
    ) -> Result<Value, TaskError> {
        if !ctx.settings().scope.may_read_volumes {
            return Err(refused("a guest's command cannot run beside a service"));
        }

        let gone = || TaskError::task("the replica does not run on this device now");
        let began = Instant::now();
        let host = loop {
            let of_service = task.strip_prefix(BESIDE_PREFIX).and_then(|service| self.replicas.task_of(service));
            let host = locked(&self.beside.0).get(of_service.as_deref().unwrap_or(task)).cloned();
            match host.filter(|host| !host.is_closed()) {
                Some(host) => break host,
                None if began.elapsed() > START_TIME_MAX => return Err(gone()),
                None => tokio::time::sleep(START_TIME_MAX / 50).await,
            }
        };
        let session = self.accept_terminal(&ctx, &payload).await?;
        let (done, result) = oneshot::channel();
        host.send(BesideRequest { ctx, payload, session, done }).await.map_err(|_| gone())?;
        result.await.map_err(|_| gone())?
    }

    /// Runs the commands beside a replica until its program has `ended`, and then stops them.
    pub(crate) async fn host_commands(&self, run: &ReplicaRun<'_>, ended: &CancellationToken) {
        let (sender, mut requests) = mpsc::channel(1);
        {
            let mut hosts = locked(&self.beside.0);
            hosts.retain(|_, host| !host.is_closed());
            hosts.insert(run.ctx.task().to_owned(), sender);
        }

        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                () = ended.cancelled() => break,
                Some(request) = requests.recv() => running.push(self.answer(run, request, ended)),
                Some(()) = running.next() => {}
            }
        }
        drop(requests);
        running.collect().await
    }

    async fn answer(&self, run: &ReplicaRun<'_>, request: BesideRequest, ended: &CancellationToken) {
        let BesideRequest { ctx, payload, session, done } = request;
        let result = self.run_in(run, &ctx, payload, session, ended).await;
        run.inputs.volume.iter().for_each(|volume| volume.forget_processes(&ctx));
        drop(done.send(result));
    }

    async fn run_in(
        &self,
        run: &ReplicaRun<'_>,
        ctx: &TaskContext,
        mut payload: CheckedCommand,
        session: Option<TerminalSession>,
        ended: &CancellationToken,
    ) -> Result<Value, TaskError> {
        let stdin = stdin_feed(ctx, payload.stdin.clone()).await?;
        let kills = SystemKills::now();
        let visit = run.replica.visit();
        let joins = locked(&run.sandbox).clone().filter(|_| visit.is_some());
        let launched = self.launch_beside(run, ctx, &mut payload, session.as_ref(), joins.as_ref()).await;
        let LaunchedCommand { process, bounds, group, routes: _routes, .. } =
            launched.inspect_err(|_| session.iter().for_each(TerminalSession::decline))?;

        let stop = async { _ = ended.run_until_cancelled(ctx.cancelled()).await };
        let supervised = |process| supervise((ctx, stop), process, stdin, payload.timeout, bounds, None);
        let end = terminal::attend(ctx, session, process, supervised).await;
        if let Some(group) = group {
            group.remove().await;
        }
        let is_killed = end.as_ref().is_ok_and(|end| end.exit.signal().is_some());
        if ended.is_cancelled() || (is_killed && run.ctx.is_cancelled()) {
            return Err(TaskError::task("the command was stopped, because the replica of its service has ended"));
        }
        self.conclude(ctx, payload, Arc::clone(&run.inputs), end, false, kills).await
    }

    /// Adds the settings of the replica to the payload, and starts the command.
    async fn launch_beside(
        &self,
        run: &ReplicaRun<'_>,
        ctx: &TaskContext,
        payload: &mut CheckedCommand,
        session: Option<&TerminalSession>,
        joins: Option<&SandboxEntrance>,
    ) -> Result<LaunchedCommand, TaskError> {
        if let Some(secret) =
            run.payload.secrets.iter().find(|it| payload.secrets.iter().all(|own| own.name != it.name))
        {
            return Err(refused(&format!("the command could read the secret {}, and so must name it", secret.name)));
        }
        payload.env.splice(..0, run.payload.env.iter().cloned());
        payload.cwd.clone_from(&run.payload.cwd);
        payload.folder.clone_from(&run.payload.folder);
        payload.software.clone_from(&run.payload.software);
        payload.services.clone_from(&run.payload.services);

        let site = LaunchSite {
            beside: Some(run.ctx),
            own_service: run.service.as_ref(),
            joins,
            ..LaunchSite::new(&run.inputs, run.given)
        };
        self.launch(ctx, payload, site, session.map_or(ProgramAccess::Pipes, ProgramAccess::Terminal), |_| {}).await
    }
}
