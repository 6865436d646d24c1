//! Hunts mutations: turns them on one after the other and looks for a run that notices. Works only in a simulator built
//! by [`super::weave`].

use super::measured::table;
use super::switch::{WOVEN, choose};
use super::{CatchingRun, HuntTarget, SourceMutation, all};
use crate::class::FaultClass;
use crate::plan::RunPlan;
use crate::regression::{self, RegressionCase};
use crate::run::{RunReport, play, run};
use crate::scenario::Scenario;
use crate::shrink::shrink;
use crate::trace::TraceDetail;
use crate::{scenes, volumes};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Number of seeds within which a mutation must be caught.
pub const SEEDS_MAX: u64 = 5_000;

/// The options of a hunt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HuntOptions {
    /// Only mutations whose name contains this.
    pub only: Option<String>,
    /// Only part K of N: every Nth mutation, beginning with the Kth.
    pub part: Option<(usize, usize)>,
    /// Seeds for each.
    pub seeds: u64,
    /// Start at seed 0 and print lines for `measured.txt`; otherwise start at the seed recorded there.
    pub measure: bool,
    /// Look in every class and scene, to find those in which a mutation is noticed.
    pub everywhere: bool,
    /// Reduce the run that noticed the mutation and save it as a trace in this directory.
    pub keep: Option<PathBuf>,
}

impl Default for HuntOptions {
    fn default() -> Self {
        Self { only: None, part: None, seeds: SEEDS_MAX, measure: false, everywhere: false, keep: None }
    }
}

impl HuntOptions {
    /// Runs the hunt and prints the results. Returns whether every mutation was caught, by runs that succeed without
    /// it.
    ///
    /// # Errors
    /// This simulator contains no mutations, or none with this name.
    pub fn go(&self) -> Result<bool, String> {
        if !WOVEN {
            return Err("this simulator has no mutations in it".to_owned());
        }
        let named =
            |mutation: &SourceMutation| self.only.as_ref().is_none_or(|only| mutation.name.contains(only.as_str()));
        let dealt = |number: usize| self.part.is_none_or(|(part, parts)| number % parts == part - 1);
        let wanted = |(number, mutation): &(usize, SourceMutation)| dealt(*number) && named(mutation);
        let mutations: Vec<_> = all().into_iter().enumerate().filter(wanted).collect();
        if mutations.is_empty() {
            return Err("no mutation matches --only and --part".to_owned());
        }
        std::panic::set_hook(Box::new(|_| {}));
        let jobs: Vec<_> = mutations
            .iter()
            .flat_map(|(number, mutation)| self.places(mutation).into_iter().map(|place| (*number, *mutation, place)))
            .collect();
        let next = AtomicUsize::new(0);
        let found: Mutex<BTreeMap<usize, (SourceMutation, Option<CatchingRun>)>> = Mutex::new(BTreeMap::new());
        let unjust: Mutex<Vec<String>> = Mutex::new(Vec::new());
        let threads = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while let Some((number, mutation, place)) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let mutation = SourceMutation { place: *place, ..*mutation };
                        let caught = self.catch(*number, &mutation, &unjust);
                        if self.measure || self.everywhere {
                            match &caught {
                                Some(measured) => println!("{}", measured.line(&mutation)),
                                None => println!("NOT CAUGHT: {} | {}", mutation.name, mutation.place),
                            }
                        }
                        if let (Some(room), Some(measured)) = (&self.keep, &caught) {
                            keep(room, *number, &mutation, measured);
                        }
                        if let Ok(mut found) = found.lock() {
                            found.insert(*number, (mutation, caught));
                        }
                    }
                });
            }
        });
        let found: Vec<_> = found.into_inner().unwrap_or_default().into_values().collect();
        let unjust = unjust.into_inner().unwrap_or_default();
        if !self.everywhere {
            self.print(&found);
        }
        unjust.iter().for_each(|line| println!("FAIL without any mutation: {line}"));
        Ok(unjust.is_empty() && found.iter().all(|(_, caught)| caught.is_some()))
    }

    fn places(&self, mutation: &SourceMutation) -> Vec<HuntTarget> {
        if !self.everywhere {
            return vec![mutation.place];
        }
        let classes = FaultClass::ALL.iter().map(|class| HuntTarget::Class(*class));
        let scenes = scenes::ALL.iter().map(|scene| HuntTarget::Scene(scene.name));
        classes.chain(scenes).chain(volumes::scenes::names().map(HuntTarget::Volume)).collect()
    }

    /// The first seed that notices the mutation. If the same run also fails without it, it is added to `unjust`.
    fn catch(&self, number: usize, mutation: &SourceMutation, unjust: &Mutex<Vec<String>>) -> Option<CatchingRun> {
        let start = if self.measure || self.everywhere { 0 } else { CatchingRun::of(mutation).map_or(0, |m| m.seed) };
        for seed in start..start + self.seeds {
            choose(Some(number));
            let broke = at(mutation.place, seed).failure.map(|failure| failure.invariant.to_owned());
            choose(None);
            let Some(broke) = broke else { continue };
            if let Some(failure) = at(mutation.place, seed).failure
                && let Ok(mut unjust) = unjust.lock()
            {
                unjust.push(format!("{} seed {seed}: {}: {}", mutation.place, failure.invariant, failure.text));
            }
            return Some(CatchingRun { seed, broke });
        }
        None
    }

    fn print(&self, found: &[(SourceMutation, Option<CatchingRun>)]) {
        println!("{}", table(found));
        let caught = found.iter().filter(|(_, measured)| measured.is_some()).count();
        println!("{caught} of {} mutations caught", found.len());
    }
}

