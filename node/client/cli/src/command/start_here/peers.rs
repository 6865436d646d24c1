//! `peers`: lists the cluster's devices, and shows, pauses, drains or removes one of them.

mod device;

use crate::advice::habits;
use crate::args::{DeviceArgs, PeersArgs, PeersVerb};
use crate::catalog::breakage;
use crate::client::ApiClient;
use crate::command::shared::membership::orders::{pause_body, say, say_what_ends, say_whether_it_works};
use crate::command::shared::membership::{alone, members};
use crate::error::{CliError, ExitKind};
use crate::output::{DetailCard, FormatPrinter, OutputFormat, OutputStyle, StyledCell};
use crate::progress::ProgressReporter;
use crate::screen::{self, RefreshPlan};
use crate::session::{NodePaths, NodeSession};
use rc_node_doctor::is_wrong_in;
use rc_node_model::api::{PeerView, TroubleKind, TroubleTopic};
use rc_node_model::health;
use rc_node_model::routes::{
    CertifyRequest, EventsQuery, FORGET, ForgottenDevice, ORDER, OrderOutcome, PEERS, TROUBLES, TroublesQuery,
};
use std::time::Duration;

/// Events that change the list. Load changes have no event, so the list is also refreshed regularly.
const LIST_EVENTS: &str = "peer.up,peer.lost,device.woke,member.joined,member.revoked,member.waits";
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for the devices to report the troubles of their stores and services.
const TROUBLES_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) async fn peers(paths: &NodePaths, args: PeersArgs) -> Result<u8, CliError> {
    let chosen = chosen_device(&args.device)?;
    let mut session = NodeSession::daemon(paths).await?;
    match args.verb {
        None if args.watch => {
            let only_id = match &chosen {
                Some(text) => Some(device::find(&session.client.call(PEERS.call()).await?, text)?.id.clone()),
                None => None,
            };

            let events = EventsQuery { kind: Some(LIST_EVENTS.to_owned()), ..EventsQuery::default() };
            let plan = RefreshPlan { events, every: REFRESH_INTERVAL, changes: &watched_fields };
            // `None`: there is no note below the table.
            let fetch = async |client: &mut ApiClient| {
                let mut peers = client.call(PEERS.call()).await?;
                peers.retain(|peer| only_id.as_ref().is_none_or(|id| *id == peer.id));
                Ok((peers, None))
            };
            screen::watch(&mut session.client, args.output.output, plan, fetch).await?;
            Ok(ExitKind::Ok.code())
        }
        None if let Some(text) = &chosen => {
            let peers = session.client.call(PEERS.call()).await?;
            device::show(&mut session.client, device::find(&peers, text)?, args.output.output).await?;
            Ok(ExitKind::Ok.code())
        }
        None => {
            let peers = session.client.call(PEERS.call()).await?;
            FormatPrinter::stdout(args.output.output).list(&peers)?;
            notice_troubles(&mut session.client, &peers, args.output.output).await;
            // Say how to add a device if this one is alone, and point to `doctor` if something is wrong.
            alone::notice(&mut session, args.output.output).await;
            alone::point(args.output.output, is_wrong_in(&peers));
            Ok(ExitKind::Ok.code())
        }
        Some(PeersVerb::Pause { device, duration }) => {
            order(&mut session, &device, "pause", pause_body(duration.as_deref())?).await
        }
        Some(PeersVerb::Resume(device)) => order(&mut session, &device, "resume", Vec::new()).await,
        Some(PeersVerb::Drain(device)) => order(&mut session, &device, "drain", Vec::new()).await,
        Some(PeersVerb::Undrain(device)) => order(&mut session, &device, "undrain", Vec::new()).await,
        Some(PeersVerb::Certify { workers, without }) => {
            members::certify(&mut session, &CertifyRequest { workers, without }).await
        }
        Some(PeersVerb::Revoke { change, keep }) => members::revoke(&mut session, &change, keep).await,
        Some(PeersVerb::Approve(change)) => members::approve(&mut session, &change).await,
        Some(PeersVerb::Role { change, role }) => members::role(&mut session, &change, role).await,
        Some(PeersVerb::Forget(args)) => forget(&mut session, &args.device, args.output.output).await,
    }
}

