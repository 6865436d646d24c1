//! Battery and temperature: from `/sys` on Linux, from Termux's helper program on phones.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::{BatteryState, SystemDirs, entries, read_number, read_text};

/// Range of plausible temperatures in 1/1000 °C. Broken sensors report 0, -274000 or whole degrees.
const PLAUSIBLE_MILLI_C: RangeInclusive<i64> = 1_000..=125_000;
/// The same for batteries. Phones switch off before 70 °C, and a short-circuited sensor reports far more.
const BATTERY_MILLI_C: RangeInclusive<i64> = 1_000..=80_000;
/// From this temperature on, a reading is compared with the limit at which the device would have switched off.
const HOT_MILLI_C: i32 = 85_000;

fn plausible(milli_c: i64, range: &RangeInclusive<i64>) -> Option<i32> {
    i32::try_from(milli_c).ok().filter(|_| range.contains(&milli_c))
}

/// Whether the system reports its power supplies.
pub(super) fn is_reported(roots: &SystemDirs) -> bool {
    std::fs::read_dir(roots.sys.join("class/power_supply")).is_ok()
}

fn is(dir: &Path, file: &str, value: &str) -> bool {
    says(dir.join(file), value)
}

fn says(file: impl AsRef<Path>, value: &str) -> bool {
    read_text(file).is_some_and(|text| text == value)
}

/// All batteries that power the machine, combined into one. Missing and dead ones do not count: without another
/// battery, the machine runs on external power alone.
pub(super) fn battery(roots: &SystemDirs) -> Option<BatteryState> {
    let supplies = entries(roots.sys.join("class/power_supply"));
    // Mice and keyboards report their batteries as well. An empty bay is listed with `present` 0.
    let counts = |dir: &&PathBuf| is(dir, "type", "Battery") && !is(dir, "scope", "Device") && !is(dir, "present", "0");
    let (dead, working): (Vec<_>, Vec<_>) = supplies.iter().filter(counts).partition(|dir| is_dead(dir));
    let is_powered = || external_power(&supplies).or_else(|| on_power(&dead, &supplies)) == Some(true);
    let batteries = if working.is_empty() && !is_powered() { dead } else { working };
    if batteries.is_empty() {
        return None;
    }

    let levels: Option<Vec<(u64, u64)>> = batteries.iter().map(|dir| charge(dir)).collect();
    let level = levels.and_then(|levels| {
        let (now, full) = levels
            .iter()
            .try_fold((0u64, 0u64), |(n, f), (now, full)| Some((n.checked_add(*now)?, f.checked_add(*full)?)))?;
        u8::try_from(now.checked_mul(100)?.checked_div(full)?.min(100)).ok()
    });

    let temperature = batteries.iter().filter_map(|dir| read_number::<i64>(dir.join("temp")));
    Some(BatteryState {
        level_percent: level,
        charging: on_power(&batteries, &supplies),
        full: is_full(&batteries),
        // The value is in tenths of a degree.
        temperature_milli_c: temperature
            .filter_map(|tenths| plausible(tenths.checked_mul(100)?, &BATTERY_MILLI_C))
            .max(),
    })
}

/// Whether a battery holds no charge, or calls itself dead. A machine that runs beside it has another source of power.
fn is_dead(dir: &Path) -> bool {
    is(dir, "health", "Dead") || charge(dir).is_some_and(|(now, _)| now == 0)
}

/// The current and the full charge, in any unit. If a battery reports only percent, it counts as 100 units.
fn charge(dir: &Path) -> Option<(u64, u64)> {
    let pair = |now: &str, full: &str| {
        let now: u64 = read_number(dir.join(now))?;
        let full: u64 = read_number(dir.join(full))?;
        (full > 0 && now <= full.saturating_mul(2)).then_some((now.min(full), full))
    };
    let percent = || read_number::<u64>(dir.join("capacity")).filter(|n| *n <= 100).map(|n| (n, 100));
    pair("energy_now", "energy_full").or_else(|| pair("charge_now", "charge_full")).or_else(percent)
}

fn on_power(batteries: &[&PathBuf], supplies: &[PathBuf]) -> Option<bool> {
    let status: Vec<_> = batteries.iter().filter_map(|dir| read_text(dir.join("status"))).collect();
    if status.iter().any(|s| s == "Discharging") {
        return Some(false);
    }
    // "Not charging" means plugged in but not charged further.
    if status.iter().any(|s| ["Charging", "Full", "Not charging"].contains(&s.as_str())) {
        return Some(true);
    }
    external_power(supplies)
}

