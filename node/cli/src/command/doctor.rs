//! `doctor`: finds out, with the help of the other devices, why this one is not seen or gets no work.
//!
//! The submodules turn what is known into findings, without asking anybody.

mod devices;
mod facts;
mod finding;
mod here;
mod network;
mod notify;
mod schedules;
mod software;
mod stores;
#[cfg(test)]
mod tests;
mod work;

use crate::args::DoctorArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
pub(super) use devices::{DUPLICATE, ONE_EACH};
use facts::{DoctorInputs, FirewallKind};
use finding::DoctorFinding;
use rc_node_config::SettingsLayer;
use rc_node_device::identity;
use rc_node_model::api::{ClusterView, PeerView};
use rc_node_model::routes::{CHECKUP, CLUSTER, NOTIFY_TARGETS, PEERS, SCHEDULES, SOFTWARE, STORES, StoresQuery};
use std::io::IsTerminal;
use std::time::Duration;
use tokio::time::timeout;

/// Time for the node to answer; the other devices take some seconds if they cannot connect to this one.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn doctor(place: &NodePaths, args: DoctorArgs) -> Result<u8, CliError> {
    let mut progress = ProgressReporter::terminal_only();
    progress.tell("asking the other devices", "");
    let (written, free) = (here::write(&place.data_dir), here::free_bytes(&place.data_dir));
    let mut found: Vec<_> = here::disk(&place.data_dir, written, free).into_iter().collect();
    let facts = match timeout(ANSWER_TIME_MAX, ask(place)).await {
        Ok(Ok(facts)) => Some(facts),
        Ok(Err(error)) if error.exit == ExitKind::NoDaemon => {
            found.insert(0, stopped(place));
            found.extend(alone(place));
            None
        }
        Ok(Err(error)) => {
            let cause = format!("the node on this device does not work: {}: {}", error.what, error.why);
            found.insert(0, DoctorFinding::problem("node", cause, "stop it and start it again; its log says more"));
            None
        }
        Err(_) => {
            let cause = format!("the node on this device does not answer within {} s", ANSWER_TIME_MAX.as_secs());
            found.insert(0, DoctorFinding::problem("node", cause, "stop it and start it again; its log says more"));
            None
        }
    };
    if let Some(facts) = &facts {
        found.extend(findings(facts));
    }
    // Problems first, the most general one at the top.
    found.sort_by_key(|finding| !finding.problem);
    progress.clear();
    print(&found, facts.as_ref(), args.output.output)?;
    let is_well = !found.iter().any(|finding| finding.problem);
    Ok(if is_well { ExitKind::Ok } else { ExitKind::Failed }.code())
}

/// The findings about a running node, from it and from the other devices.
fn findings(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    match devices::membership(facts) {
        // Everything else follows from that.
        Some(out) => vec![out],
        None => [
            network::check(facts),
            stores::check(facts),
            work::check(facts),
            software::check(facts),
            schedules::check(facts),
            devices::check(facts),
            notify::check(facts),
        ]
        .concat(),
    }
}

async fn ask(place: &NodePaths) -> Result<DoctorInputs, CliError> {
    let mut session = NodeSession::daemon(place).await?;
    let mut other = session.client.another();
    let stores = other.call(STORES.call().query(&StoresQuery { limit: Some(0) }));
    let (checkup, stores) = tokio::join!(session.client.call(CHECKUP.call()), stores);
    // A node of an older version does not have the route.
    let (checkup, stores) = (checkup?, stores.unwrap_or_default());
    let status = session.client.call(CLUSTER.call()).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let software = session.client.call(SOFTWARE.call()).await.unwrap_or_default();
    let targets = session.client.call(NOTIFY_TARGETS.call()).await.unwrap_or_default();
    let schedules = session.client.call(SCHEDULES.call()).await.unwrap_or_default();
    Ok(DoctorInputs { targets, status, peers, checkup, stores, software, schedules, firewall: FirewallKind::find() })
}

fn stopped(place: &NodePaths) -> DoctorFinding {
    let start = place.start();
    let advice = format!("start it with `{start}`, or at every boot with `rc-node service install`");
    DoctorFinding::problem(
        "node",
        "no node runs on this device, so the others do not see it and it gets no work",
        advice,
    )
}

/// Findings that need no node.
fn alone(place: &NodePaths) -> Vec<DoctorFinding> {
    let mut found = Vec::new();
    if !identity::has_cluster(&place.data_dir) {
        let cause = "this device has not joined a cluster yet, and would start one of its own";
        let advice = "to join one, run `rc-node invite` on one of its devices, and `rc-node join` here";
        found.push(DoctorFinding::note("membership", cause, advice));
    }
    match place.settings(SettingsLayer::default()) {
        Ok(settings) => {
            let port =
                settings.node.listen.iter().find_map(|address| address.to_string().rsplit('/').next()?.parse().ok());
            found.extend(network::firewall_hint(FirewallKind::find(), port.filter(|port| *port > 0)));
        }
        Err(error) => {
            found.push(DoctorFinding::problem(
                "settings",
                format!("a node cannot start here: {}: {}", error.what, error.why),
                error.hint,
            ));
        }
    }
    found
}

fn print(found: &[DoctorFinding], facts: Option<&DoctorInputs>, format: OutputFormat) -> Result<(), CliError> {
    let mut output = FormatPrinter::stdout(format);
    match format {
        OutputFormat::Json => return output.json(&found),
        OutputFormat::Jsonl => return found.iter().try_for_each(|finding| output.json(finding)),
        OutputFormat::Id => {
            return output.text(&found.iter().map(|finding| format!("{}\n", finding.check)).collect::<String>());
        }
        OutputFormat::Table | OutputFormat::Wide => {}
    }
    let style = OutputStyle::of_stdout();
    let mut text: String = found.iter().map(|finding| finding.text(&style)).collect();
    if let Some(facts) = facts.filter(|_| !found.iter().any(|finding| finding.problem)) {
        let online = facts.others().filter(|peer| peer.answers()).count();
        let devices = if online == 1 { "1 other device".to_owned() } else { format!("{online} other devices") };
        text.push_str(&format!("no problem found: this device accepts work, and is connected to {devices}\n"));
    }
    if let Some(facts) = facts.filter(|_| !found.iter().any(|finding| finding.check == "version")) {
        let unknown: Vec<_> = facts.others().filter(|peer| peer.version.is_none()).map(PeerView::shown_name).collect();
        let except = if unknown.is_empty() { String::new() } else { format!(" (not known: {})", unknown.join(", ")) };
        text.push_str(&format!("all devices run rc-node {}{except}\n", facts.status.version));
    }
    output.prose(&text, 2)
}

/// Points to `doctor` below a table on a terminal.
pub(super) fn point(format: OutputFormat, is_wrong: bool) {
    if is_wrong && matches!(format, OutputFormat::Table | OutputFormat::Wide) && std::io::stdout().is_terminal() {
        ProgressReporter::terminal_only().notice("not all is well: `rc-node doctor` says why, and what to do");
    }
}

/// Whether the list shows a device that others do not reach, or that cannot work properly.
pub(super) fn is_wrong_in(peers: &[PeerView]) -> bool {
    let me = peers.iter().find(|peer| peer.me);
    peers.iter().any(|peer| peer.twins || !peer.answers()) || me.is_some_and(|me| !me.blocked.is_empty())
}

/// Whether this device misses others, or accepts no work.
pub(super) fn is_wrong(status: &ClusterView) -> bool {
    status.peers_up < status.members || !status.blocked.is_empty() || !status.storage_healthy || status.disk_full
}
