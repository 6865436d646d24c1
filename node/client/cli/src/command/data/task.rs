//! `task`: lists the task types, the devices that offer each, and why the others do not; registers new types.

use crate::args::{TaskArgs, TaskVerb};
use crate::catalog;
use crate::catalog::register;
use crate::error::{CliError, ExitKind};
use crate::output::{ColourRole, FormatPrinter, OutputStyle, StyledCell, TableFit, TableRow};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::PeerView;
use rc_node_model::catalog::ModuleKind;
use rc_node_model::routes::{FINGERPRINTS, HandlerFingerprints, PEERS};
use rc_node_model::task_types::{BUILT_IN, built_in};
use rc_scheduler::WhyNot;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A device that does not offer a task type, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct UnsupportedDevice {
    device: String,
    why: UnavailableReason,
}

/// Why a device takes no tasks of a type now.
#[derive(Debug, Clone, PartialEq, Eq)]
enum UnavailableReason {
    NotKnownYet,
    /// The device's own word, and the type if `--allow` would help.
    NotOffered(String, Option<String>),
    NotConfigured,
    NoReason,
    OnlySubmits,
    NotResponding,
    Blocked(String),
}

impl UnavailableReason {
    /// The reason in plain words; `owner` is how to speak of the owner of one device or of several.
    fn words(&self, owner: &str) -> String {
        match self {
            Self::NotKnownYet => "not known yet".to_owned(),
            Self::NotOffered(why, allow) => {
                let is_by_owner = why == WhyNot::NotAllowed.word();
                with_allow(&if is_by_owner { format!("not allowed by {owner}") } else { why.clone() }, allow.as_ref())
            }
            Self::NotConfigured => "not configured there (see `rc-node help task-types`)".to_owned(),
            Self::NoReason => "not offered, and the device gives no reason".to_owned(),
            Self::OnlySubmits => "may only submit tasks".to_owned(),
            Self::NotResponding => "not responding".to_owned(),
            Self::Blocked(why) => format!("accepts no new work: {why}"),
        }
    }

    /// The fixed text in JSON.
    fn field(&self) -> String {
        match self {
            Self::NotKnownYet => "nothing is known of it yet".to_owned(),
            Self::NotOffered(why, allow) => with_allow(why, allow.as_ref()),
            Self::NotConfigured => "not declared there (handlers)".to_owned(),
            Self::NoReason => "its version does not say why".to_owned(),
            Self::OnlySubmits => "may only submit tasks".to_owned(),
            Self::NotResponding => "does not answer".to_owned(),
            Self::Blocked(why) => format!("takes no new work: {why}"),
        }
    }
}

impl Serialize for UnavailableReason {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.field())
    }
}

fn with_allow(why: &str, allow: Option<&String>) -> String {
    allow.map_or_else(|| why.to_owned(), |task_type| format!("{why} (--allow {task_type})"))
}

/// A task type and the devices that offer it.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct TypeRow {
    task_type: String,
    devices: Vec<String>,
    /// The version of the handler on each of these devices that states one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    fingerprints: BTreeMap<String, String>,
    without: Vec<UnsupportedDevice>,
}

pub(crate) async fn task(paths: &NodePaths, args: TaskArgs) -> Result<u8, CliError> {
    let output = match args.verb {
        TaskVerb::Types { output } => output,
        TaskVerb::Register { name, file, function, params } => {
            return register::register(paths, name, &file, function, params).await;
        }
        TaskVerb::Unregister { name } => return register::unregister(paths, &name).await,
    };

    let mut session = NodeSession::daemon(paths).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let fingerprints = session.client.call(FINGERPRINTS.call()).await?;
    let mut rows = rows(&peers, &fingerprints);
    let modules: BTreeSet<String> =
        catalog::list::<ModuleKind>(&mut session).await?.into_iter().map(|entry| entry.name).collect();
    // A device that runs `wasm` tasks runs the registered modules, too.
    let wasm = rows.iter().position(|row| row.task_type == "wasm");

    for name in modules {
        let (devices, without) =
            wasm.map_or_else(Default::default, |at| (rows[at].devices.clone(), rows[at].without.clone()));
        rows.push(TypeRow { task_type: name, devices, fingerprints: BTreeMap::new(), without });
    }

    FormatPrinter::stdout(output.output).list(&rows)?;
    Ok(ExitKind::Ok.code())
}

fn rows(peers: &[PeerView], fingerprints: &HandlerFingerprints) -> Vec<TypeRow> {
    let known = BUILT_IN.iter().map(|known| known.name.to_owned());
    let reported = peers.iter().flat_map(|peer| peer.task_types.iter().cloned());
    let types: BTreeSet<String> = known.chain(reported).collect();
    let row = |task_type: String| {
        let mut row = TypeRow { task_type, devices: Vec::new(), fingerprints: BTreeMap::new(), without: Vec::new() };
        for peer in peers {
            match why_not(peer, &row.task_type) {
                None => {
                    row.devices.push(peer.shown_name().to_owned());
                    if let Some(fingerprint) = fingerprints.get(&peer.id).and_then(|its| its.get(&row.task_type)) {
                        row.fingerprints.insert(peer.shown_name().to_owned(), fingerprint.clone());
                    }
                }
                Some(why) => row.without.push(UnsupportedDevice { device: peer.shown_name().to_owned(), why }),
            }
        }
        row
    };
    types.into_iter().map(row).collect()
}

