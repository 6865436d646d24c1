//! Opens an invitation, and puts it into words.

use crate::error::CliError;
use crate::output::prose_for_stderr;
use crate::session::NodeSession;
use rc_node_model::routes::{CLUSTER, INVITATION, InvitationReport, InviteRequest, OPEN_INVITATION};
use std::net::SocketAddr;

/// The words, with who can use them and how.
pub(crate) fn describe(invited: &InvitationReport, verb: &str) -> String {
    let InvitationReport { words, devices, joined, expires_s, role, .. } = invited;
    let on = match devices - joined {
        1 => "one other device".to_owned(),
        left => format!("up to {left} devices"),
    };
    let minutes = expires_s.div_ceil(60);
    let time = if minutes < 120 { format!("{minutes} minutes") } else { format!("{} hours", minutes / 60) };
    let role = role.as_ref().map(|role| format!(", to join as {role}")).unwrap_or_default();
    let what = format!("Within {time}, run this on {on} on the same network{role}:\n");
    format!("{}  rc-node {verb} {words}\n", prose_for_stderr(&what, 0))
}

/// The open invitation, or a new one for the devices of a household.
pub(crate) async fn for_household(session: &mut NodeSession) -> Result<InvitationReport, CliError> {
    if let Some(open) = session.client.call(INVITATION.call()).await?.filter(|open| open.joined < open.devices) {
        return Ok(open);
    }
    let request = InviteRequest { devices: Some(10), time: Some("1h".into()), ..InviteRequest::default() };
    Ok(session.client.call(OPEN_INVITATION.call().body(serde_json::to_vec(&request).unwrap_or_default())).await?)
}

/// The address at which other devices most likely reach this node.
pub(crate) async fn own_address(session: &mut NodeSession) -> Result<Option<SocketAddr>, CliError> {
    let listening = session.client.call(CLUSTER.call()).await?.listening;
    let listening: Vec<_> = listening.iter().filter_map(|address| address.parse().ok()).collect();
    let all = rc_p2p::ticket_addresses(&listening).into_iter().chain(listening);
    // A VPN may have the default route.
    let lan = Vec::from_iter(rc_p2p::lan_addresses().into_iter().map(std::net::IpAddr::from));
    let parsed = all.filter_map(|at| crate::output::address(&at.to_string()).parse::<SocketAddr>().ok());
    Ok(parsed.min_by_key(|at| !lan.contains(&at.ip())))
}
