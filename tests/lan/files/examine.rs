//! A terminal over a bad link, and kept work directories of an ordinary user on a small disk.

use crate::testbed::lan::{Lan, NAMES, PATIENCE};
use crate::testbed::net::Link;
use rc_rig::screen::Screen;
use rc_rig::wait::until;

#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn a_terminal_survives_a_pulled_cable_and_can_be_left_while_it_hangs() {
    let mut lan = Lan::cluster(2, &["--allow", "command"]);
    let screen = Screen::open(&lan.hosts[0].login());
    lan.net.shape(1, Link { delay_ms: 20, jitter_ms: 5, loss_percent: 2, mbit: Some(20) });
    screen.connect("escape", &format!("--only-device {}", NAMES[1]));
    screen.enter("n=1; echo $RC_DEVICE-$n");
    screen.shows(&format!("{}-1", NAMES[1]));

    lan.net.link_down(1);
    screen.enter("n=$((n+1))");
    lan.see_each_other(&[0], PATIENCE);
    lan.net.link_up(1);
    screen.enter("echo once-$n");
    screen.shows("once-2");

    lan.net.link_down(1);
    screen.press("~");
    screen.press(".");
    screen.shows("escape: 125, restored");
    lan.net.link_up(1);
    until("the shell is gone", PATIENCE, || match lan.devices[1].get("/v1/cluster")? {
        status if status["running"] == 0 => Ok(()),
        status => Err(status.to_string()),
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_kept_directory_is_readable_whatever_its_modes_and_gives_way_on_a_full_disk() {
    let mut lan = Lan::new(1, crate::testbed::net::Family::Both);
    lan.hosts[0].limit_home(400);
    lan.start_cluster(|_| ["--allow", "command"].map(String::from).into());
    let host = &lan.hosts[0];
    let fail = || {
        host.say("rc-node exec -- sh -c 'mkdir d; echo why >d/log; head -c 20000000 /dev/zero >big; chmod 0 d/log d .; exit 1'");
        assert_eq!(host.run("rc-node workdir cat last d/log"), "why");
    };
    fail();
    host.run("head -c 130000000 /dev/zero >/tmp/blob; rc-node blob put /tmp/blob");
    assert_eq!(host.say("rc-node workdir ls last").code, 3, "the blob fits only without it");
    host.limit_home(530);
    fail();
    host.run("head -c 120000000 /dev/zero >filler");
    until("it gives way to another program", PATIENCE, || match host.say("rc-node workdir ls last") {
        said if said.code == 3 => Ok(()),
        said => Err(said.out),
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_that_fails_on_a_full_disk_blames_the_device() {
    let mut lan = Lan::new(1, crate::testbed::net::Family::Both);
    lan.hosts[0].limit_home(400);
    lan.start_cluster(|_| ["--allow", "command"].map(String::from).into());
    let host = &lan.hosts[0];
    let fails = "'echo ready; while test $(stat -f -c %a .) -gt 200; do sleep 0.1; done; exit 3'";
    host.run(&format!("rc-node exec --detach --max-retries 0 --crash-limit 1 -- sh -c {fails}"));
    until("it runs", PATIENCE, || {
        Some(host.say("rc-node logs last").out).filter(|out| out == "ready\n").ok_or_else(String::new)
    });
    // The log of tasks still has room.
    host.run("head -c $(($(stat -f -c '%a * %S' .) - 600000)) /dev/zero >filler");
    until("the disk is blamed", PATIENCE, || match host.say("rc-node show last").out {
        shown if shown.contains("disk is full, and it exited with code 3") => Ok(()),
        shown => Err(shown),
    });
}