/// Why a device takes no tasks of a type now; `None` if it does.
fn why_not(peer: &PeerView, task_type: &str) -> Option<UnavailableReason> {
    if !peer.task_types.iter().any(|offered| offered == task_type) {
        let known = built_in(task_type);
        let why = match peer.lacks.get(task_type) {
            _ if peer.platform.is_none() => UnavailableReason::NotKnownYet,
            Some(why) => {
                let needs_flag = why == WhyNot::NotAllowed.word() && known.is_some_and(|known| !known.by_default);
                UnavailableReason::NotOffered(why.clone(), needs_flag.then(|| task_type.to_owned()))
            }
            None if known.is_none() => UnavailableReason::NotConfigured,
            None => UnavailableReason::NoReason,
        };
        return Some(why);
    }

    if peer.only_submits() {
        return Some(UnavailableReason::OnlySubmits);
    }
    if !peer.answers() {
        return Some(UnavailableReason::NotResponding);
    }

    (!peer.blocked.is_empty()).then(|| UnavailableReason::Blocked(peer.why_blocked()))
}

impl TypeRow {
    /// Names each fingerprint once, after the devices that have it.
    fn devices_by_version(&self) -> String {
        let mut versions: BTreeMap<Option<&String>, Vec<&str>> = BTreeMap::new();
        for device in &self.devices {
            versions.entry(self.fingerprints.get(device)).or_default().push(device);
        }

        let say = |(fingerprint, devices): (Option<&String>, Vec<&str>)| match fingerprint {
            Some(fingerprint) => format!("{} ({fingerprint})", devices.join(", ")),
            None => devices.join(", "),
        };
        versions.into_iter().map(say).collect::<Vec<_>>().join("; ")
    }
}

impl TableRow for TypeRow {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["TYPE", "DEVICES", "NOT AVAILABLE ON"], &[]);
    const FIT: TableFit = TableFit { spare: &[], clipped: &["DEVICES"] };
    fn id(&self) -> String {
        self.task_type.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(&self.task_type),
            StyledCell::new(self.devices_by_version()),
            StyledCell { text: by_reason(&self.without), paint: ColourRole::Dim },
        ]
    }
}

/// Names each reason once, after all devices that it holds for.
fn by_reason(without: &[UnsupportedDevice]) -> String {
    let mut reasons: Vec<(&UnavailableReason, Vec<&str>)> = Vec::new();
    for UnsupportedDevice { device, why } in without {
        match reasons.iter_mut().find(|(known, _)| *known == why) {
            Some((_, devices)) => devices.push(device),
            None => reasons.push((why, vec![device.as_str()])),
        }
    }
    let say = |(why, devices): (&UnavailableReason, Vec<&str>)| match &devices[..] {
        [device] => format!("{device}: {}", why.words("its owner")),
        _ => format!("{}: {}", devices.join(", "), why.words("their owners")),
    };
    reasons.into_iter().map(say).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_with_the_same_reason_share_it() {
        let without =
            |device: &str, why: &UnavailableReason| UnsupportedDevice { device: device.to_owned(), why: why.clone() };
        let owner = &UnavailableReason::NotOffered(WhyNot::NotAllowed.word().to_owned(), Some("command".to_owned()));
        let gone = &UnavailableReason::NotResponding;
        let table = [
            (vec![without("a", owner)], "a: not allowed by its owner (--allow command)"),
            (
                vec![without("a", owner), without("b", gone), without("c", owner)],
                "a, c: not allowed by their owners (--allow command); b: not responding",
            ),
        ];
        for (devices, expected) in table {
            assert_eq!(by_reason(&devices), expected);
        }
    }

    #[test]
    fn every_device_offers_a_type_or_says_why_not() {
        let peer = |name: &str, types: &[&str], state: &str| PeerView {
            name: name.to_owned(),
            task_types: types.iter().map(|text| (*text).to_owned()).collect(),
            platform: Some("linux".to_owned()),
            state: state.to_owned(),
            ..PeerView::default()
        };
        let lacks = [("command".to_owned(), WhyNot::NotAllowed.word().to_owned())].into();
        let paused = PeerView { lacks, blocked: vec!["battery".to_owned()], ..peer("phone", &["echo"], "paused") };
        let guest = PeerView { membership: Some("submit-only".to_owned()), ..peer("tablet", &["echo"], "idle") };
        let nas = peer("nas", &["echo", "command", "fibonacci"], "idle");
        let peers = [nas, paused, peer("old", &["echo"], "dead"), guest];
        let rows = rows(&peers, &HandlerFingerprints::new());
        let row = |name: &str| rows.iter().find(|row| row.task_type == name).unwrap();
        let why = |row: &TypeRow| row.without.iter().map(|without| without.why.field()).collect::<Vec<_>>();
        assert_eq!(row("echo").devices, ["nas"]);
        assert_eq!(why(row("echo")), ["takes no new work: battery", "does not answer", "may only submit tasks"]);
        assert_eq!(row("command").devices, ["nas"]);
        let unsaid = "its version does not say why";
        assert_eq!(why(row("command")), ["not allowed by its owner (--allow command)", unsaid, unsaid]);
        assert_eq!(why(row("fibonacci"))[0], "not declared there (handlers)");
        assert_eq!(row("http_request").devices, [""; 0]);
        assert_eq!(rows.len(), 9);
    }
}