/// Whether a charger is connected; `None` if the system reports none.
fn external_power(supplies: &[PathBuf]) -> Option<bool> {
    let is_charger = |kind: String| kind == "Mains" || kind == "Wireless" || kind.starts_with("USB");
    let chargers = supplies.iter().filter(|dir| read_text(dir.join("type")).is_some_and(is_charger));
    let online: Vec<u32> = chargers.filter_map(|dir| read_number(dir.join("online"))).collect();
    // Some chargers report 2 for a fixed and 3 for a negotiated voltage.
    (!online.is_empty()).then(|| online.iter().any(|online| *online > 0))
}

/// Whether every battery is full, or not charged further although power is connected.
fn is_full(batteries: &[&PathBuf]) -> Option<bool> {
    let mut status = batteries.iter().map(|dir| match read_text(dir.join("status"))?.as_str() {
        "Full" | "Not charging" => Some(true),
        "Charging" | "Discharging" => Some(false),
        _ => None,
    });
    status.try_fold(true, |all, full| Some(all && full?))
}

/// Parses the output of `termux-battery-status`.
pub(super) fn termux_battery(json: &str) -> Option<BatteryState> {
    let value: serde_json::Value = serde_json::from_str(json).ok()?;
    let text = |name: &str| value.get(name)?.as_str();
    let level = value.get("percentage").and_then(serde_json::Value::as_f64);
    let level = level.filter(|level| (0.0..=100.0).contains(level)).map(|level| level as u8);
    let charging = match (text("plugged"), text("status")) {
        (Some("UNPLUGGED"), _) => Some(false),
        // -1 stands for an unknown source.
        (Some(plugged), _) if plugged.starts_with("PLUGGED") && plugged != "PLUGGED_-1" => Some(true),
        (_, Some("CHARGING" | "FULL")) => Some(true),
        (_, Some("DISCHARGING")) => Some(false),
        _ => None,
    };

    let degrees = value.get("temperature").and_then(serde_json::Value::as_f64);
    let temperature_milli_c =
        degrees.and_then(|degrees| plausible((degrees * 1000.0).round() as i64, &BATTERY_MILLI_C));
    let full = match text("status") {
        Some("FULL" | "NOT_CHARGING") => Some(true),
        Some("CHARGING" | "DISCHARGING") => Some(false),
        _ => None,
    };

    let missing = value.get("present") == Some(&false.into()) || text("health") == Some("DEAD") || level == Some(0);
    if missing && charging == Some(true) {
        // Such a phone runs on its charger alone, like one whose battery is full.
        return Some(BatteryState { level_percent: None, charging, full: Some(true), temperature_milli_c: None });
    }

    let battery = BatteryState { level_percent: level, charging, full, temperature_milli_c };
    // The helper answers `{"error": …}` if its companion app is missing.
    (battery != BatteryState::default()).then_some(battery)
}

/// The highest temperature reported for CPU and board.
pub(super) fn temperature(roots: &SystemDirs) -> Option<i32> {
    let zones = entries(roots.sys.join("class/thermal")).into_iter().filter(|dir| named(dir, "thermal_zone"));
    let zones = zones.filter_map(|dir| believable(read_number(dir.join("temp"))?, || zone_limit(&dir)));
    let chips = entries(roots.sys.join("class/hwmon")).into_iter().filter(|dir| {
        let name = read_text(dir.join("name")).unwrap_or_default();
        ["coretemp", "k10temp", "zenpower", "cpu_thermal", "acpitz"].contains(&name.as_str())
    });
    let inputs = chips.flat_map(entries).filter(|file| named(file, "temp"));
    let inputs = inputs.filter_map(|file| {
        let sensor = file.to_str()?.strip_suffix("_input")?;
        let is_faulty = says(format!("{sensor}_fault"), "1");
        let limit = || read_number(format!("{sensor}_crit"));
        believable(read_number(&file)?, limit).filter(|_| !is_faulty)
    });
    zones.chain(inputs).max()
}

fn named(path: &Path, prefix: &str) -> bool {
    path.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(prefix))
}

/// A temperature, unless it is impossible. At its critical limit a device switches off, so a reading above it comes
/// from a broken sensor.
fn believable(milli_c: i64, critical: impl FnOnce() -> Option<i32>) -> Option<i32> {
    let read = plausible(milli_c, &PLAUSIBLE_MILLI_C)?;
    let limit = if read < HOT_MILLI_C { None } else { critical() };
    (limit.is_none_or(|limit| limit < HOT_MILLI_C || read <= limit)).then_some(read)
}

