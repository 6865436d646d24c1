//! Reduces failing runs, saves them as traces and runs traces.

use super::seeds::tell;
use crate::args::SimArgs;
use rc_sim::regression::RegressionCase;
use rc_sim::shrink::shrink as smaller;
use rc_sim::{TraceDetail, play};
use std::path::Path;

/// Reduces a failing run and saves it.
pub fn shrink(args: &SimArgs, seed: u64, file: &Path) -> Result<bool, String> {
    if matches!(args.source, crate::args::SeedSource::Volume(_)) {
        return Err("a run of this scene has no trace to shrink; -v prints all its steps".to_owned());
    }
    let scenario = args.scenario(seed);
    let Some(failure) = play(&scenario, TraceDetail::Hash, None).failure else {
        return Err(format!("{} keeps every promise; there is nothing to shrink", args.again(seed)));
    };
    std::panic::set_hook(Box::new(|_| {}));
    let broken =
        |scenario: &_| play(scenario, TraceDetail::Hash, None).failure.filter(|f| f.invariant == failure.invariant);
    let small = smaller(&scenario, |scenario| broken(scenario).is_some());
    let text = broken(&small).map_or(failure.text, |failure| failure.text);
    println!(
        "{}: {text}\n{} devices, {} tasks, {} faults, {} s; before: {}, {}, {}, {} s",
        failure.invariant,
        small.devices.len(),
        small.scripts.len(),
        small.faults.len(),
        small.seconds,
        scenario.devices.len(),
        scenario.scripts.len(),
        scenario.faults.len(),
        scenario.seconds
    );
    RegressionCase::new(text, failure.invariant.to_owned(), None, small).write(file)?;
    println!("cargo sim --replay {} -v", file.display());
    Ok(false)
}

/// Runs a trace.
pub fn replay(args: &SimArgs, file: &Path) -> Result<bool, String> {
    let regression = RegressionCase::read(file)?;
    let detail = if args.verbose { TraceDetail::Print } else { TraceDetail::Tail };
    let report = play(&regression.scenario, detail, args.only.clone());
    Ok(tell(&file.display().to_string(), &report, args.verbose))
}
