//! Parses the command line of `cargo sim`.

use rc_sim::mutation::hunt::{HuntOptions, SEEDS_MAX};
use rc_sim::volumes::scenes::names as volume_scenes;
use rc_sim::{FaultClass, RunPlan, Scenario, scenes};
use std::path::PathBuf;

/// The text of `--help`.
pub const USAGE: &str = "\
cargo sim [--seeds N] [--start S] [WHAT] [HOW]       run many seeds
cargo sim --seed S [WHAT] [HOW] [-v [--only TEXT]]   run one seed; -v prints all events, --only those that contain TEXT
cargo sim --seed S [WHAT] --shrink FILE              reduce a failing run and save it as a trace
cargo sim --replay FILE [-v [--only TEXT]]           run a trace
cargo sim --scale [10,100,1000]                      table: costs by number of devices
cargo sim --balance                                  tables: load balancing and order of tasks
cargo sim --stragglers                               table: effect of copies of long attempts
cargo sim --place TASKS DEVICES                      place many tasks on many devices: time and balance
cargo sim week [N]                                   table: lost work and waits in N weeks of a household (4)
cargo sim-mutations [--only TEXT] [--part K/N]       break each rule of the scheduler in turn; some run must notice

  WHAT
  --class CLASS      faults of one class; default: the seeds go through all classes in turn
  --scene SCENE      a scene instead of a class
  --devices N        1 to 60; default: chosen by the seed
  --tasks N          default: chosen by the seed
  --large            heartbeats as in a large cluster: only with neighbours and where something is under way
  --seconds N        virtual seconds of work and faults before all faults are repaired (60)

  HOW
  --seeds N          number of seeds (100)
  --start S          first seed (0)
  --fail-fast        stop at the first failure
  --twice            run each seed twice and compare
  --check-every N    check the internal invariants of each scheduler every N steps (64); 0: never

  cargo sim-mutations
  --only TEXT        only mutations whose name contains TEXT
  --part K/N         every Nth mutation, starting with the Kth
  --seeds N          seeds for each mutation, from the one that caught it when it was last measured (5000)
  --measure          start at seed 0, and print the lines of measured.txt
  --everywhere       look in every class and scene
  --keep DIRECTORY   reduce the run that noticed the mutation and save it there as a trace

A failing seed prints the command that repeats it. The exit code is 0 if every promise was kept, 1 if one was broken and
2 if the arguments are wrong.";

/// The kind of runs that the seeds select.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SeedSource {
    /// Runs of a class; `None`: the class follows from the seed.
    Class(Option<FaultClass>),
    /// Runs of a scene with a volume.
    Volume(&'static str),
    /// Runs of a scene.
    Scene(&'static str),
}

/// The command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SimCommand {
    /// Run many seeds.
    Seeds,
    /// Run one seed.
    Seed(u64),
    /// Shrink a seed into a trace.
    Shrink(u64, PathBuf),
    /// Run a trace.
    Replay(PathBuf),
    /// Build a simulator with all mutations and hunt them with it.
    Mutations(Vec<String>),
    /// Hunt the mutations; only in a simulator that contains them.
    Hunt(HuntOptions),
    /// Run each kept trace with its mutation; only in a simulator that contains them.
    Traces,
    /// Print what a cluster costs, by number of devices.
    Scale(Option<String>),
    /// Print how work is distributed and ordered.
    Balance,
    /// Print what copies of stragglers gain.
    Stragglers,
    /// Place a number of tasks on a number of devices.
    Place(usize, usize),
    /// Print the lost work and the waits in so many weeks of a household.
    Week(u64),
    /// Print the help text.
    Help,
}

/// The command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SimArgs {
    pub what: SimCommand,
    pub source: SeedSource,
    pub seeds: u64,
    pub start: u64,
    pub devices: Option<usize>,
    pub tasks: Option<usize>,
    pub seconds: u64,
    pub large: bool,
    pub check_every: u64,
    pub verbose: bool,
    pub only: Option<String>,
    pub fail_fast: bool,
    pub twice: bool,
}

