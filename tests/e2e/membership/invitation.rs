//! Invitations: three words let one device join, or a ticket that is worth as much.

use crate::membership::certified::membership;
use crate::trio::{PATIENCE, Trio, address, device};
use insta::assert_snapshot;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;

#[test]
fn a_device_joins_with_three_words() {
    let trio = Trio::alone();
    let host = &trio.nodes[0];
    let words = host.say(&["invite", "--words"]).out;
    let words: Vec<_> = words.split_whitespace().collect();
    assert_eq!(words.len(), 3, "{words:?}");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (mut guest, peer) = (device(&dir, "barn", &[]), address(host));
    let join = |words: &[&str]| guest.say(&[&["join"], words, &["--peer", &peer]].concat());
    let wrong = join(&["zoo", "zoo", "zoo"]);
    assert_snapshot!(wrong, @"
    exit code 1
    --- stderr
    looking for the device that gives this invitation
    error: found no device that gives this invitation
      why: the device answered, and has no open invitation with these words
      try: the words are wrong, too old, or used up: they let in one device, unless `rc-node invite` was given --devices; run `rc-node invite` again on the other device
    ");
    let typo = join(&["canal", "ozone", "lizzard"]);
    assert_snapshot!(typo, @r#"
    exit code 2
    --- stderr
    error: these are not the words of an invitation
      why: no invitation has the word "lizzard"
      try: type the words that `rc-node invite` shows; the first four letters of each are enough
    "#);
    let said = join(&words);
    assert_eq!(said.code, 0, "{said:?}");
    let late = device(&dir, "cellar", &[]).say(&[&["join"], &words[..], &["--peer", &peer]].concat());
    assert_eq!(late.code, 1, "the invitation was for one device: {late:?}");
    guest.flags.extend(["--peer".to_owned(), peer]);
    guest.start();
    until("they see each other", PATIENCE, || match host.sees() {
        seen if seen.len() == 2 => Ok(()),
        seen => Err(format!("{seen:?}")),
    });
    // Without a terminal, `invite` prints only the ticket, for scripts.
    let said = host.say(&["invite"]);
    assert!(said.out.starts_with("rc1") && said.err.is_empty(), "{said:?}");
}

/// Waits until the device has this role, or is not listed.
fn has_role(host: &Device, name: &str, role: &str) {
    until("it has this role", PATIENCE, || match membership(host, name) {
        found if found.as_str().unwrap_or_default() == role => Ok(()),
        found => Err(found.to_string()),
    });
}

#[test]
fn in_a_certified_cluster_a_ticket_lets_one_device_in_with_a_role() {
    let mut trio = Trio::alone();
    let host = &mut trio.nodes[0];
    let refused = host.say(&["invite", "--role", "submit-only"]);
    assert_snapshot!(refused, @"
    exit code 2
    --- stderr
    error: the request is not valid
      why: `role` works only after `rc-node peers certify`: leave it out, or read `rc-node help security`
    ");
    let phrase = host.say(&["peers", "certify"]).out;

    let said = host.say(&["invite", "--role", "submit-only"]);
    let ticket = said.out.trim();
    assert!(ticket.starts_with("rc2") && ticket.len() < 150, "{said:?}");
    assert_snapshot!(said.naming(ticket, "[TICKET]"), @"
    exit code 0
    --- stdout
    [TICKET]
    --- stderr
    attic is the only full member: if it is lost, nobody can invite or revoke devices without the recovery phrase. To make another device a full member, run `rc-node peers role DEVICE member --phrase`.
    ");
    assert_snapshot!(host.say(&["status"]).lines_with("full member"), @"
    exit code 0
    --- stderr
    attic is the only full member: if it is lost, nobody can invite or revoke devices without the recovery phrase. To make another device a full member, run `rc-node peers role DEVICE member --phrase`.
    ");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut guest = device(&dir, "barn", &[]);
    let joined = guest.say(&["join", ticket]);
    assert_snapshot!(joined, @"
    exit code 0
    --- stderr
    looking for the device that gives this invitation
    joined; now start the node: rc-node start
    it may submit tasks, but runs none
    ");
    let late = device(&dir, "cellar", &[]).say(&["join", ticket]);
    assert_eq!(late.code, 1, "the invitation was for one device: {late:?}");
    guest.start();
    has_role(host, "barn", "submit-only");
    let less = host.say(&["peers", "role", "barn", "worker-only"]);
    assert_snapshot!(less, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this device has the role submit-only already, and a new role takes no rights away
      try: revoke it with `rc-node peers revoke`, and invite it again with that role
    ");
    assert_eq!(host.say(&["peers", "role", "barn", "worker"]).code, 0);
    has_role(host, "barn", "worker");

    // The phrase was printed here a moment ago. A restart forgets it.
    let said = host.say(&["invite", "--role", "member"]);
    assert_eq!(said.code, 0, "{said:?}");
    host.kill();
    host.start();
    let forgotten = host.say(&["invite", "--role", "member"]);
    assert_snapshot!(forgotten, @"
    exit code 1
    --- stderr
    error: the cluster's members were not changed
      why: this needs the recovery phrase
      try: repeat the command with --phrase
    ");
    let said = finish(host.command(&["invite", "--role", "member", "--phrase"]), phrase.as_bytes());
    assert_eq!(said.code, 0, "{said:?}");
    let mut second = device(&dir, "loft", &[]);
    second.join(said.out.trim());
    second.start();
    has_role(host, "loft", "member");
    assert_snapshot!(host.say(&["status"]).lines_with("full member"), @"exit code 0");

    let left = guest.say(&["leave"]);
    assert_eq!(left.code, 0, "{left:?}");
    has_role(host, "barn", "");
}

#[test]
fn an_invitation_survives_a_restart_with_its_count_until_it_has_ended() {
    let mut trio = Trio::alone();
    let host = &mut trio.nodes[0];
    let dir = tempfile::tempdir().expect("a temporary directory");
    let joins_after_restart = |host: &mut Device, words: &str, name: &str| {
        host.kill();
        host.start();
        device(&dir, name, &[]).say(&["join", words.trim(), "--peer", &address(host)]).code == 0
    };

    let words = host.say(&["invite", "--words"]).out;
    assert!(joins_after_restart(host, &words, "barn"));
    assert!(!joins_after_restart(host, &words, "cellar"), "it was for one device");

    let words = host.say(&["invite", "--words"]).out;
    host.say(&["invite", "--end"]);
    assert!(!joins_after_restart(host, &words, "cellar"));
}

#[test]
fn the_words_of_a_node_do_not_open_the_cluster_that_it_joins() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut nodes = ["attic", "barn"].map(|name| device(&dir, name, &[]));
    nodes.iter_mut().for_each(Device::start);
    let [host, guest] = &nodes;
    assert_eq!(host.say(&["peers", "certify"]).code, 0);
    guest.say(&["invite", "--words"]);

    assert_eq!(guest.say(&["join", &host.ticket()]).code, 0);
    has_role(host, "barn", "worker");
    assert_eq!(guest.get("/v1/invitations"), Ok(serde_json::Value::Null));
}
