//! Results that are fetched in parts, at the same time, or after `rm`.

use crate::trio::device;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::shell::Workplace;

#[test]
#[ignore = "takes long"]
fn a_log_that_is_fetched_in_parts_has_each_line_once() {
    crate::files::here::in_folder(|place| {
        for (flags, dir) in [("--out log", ""), ("--here", "."), ("--here --idempotency-key k", "$PWD")] {
            let lines = place.ok(&format!(
                "rc-node batch submit {flags} --array 1-3 -- sh -c 'test {{}} != 1 || sleep 3; echo {{}} >>log' >&2
                until rc-node batch files last {dir}; do sleep 0.5; done; rc-node batch files last; sort log; rm log"
            ));
            assert_eq!(lines, "1\n2\n3\n", "{flags}");
        }
    });
}

#[test]
fn two_fetches_at_once_add_each_line_once() {
    crate::files::here::in_folder(|place| {
        place.ok("rc-node batch submit --name rows --here --array 1-40 -- sh -c 'echo {} >>log'; rc-node wait rows");
        let lines = place.ok("rc-node batch files rows & rc-node batch files rows; wait $!; sort -n log");
        assert_eq!(lines, place.ok("seq 40"));
    });
}

#[test]
#[ignore = "needs curl"]
fn attach_repeats_no_request_for_results_that_the_user_has_deleted() {
    rc_rig::needs!(Program("curl"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,network_access"]);
    node.start();
    let requests = WebhookReceiver::start();
    let line = format!("curl -sd 1 {}; head -c 300000 /dev/urandom >{{}}.out", requests.url());

    for (name, flags) in [("plain", ""), ("folder", "--here")] {
        let place = Workplace::new(&node);
        place.ok(&format!(
            "touch a; rc-node map -d --name {name} --allow-network {flags} '{line}' a; rc-node wait {name}"
        ));
        assert!(place.run(&format!("rc-node rm {name}")).err.contains("results that waited for `attach`: 1 (a.out)"));
        place.fails(&format!("rc-node attach {name}"), "would repeat its effects");
    }
    assert_eq!(requests.messages().len(), 2);
}
