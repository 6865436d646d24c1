//! Records how the first `setup` has found the device, and restores that for `setup --undo`.

use super::questions::SetupQuestions;
use super::{has_members, say, start};
use crate::args::{LeaveArgs, UnitScope};
use crate::command::shared::local_node::permissions::{self, PermissionChange};
use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::command::shared::local_node::{boot_unit, renaming, shutdown};
use crate::command::shared::membership::departure;
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_autostart::host::AutostartHost;
use rc_node_device::identity::{make_dir, write_private};
use rc_node_model::routes::{END_INVITATION, NEARBY};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const FILE: &str = "setup.json";

/// The device before the first setup, and what else a later one has to know.
#[derive(Serialize, Deserialize)]
pub(super) struct SetupRecord {
    name: String,
    allow: BTreeSet<String>,
    had_members: bool,
    had_service: bool,
    pub(super) has_enabled_linger: bool,
    /// The last answer; `None` until a setup has got that far.
    pub(super) starts_at_boot: Option<bool>,
}

impl SetupRecord {
    fn load(paths: &NodePaths) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(paths.data_dir.join(FILE)).ok()?).ok()
    }

    pub(super) async fn load_or_record(paths: &NodePaths) -> Result<Self, CliError> {
        if let Some(state) = Self::load(paths) {
            return Ok(state);
        }
        let state = Self {
            name: renaming::rename(paths, None).await?.name,
            allow: permissions::saved(paths, &StoredSettings::find(paths)?)?.allow,
            had_members: has_members(paths).await?,
            had_service: boot_unit::serving(paths).is_some(),
            has_enabled_linger: false,
            starts_at_boot: None,
        };
        state.save(paths).map(|()| state)
    }

    pub(super) fn save(&self, paths: &NodePaths) -> Result<(), CliError> {
        let file = paths.data_dir.join(FILE);
        let saved = make_dir(&paths.data_dir).and_then(|()| write_private(&file, &serde_json::to_vec(self)?));
        saved.map_err(|error| CliError::file("write", file.display(), &error))
    }
}

pub(super) async fn undo(
    paths: &NodePaths,
    host: &AutostartHost,
    questions: SetupQuestions,
    force: bool,
) -> Result<u8, CliError> {
    let Some(before) = SetupRecord::load(paths) else {
        say("there is no setup to undo on this device");
        return Ok(ExitKind::Ok.code());
    };

    // Leaving comes first, because it refuses if something would be lost. A device that is alone keeps its data.
    let mut is_member = has_members(paths).await?;
    if let Some(mut node) = NodeSession::if_running(paths).await? {
        node.client.call(END_INVITATION.call()).await?;
        is_member |= node.client.call(NEARBY.call()).await?.expects_members;
    }
    if is_member && !before.had_members && questions.confirm("Leave the cluster?", true)? {
        departure::leave(paths, LeaveArgs { force }).await?;
    }

    if !before.had_service {
        stop_node(paths, host).await?;
    }
    if before.has_enabled_linger {
        start::set_linger(host, "disable-linger");
    }

    let mut change = PermissionChange::default();
    change.removed.allow = permissions::saved(paths, &StoredSettings::find(paths)?)?.allow;
    change.added.allow = before.allow;
    change.apply(paths).await?;
    if renaming::rename(paths, None).await?.name != before.name {
        renaming::rename(paths, Some(before.name)).await?;
    }

    std::fs::remove_file(paths.data_dir.join(FILE)).map_err(|error| CliError::file("remove", FILE, &error))?;
    say(&format!("the setup is undone; the program and {} stay", paths.data_dir.display()));
    Ok(ExitKind::Ok.code())
}

async fn stop_node(paths: &NodePaths, host: &AutostartHost) -> Result<(), CliError> {
    if boot_unit::serving(paths).is_some() {
        boot_unit::remove(host, UnitScope::default(), false).await?;
    }
    shutdown::shut_down(&paths.socket).await
}
