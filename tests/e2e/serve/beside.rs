//! `serve exec` and `schedule add --service` in the sandbox of a replica.

use crate::trio::device;
use rc_rig::served::SERVING;
use rc_rig::shell::Workplace;

#[test]
#[ignore = "needs Python"]
fn a_command_reaches_the_ports_and_processes_of_a_replica_that_has_the_only_slot() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().unwrap();
    let mut attic = device(&dir, "attic", &[&SERVING[..], &["--max-concurrent-tasks", "1"]].concat());
    attic.start();
    let place = Workplace::new(&attic);
    place.ok(r#"echo sesame | rc-node secret set KEY
        rc-node serve add app --port 8000 --secret KEY -- sh -c 'echo $$ >pid; trap "echo reloaded >state" HUP
            for port in 2019 8000; do python3 -m http.server -b 127.0.0.1 $port & sleep 1; done
            while :; do wait; done'"#);

    let reload =
        "sleep 777 & kill -HUP $(cat pid); until test -s state; do sleep 0.1; done; curl -s localhost:2019/state";
    assert_eq!(place.ok(&format!("rc-node serve exec app -- sh -c '{reload}'")), "reloaded\n");
    assert_eq!(place.run("rc-node serve exec app -- sh -c 'exit 5'").code, 5);
    place.fails(
        "rc-node schedule add slow @yearly --service app --timeout 1s --max-retries 0 -- sleep 777
        rc-node attach $(rc-node schedule run slow)",
        "time",
    );

    let listed = place.ok("rc-node schedule add cron @yearly --service app -- sh -c 'cat /proc/*/cmdline; true' >&2
        rc-node attach $(rc-node schedule run cron)");
    assert!(listed.contains("http.server") && !listed.contains("777"), "{listed}");
    assert!(!place.ok("rc-node serve show app").contains("\nrestarted"));
    place.fails("rc-node schedule add cron @yearly --service apps -- true", "no service");
    place.fails("rc-node exec --required-permissions beside -- true", "beside");
    assert!(place.ok("rc-node serve rm app 2>&1").contains("the schedule cron would stop working"));
}
