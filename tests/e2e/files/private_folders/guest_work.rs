//! The work that goes on although blobs are private until a task makes them public.

use super::{household, household_with_share};
use crate::trio::{PATIENCE, device};
use rc_rig::served::{SERVING, must};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;

#[test]
#[ignore = "takes long"]
fn a_guest_runs_commands_with_its_own_files_and_with_granted_ones() {
    let ([share, _dir], [_attic, guest, _lent]) = household_with_share();
    for on in ["attic", "lent"] {
        let read = Workplace::new(&guest).ok(&format!(
            "on='--only-device {on}'; echo A={on} >.env; (seq 90000; echo {on}) >long; echo {on} >short
            rc-node exec $on --env-file .env --in long -- sh -c 'echo $A; tail -1 long'
            rc-node map $on 'tac {{}} >{{}}.out' long; head -1 long.out
            rc-node map $on --here 'cat {{}} {{}} | tee {{}}.out' short; cat short.out
            rc-node exec $on --in attic:{}/granted.txt -- cat granted.txt",
            share.path().display()
        ));
        assert_eq!(read, format!("{on}\n").repeat(7) + "granted\n");
    }
}

#[test]
fn the_schedule_of_a_guest_reads_its_files_while_the_guest_is_away() {
    let (_dir, [attic, mut guest, _lent]) = household();
    Workplace::new(&guest).ok("echo A=variable >.env; echo file >own
        rc-node schedule add own @yearly --only-device attic --in own --env-file .env -- sh -c 'echo $A; cat own'");
    guest.kill();

    assert_eq!(Workplace::new(&attic).ok("rc-node attach $(rc-node schedule run own)"), "variable\nfile\n");
}

#[test]
fn an_upload_is_private_until_a_task_of_a_member_uses_it() {
    let (_dir, [attic, guest, _lent]) = household();
    let blob = Workplace::new(&attic).ok("echo uploaded >file; rc-node blob put file -o id");
    let blob = blob.trim();
    let task = serde_json::json!({
        "task_type": "command",
        "payload": { "argv": ["cat"], "stdin_blob": blob },
        "keep_files": false,
        "requirements": { "only_devices": ["attic"] },
    });
    let submit = format!("echo '{task}' >task.json; rc-node submit --wait --file task.json");
    let get = format!("rc-node blob get {blob} -f got >&2; cat got");

    Workplace::new(&guest).fails(&submit, "a private file of another device");
    Workplace::new(&guest).fails(&get, "is not on this device");

    Workplace::new(&attic).ok(&submit);
    assert_eq!(Workplace::new(&guest).ok(&get), "uploaded\n");
}

#[test]
fn private_output_outlasts_the_files_of_its_task_and_a_guest_is_told_why_it_gets_none() {
    let (_dir, [attic, guest, _lent]) = household();
    let place = Workplace::new(&attic);
    place.ok("echo income >tax; rc-node exec --here --name sum -- cat tax; rc-node rm sum; rc-node blob prune");

    assert_eq!(place.ok("rc-node result sum"), "income\n");
    Workplace::new(&guest).fails("rc-node result sum", "the task's result is private");
}

#[test]
#[ignore = "takes long"]
fn a_worker_only_device_resumes_from_the_checkpoint_of_a_member() {
    let (_dir, [attic, _guest, lent]) = household();
    must(&lent, &["policy", "pause"]);
    let script = "cat state/word && exit; echo saved >state/word; echo waits; sleep 999";
    let task =
        must(&attic, &["exec", "-d", "--checkpoint", "state", "--checkpoint-every", "1s", "--", "sh", "-c", script]);
    let task = task.trim();
    until("it has a checkpoint", PATIENCE, || {
        let shown = attic.show(task)?;
        if shown["checkpoint"]["number"].is_number() { Ok(()) } else { Err(shown.to_string()) }
    });

    must(&lent, &["policy", "resume"]);
    must(&attic, &["allow", "--remove", "command"]);
    assert_eq!(attic.result(task, PATIENCE)["stdout"], "saved\n");
}

#[test]
fn a_key_finds_the_task_that_has_its_variables_in_the_payload() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut attic = device(&dir, "attic", &SERVING);
    attic.start();
    let place = Workplace::new(&attic);
    let submit = "echo A=b >.env; rc-node exec -d --idempotency-key task --env-file .env -- true
        seq 2 | rc-node batch submit -o id --each-line --idempotency-key batch --env-file .env -- echo {}";

    let ids = place.ok(submit);
    must(&attic, &["peers", "certify"]);
    assert_eq!(place.ok(submit), ids);
}
