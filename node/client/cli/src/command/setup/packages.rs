//! Lets a device for which conda has no packages, such as a phone, take part in jobs with `--with`.

use super::questions::SetupQuestions;
use super::say;
use crate::command::permissions::PermissionChange;
use crate::error::CliError;
use crate::session::{NodePaths, NodeSession};
use rc_node_autostart::host::AutostartHost;
use rc_node_base::package_manager::{PackageManager, SYSTEM_PACKAGES_PERMISSION};
use rc_node_model::routes::{CLUSTER, SOFTWARE};

/// The packages that the cookbook uses most, each with one of its programs.
const USUAL: [(&str, &str); 3] = [("python", "python3"), ("ffmpeg", "ffmpeg"), ("imagemagick", "mogrify")];

/// Lets tasks use the system's packages if the `details` or the default say so, and offers to install the usual ones.
pub(super) async fn offer(
    paths: &NodePaths,
    session: &mut NodeSession,
    host: &AutostartHost,
    [details, questions]: [SetupQuestions; 2],
    default: bool,
) -> Result<(), CliError> {
    let me = session.client.call(CLUSTER.call()).await?.id;
    let devices = session.client.call(SOFTWARE.call()).await.unwrap_or_default().devices;
    if cfg!(windows) || !devices.iter().any(|device| device.device_id == me && !device.has_packages) {
        return Ok(());
    }

    let mut change = PermissionChange::default();
    if details.confirm("rc-node cannot download programs for this system. May it use the installed ones?", default)? {
        install_usual(host, questions)?;
        say(&format!("also allowed: {SYSTEM_PACKAGES_PERMISSION}"));
        change.added.allow.insert(SYSTEM_PACKAGES_PERMISSION.to_owned());
    } else {
        say(&format!(
            "most jobs with --with leave this device out until you run: rc-node allow {SYSTEM_PACKAGES_PERMISSION}"
        ));
        change.removed.allow.insert(SYSTEM_PACKAGES_PERMISSION.to_owned());
    }
    change.apply(paths).await.map(drop)
}

fn install_usual(host: &AutostartHost, questions: SetupQuestions) -> Result<(), CliError> {
    let missing =
        Vec::from_iter(USUAL.iter().filter(|(_, program)| host.program(program).is_none()).map(|(name, _)| *name));
    let Some(manager) = PackageManager::detect().filter(|_| !missing.is_empty()) else { return Ok(()) };
    let line = manager.install_line(&missing);
    let line = if host.uid == 0 { line.trim_start_matches("sudo ") } else { &line };

    let is_wanted = questions.asks && questions.confirm(&format!("Run `{line}`, for the usual jobs?"), true)?;
    if !is_wanted || !std::process::Command::new("sh").args(["-c", line]).status().is_ok_and(|end| end.success()) {
        say(&format!("for the usual jobs, run: {line}"));
    }
    Ok(())
}
