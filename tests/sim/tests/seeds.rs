//! Runs the default seeds: each is run twice, must keep every promise, and must give the same trace both times.

use rc_rig::depth::amount;
use rc_sim::invariants::same_seed_same_trace;
use rc_sim::{FaultClass, RunPlan, TraceDetail, run};

/// The seeds, divided among the tests below so that they run in parallel.
const SEEDS: u64 = 200;
/// The seeds of an ordinary run.
const SOME_SEEDS: u64 = 64;
const SHARES: u64 = 8;

fn share(share: u64) {
    check((share..amount(SEEDS, SOME_SEEDS)).step_by(SHARES as usize).map(RunPlan::of_seed));
}

fn check(plans: impl Iterator<Item = RunPlan>) {
    let mut broken = Vec::new();
    for plan in plans {
        let first = run(&plan, TraceDetail::Hash, None);
        if let Some(failure) = first.failure {
            broken.push(format!("cargo sim {plan} -v\n    {}: {}", failure.invariant, failure.text));
            continue;
        }
        let second = run(&plan, TraceDetail::Hash, None);
        if let Err(text) = same_seed_same_trace::check(&first, &second) {
            broken.push(format!("cargo sim {plan} --twice\n    same_seed_same_trace: {text}"));
        }
    }
    assert!(broken.is_empty(), "{} seeds failed:\n{}", broken.len(), broken.join("\n"));
}

macro_rules! shares {
    ($($name:ident = $number:literal,)+) => {
        $(
            #[test]
            fn $name() {
                share($number);
            }
        )+
    };
}

shares! {
    seeds_keep_every_promise_0 = 0,
    seeds_keep_every_promise_1 = 1,
    seeds_keep_every_promise_2 = 2,
    seeds_keep_every_promise_3 = 3,
    seeds_keep_every_promise_4 = 4,
    seeds_keep_every_promise_5 = 5,
    seeds_keep_every_promise_6 = 6,
    seeds_keep_every_promise_7 = 7,
}

#[test]
fn devices_that_rest_keep_every_promise() {
    check((0..amount(SEEDS, SOME_SEEDS)).map(|seed| RunPlan { large: true, ..RunPlan::of_seed(seed) }));
}

#[test]
fn classes_that_no_seed_chooses_keep_every_promise() {
    let classes = FaultClass::ALL.iter().filter(|class| !FaultClass::OF_SEEDS.contains(class));
    let seeds = amount(SEEDS, SOME_SEEDS) / 4;
    check(classes.flat_map(|class| (0..seeds).map(move |seed| RunPlan::of_seed(seed).with_class(*class))));
}

/// A split ends link by link. Both sides settle one task within a millisecond, before the device between them has stored
/// either end.
#[test]
fn ends_that_cross_while_a_split_heals_are_within_the_promise() {
    check([RunPlan::of_seed(185_194_198_768)].into_iter());
}
