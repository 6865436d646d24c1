//! `peers DEVICE`: shows one device, as its web page does.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::output::{DetailCard, FormatPrinter, OutputFormat, OutputStyle, StyledCell, address};
use rc_node_base::suggest::nearest;
use rc_node_base::units::show_duration;
use rc_node_model::api::{DeviceState, PeerView, matching};
use rc_node_model::reasons::CodedReason;
use rc_node_model::routes::{CLUSTER, TASKS, TaskListQuery};
use rc_node_model::states::StateWord;
use rc_scheduler::{Status, shell_word};
use serde::Serialize;
use std::time::Duration;

/// Finds a device by its name, its id or the start of its id. The text may also be a guess at a verb of `peers`.
pub(super) fn find<'a>(peers: &'a [PeerView], text: &str) -> Result<&'a PeerView, CliError> {
    let names = Vec::from_iter(peers.iter().filter_map(|peer| Some((peer.id.parse().ok()?, peer.name.as_str()))));
    let ids = Vec::from_iter(matching(&names, text).iter().map(ToString::to_string));

    match Vec::from_iter(peers.iter().filter(|peer| ids.contains(&peer.id)))[..] {
        [peer] => Ok(peer),
        [] => Err(unknown(peers, text)),
        ref several => {
            let names = Vec::from_iter(several.iter().map(|peer| peer.shown_name())).join(", ");
            Err(CliError::new(
                ExitKind::Ambiguous,
                format!("several devices match {text:?}"),
                names,
                "use one of these names",
            ))
        }
    }
}

fn unknown(peers: &[PeerView], text: &str) -> CliError {
    let grammar = crate::grammar();
    let verbs = grammar.find_subcommand("peers").into_iter().flat_map(clap::Command::get_subcommands);
    let verbs = Vec::from_iter(verbs.map(clap::Command::get_name));

    let first_word = text.split(' ').next().unwrap_or_default();
    let meant = nearest(text, peers.iter().map(PeerView::shown_name)).or_else(|| nearest(first_word, verbs.clone()));
    let meant = meant.map(|meant| format!("did you mean `rc-node peers {}`?\n", shell_word(meant))).unwrap_or_default();

    let hint = format!("{meant}`rc-node peers` lists the devices; its commands are {}", verbs.join(", "));
    CliError::usage(format!("{text:?} is neither a device nor a command of `peers`"), hint)
}

/// Prints the device, and in a table format its tasks below it.
pub(super) async fn show(client: &mut ApiClient, peer: &PeerView, format: OutputFormat) -> Result<(), CliError> {
    let addresses = if peer.me {
        client.call(CLUSTER.call()).await?.listening.iter().map(|own| address(own)).collect()
    } else {
        // The port is left out, because it may be that of an outgoing connection.
        Vec::from_iter(peer.address.iter().filter_map(|multiaddr| multiaddr.split('/').nth(2)).map(str::to_owned))
    };

    let mut output = FormatPrinter::stdout(format);
    output.one(&DeviceCard { peer, addresses })?;
    if !matches!(format, OutputFormat::Table | OutputFormat::Wide) {
        return Ok(());
    }

    let mut tasks = Vec::new();
    for status in [Status::Running, Status::Assigned, Status::Cancelling] {
        let status = Some(status.word().to_owned());
        let query = TaskListQuery { status, device: Some(peer.id.clone()), ..TaskListQuery::default() };
        tasks.extend(client.call(TASKS.call().query(&query)).await?);
    }
    if !tasks.is_empty() {
        output.text("\n")?;
        output.list(&tasks)?;
    }
    Ok(())
}

/// As JSON, it is the device's entry in the list.
#[derive(Serialize)]
struct DeviceCard<'a> {
    #[serde(flatten)]
    peer: &'a PeerView,
    #[serde(skip)]
    addresses: Vec<String>,
}

impl DetailCard for DeviceCard<'_> {
    fn id(&self) -> String {
        self.peer.id.clone()
    }

    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let peer = self.peer;
        let this = if peer.me { " (this)" } else { "" };
        let mut lines = vec![
            ("name", StyledCell::new(format!("{}{this}", peer.shown_name()))),
            ("state", StyledCell::device_state(&StateWord::from_word(&peer.state))),
        ];

        // The last report of a device that is offline says nothing about now.
        if peer.state() == Some(DeviceState::Offline) {
            let silence = peer.heard_ms_ago.map(|ms| format!("{} ago", show_duration(Duration::from_millis(ms))));
            lines.push(("last seen", StyledCell::some(silence)));
        } else {
            lines.extend(readings(peer));
        }

        let system = [peer.os_version.as_deref().or(peer.platform.as_deref()), peer.arch.as_deref()];
        lines.extend([
            ("task types", StyledCell::new(peer.task_types.join(", "))),
            ("allows", StyledCell::new(peer.permissions.join(", "))),
            ("sandbox", StyledCell::some(peer.sandbox_level.map(|level| format!("level {level} of 2")))),
            ("tags", StyledCell::new(peer.tags.join(", "))),
            ("role", StyledCell::some(peer.role.as_ref())),
            ("cluster role", StyledCell::some(peer.membership.as_ref())),
            ("system", StyledCell::new(Vec::from_iter(system.into_iter().flatten()).join(", "))),
            ("cores", StyledCell::some(peer.cpu_cores)),
            ("speed", StyledCell::some(peer.speed.map(|speed| format!("{speed} (100 is ordinary)")))),
            ("GPU", StyledCell::new(if peer.gpu == Some(true) { "yes" } else { "" })),
            ("sensors", StyledCell::some(peer.sensors.as_ref().map(|sensors| sensors.join(", ")))),
            ("addresses", StyledCell::new(self.addresses.join(" "))),
            ("version", StyledCell::some(peer.version.as_ref())),
            ("id", StyledCell::new(&peer.id)),
        ]);
        lines
    }
}

/// The lines about what an online device does now.
fn readings(peer: &PeerView) -> Vec<(&'static str, StyledCell)> {
    let why_blocked = match &peer.blocked_causes[..] {
        [] => peer.why_blocked(),
        causes => Vec::from_iter(causes.iter().map(CodedReason::text)).join("; "),
    };
    let tasks = peer
        .active_tasks
        .zip(peer.max_concurrent_tasks)
        .map(|(active, max)| format!("{active} of {max} running, {} queued", peer.queued_tasks.unwrap_or(0)));
    let charging = if peer.charging == Some(true) { ", charging" } else { "" };

    vec![
        ("accepts no work", StyledCell::new(why_blocked)),
        ("tasks", StyledCell::some(tasks)),
        ("CPU", StyledCell::some(peer.cpu_usage.map(|usage| format!("{usage:.0} %")))),
        ("memory", free_space(peer.memory_available_gb, peer.memory_total_gb)),
        ("disk", free_space(peer.storage_available_gb, peer.storage_total_gb)),
        ("battery", StyledCell::some(peer.battery_level.map(|level| format!("{level:.0} %{charging}")))),
        ("temperature", StyledCell::some(peer.temperature_c.map(|degrees| format!("{degrees:.0} °C")))),
    ]
}

fn free_space(free_gib: Option<f64>, total_gib: Option<f64>) -> StyledCell {
    StyledCell::some(free_gib.zip(total_gib).map(|(free, total)| format!("{free:.1} of {total:.1} GiB free")))
}
