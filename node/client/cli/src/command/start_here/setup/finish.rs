//! Offers what a package of rc-node brings and the bare program lacks: micromamba, and the AppArmor profile.

use super::questions::SetupQuestions;
use super::{apparmor, packages, say};
use crate::command::shared::local_node::installation::{
    APPARMOR_STEP, InstallationState, MICROMAMBA_STEP, apparmor_advice, package_sources,
};
use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::command::shared::local_node::{node_control, permissions};
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_autostart::host::AutostartHost;
use rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION;
use rc_node_software::PinnedMicromamba;
use std::collections::BTreeSet;

/// The node looks there, whatever its `PATH`.
const MICROMAMBA_IN_HOME: &str = ".local/bin/micromamba";

/// The steps within a whole `setup`, which goes on if one fails. Without a user to ask, they are only named.
pub(super) async fn offer(
    paths: &NodePaths,
    host: &AutostartHost,
    questions: SetupQuestions,
    allowed: &BTreeSet<String>,
) -> Result<(), CliError> {
    let state = InstallationState::find(paths).await?;

    if allowed.contains("software") && !state.has_downloader {
        say(MICROMAMBA_STEP);
        if !(questions.asks && state.has_packages && wants_micromamba(questions)?) {
            say(&state.micromamba_advice(paths));
        } else if let Err(error) = fetch_micromamba(paths, host).await {
            error.print();
        }
    }

    if allowed.contains("command") && state.lacks_apparmor_profile() {
        say(APPARMOR_STEP);
        if !(questions.asks && wants_profile(host, questions)?) {
            say(&apparmor_advice(paths));
        } else if let Err(error) = add_profile(paths, host).await {
            error.print();
        }
    }
    Ok(())
}

/// `setup --finish`: takes all steps, and fails if one has failed.
pub(super) async fn finish(paths: &NodePaths, host: &AutostartHost, questions: SetupQuestions) -> Result<u8, CliError> {
    let state = InstallationState::find(paths).await?;
    let mut outcomes = Vec::new();
    if state.has_packages && !state.has_micromamba && wants_micromamba(questions)? {
        outcomes.push(fetch_micromamba(paths, host).await.inspect_err(CliError::print));
    }
    if state.lacks_apparmor_profile() && wants_profile(host, questions)? {
        outcomes.push(add_profile(paths, host).await.inspect_err(CliError::print));
    }

    let allowed = permissions::saved(paths, &StoredSettings::find(paths)?)?.allow;
    if allowed.contains("software") && !allowed.contains(SYSTEM_PACKAGES_PERMISSION) {
        packages::offer(paths, host, [questions; 2], true).await?;
    }

    if outcomes.iter().any(Result::is_err) {
        return Ok(ExitKind::Failed.code());
    }
    say("there are no further steps");
    Ok(ExitKind::Ok.code())
}

fn wants_micromamba(questions: SetupQuestions) -> Result<bool, CliError> {
    questions.confirm("Download micromamba (8 MB) from conda-forge into ~/.local/bin?", true)
}

fn wants_profile(host: &AutostartHost, questions: SetupQuestions) -> Result<bool, CliError> {
    questions.confirm(&format!("Add the AppArmor profile {} with sudo?", apparmor::profile_path(host)), true)
}

async fn fetch_micromamba(paths: &NodePaths, host: &AutostartHost) -> Result<(), CliError> {
    let failed = |why: String| {
        CliError::new(ExitKind::Failed, "cannot install micromamba", why, format!("{} setup --finish", paths.start()))
    };
    let package = PinnedMicromamba::for_this_device().ok_or_else(|| failed("this system has none".to_owned()))?;
    let path = host.home.join(MICROMAMBA_IN_HOME);

    if !path.exists() {
        say("downloading micromamba");
        package.install(&package_sources(paths)?, &path).map_err(|error| failed(error.to_string()))?;
        say(&format!("checked its SHA-256 sum, and installed {}", path.display()));
    }

    if !InstallationState::find(paths).await?.has_micromamba {
        let path = rc_scheduler::shell_word(&path.to_string_lossy());
        let hint = format!("{} config set micromamba {path}", paths.start());
        return Err(CliError::new(ExitKind::Failed, "the node looks for micromamba in another place", "", hint));
    }
    Ok(())
}

async fn add_profile(paths: &NodePaths, host: &AutostartHost) -> Result<(), CliError> {
    apparmor::add_profile(host)?;
    say(&format!("added {}", apparmor::profile_path(host)));

    // A node tests its sandbox only once. The profile applies to the processes that it starts from now on.
    if NodeSession::if_running(paths).await?.is_some() {
        node_control::restart(paths, node_control::RestartTime::AfterDrain).await?;
    }
    if InstallationState::find(paths).await?.is_below_level_2 {
        let hint = format!("{} status", paths.start());
        return Err(CliError::new(ExitKind::Failed, "the sandbox is still below level 2", "", hint));
    }
    say("the sandbox has level 2 now");
    Ok(())
}
