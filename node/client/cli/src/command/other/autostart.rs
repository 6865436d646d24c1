//! `service`: starts a node at boot with the system's own service manager. One file and that manager's commands do all
//! of it; `rc-node-autostart` says which.

use crate::args::{AutostartArgs, AutostartVerb, InstallArgs, UnitScope};
use crate::command::shared::local_node::boot_unit::{installed, needs, remove, report_boot, restart, write_and_start};
use crate::command::shared::local_node::node_control;
use crate::error::{CliError, ExitKind};
use crate::last_run::LastRun;
use crate::output::{DetailCard, FormatPrinter, OutputStyle, StyledCell};
use crate::session::NodePaths;
use rc_node_autostart::file::UnitFileState;
use rc_node_autostart::host::{AutostartHost, run};
use serde::Serialize;

pub(crate) async fn service(paths: &NodePaths, args: AutostartArgs) -> Result<u8, CliError> {
    let host = AutostartHost::new().ok_or_else(|| CliError::usage("there is no home directory", "set HOME"))?;
    let runs_otherwise = |whose| {
        installed(&host, whose).is_err()
            && LastRun::load(&paths.data_dir).is_some_and(|run| run.log != crate::last_run::LogPlace::Manager)
    };
    match args.verb {
        AutostartVerb::Install(args) => install(paths, &host, *args).await,
        AutostartVerb::Status { whose, output } => {
            let state = state(&host, whose).await?;
            let exit = if state.running { ExitKind::Ok } else { ExitKind::Failed };
            FormatPrinter::stdout(output.output).one(&state)?;
            Ok(exit.code())
        }
        AutostartVerb::Logs { whose, follow, lines } if runs_otherwise(whose) => {
            node_control::print_log(paths, follow, lines)
        }
        AutostartVerb::Restart { whose } if runs_otherwise(whose) => {
            node_control::restart(paths, node_control::RestartTime::Now).await
        }
        AutostartVerb::Logs { whose, follow, lines } => {
            node_control::print_unit_log(&installed(&host, whose)?, follow, lines)
        }
        AutostartVerb::Restart { whose } => restart(paths, &host, whose).await,
        AutostartVerb::Remove { whose, force } => remove(&host, whose, force).await,
    }
}

async fn install(paths: &NodePaths, host: &AutostartHost, args: InstallArgs) -> Result<u8, CliError> {
    let (autostart, other_node) = write_and_start(paths, host, args).await?;
    if other_node {
        let what = "the service is installed, but its node cannot start";
        let why = "another node runs here";
        let hint = "run `rc-node stop`, and the service's node takes its place within 10 seconds";
        return Err(CliError::new(ExitKind::Failed, what, why, hint));
    }
    autostart.wait_for_node(None).await?;
    report_boot(&autostart);
    Ok(ExitKind::Ok.code())
}

/// The state of the unit, as `service status` prints it.
#[derive(Debug, Serialize)]
struct UnitStatus {
    manager: &'static str,
    file: String,
    /// Whether somebody has changed the file since it was installed.
    changed: bool,
    running: bool,
    /// The step that is left to the owner so that it starts at boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    needs: Option<&'static str>,
}

impl DetailCard for UnitStatus {
    fn id(&self) -> String {
        self.file.clone()
    }

    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let changed = if self.changed { " (changed by hand)" } else { "" };
        vec![
            ("manager", StyledCell::new(self.manager)),
            ("file", StyledCell::new(format!("{}{changed}", self.file))),
            ("running", StyledCell::new(if self.running { "yes" } else { "no: see `rc-node service logs`" })),
            ("at boot", StyledCell::new(self.needs.unwrap_or("yes"))),
        ]
    }
}

async fn state(host: &AutostartHost, whose: UnitScope) -> Result<UnitStatus, CliError> {
    let autostart = installed(host, whose)?;
    let unit = &autostart.unit;
    let found = autostart.found;
    let running = match &unit.is_running {
        Some(command) => run(command).is_ok(),
        None => autostart.answering().await.is_some(),
    };
    let file = unit.file.display().to_string();
    let changed = found == UnitFileState::Changed;
    Ok(UnitStatus { manager: unit.manager, file, changed, running, needs: needs(unit) })
}
