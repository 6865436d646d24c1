//! Two devices cannot reach each other, but both reach a third one, as on a Wi-Fi that isolates its clients.

use crate::faults::failure::attempts;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::json;
use std::fs;
use std::time::Instant;

/// The address at which a device sees another one.
fn address(lan: &Lan, host: usize, other: usize) -> Result<String, String> {
    let peers = lan.devices[host].json(&["peers"]);
    let row = peers.as_array().expect("a list").iter().find(|row| row["name"] == NAMES[other]).cloned();
    let row = row.ok_or("it is not there")?;
    row["address"].as_str().map(str::to_owned).ok_or_else(|| format!("{row:#}"))
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn devices_that_do_not_reach_each_other_work_together_through_a_third() {
    let (lan, place) = Lan::with_commands(3);
    let (barn, cellar) = (&lan.devices[1], &lan.devices[2]);
    let direct = address(&lan, 1, 2).expect("they are linked");
    lan.net.split(&[1], &[2]);
    let began = Instant::now();

    // Input, result and output are longer than a message may be.
    let payload = json!({ "argv": ["sh", "-c", "echo begin; cat; echo end >&2"], "stdin": "x".repeat(100_000) });
    let id = barn.submit(&["command", "--payload", &payload.to_string(), "--only-devices", NAMES[2]]);
    let result = barn.result(&id, PATIENCE);
    let took = began.elapsed();
    assert_eq!((&result["status"], &result["device"]), (&"completed".into(), &NAMES[2].into()), "{result:#}");
    assert_eq!(attempts(&barn.show(&id).expect("it is there")).len(), 1);
    let logs = barn.say(&["logs", &id]);
    assert!(logs.out.starts_with("begin\nxxx") && logs.out.len() > 100_000, "{} bytes", logs.out.len());

    // A file that no task names is on one device only.
    let film = place.path().join("film");
    fs::write(&film, vec![7; 3 << 20]).expect("room");
    let put = cellar.say(&["blob", "put", film.to_str().expect("a path of ours")]);
    let hash = put.out.split_whitespace().next().expect("a hash").to_owned();
    let copy = place.path().join("copy");
    let got = barn.say(&["blob", "get", &hash, "-f", copy.to_str().expect("a path of ours")]);
    assert_eq!(got.code, 0, "{got:?}");
    assert!(fs::read(&copy).expect("a file") == fs::read(&film).expect("a file"));
    lan.all_see_all();
    assert!(address(&lan, 1, 2).expect("they are linked").contains("p2p-circuit"));

    lan.net.heal();
    let healed = Instant::now();
    let parts = |address: &str| address.split('/').take(3).collect::<Vec<_>>().join("/");
    until("they are linked directly again", PATIENCE, || {
        let now = address(&lan, 1, 2)?;
        if parts(&now) == parts(&direct) { Ok(()) } else { Err(now) }
    });
    note(&format!("through a third device: first result after {took:?}; linked directly {:?} after", healed.elapsed()));
}
