//! Runs seeds that once broke a promise, with the cause of each. A seed gives another run when the simulator draws
//! differently; these are kept because they take little time and cover rare situations.

use rc_sim::{Class, Detail, Plan, play, run, scenes};

/// For seeds whose cause was not recorded.
const NOT_NOTED: &str = "failed before";

/// Class, seed, and the defect found with it.
const FIXED: &[(Class, u64, &str)] = &[
    (Class::None, 46, NOT_NOTED),
    (Class::None, 48, "credits counted differently on the two sides"),
    (Class::None, 141, "a keyed task accepted by two devices was started by both"),
    (Class::CrashOne, 170, "a fact of a later life did not revoke a death"),
    (Class::CrashOne, 658, "a fact of a later life did not revoke a death"),
    (Class::CrashOne, 1369, "a fact of a later life did not revoke a death"),
    (Class::DiskDeath, 10, NOT_NOTED),
    (Class::DiskDeath, 455, "a lost replica was counted as a spare one for ever"),
    (Class::DuplicateIdentity, 3276, "a decision was replaced and made again by turns, for ever"),
    (Class::Flap, 1934, "a later settlement reversed a committed one"),
    (Class::Join, 714, "records with the same keys of facts cancelled each other out in digests"),
    (Class::Join, 2574, "a device that had just joined started a keyed task again"),
    (Class::Join, 4017, "a task was reported as not found before all members were known"),
    (Class::Join, 4095, "a task was reported as not found before the first hello"),
    (Class::Join, 5670, "a device that had just joined took over from one it had not met yet"),
    (Class::JoinDeath, 8207, "the simulator expected knowledge from two devices that had met only each other"),
    (Class::Leave, 5838, "the only replica left waited for another one before it reported an end"),
    (Class::Leave, 7391, "the only replica left waited for another one before it reported an end"),
    (Class::Mixed, 357, "an acknowledgement covered a missing frame"),
    (Class::Mixed, 2544, "the simulator did not tell a suspended device that its disk works again"),
    (Class::Retention, 93_016_116, "the simulator took a keyed task submitted again after its purge for the old one"),
    (Class::Retention, 950_013_436, "the simulator took the lease of such a task for that of the old one"),
    (Class::Rollback, 5728, "the end of a forgotten lease replaced the reported result"),
    (Class::Rollback, 6740, "a device that had lost its records was not sent them again"),
    (Class::SlowDisk, 442, "the simulator read before the last submit was answered"),
    (Class::SlowDisk, 512, "a device continued without questions after its disk had not answered"),
    (Class::SlowDisk, 634, NOT_NOTED),
    (Class::SlowDisk, 2455, "a lease delayed by a disk that did not answer was sent when it answered again"),
    (Class::SlowDisk, 14_328, "two new coordinators got a record at the same moment and both started the task"),
    (Class::Suspend, 7_700_000_694, "an answer was sent before a record that was still being read from disk"),
];

/// Scene, seed, and the defect found with it.
const FIXED_IN_SCENES: &[(&str, u64, &str)] = &[
    ("both-sides-run-it", 95, "a device that got an evicted record by a query was not told when its end changed"),
    (
        "urgent-behind-work-taken-ahead",
        1142,
        "a full device forgot a request for room before the coordinator asked again",
    ),
];

#[test]
fn seeds_that_once_failed_keep_every_promise() {
    let mut broken = Vec::new();
    for (class, seed, what) in FIXED {
        let plan = Plan::of_seed(*seed).with_class(*class);
        if let Some(failure) = run(&plan, Detail::Hash, None).failure {
            broken.push(format!("cargo sim {plan} -v   ({what})\n    {}: {}", failure.invariant, failure.text));
        }
    }
    for (scene, seed, what) in FIXED_IN_SCENES {
        let scenario = scenes::draw(scene, *seed).unwrap();
        if let Some(failure) = play(&scenario, Detail::Hash, None).failure {
            let text = format!("{}: {}", failure.invariant, failure.text);
            broken.push(format!("cargo sim --scene {scene} --seed {seed} -v   ({what})\n    {text}"));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
