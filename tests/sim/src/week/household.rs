//! Draws and runs the days of a household: a commuting laptop, a NAS, three phones, and the tasks of two people. One
//! person uses the laptop, the other the NAS. Times are in seconds since Monday, 0:00.

use super::figures::has_run_to_its_end;
use super::phone::{READING_EVERY, WarmingPhone};
use super::terminal::ClosingTerminal;
use super::{CommandRules, DAY, HOUR, HouseholdMishaps, MINUTE};
use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::scenes::CommandScene;
use crate::trace::TraceDetail;
use crate::world::SimWorld;
use rc_scheduler::{SchedulerConfig, TaskId, TimeSpan};
use std::ops::Range;

pub(super) const LAPTOP: usize = 0;
const NAS: usize = 1;
/// The laptop, the NAS and the phones.
const SLOTS: [u32; 5] = [4, 2, 2, 2, 2];
const SPEEDS_PERMILLE: [u32; 5] = [2_000, 1_000, 800, 600, 500];

const JOBS_PER_WEEK: u64 = 10;
const SMALL_TASKS_PER_DAY: u64 = 20;
const SMALL_TASKS_PER_JOB: u64 = 5;
/// Gaps in the Wi-Fi of each phone.
const GAPS_PER_DAY: u64 = 2;
/// One job in so many loses its terminal.
const JOBS_PER_CLOSED_TERMINAL: usize = 3;
/// Days without new tasks, in which the last jobs may end.
const EXTRA_DAYS: u64 = 3;
/// Heartbeats and the limits for silence are so many times as long as on real devices. A week would otherwise consist
/// of twelve million heartbeats.
const HEARTBEAT_STRETCH: u64 = 10;

/// A household with all that will happen in it.
pub(super) struct Household {
    pub(super) world: SimWorld,
    /// The scripts of each job.
    pub(super) jobs: Vec<Range<usize>>,
    /// The scripts of the small tasks.
    pub(super) small_tasks: Range<usize>,
    /// The times at which the laptop falls asleep or leaves.
    pub(super) departures: Vec<u64>,
    /// The phones that lose their Wi-Fi, each with the time of the gap.
    pub(super) gaps: Vec<(usize, Range<u64>)>,
    terminals: Vec<ClosingTerminal>,
    phones: [WarmingPhone; 3],
    days: u64,
}

impl Household {
    pub(super) fn new(seed: u64, days: u64, rules: CommandRules, mishaps: HouseholdMishaps) -> Self {
        let mut scene = CommandScene::new(seed, FaultClass::SplitRestart, &SLOTS);
        scene.scenario.check_every = 4_096;
        for (device, speed) in scene.scenario.devices.iter_mut().zip(SPEEDS_PERMILLE) {
            device.speed_permille = Some(speed);
            device.suspends = rules == CommandRules::Suspend;
        }

        let departures = (0..days + EXTRA_DAYS).flat_map(|day| add_laptop_day(&mut scene, day)).collect();
        let jobs: Vec<_> = (0..(days * JOBS_PER_WEEK).div_ceil(7)).map(|_| add_job(&mut scene, days)).collect();
        let first_small = scene.scenario.scripts.len();
        add_small_tasks(&mut scene, days, &jobs);
        for script in scene.scenario.scripts.values_mut() {
            script.spec.timeout = TimeSpan::from_secs(12 * HOUR);
        }

        let (gaps, terminals) = match mishaps {
            HouseholdMishaps::None => Default::default(),
            HouseholdMishaps::Usual => (add_gaps(&mut scene, days), closing_terminals(&mut scene, &jobs)),
        };

        let mut world = SimWorld::of(&scene.scenario, TraceDetail::Hash, None);
        world.wire = false;
        for device in &mut world.devices {
            stretch_heartbeats(&mut device.config);
            device.load = device.capacity.cpu_usage_ppm;
        }

        let phones = [
            WarmingPhone::new(2, 48.0),
            WarmingPhone::new(3, 45.0).with_night_hours(),
            WarmingPhone::new(4, 42.0).with_night_hours(),
        ];
        Self { small_tasks: first_small..world.scripts.len(), world, jobs, departures, gaps, terminals, phones, days }
    }

    /// Runs until every task has ended, a promise is broken, or the extra days are over.
    pub(super) fn run(&mut self) {
        let world = &mut self.world;
        while world.now < (self.days + EXTRA_DAYS) * DAY * SECOND && world.failure.is_none() {
            world.run_until(world.now + READING_EVERY * SECOND);
            for phone in &mut self.phones {
                phone.apply_policy(world);
            }

            for terminal in &mut self.terminals {
                terminal.advance(world);
            }

            let first_rounds = || world.oracle.told.keys().filter(|(_, round)| *round == 0);
            let mut cancelled = self.terminals.iter().flat_map(|terminal| &terminal.cancelled);
            if world.attempts().next().is_none()
                && first_rounds().count() == world.scripts.len()
                && cancelled.all(|task| has_run_to_its_end(world, *task))
            {
                return;
            }
        }
    }

