//! Starts the program of a command in its sandbox.

use std::io::ErrorKind;
use std::time::Duration;

use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::connect::ConnectedService;
use rc_node_sandbox::{
    LaunchError, MemoryKills, PortDetours, ProgramChannels, ProgramSpec, SandboxEntrance, SandboxTier,
    SandboxedProcess, SocketSource, TaskCgroup,
};
use rc_node_serve::ClientOrigin;
use rc_node_workdirs::RoomUser;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::connect::ServiceRoutes;
use super::granted_paths::CommandPaths;
use super::software;
use crate::handlers::command::diagnosis::launch_error::{group_failed, not_started};
use crate::handlers::command::diagnosis::memory::SystemKills;
use crate::handlers::command::inputs::data::TaskData;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::supervision::late_group::LateGroupPlan;
use crate::handlers::command::supervision::replica;
use crate::handlers::command::supervision::watch::UsageLimits;
use crate::handlers::command::{AGENTS_DIR, CommandHandler, EnvironmentGuard, TerminalSession, system};

/// The way in which the node reaches a program.
#[derive(Clone, Copy)]
pub(crate) enum ProgramAccess<'a> {
    Pipes,
    Terminal(&'a TerminalSession),
    /// Its pipes, and sockets in its own network.
    Sockets,
    /// Its pipes, and this free port of the device.
    DevicePort(u16),
}

/// The files and the software with which a program starts.
#[derive(Clone, Copy)]
pub(crate) struct LaunchSite<'a> {
    pub(crate) inputs: &'a WorkDirSnapshot,
    pub(crate) given: (&'a TaskData, &'a EnvironmentGuard),
    /// The replica whose permissions it has.
    pub(crate) beside: Option<&'a TaskContext>,
    /// The service of that replica, or of the one that starts, if it has a port.
    pub(crate) own_service: Option<&'a ConnectedService>,
    /// The sandbox in which it runs instead of a new one.
    pub(crate) joins: Option<&'a SandboxEntrance>,
    /// It is the program of a published service, and may pass on the connections of strangers as a proxy.
    pub(crate) is_published: bool,
}

impl<'a> LaunchSite<'a> {
    pub(crate) const fn new(inputs: &'a WorkDirSnapshot, given: (&'a TaskData, &'a EnvironmentGuard)) -> Self {
        Self { inputs, given, beside: None, own_service: None, joins: None, is_published: false }
    }
}

/// A command whose process has started.
pub(crate) struct LaunchedCommand {
    pub(crate) process: SandboxedProcess,
    pub(crate) bounds: UsageLimits,
    pub(crate) group: Option<TaskCgroup>,
    /// Makes sockets in its network, if it has asked for that.
    pub(crate) sockets: Option<SocketSource>,
    /// Its services can be reached until this is dropped.
    pub(crate) routes: Option<DropGuard>,
}

