//! Runs a command as the replica of a service: starts its program again whenever it ends, and fails the attempt if that
//! happens too often. `rc_node_serve` watches the program's port.

use std::ffi::OsString;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rc_node_base::locks::locked;
use rc_node_base::units::show_duration;
use rc_node_guess::errors::paths::report_of_taken_path;
use rc_node_guess::words::variables::names_port;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::CommandResult;
use rc_node_model::serve::{OPTIONS_VARIABLE, REPLICA_VARIABLE, ServeOptions};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::connect::ConnectedService;
use rc_node_sandbox::{ProgramSpec, SandboxEntrance};
use rc_node_serve::{LocalReplica, ProgramPort, ReplicaHub, ReplicaStop};
use rc_scheduler::service::ReplicaId;
use serde_json::Value;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::supervise::{CommandEnd, CommandEndCause, supervise};
use crate::handlers::command::confinement::connect::fill_placeholder;
use crate::handlers::command::diagnosis::surroundings;
use crate::handlers::command::inputs::data::TaskData;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::{
    CommandHandler, EnvironmentGuard, LaunchSite, LaunchedCommand, ProgramAccess, stdin_feed,
};

/// The pause before the second start; it doubles.
const PAUSE_FIRST: Duration = Duration::from_millis(250);
/// Ends in a row after which another device is tried.
const ENDS_MAX: u32 = 5;
/// An end after a run of this length is the first in its row.
const STEADY_RUN: Duration = Duration::from_secs(60);
/// The pause before the volume hears again that a client is connected.
const USE_PAUSE: Duration = Duration::from_secs(2);
const EMPTY_DIRS_NOTICE: &str = "rc-node: the program could not create a file in the image's directory or home; it starts \
    again in empty ones, which no volume keeps\n";

/// The key of the replica that an attempt runs, if it is one.
pub(crate) fn key_of(ctx: &TaskContext) -> Option<&str> {
    ctx.env().iter().find(|(name, _)| name == REPLICA_VARIABLE).map(|(_, key)| key.as_str())
}

/// The parts of an attempt that last from one start of its program to the next.
pub(crate) struct ReplicaRun<'a> {
    pub(crate) ctx: &'a TaskContext,
    pub(crate) payload: CheckedCommand,
    pub(crate) inputs: Arc<WorkDirSnapshot>,
    pub(crate) given: (&'a TaskData, &'a EnvironmentGuard),
    pub(crate) replica: LocalReplica,
    /// Its service, if that has a port.
    pub(crate) service: Option<ConnectedService>,
    /// The sandbox of its program, while that runs.
    pub(crate) sandbox: Mutex<Option<SandboxEntrance>>,
    options: ServeOptions,
}

impl ReplicaRun<'_> {
    /// Tells the volume when clients use it. Never returns.
    async fn report_uses(&self) -> ! {
        let mut seen = 0;
        while let Some(volume) = &self.inputs.volume {
            seen = self.replica.until_used(seen).await;
            volume.note_use().await;
            tokio::time::sleep(USE_PAUSE).await;
        }
        std::future::pending().await
    }

    fn image_hint(&self) -> Option<&'static str> {
        let stderr = self.payload.software.has_image().then(|| self.ctx.captured().1.text())?;
        surroundings::image_hint(&stderr)
    }

    /// Whether a program that has just failed was written for empty directories: it could not create something in the
    /// image's directory or home.
    fn needs_empty_dirs(&self) -> bool {
        if !self.inputs.are_image_dirs_optional {
            return false;
        }

        let stderr = self.ctx.captured().1.text();
        let Some(report) = report_of_taken_path(&stderr) else { return false };
        let words = report.split([' ', '\'', '"', '‘', '’']);
        // A word with a colon names the program.
        let mut absolute = words.filter(|word| word.starts_with('/') && !word.ends_with(':')).peekable();
        let is_in_home =
            |path: &str| self.inputs.image_home.as_ref().is_some_and(|home| Path::new(path).starts_with(home));
        absolute.peek().is_none() || absolute.any(is_in_home)
    }

    fn report_stop(&self, end: &CommandEnd) {
        self.replica.note_stop(end.killed_after);
        if let Some(time) = end.killed_after.map(show_duration) {
            tracing::warn!(task = self.ctx.task(), time, "killed a service that did not end in time");
            let notice =
                format!("rc-node: the program had not ended {time} after SIGTERM, and was killed (--stop-timeout)\n");
            self.ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
    }
}

impl CommandHandler {
    /// Lists the replicas of services in this hub.
    #[must_use]
    pub fn with_replicas(mut self, hub: ReplicaHub) -> Self {
        self.replicas = hub;
        self
    }

