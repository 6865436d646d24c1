//! Runs seeds that once broke a promise, with the cause of each. A seed gives another run when the simulator draws
//! differently; these are kept because they take little time and cover rare situations.

use rc_sim::{FaultClass, RunPlan, TraceDetail, play, run, scenes};

/// For seeds whose cause was not recorded.
const NOT_NOTED: &str = "failed before";

/// Class, seed, and the defect found with it.
const FIXED: &[(FaultClass, u64, &str)] = &[
    (FaultClass::None, 46, NOT_NOTED),
    (FaultClass::None, 48, "credits counted differently on the two sides"),
    (FaultClass::None, 141, "a keyed task accepted by two devices was started by both"),
    (FaultClass::CrashOne, 170, "a fact of a later life did not revoke a death"),
    (FaultClass::CrashOne, 658, "a fact of a later life did not revoke a death"),
    (FaultClass::CrashOne, 1369, "a fact of a later life did not revoke a death"),
    (FaultClass::DiskDeath, 10, NOT_NOTED),
    (FaultClass::DiskDeath, 455, "a lost replica was counted as a spare one for ever"),
    (FaultClass::DuplicateIdentity, 3276, "a decision was replaced and made again by turns, for ever"),
    (FaultClass::Flap, 1934, "a later settlement reversed a committed one"),
    (FaultClass::Join, 714, "records with the same keys of facts cancelled each other out in digests"),
    (FaultClass::Join, 2574, "a device that had just joined started a keyed task again"),
    (FaultClass::Join, 4017, "a task was reported as not found before all members were known"),
    (FaultClass::Join, 4095, "a task was reported as not found before the first hello"),
    (FaultClass::Join, 5670, "a device that had just joined took over from one it had not met yet"),
    (FaultClass::JoinDeath, 8207, "the simulator expected knowledge from two devices that had met only each other"),
    (FaultClass::Leave, 5838, "the only replica left waited for another one before it reported an end"),
    (FaultClass::Leave, 7391, "the only replica left waited for another one before it reported an end"),
    (FaultClass::Mixed, 357, "an acknowledgement covered a missing frame"),
    (FaultClass::Mixed, 2544, "the simulator did not tell a suspended device that its disk works again"),
    (
        FaultClass::Retention,
        93_016_116,
        "the simulator took a keyed task submitted again after its purge for the old one",
    ),
    (FaultClass::Retention, 950_013_436, "the simulator took the lease of such a task for that of the old one"),
    (FaultClass::Rollback, 5728, "the end of a forgotten lease replaced the reported result"),
    (FaultClass::Rollback, 6740, "a device that had lost its records was not sent them again"),
    (FaultClass::SlowDisk, 442, "the simulator read before the last submit was answered"),
    (FaultClass::SlowDisk, 512, "a device continued without questions after its disk had not answered"),
    (FaultClass::SlowDisk, 634, NOT_NOTED),
    (FaultClass::SlowDisk, 2455, "a lease delayed by a disk that did not answer was sent when it answered again"),
    (FaultClass::SlowDisk, 14_328, "two new coordinators got a record at the same moment and both started the task"),
    (FaultClass::Suspend, 7_700_000_694, "an answer was sent before a record that was still being read from disk"),
];

/// Scene, seed, and the defect found with it.
const FIXED_IN_SCENES: &[(&str, u64, &str)] = &[
    ("both-sides-run-it", 95, "a device that got an evicted record by a query was not told when its end changed"),
    ("two-submitters", 32, "a new attempt counted as the continuation of a lease that its device had never received"),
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
        let plan = RunPlan::of_seed(*seed).with_class(*class);
        if let Some(failure) = run(&plan, TraceDetail::Hash, None).failure {
            broken.push(format!("cargo sim {plan} -v   ({what})\n    {}: {}", failure.invariant, failure.text));
        }
    }
    for (scene, seed, what) in FIXED_IN_SCENES {
        let scenario = scenes::draw(scene, *seed).unwrap();
        if let Some(failure) = play(&scenario, TraceDetail::Hash, None).failure {
            let text = format!("{}: {}", failure.invariant, failure.text);
            broken.push(format!("cargo sim --scene {scene} --seed {seed} -v   ({what})\n    {text}"));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
