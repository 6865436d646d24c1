//! `task`: lists the task types, the devices that offer each, and why the others do not; registers new types.

use super::register;
use crate::api::model::{DeviceState, MODULE_KEPT_AS, PeerView};
use crate::cli::args::{TaskArgs, TaskVerb};
use crate::cli::error::{CliError, Exit};
use crate::cli::output::{Cell, Output, Paint, Row, Style, plain};
use crate::cli::session::{Place, Session};
use crate::model::routes::PEERS;
use crate::model::task_types::{BUILT_IN, built_in};
use rc_scheduler::WhyNot;
use serde::Serialize;
use std::collections::BTreeSet;

/// A device that does not offer a task type, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Without {
    device: String,
    why: String,
}

/// A task type and the devices that offer it.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct TypeRow {
    task_type: String,
    devices: Vec<String>,
    without: Vec<Without>,
}

pub(super) async fn task(place: &Place, args: TaskArgs) -> Result<u8, CliError> {
    let output = match args.verb {
        TaskVerb::Types { output } => output,
        TaskVerb::Register { name, file, function, params } => {
            return register::register(place, name, &file, function, params).await;
        }
        TaskVerb::Unregister { name } => return register::unregister(place, &name).await,
    };
    let mut session = Session::daemon(place).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let mut rows = rows(&peers);
    let modules: BTreeSet<String> =
        register::names(&mut session, MODULE_KEPT_AS).await?.into_iter().map(|(name, _)| name).collect();
    // A device that runs `wasm` tasks runs the registered modules, too.
    let wasm = rows.iter().position(|row| row.task_type == "wasm");
    for name in modules {
        let (devices, without) =
            wasm.map_or_else(Default::default, |at| (rows[at].devices.clone(), rows[at].without.clone()));
        rows.push(TypeRow { task_type: name, devices, without });
    }
    Output::stdout(output.output).list(&rows)?;
    Ok(Exit::Ok.code())
}

fn rows(peers: &[PeerView]) -> Vec<TypeRow> {
    let known = BUILT_IN.iter().map(|known| known.name.to_owned());
    let reported = peers.iter().flat_map(|peer| peer.task_types.iter().cloned());
    let types: BTreeSet<String> = known.chain(reported).collect();
    let row = |task_type: String| {
        let mut row = TypeRow { task_type, devices: Vec::new(), without: Vec::new() };
        for peer in peers {
            match why_not(peer, &row.task_type) {
                None => row.devices.push(peer.shown_name().to_owned()),
                Some(why) => row.without.push(Without { device: peer.shown_name().to_owned(), why }),
            }
        }
        row
    };
    types.into_iter().map(row).collect()
}

/// Why a device takes no tasks of a type now; `None` if it does. These texts are also JSON output.
fn why_not(peer: &PeerView, task_type: &str) -> Option<String> {
    if !peer.task_types.iter().any(|offered| offered == task_type) {
        let known = built_in(task_type);
        let why = match peer.lacks.get(task_type) {
            _ if peer.platform.is_none() => "nothing is known of it yet".to_owned(),
            Some(why) if why == WhyNot::NotAllowed.word() && known.is_some_and(|known| !known.by_default) => {
                format!("{why} (--allow {task_type})")
            }
            Some(why) => why.clone(),
            None if known.is_none() => "not declared there (handlers)".to_owned(),
            None => "its version does not say why".to_owned(),
        };
        return Some(why);
    }
    if peer.only_submits() {
        return Some("may only submit tasks".to_owned());
    }
    if !DeviceState::answers(&peer.state) {
        return Some("does not answer".to_owned());
    }
    (!peer.blocked.is_empty()).then(|| format!("takes no new work: {}", peer.why_blocked()))
}

impl Row for TypeRow {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["TYPE", "DEVICES", "NOT AVAILABLE ON"], &[]);
    fn id(&self) -> String {
        self.task_type.clone()
    }
    fn cells(&self, _: &Style) -> Vec<Cell> {
        vec![
            Cell::new(&self.task_type),
            Cell::new(self.devices.join(", ")),
            Cell { text: by_reason(&self.without), paint: Paint::Dim },
        ]
    }
}

/// Names each reason once, after all devices that it holds for.
fn by_reason(without: &[Without]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for Without { device, why } in without {
        match reasons.iter_mut().find(|(known, _)| known == why) {
            Some((_, devices)) => devices.push(device),
            None => reasons.push((why.as_str(), vec![device.as_str()])),
        }
    }
    let say = |(why, devices): (&str, Vec<&str>)| match &devices[..] {
        [device] => format!("{device}: {}", plain(why)),
        _ => format!("{}: {}", devices.join(", "), plain(why).replace("its owner", "their owners")),
    };
    reasons.into_iter().map(say).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_with_the_same_reason_share_it() {
        let without = |device: &str, why: &str| Without { device: device.to_owned(), why: why.to_owned() };
        let (owner, gone) = ("not allowed by its owner (--allow command)", "does not answer");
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
        let rows = rows(&peers);
        let row = |name: &str| rows.iter().find(|row| row.task_type == name).unwrap();
        let why = |row: &TypeRow| row.without.iter().map(|without| without.why.clone()).collect::<Vec<_>>();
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