/// `None` for a run with a volume, which cannot be saved.
fn scenario(place: HuntTarget, seed: u64) -> Option<Scenario> {
    match place {
        HuntTarget::Class(class) => Some(Scenario::of(&RunPlan::of_seed(seed).with_class(class))),
        HuntTarget::Scene(name) => scenes::draw(name, seed),
        HuntTarget::Volume(_) => None,
    }
}

fn at(place: HuntTarget, seed: u64) -> RunReport {
    let report = match place {
        HuntTarget::Class(class) => Some(run(&RunPlan::of_seed(seed).with_class(class), TraceDetail::Hash, None)),
        HuntTarget::Scene(_) => scenario(place, seed).map(|scenario| play(&scenario, TraceDetail::Hash, None)),
        HuntTarget::Volume(name) => volumes::run(name, seed),
    };
    report.expect("the tests draw every scene that is named")
}

fn breaks(number: Option<usize>, scenario: &Scenario) -> Option<&'static str> {
    choose(number);
    let broke = play(scenario, TraceDetail::Hash, None).failure.map(|failure| failure.invariant);
    choose(None);
    broke
}

/// Reduces the run that noticed the mutation and saves it.
fn keep(room: &Path, number: usize, mutation: &SourceMutation, measured: &CatchingRun) {
    let broke = |scenario: &Scenario| {
        breaks(Some(number), scenario).is_some_and(|broke| broke == measured.broke) && breaks(None, scenario).is_none()
    };
    let Some(scenario) = scenario(mutation.place, measured.seed) else { return };
    let small = shrink(&scenario, broke);
    let about = format!("Mutation: {}.", mutation.name);
    let name = regression::file_name(mutation.name);
    let regression = RegressionCase::new(about, measured.broke.clone(), Some(mutation.name.to_owned()), small);
    match regression.write(&room.join(&name)) {
        Ok(()) => println!("kept {name}"),
        Err(error) => println!("NOT KEPT: {error}"),
    }
}

/// Runs each kept trace with the mutation it is about; the run must fail.
///
/// # Errors
/// The traces that do not fail, and those whose mutation does not exist.
pub fn traces_see_their_mutations() -> Result<usize, String> {
    if !WOVEN {
        return Err("this simulator has no mutations in it".to_owned());
    }
    std::panic::set_hook(Box::new(|_| {}));
    let mut wrong = Vec::new();
    let mut seen = 0;
    for (file, regression) in regression::kept()? {
        let Some(name) = &regression.without else { continue };
        let number = all().iter().position(|mutation| mutation.name == name);
        let broke = number.and_then(|number| breaks(Some(number), &regression.scenario));
        if broke.is_none() {
            wrong.push(format!("{}: nothing breaks with the mutation “{name}”", file.display()));
        }
        seen += 1;
    }
    if wrong.is_empty() { Ok(seen) } else { Err(wrong.join("\n")) }
}
