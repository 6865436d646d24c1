//! The time zones that this device knows, and the one that it is set to.

use crate::locks::locked;
use crate::system::android::is_android;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

/// Android 10 and later update this file. jiff finds only the one in `/system`, which is as old as the system.
const ANDROID_UPDATED: &str = "/apex/com.android.tzdata/etc/tz/tzdata";
/// How long Android's setting is remembered: reading it starts a program.
const SETTING_AGE_MAX: Duration = Duration::from_mins(15);

/// The time zone with this name, such as `Europe/Berlin`.
///
/// # Errors
/// This device does not know the name.
pub fn named(name: &str) -> Result<TimeZone, jiff::Error> {
    static UPDATED: LazyLock<Option<TimeZoneDatabase>> =
        LazyLock::new(|| is_android().then(|| TimeZoneDatabase::from_concatenated_path(ANDROID_UPDATED).ok())?);
    UPDATED.as_ref().map_or_else(|| TimeZone::get(name), |zones| zones.get(name))
}

/// The time zone of this device: the one in `TZ`, or else the system's.
#[must_use]
pub fn own() -> TimeZone {
    static SETTING: Mutex<Option<(Instant, Option<TimeZone>)>> = Mutex::new(None);
    // jiff reads Android's setting only in a program that was built for Android.
    if !cfg!(target_os = "linux") || !is_android() || std::env::var_os("TZ").is_some() {
        return TimeZone::system();
    }
    let mut setting = locked(&SETTING);
    if setting.as_ref().is_none_or(|(read, _)| read.elapsed() > SETTING_AGE_MAX) {
        let zone = android_setting().or_else(|| setting.take()?.1);
        *setting = Some((Instant::now(), zone));
    }
    setting.as_ref().and_then(|(_, zone)| zone.clone()).unwrap_or_else(TimeZone::system)
}

fn android_setting() -> Option<TimeZone> {
    // Termux's own `getprop` removes the variables that disturb the system's programs.
    ["getprop", "/system/bin/getprop"].into_iter().find_map(|program| {
        let output = Command::new(program).arg("persist.sys.timezone").stdin(Stdio::null()).output().ok()?;
        named(str::from_utf8(&output.stdout).ok()?.trim()).ok()
    })
}
