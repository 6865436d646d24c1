//! `doctor`: finds out, with the help of the other devices, why this one is not seen or gets no work.

mod self_test;
mod settings;

use crate::args::DoctorArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{ColourRole, FormatPrinter, OutputFormat, OutputStyle};
use crate::prepare::local_view;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_config::SettingsLayer;
use rc_node_device::identity;
use rc_node_doctor::{
    DoctorFinding, DoctorInputs, FirewallKind, LocalNetwork, findings, firewall_hint, here, local_obstacles,
};
use rc_node_model::api::{PeerView, TroubleSeverity};
use rc_node_model::command::local_view::VIEWS_DIR;
use rc_node_model::reasons::ViewSurvey;
use rc_node_model::routes::{CHECKUP, CLUSTER, PEERS, SOFTWARE, TROUBLES, TroublesQuery};
use std::time::Duration;
use tokio::time::timeout;

/// Time for the node to answer; the other devices take some seconds if they cannot connect to this one.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);

pub(crate) async fn doctor(paths: &NodePaths, args: DoctorArgs) -> Result<u8, CliError> {
    if args.self_test {
        return Box::pin(self_test::run(args.output.output)).await;
    }

    let mut progress = ProgressReporter::terminal_only();
    progress.tell("asking the other devices", "");
    let written = here::write(&paths.data_dir);
    let mut found = Vec::new();
    let facts = match timeout(ANSWER_TIME_MAX, ask(paths)).await {
        Ok(Ok(facts)) => Some(facts),
        Ok(Err(error)) if error.exit == ExitKind::NoDaemon => {
            found.insert(0, stopped(paths));
            found.extend(alone(paths));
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

    // A node knows how much room it could make.
    let is_judged = facts.as_ref().is_some_and(|facts| facts.troubles.is_some());
    found.extend(here::disk(&paths.data_dir, written, here::free_bytes(&paths.data_dir).filter(|_| !is_judged)));
    if let Some(facts) = &facts {
        found.extend(findings(facts));
        found.extend(settings::check(paths, Some(&facts.status)));
    }

    if let Some(setting) = rc_node_device::capabilities::lid_setting() {
        let advice = format!("to keep it running, run: {setting}");
        found.push(DoctorFinding::note("lid", "closing the lid suspends this device and its node", advice));
    }

    // Problems first, the most general one at the top.
    found.sort_by_key(|finding| !finding.problem);
    progress.clear();
    print(&found, facts.as_ref(), args.output.output)?;

    let is_well = !found.iter().any(|finding| finding.problem);
    Ok(if is_well { ExitKind::Ok } else { ExitKind::Failed }.code())
}

async fn ask(paths: &NodePaths) -> Result<DoctorInputs, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let mut other = session.client.another();
    let grouped = TROUBLES.call().query(&TroublesQuery { topics: None, grouped: Some(true) });
    let (checkup, troubles) = tokio::join!(session.client.call(CHECKUP.call()), other.call(grouped));
    let checkup = checkup?;
    let troubles = troubles.ok();

    let status = session.client.call(CLUSTER.call()).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let software = session.client.call(SOFTWARE.call()).await.unwrap_or_default();
    let views = views(paths, &mut session).await;
    let firewall = FirewallKind::find();
    let facts = DoctorInputs { status, peers, checkup, software, troubles, views, firewall, ..DoctorInputs::default() };
    Ok(DoctorInputs { local: LocalNetwork::observe(&facts), ..facts })
}

/// The devices by whether they can use `--with local`. Empty if none can, unless the user has tried that flag.
async fn views(paths: &NodePaths, session: &mut NodeSession) -> ViewSurvey {
    if !local_view::is_possible_here() {
        return ViewSurvey::default();
    }

    let survey = local_view::survey(&mut session.client, &[], &[]).await;
    let mut files = paths.data_dir.join(VIEWS_DIR).read_dir().into_iter().flatten().flatten();
    let is_of_interest = !survey.able.is_empty() || files.any(|file| file.path().extension() == Some("offer".as_ref()));
    if is_of_interest { survey } else { ViewSurvey::default() }
}

fn stopped(paths: &NodePaths) -> DoctorFinding {
    let start = paths.start();
    let advice = format!("start it with `{start} start`, or at every boot with `rc-node setup`");
    DoctorFinding::problem(
        "node",
        "no node runs on this device, so the others do not see it and it gets no work",
        advice,
    )
}

/// Findings that need no node.
fn alone(paths: &NodePaths) -> Vec<DoctorFinding> {
    let mut found = Vec::new();
    if !identity::has_cluster(&paths.data_dir) {
        let cause = "this device has not joined a cluster yet, and would start one of its own";
        let advice = "to join one, run `rc-node invite` on one of its devices, and `rc-node join` here";
        found.push(DoctorFinding::note("membership", cause, advice));
    }

    match paths.settings(SettingsLayer::default()) {
        Ok(settings) => {
            let port =
                settings.node.listen.iter().find_map(|address| address.to_string().rsplit('/').next()?.parse().ok());
            found.extend(local_obstacles(&LocalNetwork::without_node(settings.node.mdns), false));
            found.extend(firewall_hint(FirewallKind::find(), port.filter(|port| *port > 0)));
            found.extend(settings::check(paths, None));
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
    let mut text: String = found.iter().map(|finding| describe(finding, &style)).collect();
    if let Some(facts) = facts
        && !found.iter().any(|finding| finding.problem)
    {
        let online = facts.others().filter(|peer| peer.answers()).count();
        let devices = if online == 1 { "1 other device".to_owned() } else { format!("{online} other devices") };
        let is_well =
            facts.troubles.as_ref().is_some_and(|all| all.iter().all(|it| it.severity == TroubleSeverity::Note));
        let verdict = if is_well { "no problem found: " } else { "" };
        text.push_str(&format!("{verdict}this device accepts work, and is connected to {devices}\n"));
    }

    if let Some(facts) = facts
        && !found.iter().any(|finding| finding.check == "version")
    {
        let unknown: Vec<_> = facts.others().filter(|peer| peer.version.is_none()).map(PeerView::shown_name).collect();
        let except = if unknown.is_empty() { String::new() } else { format!(" (not known: {})", unknown.join(", ")) };
        text.push_str(&format!("all devices run rc-node {}{except}\n", facts.status.version));
    }
    output.prose(&text, 2)
}

/// The finding for people.
fn describe(finding: &DoctorFinding, style: &OutputStyle) -> String {
    let (word, paint) = if finding.problem { ("problem", ColourRole::Bad) } else { ("note", ColourRole::Busy) };
    let advice = if finding.advice.is_empty() { String::new() } else { format!("  {}\n", finding.advice) };
    // Names and errors may come from other devices.
    let plain = |text: &str| text.replace(|c: char| c.is_control() && c != '\n', "");
    format!("{}: {}\n{}", style.paint(word, paint), plain(&finding.cause), plain(&advice))
}