/// The temperature at which the kernel switches the device off because of this zone.
fn zone_limit(zone: &Path) -> Option<i32> {
    let kinds = entries(zone).into_iter().filter(|file| named(file, "trip_point_") && says(file, "critical"));
    let limits = kinds.filter_map(|file| read_number(file.to_str()?.strip_suffix("_type")?.to_owned() + "_temp"));
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    fn two_batteries_are_combined_and_a_mouse_is_ignored() {
        let fixture = FixtureDir::new(&[
            ("sys/class/power_supply/AC/type", "Mains"),
            ("sys/class/power_supply/AC/online", "0"),
            ("sys/class/power_supply/BAT0/type", "Battery"),
            ("sys/class/power_supply/BAT0/energy_now", "10"),
            ("sys/class/power_supply/BAT0/energy_full", "30"),
            ("sys/class/power_supply/BAT0/status", "Unknown"),
            ("sys/class/power_supply/BAT0/temp", "312"),
            ("sys/class/power_supply/BAT1/type", "Battery"),
            ("sys/class/power_supply/BAT1/charge_now", "40"),
            ("sys/class/power_supply/BAT1/charge_full", "70"),
            ("sys/class/power_supply/BAT1/status", "Discharging"),
            ("sys/class/power_supply/mouse/type", "Battery"),
            ("sys/class/power_supply/mouse/scope", "Device"),
            ("sys/class/power_supply/mouse/capacity", "3"),
        ]);
        let battery = |level, charging, temperature_milli_c| {
            Some(BatteryState { level_percent: level, charging, full: None, temperature_milli_c })
        };
        assert_eq!(self::battery(&fixture.roots()), battery(Some(50), Some(false), Some(31_200)));
        fixture.write("sys/class/power_supply/BAT1/status", "Unknown");
        fixture.write("sys/class/power_supply/AC/online", "1");
        assert_eq!(self::battery(&fixture.roots()), battery(Some(50), Some(true), Some(31_200)));
        fixture.write("sys/class/power_supply/BAT1/charge_full", "0");
        fixture.write("sys/class/power_supply/BAT0/temp", "-2740");
        assert_eq!(
            self::battery(&fixture.roots()),
            battery(None, Some(true), None),
            "a partly known charge is unknown"
        );
        assert_eq!(self::battery(&FixtureDir::new(&[]).roots()), None);
    }

    #[test]
    fn a_battery_that_is_held_at_80_percent_is_full() {
        let fixture = FixtureDir::new(&[
            ("sys/class/power_supply/BAT0/type", "Battery"),
            ("sys/class/power_supply/BAT0/capacity", "80"),
            ("sys/class/power_supply/BAT0/status", "Not charging"),
        ]);
        let seen = |status: &str| {
            fixture.write("sys/class/power_supply/BAT0/status", status);
            let battery = battery(&fixture.roots()).unwrap();
            (battery.charging, battery.full)
        };
        assert_eq!(seen("Not charging"), (Some(true), Some(true)));
        assert_eq!(seen("Full"), (Some(true), Some(true)));
        assert_eq!(seen("Charging"), (Some(true), Some(false)));
        assert_eq!(seen("Discharging"), (Some(false), Some(false)));
        assert_eq!(seen("Unknown"), (None, None));
    }

    #[test]
    fn the_battery_is_read_from_termux() {
        let json = r#"{"health": "GOOD", "percentage": 85, "plugged": "UNPLUGGED", "status": "DISCHARGING",
                       "temperature": 28.799999237060547, "current": -235000}"#;
        let expected = BatteryState {
            level_percent: Some(85),
            charging: Some(false),
            full: Some(false),
            temperature_milli_c: Some(28_800),
        };
        assert_eq!(termux_battery(json), Some(expected));
        let json = r#"{"percentage": 101, "plugged": "PLUGGED_AC", "temperature": 0.0}"#;
        let expected = BatteryState { charging: Some(true), ..BatteryState::default() };
        assert_eq!(termux_battery(json), Some(expected));
        for nothing in ["", "null", "[]", r#"{"error": "no app"}"#, "Termux:API is not installed"] {
            assert_eq!(termux_battery(nothing), None, "{nothing}");
        }
    }

    /// A battery at 0 % beside a running machine is dead, and a missing one is no reason to rest.
    #[test]
    fn missing_and_dead_batteries_do_not_count() {
        let fixture = FixtureDir::new(&[
            ("sys/class/power_supply/AC/type", "Mains"),
            ("sys/class/power_supply/AC/online", "1"),
            ("sys/class/power_supply/BAT0/type", "Battery"),
            ("sys/class/power_supply/BAT0/capacity", "0"),
            ("sys/class/power_supply/BAT0/status", "Unknown"),
        ]);
        let levels = |changes: &[(&str, &str)]| {
            changes.iter().for_each(|(file, text)| fixture.write(&format!("sys/class/power_supply/{file}"), text));
            battery(&fixture.roots()).map(|battery| battery.level_percent)
        };
        assert_eq!(levels(&[("BAT0/present", "0")]), None, "taken out");
        assert_eq!(levels(&[("BAT0/present", "1")]), None, "dead");
        assert_eq!(levels(&[("BAT0/status", "Charging")]), None);
        assert_eq!(levels(&[("BAT0/status", "Discharging")]), None);
        assert_eq!(levels(&[("BAT0/capacity", "3"), ("BAT0/health", "Dead")]), None);
        assert_eq!(levels(&[("AC/online", "0")]), Some(Some(3)), "nothing else powers the machine");
        assert_eq!(levels(&[("BAT1/type", "Battery"), ("BAT1/capacity", "90")]), Some(Some(90)), "the other one works");
        assert_eq!(levels(&[("BAT0/health", "Good"), ("BAT0/capacity", "0")]), Some(Some(90)));
        assert_eq!(levels(&[("BAT0/capacity", "50")]), Some(Some(70)));
        assert_eq!(levels(&[("BAT1/present", "0")]), Some(Some(50)));
    }

    #[test]
    fn a_phone_without_a_battery_runs_on_its_charger() {
        let alone = Some(BatteryState {
            level_percent: None,
            charging: Some(true),
            full: Some(true),
            temperature_milli_c: None,
        });
        for json in [
            r#"{"present": false, "percentage": 50, "plugged": "PLUGGED_USB", "status": "UNKNOWN", "temperature": -9}"#,
            r#"{"present": true, "percentage": 0, "plugged": "PLUGGED_AC", "status": "CHARGING", "temperature": 25}"#,
            r#"{"health": "DEAD", "percentage": 12, "plugged": "PLUGGED_AC", "status": "NOT_CHARGING"}"#,
        ] {
            assert_eq!(termux_battery(json), alone, "{json}");
        }
        let low = termux_battery(r#"{"present": true, "percentage": 0, "plugged": "UNPLUGGED"}"#).unwrap();
        assert_eq!((low.level_percent, low.charging), (Some(0), Some(false)));
        assert_eq!(termux_battery(r#"{"present": false, "plugged": "PLUGGED_-1", "status": "UNKNOWN"}"#), None);
    }

    #[test]
    fn readings_of_broken_temperature_sensors_do_not_count() {
        let fixture = FixtureDir::new(&[
            ("sys/class/power_supply/BAT0/type", "Battery"),
            ("sys/class/power_supply/BAT0/capacity", "50"),
            ("sys/class/power_supply/BAT0/temp", "1200"),
            ("sys/class/thermal/thermal_zone0/temp", "119000"),
            ("sys/class/thermal/thermal_zone0/trip_point_0_type", "passive"),
            ("sys/class/thermal/thermal_zone0/trip_point_0_temp", "95000"),
            ("sys/class/thermal/thermal_zone0/trip_point_1_type", "critical"),
            ("sys/class/thermal/thermal_zone0/trip_point_1_temp", "105000"),
            ("sys/class/thermal/thermal_zone1/temp", "60000"),
            ("sys/class/hwmon/hwmon0/name", "coretemp"),
            ("sys/class/hwmon/hwmon0/temp1_input", "110000"),
            ("sys/class/hwmon/hwmon0/temp1_crit", "100000"),
            ("sys/class/hwmon/hwmon0/temp2_input", "75000"),
            ("sys/class/hwmon/hwmon0/temp2_fault", "1"),
        ]);
        assert_eq!(battery(&fixture.roots()).unwrap().temperature_milli_c, None, "a battery at 120 °C would burn");
        assert_eq!(temperature(&fixture.roots()), Some(60_000));
        fixture.write("sys/class/thermal/thermal_zone0/temp", "99000");
        assert_eq!(temperature(&fixture.roots()), Some(99_000), "hot, but possible");
    }

    #[test]
    fn the_hottest_plausible_sensor_counts() {
        let fixture = FixtureDir::new(&[
            ("sys/class/thermal/thermal_zone0/temp", "45000"),
            ("sys/class/thermal/thermal_zone1/temp", "-274000"),
            ("sys/class/thermal/thermal_zone2/temp", "999000"),
            ("sys/class/thermal/cooling_device0/temp", "99000"),
            ("sys/class/hwmon/hwmon0/name", "coretemp"),
            ("sys/class/hwmon/hwmon0/temp2_input", "51500"),
            ("sys/class/hwmon/hwmon0/temp2_crit", "100000"),
            ("sys/class/hwmon/hwmon1/name", "nvme"),
            ("sys/class/hwmon/hwmon1/temp1_input", "70000"),
        ]);
        assert_eq!(temperature(&fixture.roots()), Some(51_500));
        assert_eq!(temperature(&FixtureDir::new(&[("sys/class/thermal/thermal_zone0/temp", "hot")]).roots()), None);
    }
}
