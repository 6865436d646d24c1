//! Jobs on a slow link send few bytes, and a batch that starts before its copies keeps the promise of its id.

use crate::testbed::lan::Lan;
use crate::testbed::net::Link;

const BATCH: &str = "rc-node batch submit list --each-line --in {} --out '*.out' --wait";

fn slow_pair(mbit: u32) -> Lan {
    let mut lan = Lan::cluster(2, &["--allow", "command", "--max-concurrent-tasks", "2"]);
    lan.net.shape(0, Link { mbit: Some(mbit), ..Link::default() });
    lan
}

fn make_files(count: u32, size: &str) -> String {
    format!("for n in $(seq {count}); do head -c {size} /dev/urandom > $n.in; done; ls *.in > list")
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_batch_that_has_started_early_outlives_its_device_once_its_id_is_printed() {
    let mut lan = slow_pair(8);
    // The larger files go first, and end at once. The others end only on the second device.
    let work = "test $RC_DEVICE$(stat -c%s $0) = attic307200 && sleep 600; cp $0 $0.out";
    lan.hosts[1].run("rc-node policy pause");
    let sums = lan.hosts[0].run(&format!("{}; {}; cat *.in | sha1sum", make_files(6, "300K"), make_files(2, "1100K")));
    let id = lan.hosts[0].run(&format!(
        "{BATCH} -o id -- sh -c '{work}' {{}} > id 2> said &
        timeout 100 sh -c 'until test -s id; do sleep 0.05; done' && grep -q 'stored on 2 devices' said && cat id"
    ));
    lan.devices[0].kill();

    let other = &lan.hosts[1];
    other.run(&format!("rc-node policy resume; rc-node batch show {id} --wait=100s && rc-node batch files {id} ."));
    assert_eq!(other.run("cat *.out | sha1sum"), sums);
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_log_travels_compressed_and_the_inputs_of_ended_tasks_not_at_all() {
        let lan = slow_pair(2);
        let laptop = &lan.hosts[0];
        let sent_kb = |line: &str| {
            let before = laptop.traffic().sent;
            laptop.run(line);
            (laptop.traffic().sent - before) / 1_000
        };

        laptop.run("yes 'GET /shop/item HTTP/1.1 200' | head -c 8M > log");
        let kb = sent_kb("rc-node exec --exclude-device attic --in log -- sha1sum log | sha1sum -c");
        assert!(kb < 1_500, "{kb} kB");
        let explained = laptop.run("echo >> log && rc-node exec --in log -- true && rc-node explain last");
        assert!(explained.contains("would fetch 983"), "{explained}");

        laptop.run(&make_files(8, "4M"));
        let kb = sent_kb(&format!("{BATCH} -- sh -c 'sha1sum $0 > $0.out' {{}} && sha1sum -c $(seq -f %g.in.out 8)"));
        assert!(kb < 12_000, "{kb} kB");

        // Ctrl-C comes before the id.
        laptop.run(&format!(
        "{BATCH} -- sh -c 'sleep 600' 2> said &
        timeout 60 sh -c 'until rc-node ps --status running | grep -q attic; do sleep 0.2; done' && kill $! && ! grep batch said &&
        timeout 60 rc-node batch show last --wait -o json | grep '\"cancelled\": 8'"
    ));
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and curl"]
    fn a_command_that_has_used_a_service_is_not_repeated_to_save_a_transfer() {
        let mut lan = Lan::cluster(2, &["--allow", "command,serve", "--max-concurrent-tasks", "2"]);
        lan.net.shape(1, Link { mbit: Some(4), ..Link::default() });
        let (host, name) = (&lan.hosts[0], crate::testbed::lan::NAMES[0]);
        host.run(&format!(
            "rc-node serve add db --only-device {name} --port 8000 -- python3 -m http.server -b 127.0.0.1 '{{port}}'"
        ));

        let line = "curl -s http://db:8000/file{} >/dev/null; sleep 1; head -c 2000000 /dev/urandom > {}.out";
        host.run(&format!("rc-node map --connect db '{line}' ::: $(seq 5)"));
        assert_eq!(host.run("sleep 1; rc-node serve logs db 2>&1 | grep -c 'GET /file'"), "5");
    }
}