impl CommandHandler {
    /// Starts the program in its sandbox. `adjust` has the last word on how.
    pub(crate) async fn launch(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        LaunchSite { inputs, given: (data, environment), beside, own_service, joins, is_published }: LaunchSite<'_>,
        access: ProgramAccess<'_>,
        adjust: impl FnOnce(&mut ProgramSpec),
    ) -> Result<LaunchedCommand, TaskError> {
        let dirs = &inputs.dirs;
        let mut seen = self.dirs_seen(dirs);
        seen.home = inputs.kept_home.clone().or_else(|| inputs.home_in_image()).unwrap_or(seen.home);
        #[cfg(target_os = "linux")]
        if let Some(view) = &inputs.view {
            view.home().clone_into(&mut seen.home);
        }
        let terminal = if let ProgramAccess::Terminal(it) = access
            && !payload.has_pipes
        {
            Some(it)
        } else {
            None
        };
        let permitted = beside.unwrap_or(ctx);
        let CommandPaths { granted: mut chosen, absent_disks } = self.command_paths(permitted, payload)?;
        let mut hold = self.hold(permitted, dirs, chosen.clone())?;
        if payload.software.view().is_some() {
            // The result must not depend on the device.
            hold.read.retain(|path| chosen.contains(path));
        }
        let places = self.places(permitted, &chosen, inputs, data).inspect_err(|_| ctx.set_device_fault(None))?;
        let granted_dirs = self.granted_as_seen(&chosen, &places);
        let has_own_network = !hold.network && self.shelter.tier() == SandboxTier::Namespaces;
        let own_route = beside.and(own_service);
        let mut routes =
            ServiceRoutes::open(ctx, &self.replicas, (&payload.services, own_route), has_own_network).await?;

        chosen.retain(|path| self.grants.paths.iter().any(|own| path != own && path.starts_with(own)));
        hold.read.extend(data.granted().chain(environment.granted()));
        hold.write.extend(payload.agent.as_ref().map(|_| self.work_root.join(AGENTS_DIR)));
        if let Some(volume) = &inputs.volume {
            hold.write.push(volume.granted());
            volume.pause_snapshots(ctx).await;
        }
        let group = self.group(ctx, inputs.is_reused || payload.checkpoint.is_some())?;
        if let Some(group) = &group {
            hold.groups = group.procs_fds().map_err(group_failed)?;
        }
        let grouped = group.as_ref().is_some_and(TaskCgroup::limits_memory);
        let mut program = self.program(ctx, payload, &seen, grouped);
        #[cfg(target_os = "linux")]
        if let Some(view) = &inputs.view {
            view.add_variables(&mut program, payload.env.len());
            view.call_function(&mut program);
        }
        // Before the payload's variables, which override all others.
        let at = program.env.len() - payload.env.len();
        let alias = inputs.alias.as_ref().filter(|_| program.cwd.is_relative());
        let start = inputs.start_in_image().or_else(|| alias?.seen(&program.cwd));
        #[cfg(target_os = "linux")]
        let start = inputs
            .side_mounts
            .as_ref()
            .and_then(|mounts| mounts.start_at_home(&seen.work.join(&program.cwd)))
            .or(start);
        if let Some(cwd) = start {
            program.env.insert(at, ("PWD".into(), cwd.clone().into()));
            program.cwd = cwd;
        }
        program.env.splice(at..at, environment.variables(&self.path, &seen.home));
        #[cfg(unix)]
        if let Some((first, rest)) = environment.launcher(&seen.work).split_first() {
            let own = std::mem::replace(&mut program.program, first.clone());
            program.args.splice(..0, rest.iter().cloned().chain([own]));
        }
        inputs.placeholders.iter().for_each(|it| it.add_to(&mut program, &mut hold, &self.shelter, &seen));
        inputs.witnesses.iter().for_each(|it| it.add_to(&mut program, &mut hold, &self.shelter, &seen));
        self.grant_hardware(ctx, &mut hold, &mut program);
        program.env.splice(..0, terminal.map(|terminal| ("TERM".into(), terminal.term().into())));
        adjust(&mut program);
        own_route.and(routes.first_port()).into_iter().for_each(|port| replica::name_port(&mut program, port));
        routes.name_addresses(&mut program);

        let lock = match &inputs.volume {
            #[cfg(unix)]
            Some(volume) if beside.is_none() => volume.exclude_others(&mut program).await?,
            _ => None,
        };

        if joins.is_some() && has_own_network {
            // The replica serves the same addresses.
            routes = ServiceRoutes::default();
        }
        let real_port =
            if let ProgramAccess::DevicePort(port) = access { Some(port) } else { own_route.and(routes.first_port()) };
        let detours = Some(routes.detours(own_service.and_then(|own| own.port).zip(real_port))).filter(|wanted| {
            let is_needed = hold.network && *wanted != PortDetours::default();
            is_needed && self.shelter.tier() == SandboxTier::Namespaces && PortDetours::are_possible()
        });
        let hosts = if has_own_network || detours.is_some() { routes.hosts(own_service) } else { Vec::new() };
        let listeners = routes.listeners();
        let sockets = matches!(access, ProgramAccess::Sockets) || !listeners.is_empty();
        let is_replica = replica::key_of(ctx).is_some();
        let kills_before = SystemKills::now();
        let late_group =
            if group.is_none() && !is_replica { LateGroupPlan::new(&self.shelter, kills_before) } else { None };
        let mounts = inputs.data_mounts.clone();
        let writes_proc = self.gpu(ctx).is_some_and(|gpu| gpu.maker == "nvidia");
        let system =
            match environment.system() {
                #[cfg(unix)]
                Some(root) if inputs.image.is_some() => {
                    let owner = if joins.is_some() { permitted } else { ctx };
                    let root = crate::handlers::command::inputs::image::with_changes(owner, inputs, root);
                    Some(root.map_err(|error| {
                        not_started(ctx, LaunchError::Hold(error.to_string()), &payload.software, "")
                    })?)
                }
                other => other,
            };
        let channels = ProgramChannels {
            terminal: terminal.map(TerminalSession::size),
            sockets,
            listeners,
            hosts,
            detours: detours.unwrap_or_default(),
            joins: joins.cloned(),
            is_spared: is_replica,
            writes_proc,
            is_nested: dirs.is_nested(),
            mounts,
            alias: inputs.mounted_alias(),
            links: inputs.detours(),
            places,
            chosen,
            guards: self.guard_mount_points(permitted, absent_disks),
            lock,
            system,
            ..ProgramChannels::default()
        };
        #[cfg(target_os = "linux")]
        let channels = inputs.side_mounts.iter().fold(channels, |channels, mounts| mounts.add_to(channels));
        let ending = CancellationToken::new();
        #[cfg(target_os = "linux")]
        let channels = inputs
            .with_view(ctx, channels, &hold, &ending)
            .map_err(|error| not_started(ctx, LaunchError::Hold(error.to_string()), &payload.software, ""))?;
        let mut process =
            self.shelter.launch_with_channels(program.clone(), &hold, inputs.umask, channels.clone()).await;
        if matches!(&process, Err(LaunchError::Spawn { source, .. }) if system::is_bare_script(source))
            && let Some(program) = software::through_shell(program)
        {
            process = self.shelter.launch_with_channels(program, &hold, inputs.umask, channels).await;
        }
        if matches!(&process, Err(LaunchError::Spawn { source, .. }) if source.kind() == ErrorKind::ArgumentListTooLong)
        {
            ctx.set_device_fault(None);
        }
        let mut process =
            process.map_err(|error| not_started(ctx, error, &payload.software, &self.software_remark(ctx, payload)))?;
        #[cfg(unix)]
        if let Some(image) = inputs.image.as_ref()
            && is_replica
        {
            process.stop_signal = image.settings.stop_signal();
        }
        let sockets = process.take_sockets();
        let is_stranger = is_published || ctx.settings().scope.guest.is_some();
        let origin = if is_stranger { ClientOrigin::Stranger } else { ClientOrigin::Member };
        let routes = routes.serve(sockets.as_ref(), origin).await?;
        ctx.set_device_fault(None);
        drop(hold);
        let own_kills = group.as_ref().map(TaskCgroup::memory_kills).unwrap_or_default();
        let bounds = UsageLimits {
            placeholders: inputs.placeholders.clone(),
            #[cfg(target_os = "linux")]
            rerun_alarm: inputs.side_mounts.as_ref().and_then(|mounts| mounts.rerun_alarm()),
            #[cfg(not(target_os = "linux"))]
            rerun_alarm: None,
            ending,
            memory_bytes: ctx.limits().memory_bytes_max,
            disk_bytes: ctx.limits().disk_bytes_max.saturating_add(inputs.data_usage.bytes),
            files_given: (inputs.files.len() + inputs.directories.len()) as u64 + inputs.data_usage.files,
            bytes_given: inputs.bytes.saturating_add(inputs.data_usage.bytes),
            sandbox_processes: (self.shelter.tier() == SandboxTier::Namespaces).into(),
            work: dirs.top.clone(),
            granted_dirs,
            volume: inputs.volume.clone(),
            kept: self.kept.clone(),
            room_user: if ctx.settings().scope.is_own_job { RoomUser::OwnJob } else { RoomUser::Other },
            may_rest: is_replica,
            stop_time: Duration::ZERO,
            memory_kills: if grouped { own_kills.clone() } else { MemoryKills::default() },
            own_kills,
            kills_before,
            late_group,
        };
        Ok(LaunchedCommand { process, bounds, group, sockets, routes })
    }
}
