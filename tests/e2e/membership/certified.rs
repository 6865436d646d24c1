//! A certified cluster: devices are let in and revoked one by one, and a stolen one stays out.

use crate::trio::{PATIENCE, Trio, address, device};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;

pub fn sees(node: &Device, count: usize) {
    until("it sees them", PATIENCE, || match node.sees() {
        seen if seen.len() == count => Ok(()),
        seen => Err(format!("{} sees {seen:?}", node.name)),
    });
}

pub fn membership(node: &Device, name: &str) -> Value {
    let peers = node.json(&["peers"]);
    let found = peers.as_array().into_iter().flatten().find(|peer| peer["name"] == name);
    found.map_or(Value::Null, |peer| peer["membership"].clone())
}

#[test]
fn a_revoked_device_stays_out_and_the_rest_works_on() {
    let is_phone = |node: &mut Device| {
        if node.name == "cellar" {
            node.flags.extend(["--role", "mobile"].map(str::to_owned));
        }
    };
    let mut trio = Trio::start_with(&[], is_phone);
    let ticket = trio.nodes[0].ticket();
    let plain = trio.nodes[0].say(&["peers", "revoke", "cellar"]);
    assert_snapshot!(plain, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this cluster is not certified: whoever has its ticket is a member for ever, with all rights
      try: `rc-node peers certify` changes that, and with `--without DEVICE` it shuts a device out at once; read `rc-node help security` first
    ");

    let said = trio.nodes[0].say(&["peers", "certify"]);
    assert_eq!(said.code, 0, "{said:?}");
    let phrase = said.out.trim().to_owned();
    assert_eq!(phrase.split(' ').count(), 12, "{said:?}");
    trio.complete();
    for node in &trio.nodes {
        until("all know the roles", PATIENCE, || match (membership(node, "barn"), membership(node, "cellar")) {
            (member, worker) if member == "member" && worker == "worker" => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    // The old ticket opens nothing any more, and three words do.
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut old = device(&dir, "old", &["--peer", &address(&trio.nodes[0])]);
    old.join(&ticket);
    old.start();
    until("it is refused", PATIENCE, || match old.log() {
        log if log.contains("another cluster") => Ok(()),
        log => Err(log),
    });
    assert_eq!(old.sees().len(), 1);
    let worker = trio.nodes[2].say(&["invite", "--words"]);
    // A worker invites nobody.
    assert_snapshot!(worker, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this device is not a full member: only full members, or the recovery phrase, decide who belongs to the cluster
      try: run the command on a device whose CLUSTER ROLE in `rc-node peers` is member, or add --phrase, which asks for the recovery phrase
    ");
    let words = trio.nodes[1].say(&["invite", "--words"]).out;
    let words: Vec<_> = words.split_whitespace().collect();
    // Without mDNS, it may reach attic only through barn, which is revoked below.
    let peers = ["--peer", &address(&trio.nodes[1]), "--peer", &address(&trio.nodes[0])];
    let mut tablet = device(&dir, "tablet", &peers);
    let said = tablet.say(&[&["join"], &words[..], &["--peer", &address(&trio.nodes[1])]].concat());
    assert_eq!(said.code, 0, "{said:?}");
    tablet.start();
    sees(&tablet, 4);

    // A task of the revoked device runs elsewhere, and it is told why it is out.
    let id = trio.nodes[0].submit(&["sleep", "-p", "duration=2", "--required-tags", "none"]);
    let said = trio.nodes[0].say(&["peers", "revoke", "cellar"]);
    // The answer names the devices that know of the revocation.
    assert_snapshot!(said.masking("informed: .*barn.*", "informed: barn [AND OTHERS]"), @"
    exit code 0
    --- stderr
    cellar was revoked; informed: barn [AND OTHERS]
    ");
    for node in [&trio.nodes[0], &trio.nodes[1], &tablet] {
        sees(node, 3);
    }
    until("it is told", PATIENCE, || match trio.nodes[2].log() {
        log if log.contains("does not work for the cluster any more") => Ok(()),
        log => Err(log),
    });
    trio.nodes[2].kill();
    trio.nodes[2].start();
    assert_eq!(trio.nodes[2].sees().len(), 1, "a restart does not help");
    let invites = trio.nodes[2].command(&["invite", "--phrase"]);
    let refused = rc_rig::device::finish(invites, phrase.as_bytes());
    // The phrase does not help either.
    assert_snapshot!(refused, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this device was revoked: it can only join again, with a new invitation
      try: delete what it stores with `rc-node leave --force` on it, then let it join with a new invitation of another device
    ");
    assert_eq!(trio.nodes[0].say(&["cancel", &id]).code, 0);

    // A revoked member: what it had let in waits until somebody approves it.
    let said = trio.nodes[0].say(&["peers", "revoke", "barn"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: barn had let other devices in
      why: it had let in: tablet
      try: name the ones that are yours and should stay: --keep DEVICE,DEVICE, or --keep none
    ");
    assert_eq!(trio.nodes[0].say(&["peers", "revoke", "barn", "--keep", "none"]).code, 0);
    until("it waits", PATIENCE, || match membership(&trio.nodes[0], "tablet") {
        waits if waits == "waiting" => Ok(()),
        other => Err(other.to_string()),
    });
    let said = trio.nodes[0].say(&["peers", "approve", "tablet"]);
    assert_eq!(said.code, 0, "{said:?}");
    sees(&tablet, 2);

    // Only the phrase makes members, on any device.
    let refused = tablet.say(&["peers", "role", "tablet", "member"]);
    assert_snapshot!(refused, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this needs the recovery phrase
      try: repeat the command with --phrase
    ");
    let command = tablet.command(&["peers", "role", "tablet", "member", "--phrase"]);
    let said = rc_rig::device::finish(command, phrase.as_bytes());
    assert_eq!(said.code, 0, "{said:?}");
    until("it is a member", PATIENCE, || match membership(&tablet, "tablet") {
        member if member == "member" => Ok(()),
        other => Err(other.to_string()),
    });
}
