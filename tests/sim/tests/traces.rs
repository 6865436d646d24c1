//! Tests kept traces: a run that is saved and read again is the same run, and the traces kept with the crate keep every
//! promise.

use rc_rig::sample::sampled;
use rc_sim::regression::{self, RegressionCase};
use rc_sim::{FaultClass, RunPlan, Scenario, TraceDetail, play, run, scenes};

#[test]
fn every_trace_that_is_kept_keeps_every_promise() {
    let kept = regression::kept().unwrap();
    assert!(kept.len() >= 3, "only {} traces were found", kept.len());
    let mut broken = Vec::new();
    for (file, regression) in kept {
        if let Some(failure) = play(&regression.scenario, TraceDetail::Hash, None).failure {
            broken.push(format!(
                "cargo sim --replay {} -v\n    {}: {}",
                file.display(),
                failure.invariant,
                failure.text
            ));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn a_saved_scenario_gives_the_same_run() {
    for (seed, class) in (0..).zip(FaultClass::ALL) {
        let plan = RunPlan::of_seed(seed).with_class(*class);
        let scenario = Scenario::of(&plan);
        let written = RegressionCase::new("a test".to_owned(), "nothing".to_owned(), None, scenario).text();
        let read = RegressionCase::parse(&written).unwrap_or_else(|error| panic!("{plan}: {error}\n{written}"));
        assert_eq!(
            play(&read.scenario, TraceDetail::Hash, None).hash,
            run(&plan, TraceDetail::Hash, None).hash,
            "{plan}"
        );
    }
}

#[test]
fn every_scene_keeps_every_promise() {
    // A year takes as long as a thousand other runs.
    let seeds = |scene: &str| if scene == "a-year" { 0..2 } else { 0..20 };
    let runs = scenes::ALL.iter().flat_map(|scene| seeds(scene.name).map(move |seed| (scene.name, seed)));
    for (scene, seed) in sampled(runs) {
        let scenario = scenes::draw(scene, seed).unwrap();
        if let Some(failure) = play(&scenario, TraceDetail::Hash, None).failure {
            panic!("cargo sim --scene {scene} --seed {seed} -v\n    {}: {}", failure.invariant, failure.text);
        }
    }
}

#[test]
fn every_scene_with_a_volume_keeps_every_promise() {
    let seeds = |scene| if scene == rc_sim::volumes::scenes::YEAR { 2 } else { 40 };
    let runs = rc_sim::volumes::scenes::names().flat_map(|scene| (0..seeds(scene)).map(move |seed| (scene, seed)));
    for (scene, seed) in sampled(runs) {
        if let Some(failure) = rc_sim::volumes::run(scene, seed).unwrap().failure {
            panic!("cargo sim --scene {scene} --seed {seed} -v\n    {}: {}", failure.invariant, failure.text);
        }
    }
}

#[test]
fn a_trace_of_another_version_or_with_errors_is_refused() {
    let scenario = Scenario::of(&RunPlan::of_seed(1));
    let text = RegressionCase::new("a test".to_owned(), "nothing".to_owned(), None, scenario).text();
    let refused = |from: &str, to: &str| RegressionCase::parse(&text.replacen(from, to, 1)).unwrap_err();
    assert!(refused("version: 1", "version: 99").contains("99"));
    assert!(refused("seconds: 60", "seconds: soon").contains("integer"));
}
