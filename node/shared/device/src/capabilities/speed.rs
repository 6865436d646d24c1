//! Measures the speed of this device's fastest core, in some milliseconds.
//!
//! The work is a chain of dependent steps on a kilobyte: wide vector units and large caches do not help, and a busy
//! sibling thread hardly slows it. It runs in a dependency, which debug builds optimise too. Every disturbance makes a
//! sample slower, never faster, so the best one counts.

use super::{SystemDirs, entries, read_number};
use rc_scheduler::{MonoTime, TimeSpan};
use std::cmp::Reverse;
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The time of a sample on an ordinary core: one of a Xeon at 2.6 GHz.
const SAMPLE_ORDINARY: Duration = Duration::from_micros(30);
/// A measurement ends when the samples have not become faster for this long: the clock rate has stopped rising.
const STEADY: Duration = Duration::from_millis(4);
/// The longest measurement.
const MEASUREMENT_MAX: Duration = Duration::from_millis(40);
/// An interruption counts as no longer than this, so it does not end a measurement.
const SAMPLE_MAX: Duration = Duration::from_micros(500);
/// Number of measurements after the first. They are made while tasks run, which brings the cores to their full rate.
const REPEATS: u8 = 3;
/// The shortest pause between two of them.
const REPEAT_AFTER: TimeSpan = TimeSpan::from_secs(600);

/// The best speed that was measured, and when to measure again.
#[derive(Debug, Clone, Copy)]
pub struct SpeedMeter {
    /// Binds the calling thread to a core; returns whether it may run there.
    pin: fn(usize) -> bool,
    permille: u32,
    repeats_left: u8,
    next: MonoTime,
}

impl SpeedMeter {
    /// Measures for the first time, and blocks meanwhile. `pin` binds the calling thread to a core, if it may run there.
    #[must_use]
    pub fn measure(pin: fn(usize) -> bool) -> Self {
        Self { pin, permille: measure(pin), repeats_left: REPEATS, next: MonoTime(0) }
    }

    /// The speed in thousandths of that of an ordinary core.
    #[must_use]
    pub const fn permille(&self) -> u32 {
        self.permille
    }

    /// Whether to measure again, given that a task runs.
    #[must_use]
    pub fn is_due(&self, now: MonoTime) -> bool {
        self.repeats_left > 0 && now >= self.next
    }

    /// Measures again, and blocks meanwhile.
    #[must_use]
    pub fn repeat(self, now: MonoTime) -> Self {
        let permille = self.permille.max(measure(self.pin));
        let repeats_left = self.repeats_left.saturating_sub(1);
        Self { permille, repeats_left, next: now + REPEAT_AFTER, ..self }
    }
}

fn measure(pin: fn(usize) -> bool) -> u32 {
    // A thread of its own stays bound to its core for no longer than it takes.
    let pinned = std::thread::Builder::new().spawn(move || {
        let _: bool = fast_cores_first(&SystemDirs::below("/".as_ref())).into_iter().any(pin);
        permille_of(sample)
    });
    let permille = pinned.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(|| permille_of(sample));
    ((f64::from(permille) * core_share("/".as_ref()) / 10.0).round() as u32).max(1) * 10
}

/// The part of one core that the CPU quotas of this process allow, as in a container with `--cpus 0.5`. A sample is too
/// short to be throttled.
fn core_share(root: &Path) -> f64 {
    let read = |path: PathBuf| std::fs::read_to_string(path).unwrap_or_default();
    let share_of = |group: &Path| {
        let unified = read(root.join("sys/fs/cgroup").join(group).join("cpu.max"));
        let legacy = ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
            .map(|name| read(root.join("sys/fs/cgroup/cpu").join(group).join(name)));
        let text = unified + &legacy.concat();
        // Without a quota, the first word is `max` or -1.
        let mut numbers = text.split_whitespace().map(|word| word.parse::<u32>().ok().map(f64::from));
        Some(numbers.next()?? / numbers.next()??)
    };

    let listed = read(root.join("proc/self/cgroup"));
    let groups = listed.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
    let groups = groups.filter(|(controllers, _)| controllers.split(',').any(|name| ["", "cpu"].contains(&name)));
    groups.flat_map(|(_, path)| Path::new(path).ancestors()).filter_map(share_of).fold(1.0, f64::min)
}

fn sample() -> Duration {
    let begun = Instant::now();
    for _ in 0..32 {
        black_box(blake3::hash(black_box(&[7; blake3::CHUNK_LEN])));
    }
    begun.elapsed()
}