impl SimArgs {
    /// Parses the arguments after the program's name.
    ///
    /// # Errors
    /// The error in the arguments, in words.
    pub fn parse(words: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut words = words.peekable();
        let mut args = Self {
            what: SimCommand::Seeds,
            source: SeedSource::Class(None),
            seeds: 100,
            start: 0,
            devices: None,
            tasks: None,
            seconds: 60,
            large: false,
            check_every: 64,
            verbose: false,
            only: None,
            fail_fast: false,
            twice: false,
        };
        match words.peek().map(String::as_str) {
            Some("mutations") => {
                let rest: Vec<String> = words.skip(1).collect();
                hunt(rest.iter().cloned())?;
                return Ok(Self { what: SimCommand::Mutations(rest), ..args });
            }
            Some("--scale") => {
                let what = SimCommand::Scale(words.nth(1));
                return match words.next() {
                    None => Ok(Self { what, ..args }),
                    Some(word) => Err(format!("{word}: unknown\n\n{USAGE}")),
                };
            }
            Some("--balance") => return Ok(Self { what: SimCommand::Balance, ..args }),
            Some("--stragglers") => return Ok(Self { what: SimCommand::Stragglers, ..args }),
            Some("--place") => {
                let sizes: Vec<_> = words.skip(1).collect();
                let [tasks, devices] = &sizes[..] else { return Err("--place needs tasks and devices".to_owned()) };
                let (tasks, devices) = (number(tasks)?, number(devices)?);
                if !(1..=1_000_000).contains(&tasks) || !(2..=2_000).contains(&devices) {
                    return Err("--place: 1 to 1000000 tasks, 2 to 2000 devices".to_owned());
                }
                return Ok(Self { what: SimCommand::Place(tasks as usize, devices as usize), ..args });
            }
            Some("week") => {
                let weeks = words.nth(1).map_or(Ok(4), |word| number(&word))?;
                if weeks == 0 || words.next().is_some() {
                    return Err("week takes one number, at least 1".to_owned());
                }
                return Ok(Self { what: SimCommand::Week(weeks), ..args });
            }
            Some("hunt-traces") => return Ok(Self { what: SimCommand::Traces, ..args }),
            Some("hunt") => return Ok(Self { what: SimCommand::Hunt(hunt(words.skip(1))?), ..args }),
            _ => {}
        }
        let (mut seed, mut shrink) = (None, None);
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
            match word.as_str() {
                "--seeds" => args.seeds = number(&value()?)?,
                "--start" => args.start = number(&value()?)?,
                "--seed" => seed = Some(number(&value()?)?),
                "--class" => {
                    let text = value()?;
                    let all: Vec<_> = FaultClass::ALL.iter().map(|class| class.word()).collect();
                    let class = FaultClass::from_word(&text)
                        .ok_or_else(|| format!("{text}: unknown; possible are {}", all.join(" ")))?;
                    args.source = SeedSource::Class(Some(class));
                }
                "--scene" => {
                    let text = value()?;
                    let all: Vec<_> = scenes::ALL.iter().map(|scene| scene.name).chain(volume_scenes()).collect();
                    let scene = all.iter().find(|name| **name == text);
                    let scene = scene.ok_or_else(|| format!("{text}: unknown; possible are {}", all.join(" ")))?;
                    let has_volume = volume_scenes().any(|name| name == text);
                    args.source = if has_volume { SeedSource::Volume(scene) } else { SeedSource::Scene(scene) };
                }
                "--devices" => args.devices = Some(number(&value()?)?.clamp(1, 60) as usize),
                "--tasks" => args.tasks = Some(number(&value()?)? as usize),
                "--seconds" => args.seconds = number(&value()?)?.max(10),
                "--large" => args.large = true,
                "--check-every" => args.check_every = number(&value()?)?,
                "--shrink" => shrink = Some(PathBuf::from(value()?)),
                "--replay" => args.what = SimCommand::Replay(PathBuf::from(value()?)),
                "--only" => args.only = Some(value()?),
                "-v" | "--trace" => args.verbose = true,
                "--fail-fast" => args.fail_fast = true,
                "--twice" => args.twice = true,
                "-h" | "--help" => args.what = SimCommand::Help,
                other => return Err(format!("{other}: unknown\n\n{USAGE}")),
            }
        }
        args.what = match (seed, shrink, args.what) {
            (Some(seed), Some(file), SimCommand::Seeds) => SimCommand::Shrink(seed, file),
            (Some(seed), None, SimCommand::Seeds) => SimCommand::Seed(seed),
            (None, None, what) => what,
            (None, Some(_), _) => return Err("--shrink needs --seed".to_owned()),
            (Some(_), ..) => return Err("--seed cannot be combined with --replay or --help".to_owned()),
        };
        Ok(args)
    }

    /// The plan of a seed; scenes have their own.
    pub fn plan(&self, seed: u64) -> RunPlan {
        let plan = RunPlan::of_seed(seed);
        let class = match self.source {
            SeedSource::Class(Some(class)) => class,
            _ => plan.class,
        };
        RunPlan {
            class,
            devices: self.devices,
            tasks: self.tasks,
            seconds: self.seconds,
            large: self.large,
            check_every: self.check_every,
            ..plan
        }
    }

    /// The scenario of a seed.
    pub fn scenario(&self, seed: u64) -> Scenario {
        match self.source {
            SeedSource::Class(_) | SeedSource::Volume(_) => Scenario::of(&self.plan(seed)),
            SeedSource::Scene(name) => {
                let scenario = scenes::draw(name, seed).expect("the name was looked up in the list of scenes");
                Scenario { large: self.large || scenario.large, ..scenario }
            }
        }
    }

    /// The name of the class or scene of a seed.
    pub fn place(&self, seed: u64) -> String {
        match self.source {
            SeedSource::Class(_) => self.plan(seed).class.to_string(),
            SeedSource::Scene(name) | SeedSource::Volume(name) => name.to_owned(),
        }
    }

    /// The arguments that repeat a seed.
    pub fn again(&self, seed: u64) -> String {
        match self.source {
            SeedSource::Class(_) => self.plan(seed).to_string(),
            SeedSource::Scene(name) | SeedSource::Volume(name) => {
                format!("--seed {seed} --scene {name}{}", if self.large { " --large" } else { "" })
            }
        }
    }
}

