//! Checkpoints between hosts with their own files and links.

use crate::files::movement::cases;
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::Link;
use rc_rig::wait::until;

/// The last checkpoint takes longer to send than a node without one may take to stop.
#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_stopping_node_hands_over_its_last_checkpoint_on_a_slow_link() {
    let mut lan = Lan::cluster(2, &["--allow", "command"]);
    lan.hosts[0].run("rc-node policy pause");
    lan.hosts[0].write(
        "job.sh",
        r#"[ -e state/a ] && exec wc -c state/a
        trap 'head -c 4000000 /dev/urandom > state/a; exit' TERM; echo ready; sleep 1000 & wait"#,
    );
    let id = lan.hosts[0].run("rc-node exec --detach --in job.sh --checkpoint state -- sh job.sh");
    until("it runs", PATIENCE, || match lan.hosts[0].say(&format!("rc-node logs {id}")) {
        said if said.out.contains("ready") => Ok(()),
        said => Err(format!("{said:?}")),
    });
    lan.hosts[0].run("rc-node policy resume");
    lan.net.shape(1, Link { mbit: Some(4), ..Link::default() });
    lan.api(1).call("POST", "/v1/shutdown", "", PATIENCE).expect("it answers");
    assert_eq!(
        lan.hosts[0].run(&format!("rc-node wait {id} --timeout 100s >&2; rc-node result {id}")),
        "4000000 state/a"
    );
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn unchanged_files_are_not_sent_again() {
        let lan = cases::cluster(4, &[]);
        let times = cases::checkpoint_after_a_change(&lan, 40, 500_000);
        assert!((2.0..=2.5).contains(&times), "{times:.2} times the changed file");
    }
}