/// Takes samples until they are steady. Rounds to a hundredth of the ordinary speed.
fn permille_of(mut sample: impl FnMut() -> Duration) -> u32 {
    let mut best = Duration::MAX;
    let mut steady = Duration::ZERO;
    let mut total = Duration::ZERO;
    let mut mark = Duration::MAX;
    while steady < STEADY && total < MEASUREMENT_MAX {
        let took = sample().max(Duration::from_micros(1));
        best = best.min(took);
        steady += took.min(SAMPLE_MAX);
        total += took.min(SAMPLE_MAX);
        if took.saturating_add(took / 20) < mark {
            mark = took;
            steady = Duration::ZERO;
        }
    }
    10 * u32::try_from(100 * SAMPLE_ORDINARY.as_nanos() / best.as_nanos()).unwrap_or(1).max(1)
}

/// The numbers of the cores, the fastest first; none if all are alike. The system moves long tasks to the fast cores, but
/// a measurement is over before that.
fn fast_cores_first(roots: &SystemDirs) -> Vec<usize> {
    let rated = entries(roots.sys.join("devices/system/cpu")).into_iter().filter_map(|dir| {
        let number = dir.file_name()?.to_str()?.strip_prefix("cpu")?.parse().ok()?;
        let rating = ["cpu_capacity", "cpufreq/cpuinfo_max_freq"].map(|file| read_number::<u64>(dir.join(file)));
        Some((Reverse(rating), number))
    });
    let mut cores: Vec<_> = rated.collect();
    cores.sort_unstable();
    let are_alike = cores.first().map(|core| core.0) == cores.last().map(|core| core.0);
    cores.into_iter().filter(|_| !are_alike).map(|(_, number)| number).collect()
}

#[cfg(test)]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    /// The speed and the milliseconds spent, if a sample takes so many microseconds after so many milliseconds.
    fn measured(micros_at: impl Fn(u64) -> u64) -> (u32, u64) {
        let mut spent = 0;
        let permille = permille_of(|| {
            let took = micros_at(spent / 1_000);
            spent += took;
            Duration::from_micros(took)
        });
        (permille, spent / 1_000)
    }

    #[test]
    fn a_quota_below_one_core_counts_in_both_versions_of_control_groups() {
        for (listed, files, share) in [
            ("0::/a/b", [("a/b/cpu.max", "max 100000"), ("a/cpu.max", "25000 100000")], 0.25),
            ("0::/a", [("a/cpu.max", "300000 100000"), ("b/cpu.max", "1000 100000")], 1.0),
            ("3:cpu,cpuacct:/docker/1", [("cpu/cpu.cfs_quota_us", "500"), ("cpu/cpu.cfs_period_us", "1000")], 0.5),
            ("3:cpu:/", [("cpu/cpu.cfs_quota_us", "-1"), ("cpu/cpu.cfs_period_us", "1000")], 1.0),
        ] {
            let root = tempfile::tempdir().unwrap();
            let files = files.map(|(name, text)| (root.path().join("sys/fs/cgroup").join(name), text));
            for (path, text) in files.into_iter().chain([(root.path().join("proc/self/cgroup"), listed)]) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, format!("{text}\n")).unwrap();
            }
            assert_eq!(core_share(root.path()), share, "{listed}");
        }
    }

    #[test]
    fn the_best_steady_sample_counts() {
        assert_eq!((measured(|_| 30), measured(|_| 240)), ((1_000, 4), (120, 4)));
        assert_eq!(measured(|ms| 90 - 5 * ms.min(12)), (1_000, 16), "the clock rate rises");
        assert_eq!(measured(|ms| if ms < 60 { 20_000 } else { 30 }).0, 1_000, "other programs have the core");
        assert_eq!(measured(|ms| 480 * 30 / (30 + ms * ms)).1, 40, "it ends in any case");
        assert_eq!((measured(|_| 0).0, measured(|_| 1_000_000).0), (30_000, 10));
    }

    #[test]
    fn a_measurement_is_repeated_rarely_and_never_lowers_the_speed() {
        let mut meter = SpeedMeter { permille: 999_999, ..SpeedMeter::measure(|_| false) };
        let mut times = Vec::new();
        for minute in 0..10_000 {
            let now = MonoTime(minute * 60_000_000);
            if meter.is_due(now) {
                meter = meter.repeat(now);
                times.push(minute);
            }
        }
        assert_eq!((times, meter.permille()), (vec![0, 10, 20], 999_999));
    }

    #[test]
    fn big_cores_are_tried_first() {
        let cores = |file: &str, ratings: &[&str]| {
            let fixture = FixtureDir::new(&[("sys/devices/system/cpu/cpufreq/boost", "1")]);
            for (core, rating) in ratings.iter().enumerate() {
                fixture.write(&format!("sys/devices/system/cpu/cpu{core}/{file}"), rating);
            }
            fast_cores_first(&fixture.roots())
        };
        assert_eq!(cores("cpu_capacity", &["160", "160", "498", "1024"]), [3, 2, 0, 1]);
        assert_eq!(cores("cpufreq/cpuinfo_max_freq", &["1800000", "2800000"]), [1, 0]);
        assert!(cores("cpu_capacity", &["1024", "1024"]).is_empty() && cores("online", &["1", "1"]).is_empty());
    }
}