    /// Whether a task was cancelled for a closed terminal.
    pub(super) fn was_cancelled(&self, task: TaskId) -> bool {
        self.terminals.iter().any(|terminal| terminal.cancelled.contains(&task))
    }
}

/// Cuts each phone off for 1.5 to 5 minutes, at random times.
fn add_gaps(scene: &mut CommandScene, days: u64) -> Vec<(usize, Range<u64>)> {
    let part = DAY / GAPS_PER_DAY;
    let mut gaps = Vec::new();
    for phone in NAS + 1..SLOTS.len() {
        for number in 0..days * GAPS_PER_DAY {
            let start = number * part + scene.rng.between(MINUTE, part - 10 * MINUTE);
            let gap = start..start + scene.rng.between(90, 5 * MINUTE);
            scene.cut_off(phone, gap.clone());
            gaps.push((phone, gap));
        }
    }
    gaps
}

/// Closes some terminals within an hour of their job's start. The user resumes the job 10 minutes to 16 hours later.
fn closing_terminals(scene: &mut CommandScene, jobs: &[Range<usize>]) -> Vec<ClosingTerminal> {
    let close = |job: &Range<usize>| {
        let start = scene.scenario.scripts[&job.start].at / SECOND + scene.rng.between(2 * MINUTE, HOUR);
        ClosingTerminal::new(job.clone(), start..start + scene.rng.between(10 * MINUTE, 16 * HOUR), NAS)
    };
    jobs.iter().step_by(JOBS_PER_CLOSED_TERMINAL).map(close).collect()
}

fn stretch_heartbeats(config: &mut SchedulerConfig) {
    // This wait counts from the last echo, which may now be so much longer before a gap.
    config.silent_holder_max.0 += 2 * (HEARTBEAT_STRETCH - 1) * config.beat.0;

    let SchedulerConfig { beat, isolated, dead, patience, digest_period, .. } = config;
    for span in [beat, isolated, dead, patience, digest_period] {
        span.0 *= HEARTBEAT_STRETCH;
    }
}

const fn is_workday(day: u64) -> bool {
    day % 7 < 5
}

/// The laptop sleeps at night. On a workday it is away for ten hours, and sleeps on both ways. Returns its departures.
fn add_laptop_day(scene: &mut CommandScene, day: u64) -> Vec<u64> {
    let midnight = day * DAY;
    let bedtime = midnight + 23 * HOUR + scene.rng.between(MINUTE, HOUR);
    scene.sleep(LAPTOP, bedtime..midnight + DAY + 7 * HOUR);
    if !is_workday(day) {
        return vec![bedtime];
    }

    let leaves = midnight + 8 * HOUR;
    let returns = midnight + 18 * HOUR;
    scene.sleep(LAPTOP, leaves..leaves + 45 * MINUTE);
    scene.cut_off(LAPTOP, leaves + MINUTE..returns - MINUTE);
    scene.sleep(LAPTOP, returns - 45 * MINUTE..returns);
    vec![leaves, bedtime]
}

/// Chooses who submits the next tasks, and returns a time at which that person is at home and awake.
fn choose_person_and_time(scene: &mut CommandScene, days: u64) -> u64 {
    scene.acceptor = scene.rng.pick(&[LAPTOP, NAS]);
    let day = scene.rng.between(0, days - 1);
    let from = if scene.acceptor == LAPTOP && is_workday(day) { 18 * HOUR + 5 * MINUTE } else { 9 * HOUR };
    day * DAY + scene.rng.between(from, 23 * HOUR)
}

/// Adds one long command, or a `map` of long or of short ones. Lengths are those on the NAS. Returns the scripts.
fn add_job(scene: &mut CommandScene, days: u64) -> Range<usize> {
    let first = scene.scenario.scripts.len();
    let second = choose_person_and_time(scene, days);
    let (commands, shortest, longest) = match scene.rng.index(3) {
        0 => (1, HOUR, 4 * HOUR),
        1 => (scene.rng.between(4, 12), 30 * MINUTE, 2 * HOUR),
        _ => (scene.rng.between(20, 60), 2 * MINUTE, 15 * MINUTE),
    };

    for _ in 0..commands {
        let length = scene.rng.between(shortest, longest);
        if commands == 1 {
            scene.exec(second, length);
        } else {
            scene.of_job(first + 1, second, length);
        }
    }
    first..scene.scenario.scripts.len()
}

/// Adds commands of two seconds: at any time, and in the first quarter of an hour of each job, when slots are scarce.
fn add_small_tasks(scene: &mut CommandScene, days: u64, jobs: &[Range<usize>]) {
    for _ in 0..days * SMALL_TASKS_PER_DAY {
        let second = choose_person_and_time(scene, days);
        scene.exec(second, 2);
    }

    scene.acceptor = NAS;
    for job in jobs {
        for _ in 0..SMALL_TASKS_PER_JOB {
            let second = scene.scenario.scripts[&job.start].at / SECOND + scene.rng.between(0, 15 * MINUTE);
            scene.exec(second, 2);
        }
    }
}
