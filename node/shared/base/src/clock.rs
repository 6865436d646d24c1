//! Reads the clocks. The rest of the node receives the time as a value.

mod confirmation;
mod correction;
mod jump;
mod local_time;

pub use correction::SET_MS;

use confirmation::ClockConfirmation;
use correction::{ClockCorrection, ClockReading, OFF_MS_MAX, agreed};
use jump::ClockJumps;
pub use local_time::LocalTime;
use rc_scheduler::{ClockTimes, MonoTime};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// All nodes of a process share the system's clock.
static CORRECTION: ClockCorrection = ClockCorrection::new();
static CONFIRMATION: ClockConfirmation = ClockConfirmation::new();
static JUMPS: ClockJumps = ClockJumps::new();

/// Pause between two looks at [`CONFIRMATION`].
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(20);

/// An earlier time in a record comes from a device whose clock was not set: 2020-01-01, before the first version of
/// this program.
const RECORDS_MS: u64 = 1_577_836_800_000;

/// The current time of both clocks.
#[must_use]
pub fn now() -> ClockTimes {
    ClockTimes { mono: mono(), wall_ms: wall_ms() }
}

/// The current time of both clocks and the offset from UTC, for the owner's policy.
#[must_use]
pub fn moment() -> PolicyTime {
    // An estimate is good enough for people, but not to decide whether the device may work at this hour.
    let wall_ms = known_ms().unwrap_or_else(system_ms);
    PolicyTime { mono: mono(), wall_ms, ahead_s: ahead_of_utc_s() }
}

/// The time in milliseconds since 1970 by this device's own clock; if that is not set, by those of the other devices;
/// `None` if none has told the time.
pub fn known_ms() -> Option<u64> {
    CORRECTION.known(reading())
}

/// Waits until the time is good enough for a new task: shortly after the start, other members may still correct it.
pub async fn confirmed() {
    while is_confirmation_awaited() {
        tokio::time::sleep(CONFIRMATION_PAUSE).await;
    }
}

/// Makes [`confirmed`] wait until other devices have told the time.
pub fn expect_confirmation() {
    CONFIRMATION.expect(reading().mono_ms);
}

/// Whether [`confirmed`] would wait.
pub fn is_confirmation_awaited() -> bool {
    CONFIRMATION.is_awaited(reading().mono_ms)
}

/// Corrects this device's time by the times that other devices have told, in milliseconds since 1970.
pub fn compare(told: &[u64]) {
    let at = reading();
    let own_ms = Some(system_ms()).filter(|ms| *ms >= SET_MS);
    CONFIRMATION.compare(own_ms, told);
    match agreed(own_ms, told) {
        Some(real_ms) => {
            let is_news = CORRECTION.apply(at).abs_diff(real_ms) > OFF_MS_MAX;
            CORRECTION.tell(at, real_ms);
            if own_ms.is_none() {
                tracing::info!("the clock is not set; using the time of the other devices");
            } else if is_news {
                tracing::warn!("the clock of this device is wrong; tasks get the time of the other devices");
            }
        }
        None if own_ms.is_some() && !told.is_empty() => CORRECTION.trust(),
        None => {}
    }
    JUMPS.compared(at, CORRECTION.apply(at), told);
}

/// Whether the system's clock was set far from its time since the last [comparison](compare).
pub fn has_jumped() -> bool {
    JUMPS.has_jumped(reading())
}

/// Whether the clock has jumped, and other devices have yet to confirm or correct it. Meanwhile no time counts as passed.
pub fn is_in_doubt() -> bool {
    JUMPS.is_in_doubt(reading())
}

/// The time for clients on this device, if the system's clock, which they would use, is wrong.
pub fn corrected_ms() -> Option<u64> {
    let at = reading();
    CORRECTION.is_needed(at).then(|| CORRECTION.apply(at))
}

/// The node on this device has said that the system's clock is wrong.
pub fn correct(wall_ms: u64) {
    CORRECTION.tell(reading(), wall_ms);
}

/// If the clock is not set, continues from the latest time at which this program or its data were written.
pub fn continue_from(data_dir: &Path) {
    let at = reading();
    if at.wall_ms >= SET_MS {
        return;
    }
    let files = std::fs::read_dir(data_dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let written = files.chain(std::env::current_exe()).filter_map(|path| path.metadata().ok()?.modified().ok());
    if let Some(latest) = written.max() {
        CORRECTION.at_least(at, since_1970(latest));
    }
}

/// Whether two times can be compared: the clocks of both were set, or neither was.
#[must_use]
pub const fn are_comparable(one_ms: u64, other_ms: u64) -> bool {
    (one_ms >= RECORDS_MS) == (other_ms >= RECORDS_MS)
}

/// Uses a clock that also runs during suspend, so that a device knows how long it slept.
#[cfg(any(target_os = "linux", target_os = "android", target_os = "macos"))]
fn mono() -> MonoTime {
    #[cfg(not(target_os = "macos"))]
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    // Unlike the clock of `Instant`, this one runs while a Mac sleeps: clock_gettime(3).
    #[cfg(target_os = "macos")]
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    MonoTime(seconds * 1_000_000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000)
}

/// Other systems offer no such clock here; a device that slept may learn from its peers how long.
#[cfg(not(any(target_os = "linux", target_os = "android", target_os = "macos")))]
fn mono() -> MonoTime {
    use std::sync::OnceLock;
    use std::time::Instant;
    static START: OnceLock<Instant> = OnceLock::new();
    let since = START.get_or_init(Instant::now).elapsed();
    // Does not start at zero, because the scheduler reads zero as "never".
    MonoTime(1_000_000 + u64::try_from(since.as_micros()).unwrap_or(u64::MAX / 2))
}

/// Milliseconds since 1970, corrected if the device's clock is wrong.
fn wall_ms() -> u64 {
    CORRECTION.apply(reading())
}

fn reading() -> ClockReading {
    ClockReading { wall_ms: system_ms(), mono_ms: mono().0 / 1_000 }
}

/// Milliseconds since 1970 by the device's clock; 0 if the clock is set to an earlier date.
pub fn system_ms() -> u64 {
    since_1970(SystemTime::now())
}

fn since_1970(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Offset of the device's time zone from UTC, in seconds; 0 if the time zone is unknown.
fn ahead_of_utc_s() -> i32 {
    let now = jiff::Timestamp::now();
    crate::calendar::time_zone::own().to_offset(now).seconds()
}

/// The time at which a policy is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PolicyTime {
    /// Monotonic time, which also runs during suspend.
    pub mono: MonoTime,
    /// Milliseconds since 1970 by the device's clock.
    pub wall_ms: u64,
    /// Offset of the local time from UTC, in seconds.
    pub ahead_s: i32,
}