/// The device that the words after `peers` name; `None` for the whole list.
fn chosen_device(words: &[String]) -> Result<Option<String>, CliError> {
    match words {
        [] => Ok(None),
        [word] if word == "ls" || word == "list" => Ok(None),
        [word, ..] if let Some(advice) = habits::advice("peers", word) => {
            Err(CliError::usage(format!("there is no command \"peers {word}\""), advice))
        }
        _ => Ok(Some(words.join(" "))),
    }
}

async fn forget(session: &mut NodeSession, device: &str, format: OutputFormat) -> Result<u8, CliError> {
    // If the removal would break something, say so and ask the user.
    breakage::confirm(&mut session.client, &breakage::of_device(device)).await?;
    let forgotten = session.client.call(FORGET.of(device)).await?;

    match format {
        OutputFormat::Table | OutputFormat::Wide => {
            let ForgottenDevice { id, name } = &forgotten;
            ProgressReporter::stderr().notice(&format!(
                "{name} ({id}) was removed; to use the device again, run `rc-node leave --force` on it, and let it join again"
            ));
        }
        OutputFormat::Id => FormatPrinter::stdout(OutputFormat::Id).text(&format!("{}\n", forgotten.id))?,
        format => FormatPrinter::stdout(format).json(&forgotten)?,
    }
    Ok(ExitKind::Ok.code())
}

/// Prints the troubles that the list does not show. Asking all devices takes time, so only the table formats do that.
async fn notice_troubles(client: &mut ApiClient, peers: &[PeerView], format: OutputFormat) {
    for peer in peers.iter().filter(|peer| peer.needs_upgrade) {
        ProgressReporter::stderr().notice(&format!("{}; {}", health::outdated_words(peer), health::upgrade_advice()));
    }

    let mut troubles: Vec<_> = peers.iter().flat_map(health::of_device).collect();
    if matches!(format, OutputFormat::Table | OutputFormat::Wide) {
        let topics = [TroubleTopic::Stores, TroubleTopic::Services].map(TroubleTopic::word).join(",");
        let request = TROUBLES.call().query(&TroublesQuery { topics: Some(topics), grouped: None });
        if let Ok(Ok(reported)) = tokio::time::timeout(TROUBLES_TIME_MAX, client.call(request)).await {
            troubles.extend(reported);
        }
    }

    for trouble in troubles.iter().filter(|trouble| trouble.kind != TroubleKind::DeviceOffline) {
        let mut text = trouble.text();
        // Any device can claim a name, so these troubles also show the id.
        if matches!(trouble.kind, TroubleKind::DuplicateIdentity | TroubleKind::AwaitsApproval)
            && let Some(id) = &trouble.device_id
        {
            text = text.replacen(&trouble.name, &format!("{} ({id})", trouble.name), 1);
        }
        ProgressReporter::stderr().notice(&format!("{text}; {}", trouble.advice));
    }
}

/// The fields of a device whose changes `--watch` reports.
fn watched_fields(peer: &PeerView) -> String {
    let PeerView { name, state, active_tasks, queued_tasks, max_concurrent_tasks, .. } = peer;
    format!("{name} {state} {active_tasks:?} {queued_tasks:?} {max_concurrent_tasks:?} {}", peer.why_blocked())
}

impl DetailCard for OrderOutcome {
    fn id(&self) -> String {
        self.id.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let mut lines = vec![
            ("device", StyledCell::new(&self.name)),
            ("status", StyledCell::new(say_whether_it_works(&self.reasons))),
        ];
        lines.extend(self.reasons.iter().map(|reason| ("reason", StyledCell::new(say(reason)))));
        lines
    }
}

/// Tells a device to pause, resume, drain or undrain, and prints its new state.
async fn order(session: &mut NodeSession, args: &DeviceArgs, order: &str, body: Vec<u8>) -> Result<u8, CliError> {
    let ordered = session.client.call(ORDER.of(&args.device).of(order).body(body)).await?;
    FormatPrinter::stdout(args.output.output).one(&ordered)?;
    if matches!(order, "resume" | "undrain") {
        say_what_ends(&ordered.reasons, &ordered.name);
    }
    Ok(ExitKind::Ok.code())
}
