//! The words for a task's checkpoints.

use super::OutputStyle;
use rc_node_base::units::show_size;
use rc_node_model::api::CheckpointView;

/// The number and the age of the newest checkpoint: "14, 2 min ago".
fn newest(view: &CheckpointView, style: &OutputStyle) -> Option<String> {
    let age = view.made_at.as_ref().map(|at| format!(", {} ago", style.age(Some(at)).text));
    Some(format!("{}{}", view.number?, age.unwrap_or_default()))
}

/// The note in a list of tasks.
pub(super) fn note(view: &CheckpointView, style: &OutputStyle) -> String {
    let newest = || newest(view, style).map(|newest| format!("checkpoint {newest}"));
    view.problem.clone().or_else(newest).unwrap_or_else(|| "no checkpoint yet".to_owned())
}

/// The lines of `show`; empty ones are left out.
pub(super) fn lines(view: &CheckpointView, style: &OutputStyle) -> [(&'static str, String); 3] {
    let place = if view.devices.is_empty() { "no online device".to_owned() } else { view.devices.join(", ") };
    let newest =
        newest(view, style).map(|newest| format!("{newest}, {}, on {place}", show_size(view.bytes.unwrap_or(0))));
    let from = view.resumed_from.map(|number| format!("checkpoint {number}"));
    let started = match &view.fallback {
        Some(why) => format!("{}, because {why}", from.as_deref().unwrap_or("the beginning")),
        None => from.unwrap_or_default(),
    };
    [
        ("checkpoint", newest.unwrap_or_else(|| "none yet".to_owned())),
        ("started from", started),
        ("warning", view.problem.clone().unwrap_or_default()),
    ]
}
