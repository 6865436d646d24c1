//! Lets a device take part in jobs with `--with` whose packages it cannot install: conda has none for a phone, and those
//! of Debian need sandbox level 2.

use super::questions::SetupQuestions;
use super::say;
use crate::command::shared::local_node::installation::InstallationState;
use crate::command::shared::local_node::permissions::PermissionChange;
use crate::error::CliError;
use crate::session::NodePaths;
use rc_node_autostart::host::AutostartHost;
use rc_node_packages::package_manager::{PackageManager, SYSTEM_PACKAGES_PERMISSION};

/// The packages that the cookbook uses most, each with one of its programs.
const USUAL: [(&str, &str); 3] = [("python", "python3"), ("ffmpeg", "ffmpeg"), ("imagemagick", "mogrify")];

/// Lets tasks use the system's packages if the `details` or the default say so, and offers to install the usual ones.
pub(super) async fn offer(
    paths: &NodePaths,
    host: &AutostartHost,
    [details, questions]: [SetupQuestions; 2],
    default: bool,
) -> Result<(), CliError> {
    let state = InstallationState::find(paths).await?;
    if !state.needs_system_packages() {
        return Ok(());
    }

    let question = if state.has_packages {
        "apt: cannot install below sandbox level 2. May it use installed packages?"
    } else {
        "rc-node cannot download programs for this system. May it use the installed ones?"
    };
    let mut change = PermissionChange::default();
    if details.confirm(question, default)? {
        if !state.has_packages {
            install_usual(host, questions)?;
        }
        say(&format!("also allowed: {SYSTEM_PACKAGES_PERMISSION}"));
        change.added.allow.insert(SYSTEM_PACKAGES_PERMISSION.to_owned());
    } else {
        say(&state.system_packages_advice(paths));
        change.removed.allow.insert(SYSTEM_PACKAGES_PERMISSION.to_owned());
    }
    change.apply(paths).await.map(drop)
}

fn install_usual(host: &AutostartHost, questions: SetupQuestions) -> Result<(), CliError> {
    let missing =
        Vec::from_iter(USUAL.iter().filter(|(_, program)| host.program(program).is_none()).map(|(name, _)| *name));
    let Some(manager) = PackageManager::detect() else { return Ok(()) };
    if missing.is_empty() {
        return Ok(());
    }
    let line = manager.install_line(&missing);
    let line = if host.uid == 0 { line.trim_start_matches("sudo ") } else { &line };

    let is_wanted = questions.asks && questions.confirm(&format!("Run `{line}`, for the usual jobs?"), true)?;
    if !is_wanted || !std::process::Command::new("sh").args(["-c", line]).status().is_ok_and(|end| end.success()) {
        say(&format!("for the usual jobs, run: {line}"));
    }
    Ok(())
}
