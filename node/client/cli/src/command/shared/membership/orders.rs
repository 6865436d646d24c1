//! Tells the user what a pause, a drain or a changed policy means for a device.

use crate::error::CliError;
use crate::progress::ProgressReporter;
use rc_node_base::units::parse_duration;
use rc_node_model::api::ReasonView;
use rc_scheduler::{Blocked, shell_word};
use serde_json::json;

/// Whether a device that has these reasons not to work accepts work.
pub(crate) fn say_whether_it_works(reasons: &[ReasonView]) -> &'static str {
    match reasons {
        [] => "accepts work",
        [only] if only.by == Blocked::Draining.word() => "accepts no new work; running tasks may finish",
        _ => "accepts no work",
    }
}

/// A reason as text for people. Another device may have written it, so control characters are escaped.
pub(crate) fn say(reason: &ReasonView) -> String {
    let text = format!("{} {}", if reason.by == Blocked::Policy.word() { "" } else { &reason.by }, reason.text);
    text.trim().escape_debug().to_string()
}

/// Names the commands that end what keeps a device from working, as far as there are any.
pub(crate) fn say_what_ends(reasons: &[ReasonView], device: &str) {
    for reason in reasons {
        let order = match Blocked::from_word(&reason.by) {
            Some(Blocked::Paused) => "resume",
            Some(Blocked::Draining) => "undrain",
            _ => continue,
        };
        ProgressReporter::stderr().notice(&format!(
            "{}; to end this: rc-node peers {order} {}",
            say(reason),
            shell_word(device)
        ));
    }
}

/// The request body for a pause of this length.
pub(crate) fn pause_body(duration: Option<&str>) -> Result<Vec<u8>, CliError> {
    let Some(text) = duration else { return Ok(Vec::new()) };
    let length = parse_duration(text).map_err(|error| CliError::usage(error.to_string(), ""))?;
    Ok(json!({ "duration": length.as_secs_f64() }).to_string().into_bytes())
}