    /// Ends only with an error.
    pub(crate) async fn run_replica(
        &self,
        (ctx, key): (&TaskContext, &str),
        mut payload: CheckedCommand,
        inputs: WorkDirSnapshot,
        given: (&TaskData, &EnvironmentGuard),
    ) -> Result<Value, TaskError> {
        let options = ServeOptions::of_variables(&payload.env);
        payload.env.retain(|(name, _)| name != OPTIONS_VARIABLE);
        let entry = ReplicaId::parse(key).zip(options.port).map(|(id, port)| format!("{}:{port}", id.service));
        let service = entry.and_then(|entry| ConnectedService::parse(&entry).ok());
        let replica = self.replicas.register(key, ctx.task(), options.clone());
        let run = ReplicaRun {
            ctx,
            payload,
            inputs: Arc::new(inputs),
            given,
            replica,
            service,
            sandbox: Mutex::default(),
            options,
        };

        let ended = CancellationToken::new();
        let program = async {
            let _ended = ended.clone().drop_guard();
            self.keep_running(&run).await
        };
        tokio::select! {
            (result, ()) = async { tokio::join!(program, self.host_commands(&run, &ended)) } => result,
            never = run.report_uses() => never,
            never = super::unsaved::watch(ctx, &run.inputs, &run.replica) => never,
        }
    }

    async fn keep_running(&self, run: &ReplicaRun<'_>) -> Result<Value, TaskError> {
        let ctx = run.ctx;
        let mut ends = 0;
        let mut has_ended = false;
        while !ctx.is_cancelled() {
            let begun = Instant::now();
            let (end, stop) = self.run_once(run).await?;
            run.report_stop(&end);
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
                _ if let Some(hint) = run.image_hint() => format!("exited with code {} ({hint})", end.exit.code()),
                _ => format!("exited with code {}", end.exit.code()),
            };

            // The task's own directories get one trial, after the first end.
            let is_steady = begun.elapsed() >= STEADY_RUN;
            let is_first_end = !std::mem::replace(&mut has_ended, true);
            if is_first_end && !is_steady && end.exit.code() != 0 && run.needs_empty_dirs() {
                run.inputs.skips_image_dirs.store(true, Ordering::Relaxed);
                ctx.output(OutputStream::Stderr, EMPTY_DIRS_NOTICE.as_bytes());
                continue;
            } else if !is_steady {
                run.inputs.skips_image_dirs.store(false, Ordering::Relaxed);
            }

            run.replica.restarts(begun.elapsed(), &how);
            ends = if is_steady { 1 } else { ends + 1 };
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
        let ReplicaRun { ctx, payload, inputs, given, replica, service, sandbox, options } = run;
        self.name_absent_disks(ctx, payload, &[]);

        let declared = service.as_ref().and_then(|service| service.port);
        let has_own_network = ctx.limits().sandbox.allow_network != Some(true);
        let port = declared.map(|port| if has_own_network { Ok(port) } else { ProgramPort::free_number() }).transpose();
        let port =
            port.map_err(|error| TaskError::new(ErrorClass::ResourceExhausted, format!("no free port: {error}")))?;
        let access = match port {
            Some(_) if has_own_network => ProgramAccess::Sockets,
            port => port.map_or(ProgramAccess::Pipes, ProgramAccess::DevicePort),
        };
        let adjust = |program: &mut ProgramSpec| port.into_iter().for_each(|port| name_port(program, port));
        let stdin = stdin_feed(ctx, payload.stdin.clone()).await?;
        let of_device = if !has_own_network && cfg!(target_os = "linux") { declared } else { None };
        if of_device.is_some() {
            let words = payload.argv.iter().chain(payload.env.iter().map(|(_, value)| value));
            replica.free_declared_port(names_port(words)).await;
        }
        let site = LaunchSite {
            own_service: service.as_ref(),
            is_published: options.publish,
            ..LaunchSite::new(inputs, *given)
        };
        let launched = self.launch(ctx, payload, site, access, adjust).await?;
        let LaunchedCommand { process, mut bounds, group, sockets, routes: _routes } = launched;
        bounds.stop_time = options.stop_timeout();
        #[cfg(target_os = "linux")]
        locked(sandbox).clone_from(&process.entrance());

        let mut port = port.map(|number| ProgramPort::new(number, sockets));
        let mut stop = None;
        if let Some(port) = &mut port
            && payload.software.has_image()
        {
            port.separate_strangers();
        }
        if let Some((port, declared)) = port.as_mut().zip(of_device) {
            let processes = process.processes();
            port.accept_declared(declared, move |number| processes.listens_on(number));
        }
        let sample_usage = process.usage_sampler();
        let attended = async {
            tokio::select! {
                why = replica.attend(ctx, port) => stop = Some(why),
                never = replica.measure_cpu(move || Some(sample_usage()?.cpu_micros)) => never,
            }
        };
        let end = supervise((ctx, attended), process, stdin, None, bounds, None).await;
        *locked(sandbox) = None;
        if let Some(group) = group {
            group.remove().await;
        }
        Ok((end?, stop))
    }
}

/// Tells a program its port: in `PORT`, unless the task sets that, and wherever its arguments and variables ask for it.
pub(crate) fn name_port(program: &mut ProgramSpec, port: u16) {
    fill_placeholder(program, "port", &port.to_string());
    program.env.insert(0, (OsString::from("PORT"), port.to_string().into()));
}
