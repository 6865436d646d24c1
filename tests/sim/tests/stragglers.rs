//! Tests the benefit of copies of stragglers in virtual time: a bag of tasks does not wait for one very slow device,
//! and few additional attempts are made.

use rc_rig::depth::amount;
use rc_sim::balance::stragglers::{alike, one_is_worn_out, with};
use rc_sim::clock::SECOND;
use rc_sim::rng::SimRng;

#[test]
fn tasks_do_not_wait_for_one_very_slow_device() {
    for seed in 0..amount(3, 1) {
        let (machines, jobs) = (one_is_worn_out(), alike(300, &mut SimRng::new(seed)));
        let (plain, copied) = (with(&machines, &jobs, false).unwrap(), with(&machines, &jobs, true).unwrap());
        assert_eq!(plain.extra, 0, "nobody asked");
        assert!(copied.extra > 0 && copied.extra <= 40, "seed {seed}: {} attempts more", copied.extra);
        assert!(
            copied.makespan * 10 < plain.makespan * 8,
            "seed {seed}: {} s with copies, {} s without",
            copied.makespan / SECOND,
            plain.makespan / SECOND
        );
    }
}
