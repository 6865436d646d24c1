//! Compares the estimates with the real ends of jobs that are played through.

use super::*;

/// A command on a slot, with its start and its end.
struct PlayedRun {
    slot: usize,
    start: f64,
    end: f64,
}

/// Gives each command to the slot that is free first. A slot needs `gap` seconds before each command.
fn play(speeds: &[f64], works: &[f64], gap: f64) -> Vec<PlayedRun> {
    let mut free_at = vec![0.0_f64; speeds.len()];
    let mut runs = Vec::new();
    for work in works {
        let slot = (0..speeds.len()).min_by(|a, b| free_at[*a].total_cmp(&free_at[*b])).unwrap();
        let start = free_at[slot] + gap;
        free_at[slot] = start + work / speeds[slot];
        runs.push(PlayedRun { slot, start, end: free_at[slot] });
    }
    runs
}

fn sample_at(now: f64, speeds: &[f64], runs: &[PlayedRun]) -> JobSample {
    let mut sample = JobSample::default();
    for run in runs {
        let sampled = SampledRun {
            device: DeviceId([run.slot as u8; 16]),
            speed: speeds[run.slot],
            age_seconds: now - run.start,
            held_seconds: run.end.min(now) - run.start,
            suspended_seconds: 0.0,
        };
        if run.start > now {
            sample.waiting += 1;
        } else if run.end > now {
            sample.running.push(sampled);
        } else {
            sample.completed.push(sampled);
        }
    }
    sample
}

/// Each estimate divided by the truth, from the end of a tenth of the commands until a tenth of the time is left.
fn ratios(speeds: &[f64], works: &[f64], gap: f64) -> Vec<Option<f64>> {
    let runs = play(speeds, works, gap);
    let end = runs.iter().map(|run| run.end).fold(0.0, f64::max);
    let samples =
        (1..90).map(|percent| end * f64::from(percent) / 100.0).map(|now| (now, sample_at(now, speeds, &runs)));
    let begun = samples.filter(|(_, sample)| sample.completed.len() * 10 >= works.len());
    begun.map(|(now, sample)| Some(sample.seconds_left()? / (end - now))).collect()
}

/// Works between 80 and 120 % of `usual`, from a seed.
fn varied_works(count: usize, usual: f64, seed: u8) -> Vec<f64> {
    let chance = |at: usize| f64::from(blake3::hash(&[seed, at as u8]).as_bytes()[0]) / 255.0;
    (0..count).map(|at| usual * (0.8 + 0.4 * chance(at))).collect()
}

#[test]
fn the_rest_takes_as_long_as_the_pace_so_far_says() {
    assert_eq!(seconds_left(4.0, 2.0, 8.0), Some(4.0));
    assert_eq!(seconds_left(0.25, 0.75, 10.0), Some(30.0));
    assert_eq!(seconds_left(0.0, 5.0, 60.0), None);
}

#[test]
fn estimates_for_unequal_devices_are_within_a_factor_of_one_and_a_half() {
    let households: [&[f64]; 3] = [&[1.0], &[2.0, 2.0, 1.0, 1.0, 0.7], &[3.0, 3.0, 3.0, 3.0, 1.0, 1.0, 1.0, 0.8]];
    let mut all = Vec::new();
    for speeds in households {
        for seed in 0..20 {
            all.extend(ratios(speeds, &varied_works(28, 400.0, seed), 0.0));
        }
    }

    let known = Vec::from_iter(all.iter().flatten());
    let good = known.iter().filter(|ratio| (1.0 / 1.5..1.5).contains(**ratio)).count();
    assert!(known.len() * 100 >= all.len() * 95, "{} of {} are known", known.len(), all.len());
    assert!(good * 100 >= known.len() * 90, "{good} of {} are good", known.len());
}

#[test]
fn slots_that_wait_for_their_files_are_slower() {
    let late = ratios(&[1.0], &varied_works(40, 2.0, 0), 6.0).into_iter().flatten().collect::<Vec<_>>();
    assert!(!late.is_empty() && late.iter().all(|ratio| (0.6..1.5).contains(ratio)), "{late:?}");
}

#[test]
fn one_short_command_among_long_ones_gives_no_estimate() {
    let speeds = [1.0; 10];
    let runs = play(&speeds, &[6.0, 12.0, 12.0, 13.0, 13.0, 14.0, 14.0, 15.0, 15.0, 15.0], 0.0);
    for now in [3.0, 7.0, 11.0] {
        assert_eq!(sample_at(now, &speeds, &runs).seconds_left(), None, "after {now} s");
    }
}

#[test]
fn a_suspension_is_no_work_and_a_suspended_command_no_slot() {
    let runs = play(&[1.0, 1.0], &[100.0; 12], 0.0);
    let usual = sample_at(150.0, &[1.0, 1.0], &runs);
    assert_eq!(usual.seconds_left().map(f64::round), Some(475.0));

    let mut after_a_night = usual.clone();
    for run in after_a_night.completed.iter_mut().chain(&mut after_a_night.running) {
        run.held_seconds += 30_000.0;
        run.suspended_seconds += 30_000.0;
    }
    assert_eq!(after_a_night.seconds_left(), usual.seconds_left());

    let mut one_rests = JobSample { suspended: 1, ..usual };
    one_rests.running.pop();
    assert_eq!(one_rests.seconds_left().map(f64::round), Some(950.0));
    assert_eq!(JobSample { waiting: 0, ..one_rests }.seconds_left(), None);
}
