//! Leads a device that is alone to the nodes nearby, in `peers` and `status`.

use super::invitation;
use crate::output::OutputFormat;
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::routes::{INVITATION, NEARBY, NearbyView};
use std::io::IsTerminal;

const NAMED_MAX: usize = 5;
const HOW_TO_JOIN: &str = "to join one, get three words from `rc-node invite` there, and here run: rc-node join WORDS";

pub(crate) fn describe(nearby: &NearbyView) -> String {
    let named: Vec<_> = nearby.nodes.iter().take(NAMED_MAX).map(String::as_str).collect();
    let more = if nearby.nodes.len() > NAMED_MAX { ", …" } else { "" };
    format!("this device is alone in its cluster; nodes nearby: {}{more}", named.join(", "))
}

/// Adds the way out of being alone to a table.
pub(crate) async fn notice(session: &mut NodeSession, format: OutputFormat) {
    if !matches!(format, OutputFormat::Table | OutputFormat::Wide) {
        return;
    }
    let Ok(nearby @ NearbyView { alone: true, .. }) = session.client.call(NEARBY.call()).await else { return };

    let mut progress = ProgressReporter::stderr();
    if !nearby.nodes.is_empty() {
        progress.notice(&format!("{}\n{HOW_TO_JOIN}", describe(&nearby)));
    }
    // Anything but a terminal may be a log that other users can read.
    if std::io::stderr().is_terminal() {
        match session.client.call(INVITATION.call()).await {
            Ok(Some(open)) if open.joined < open.devices => {
                progress.notice(invitation::describe(&open, "join").trim_end())
            }
            _ if nearby.nodes.is_empty() => progress.notice("to add a device, run: rc-node invite"),
            _ => {}
        }
    }
}

/// Points to `doctor` below a table on a terminal.
pub(crate) fn point(format: OutputFormat, is_wrong: bool) {
    if is_wrong && matches!(format, OutputFormat::Table | OutputFormat::Wide) && std::io::stdout().is_terminal() {
        ProgressReporter::terminal_only().notice("not all is well: `rc-node doctor` says why, and what to do");
    }
}
