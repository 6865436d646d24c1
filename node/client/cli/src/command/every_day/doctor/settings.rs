//! Finds the settings that would stop the next start, and those that the last start has refused.

use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::command::shared::local_node::unusable_settings::{self, UnusableSetting};
use crate::last_run::LastRun;
use crate::session::NodePaths;
use rc_node_doctor::DoctorFinding;
use rc_node_model::api::ClusterView;

const CHECK: &str = "settings";

pub(super) fn check(paths: &NodePaths, running: Option<&ClusterView>) -> Vec<DoctorFinding> {
    let last = LastRun::load(&paths.data_dir).unwrap_or_default();
    let Some(path) = last.config().or_else(|| Some(StoredSettings::find(paths).ok()?.path)) else { return Vec::new() };

    let mut found = match unusable_settings::find(paths, &path, running) {
        Ok(unusable) => unusable.into_iter().map(|setting| describe(paths, setting)).collect(),
        Err(error) => {
            let cause = format!("the next start of the node would fail: {}", error.in_one_line());
            vec![DoctorFinding::problem(CHECK, cause, error.hint)]
        }
    };

    let is_unexplained = found.is_empty() && last.taken_back.is_empty();
    if let Some(why) = last.refusal
        && running.is_some()
        && is_unexplained
    {
        let advice = format!("correct {}, and run: {} restart", path.display(), paths.start());
        found.push(DoctorFinding::problem(CHECK, format!("the node runs with its earlier settings: {why}"), advice));
    }
    found.extend(last.taken_back.into_iter().map(|notice| DoctorFinding::note(CHECK, notice, "")));
    found
}

fn describe(paths: &NodePaths, UnusableSetting { key, why }: UnusableSetting) -> DoctorFinding {
    let advice = format!("set another value, or run: {} config unset {key}", paths.start());
    DoctorFinding::problem(CHECK, format!("the node cannot start with its setting {key}: {why}"), advice)
}