fn hunt(mut words: impl Iterator<Item = String>) -> Result<HuntOptions, String> {
    let mut hunt = HuntOptions { seeds: SEEDS_MAX, ..HuntOptions::default() };
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        match word.as_str() {
            "--only" => hunt.only = Some(value()?),
            "--part" => hunt.part = Some(part(&value()?)?),
            "--seeds" => hunt.seeds = number(&value()?)?,
            "--measure" => hunt.measure = true,
            "--everywhere" => hunt.everywhere = true,
            "--keep" => hunt.keep = Some(PathBuf::from(value()?)),
            other => return Err(format!("{other}: unknown\n\n{USAGE}")),
        }
    }
    Ok(hunt)
}

fn part(text: &str) -> Result<(usize, usize), String> {
    let numbers = text.split_once('/').and_then(|(part, parts)| Some((part.parse().ok()?, parts.parse().ok()?)));
    numbers
        .filter(|(part, parts)| (1..=*parts).contains(part))
        .ok_or_else(|| format!("--part {text}: write 2/5 for the second of five parts"))
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("{text} is not a number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_can_be_called_by_its_other_name() {
        let parse = |words: &str| SimArgs::parse(words.split(' ').map(str::to_owned));
        let args = parse("--seed 1005238 --class twins").unwrap();
        assert_eq!(args.source, SeedSource::Class(Some(FaultClass::DuplicateIdentity)));
        assert_eq!(Ok(args), parse("--seed 1005238 --class duplicate-identity"));
        assert!(parse("--class twin").is_err());
    }
}
