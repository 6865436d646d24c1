//! Starts the node for `setup`: as a service if that is wanted and possible, or else in the background.

use super::say;
use super::undo::SetupRecord;
use crate::args::{InstallArgs, UnitScope};
use crate::command::shared::local_node::{boot_unit, node_control};
use crate::error::CliError;
use crate::last_run::LastRun;
use crate::session::{NodePaths, NodeSession};
use rc_node_autostart::host::{AutostartHost, run};
use rc_scheduler::shell_word;
use std::path::Path;

pub(super) async fn start(paths: &NodePaths, host: &AutostartHost, state: &mut SetupRecord) -> Result<(), CliError> {
    let program =
        rc_node_base::system::own_program::path().map_err(|error| CliError::file("find", "this program", &error))?;
    let at_boot = state.starts_at_boot == Some(true);
    match boot_unit::serving(paths) {
        Some(unit) if at_boot => {
            if unit.answering().await.is_none() {
                boot_unit::restart(paths, host, UnitScope::default()).await?;
            }
            boot_unit::report_boot(&unit);
        }
        Some(_) => drop(boot_unit::remove(host, UnitScope::default(), false).await?),
        None if at_boot => install(paths, host, state, &program).await?,
        None => {}
    }

    if NodeSession::if_running(paths).await?.is_none() {
        node_control::in_background(paths, &LastRun::default()).await?;
    }
    Ok(())
}

async fn install(
    paths: &NodePaths,
    host: &AutostartHost,
    state: &mut SetupRecord,
    program: &Path,
) -> Result<(), CliError> {
    let start = paths.start().replacen("rc-node", &shell_word(&program.to_string_lossy()), 1);
    let by_cron = || match cfg!(windows) {
        true => format!("{} service install (as an administrator)", paths.start()),
        false => format!("(crontab -l; echo {}) | crontab -", shell_word(&format!("@reboot {start}"))),
    };
    if boot_unit::installed(host, UnitScope::default()).is_ok() {
        say(&format!(
            "the node does not start at boot, because the service runs another one; to change that, run: {}",
            by_cron()
        ));
        return Ok(());
    }

    // Many systems let users have their services started at boot. Elsewhere, the notice gives the line with sudo.
    let lingers = run(&["loginctl", "show-user", "--property=Linger", "--value", &host.uid.to_string()]);
    if host.uid != 0 && lingers.as_deref() != Ok("yes") && set_linger(host, "enable-linger") {
        state.has_enabled_linger = true;
        state.save(paths)?;
    }

    match boot_unit::write_and_start(paths, host, InstallArgs::default()).await {
        Ok((unit, other_node)) => {
            if other_node {
                say("the service takes over after `rc-node stop` has ended the node that runs here now");
            } else {
                unit.wait_for_node(None).await?;
            }
            boot_unit::report_boot(&unit);
        }
        Err(error) => {
            let has_manager = cfg!(target_os = "macos")
                || ["/run/systemd/system", "/run/openrc"].iter().any(|dir| Path::new(dir).exists());
            if cfg!(unix) && !has_manager && host.program("crontab").is_none() {
                say("this device has no service manager, and needs the package cron to start a node at boot");
            }
            let line = if has_manager { format!("sudo {start} service install") } else { by_cron() };
            say(&format!(
                "the node does not start at boot: {} ({})\nto change that, run: {line}",
                error.what, error.why
            ));
        }
    }
    Ok(())
}

/// Whether systemd has accepted this verb of `loginctl`.
pub(super) fn set_linger(host: &AutostartHost, verb: &str) -> bool {
    run(&["loginctl", "--no-ask-password", verb, &host.uid.to_string()]).is_ok()
}
