//! Table tests: each line has readings at a moment, and the expected decision.

use super::*;
use crate::capabilities::BatteryState;
use rc_node_base::clock::PolicyTime;
use rc_scheduler::{Blocked, MonoTime, TimeSpan};
use std::collections::BTreeMap;

/// Tuesday 2026-03-10, 12:00 UTC.
const NOON_MS: u64 = 1_773_144_000_000;

fn moment(minutes: u64) -> PolicyTime {
    PolicyTime { mono: MonoTime(1_000_000 + minutes * 60_000_000), wall_ms: NOON_MS + minutes * 60_000, ahead_s: 0 }
}

fn rules(limits: &[(&str, &str)]) -> PolicyRules {
    let limits = limits.iter().map(|(key, value)| (LimitKey::from_word(key).unwrap(), (*value).to_owned()));
    PolicyRules::none().with(&limits.collect()).unwrap()
}

/// Battery readings as text: level, charger and state, as in `34 off -`, `80 on full`, `? ? -`; a single `-` means no
/// battery.
fn battery(text: &str) -> SensorReadings {
    let words: Vec<_> = text.split_whitespace().collect();
    let [level, charger, does] = words[..] else { return SensorReadings::default() };
    let battery = BatteryState {
        level_percent: level.parse().ok(),
        charging: match charger {
            "on" => Some(true),
            "off" => Some(false),
            _ => None,
        },
        full: (does == "full").then_some(true),
        temperature_milli_c: None,
    };
    SensorReadings { power: PowerSource::Battery(battery), ..SensorReadings::default() }
}

/// Checks lines of `minute | readings | expected reasons`, where `-` means none.
fn table(limits: &[(&str, &str)], lines: &str, read: impl Fn(&str) -> SensorReadings) {
    let mut policy = OwnerPolicy::new(rules(limits), OwnerOrder::default(), moment(0));
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let now = moment(cells[0].parse().unwrap());
        let verdict = policy.judge(&read(cells[1]), now, true);
        let texts: Vec<_> = verdict.reasons.iter().map(|reason| reason.text.as_str()).collect();
        let said = if texts.is_empty() { "-".to_owned() } else { texts.join(" + ") };
        assert_eq!(said, cells[2], "{line}");
    }
}

#[test]
fn a_battery_is_spared_until_it_has_recovered() {
    let lines = "
         0 | 41 off -  | -
         1 | 40 off -  | -
         2 | 39 off -  | battery 39 % (min 40 %), resumes at 60 %
         3 | 45 on -   | battery 45 % (min 40 %), resumes at 60 %
         4 | ? ? -     | battery level unknown (min 40 %), resumes at 60 %
         5 | 59 on -   | battery 59 % (min 40 %), resumes at 60 %
         6 | 60 on -   | -
         7 | 59 off -  | -
         8 | ? ? -     | -
         9 | 12 off -  | battery 12 % (min 40 %), resumes at 60 %
        10 | -         | -
        11 | 50 off -  | -";
    table(&[("battery.min", "40")], lines, battery);
}

#[test]
fn a_falling_battery_has_not_recovered() {
    let lines = "
         0 | 70 off -  | -
         1 | 30 off -  | battery 30 % (min 40 %), resumes at 60 %
         2 | 59 on -   | battery 59 % (min 40 %), resumes at 60 %
         3 | 58 on -   | battery 58 % (min 40 %), resumes at 60 %
         4 | 64 on -   | -
         5 | 30 off -  | battery 30 % (min 40 %), resumes at 60 %";
    table(&[("battery.min", "40")], lines, battery);
    // After a long sleep, in which the battery was charged and then fell again.
    let lines = "
         0 | 30 off -  | battery 30 % (min 40 %), resumes at 65 %
         1 | 90 ? -    | -";
    table(&[("battery.min", "40"), ("battery.resume", "65")], lines, battery);
    let lines = "
         0 | 79 off -  | battery 79 % (min 80 %), resumes at 80 %
         1 | 78 off -  | battery 78 % (min 80 %), resumes at 80 %";
    table(&[("battery.min", "80"), ("battery.resume", "80")], lines, battery);
}

#[test]
fn a_battery_whose_charger_has_stopped_has_recovered() {
    // Phones and laptops can be set to stop charging at 80 %.
    let lines = "
         0 | 45 off -   | battery 45 % (min 50 %), resumes at 95 %
         1 | 80 on -    | battery 80 % (min 50 %), resumes at 95 %
         2 | 80 on full | -
         3 | 79 on full | -";
    table(&[("battery.min", "50"), ("battery.resume", "95")], lines, battery);
    let lines = "
         0 | 30 on full | battery 30 % (min 40 %), resumes at 60 %";
    table(&[("battery.min", "40")], lines, battery);
}

#[test]
fn a_dead_battery_does_not_keep_a_device_on_mains_from_working() {
    let lines = "
         0 | 3 on -    | battery 3 % (min 40 %), resumes at 60 %
        29 | 3 on -    | battery 3 % (min 40 %), resumes at 60 %
        30 | 3 on -    | -
        90 | 3 on -    | -
        91 | 3 off -   | battery 3 % (min 40 %), resumes at 60 %
        92 | ? on full | -";
    table(&[("battery.min", "40")], lines, battery);
    // The tasks drain this one, because its charger is weak. Waiting again and again would empty it.
    let lines = "
         0 | 20 on -   | battery 20 % (min 40 %), resumes at 60 %
        30 | 20 on -   | -
        40 | 19 on -   | battery 19 % (min 40 %), resumes at 60 %
        99 | 19 on -   | battery 19 % (min 40 %), resumes at 60 %
       200 | 60 on -   | -";
    table(&[("battery.min", "40")], lines, battery);
    let lines = "
         0 | 0 off -   | battery 0 % (min 40 %), resumes at 60 %
        30 | 0 off -   | -";
    table(&[("battery.min", "40")], lines, battery);
}

#[test]
fn a_falling_level_blocks_until_it_is_steady() {
    let mut policy = OwnerPolicy::new(rules(&[("battery.min", "40")]), OwnerOrder::default(), moment(0));
    let mut at = |minute, text: &str, resume: &str| {
        policy.set_rules(rules(&[("battery.min", "40"), ("battery.resume", resume)]));
        policy.judge(&battery(text), moment(minute), true).reasons.pop().map(|reason| reason.text)
    };
    let low = |level| Some(format!("battery {level} % (min 40 %), resumes at 60 %"));
    let falls = Some("battery 51 % and falling (min 40 %), resumes when it stops falling".to_owned());
    assert_eq!((at(0, "39 off -", "60"), at(1, "52 on -", "60"), at(2, "51 on -", "60")), (low(39), low(52), low(51)));
    assert_eq!((at(3, "51 on -", "50"), at(31, "51 on -", "50")), (falls.clone(), falls));
    assert_eq!(at(32, "51 on -", "50"), None, "half an hour is long enough");
    assert!(at(33, "30 off -", "50").is_some());
    policy.set_rules(rules(&[("battery.min", "20"), ("battery.resume", "50")]));
    assert_eq!(
        policy.judge(&battery("30 off -"), moment(34), true),
        PolicyVerdict::default(),
        "a lower limit applies at once"
    );
}

#[test]
fn charge_only_requires_proof_and_a_charger_that_is_strong_enough() {
    let lines = "
         0 | 90 off -   | runs on battery (charge_only)
         1 | 90 ? -     | cannot tell whether the battery is charging (charge_only; on a phone, install the app Termux:API and run `pkg install termux-api`)
         2 | 50 on -    | -
         3 | 48 on -    | -
         4 | 47 on -    | charging too slowly: fell from 50 % to 47 % (charge_only), resumes at 49 %
         5 | 46 on -    | charging too slowly: fell from 50 % to 46 % (charge_only), resumes at 48 %
         6 | 47 on -    | charging too slowly: fell from 50 % to 47 % (charge_only), resumes at 48 %
         7 | ? on -     | charging too slowly (charge_only)
         8 | 48 on -    | -
         9 | 46 on -    | -
        10 | 45 off -   | runs on battery (charge_only)
        11 | 44 on -    | -
        12 | 80 on full | -
        13 | 77 on full | -
        14 | -          | -";
    table(&[("charge_only", "on")], lines, battery);
    let phone = SensorReadings::of(&crate::capabilities::DeviceCapabilities {
        platform: "android".to_owned(),
        ..Default::default()
    });
    let mut policy = OwnerPolicy::new(PolicyRules::new(true), OwnerOrder::default(), moment(0));
    let said = policy.judge(&phone, moment(0), true);
    assert!(said.gives_up() && said.reasons[0].text.contains("cannot tell"), "{said:?}");
    let desk = SensorReadings::of(&crate::capabilities::DeviceCapabilities {
        platform: "linux".to_owned(),
        ..Default::default()
    });
    assert_eq!(
        policy.judge(&desk, moment(1), true),
        PolicyVerdict::default(),
        "without a battery the rule does not apply"
    );
}

#[test]
fn a_hot_device_must_cool_down_first() {
    let read = |text: &str| {
        let (battery, device) = text.split_once(' ').unwrap();
        let milli = |text: &str| text.parse().ok().map(|degrees: f64| (degrees * 1000.0) as i32);
        let battery = BatteryState { temperature_milli_c: milli(battery), ..BatteryState::default() };
        SensorReadings {
            power: PowerSource::Battery(battery),
            temperature_milli_c: milli(device),
            ..SensorReadings::default()
        }
    };
    let lines = "
         0 | 39.9 70 | -
         1 | 40.0 70 | -
         2 | 40.1 70 | battery 41 °C (max 40 °C), resumes at 36 °C
         3 | 36.1 70 | battery 37 °C (max 40 °C), resumes at 36 °C
         4 | ? ?     | temperature unknown (max 40 °C), resumes at 36 °C
         5 | 36.0 70 | -
         6 | 39.0 70 | -";
    table(&[("temp.max", "40")], lines, read);
    let lines = "
         0 | ? 60    | -
         1 | ? 81    | device 81 °C (max 80 °C), resumes at 70 °C
         2 | ? 70    | -
         3 | ? ?     | -";
    table(&[("temp.max", "80"), ("temp.resume", "70")], lines, read);
    // A hot battery was taken out, or its sensor broke.
    let lines = "
         0 | 45.0 ? | battery 45 °C (max 40 °C), resumes at 36 °C
         1 | ? ?    | temperature unknown (max 40 °C), resumes at 36 °C
        30 | ? ?    | temperature unknown (max 40 °C), resumes at 36 °C
        31 | ? ?    | -";
    table(&[("temp.max", "40")], lines, read);
    let mut policy = OwnerPolicy::new(PolicyRules::new(false), OwnerOrder::default(), moment(0));
    assert_ne!(policy.judge(&read("45.0 ?"), moment(0), true), PolicyVerdict::default());
    assert_eq!(policy.judge(&SensorReadings::default(), moment(1), true), PolicyVerdict::default());
    // The default limit is meant for batteries; a CPU may be that warm.
    let mut policy = OwnerPolicy::new(PolicyRules::new(false), OwnerOrder::default(), moment(0));
    assert_eq!(policy.judge(&read("? 60"), moment(0), true), PolicyVerdict::default());
}

#[test]
fn devices_work_only_within_their_hours() {
    // The minutes count from Tuesday noon.
    let cases = [
        ("22:00-07:00", 0, Some("outside its working hours (22:00-07:00), until 22:00")),
        ("22:00-07:00", 600, None),
        ("22:00-07:00", 1139, None),
        ("22:00-07:00", 1140, Some("outside its working hours (22:00-07:00), until 22:00")),
        ("09:00-17:00", 0, None),
        ("09:00-17:00", 300, Some("outside its working hours (09:00-17:00), until 09:00")),
        ("sat-sun 00:00-24:00", 0, Some("outside its working hours (sat-sun 00:00-24:00), until sat 00:00")),
        ("sat-sun 00:00-24:00", 5 * 1440, None),
        ("sat-sun 00:00-24:00", 5 * 1440 + 719, None),
        (
            "sat-sun 00:00-24:00",
            5 * 1440 + 720,
            Some("outside its working hours (sat-sun 00:00-24:00), until sat 00:00"),
        ),
        ("mon 23:00-01:00", 0, Some("outside its working hours (mon 23:00-01:00), until mon 23:00")),
        ("mon 23:00-01:00", 6 * 1440 + 750, None),
        ("tue 11:00-11:30", 0, Some("outside its working hours (tue 11:00-11:30), until tue 11:00")),
        ("08:00-09:00, 12:00-12:01", 0, None),
        ("fri-mon 10:00-20:00", 0, Some("outside its working hours (fri-mon 10:00-20:00), until fri 10:00")),
        ("fri-mon 10:00-20:00", 6 * 1440, None),
    ];
    for (text, minutes, expected) in cases {
        let mut policy = OwnerPolicy::new(rules(&[("windows", text)]), OwnerOrder::default(), moment(0));
        let verdict = policy.judge(&SensorReadings::default(), moment(minutes), true);
        let said = verdict.reasons.first().map(|reason| reason.text.as_str());
        assert_eq!(said, expected, "{text} after {minutes} minutes");
    }
    let mut policy = OwnerPolicy::new(rules(&[("windows", "13:00-14:00")]), OwnerOrder::default(), moment(0));
    let berlin = PolicyTime { ahead_s: 3600, ..moment(0) };
    assert_eq!(policy.judge(&SensorReadings::default(), berlin, true), PolicyVerdict::default());
    let unset = PolicyTime { wall_ms: 1000, ..moment(0) };
    let said = policy.judge(&SensorReadings::default(), unset, true);
    assert_eq!(said.reasons[0].text, "its clock is not set, so its working hours are unknown");
}

#[test]
fn a_load_limit_needs_two_samples_and_lets_running_tasks_finish() {
    let read = |text: &str| SensorReadings { cpu_permille: text.parse().ok(), ..SensorReadings::default() };
    let busy = "processor use above 50 %, resumes at 40 %";
    let lines = format!(
        "
         0 | 501 | -
         1 | 500 | -
         2 | 900 | -
         3 | ?   | -
         4 | 900 | {busy}
         5 | 410 | {busy}
         6 | 300 | {busy}
         7 | 401 | {busy}
         8 | 400 | {busy}
         9 | ?   | {busy}
        10 | 20  | -
        11 | ?   | -"
    );
    table(&[("cpu.max", "50%")], &lines, read);
    let mut policy = OwnerPolicy::new(rules(&[("mem.max", "80")]), OwnerOrder::default(), moment(0));
    let full = SensorReadings { memory_permille: Some(990), ..SensorReadings::default() };
    assert_eq!(policy.judge(&full, moment(0), true), PolicyVerdict::default());
    assert_eq!(policy.judge(&full, moment(0), false), PolicyVerdict::default(), "the same sample counts once");
    let said = policy.judge(&full, moment(1), true);
    assert!(!said.reasons.is_empty() && !said.gives_up(), "{said:?}");
}

#[test]
fn a_pause_ends_in_time_or_when_resumed_and_survives_a_restart() {
    let half_hour = PauseOrder::new(Some(TimeSpan::from_secs(1800)), moment(0));
    let mut policy = OwnerPolicy::new(PolicyRules::none(), OwnerOrder::default(), moment(0));
    policy.pause(half_hour, moment(0));
    let said = policy.judge(&SensorReadings::default(), moment(1), false);
    let until_wall_ms = said.reasons[0].until_wall_ms;
    let reason = BlockReason { by: Blocked::Paused, text: "until 12:30".to_owned(), gives_up: true, until_wall_ms };
    assert_eq!(said, PolicyVerdict { reasons: vec![reason], again: Some(moment(30).mono) });
    let kept = policy.order(moment(10));
    assert_eq!(kept.pause.unwrap().left_ms, Some(20 * 60_000));
    assert_eq!(policy.judge(&SensorReadings::default(), moment(30), false), PolicyVerdict::default());

    // After a restart the pause ends at its time by the clock, but never lasts longer than what was left, even if the
    // clock is wrong.
    let start = |wall_ms, minutes: u64| {
        let now = PolicyTime { wall_ms, ..moment(0) };
        let mut policy = OwnerPolicy::new(PolicyRules::none(), kept, now);
        let later = PolicyTime { mono: moment(minutes).mono, wall_ms: wall_ms + minutes * 60_000, ahead_s: 0 };
        policy.judge(&SensorReadings::default(), later, false).reasons.len()
    };
    assert_eq!((start(NOON_MS + 25 * 60_000, 4), start(NOON_MS + 25 * 60_000, 5)), (1, 0));
    assert_eq!((start(1000, 19), start(1000, 20)), (1, 0), "the clock was reset");
    assert_eq!(start(NOON_MS + 24 * 3_600_000, 0), 0);

    policy.pause(PauseOrder::new(None, moment(0)), moment(0));
    let said = policy.judge(&SensorReadings::default(), moment(10_000), false);
    assert_eq!((said.reasons[0].text.as_str(), said.again), ("", None));
    assert!(policy.resume() && !policy.resume());
    assert!(policy.drain(true) && !policy.drain(true));
    let said = policy.judge(&SensorReadings::default(), moment(0), false);
    assert_eq!(
        said.reasons,
        [BlockReason { by: Blocked::Draining, text: String::new(), gives_up: false, until_wall_ms: None }]
    );
    assert!(policy.order(moment(0)).drain);
}

#[test]
fn limits_are_read_shown_and_checked() {
    let set = |pairs: &[(&str, &str)]| -> Result<PolicyRules, RulesError> {
        let limits: Result<BTreeMap<_, _>, _> =
            pairs.iter().map(|(key, value)| Ok((LimitKey::from_word(key)?, (*value).to_owned()))).collect();
        PolicyRules::new(false).with(&limits?)
    };
    let shown = |rules: &PolicyRules| LimitKey::ALL.iter().map(|key| rules.get(*key)).collect::<Vec<_>>().join(" | ");
    assert_eq!(shown(&PolicyRules::new(true)), "40 | 60 | on | 40 | 36 | off | off | off | off | off | 20");
    let all = [
        ("battery.min", "30 %"),
        ("charge_only", "ON"),
        ("temp.max", "45 °C"),
        ("windows", "Sat-Sun  8:00-9:00,22:00-24:00"),
        ("cpu.max", "50%"),
        ("max_tasks", "3"),
        ("stop.grace", "5 s"),
    ];
    let set_all = set(&all).unwrap();
    assert_eq!(shown(&set_all), "30 | 60 | on | 45 | 41 | sat-sun 08:00-09:00, 22:00-24:00 | 50 | off | 3 | off | 5");
    for (typed, rate) in [
        ("2MiB", "2 MiB/s"),
        ("2 MB/s", "2 MB/s"),
        ("20 Mbit/s", "2500 kB/s"),
        ("1Mbps", "125 kB/s"),
        ("8Mb/s", "1 MB/s"),
    ] {
        let read = |text: &str| set(&[("upload.max", text)]).unwrap().get(LimitKey::UploadMax);
        assert_eq!([read(typed), read(rate)], [rate; 2]);
    }
    assert_eq!(
        shown(&set(&[("battery.min", "off")]).unwrap()),
        "off | 60 | off | 40 | 36 | off | off | off | off | off | 20"
    );
    // If only one of a pair is given, the other one is adjusted.
    assert_eq!(set(&[("battery.min", "70")]).unwrap().get(LimitKey::BatteryResume), "70");
    assert_eq!(set(&[("battery.resume", "30")]).unwrap().get(LimitKey::BatteryMin), "30");
    assert_eq!(set(&[("temp.resume", "50")]).unwrap().get(LimitKey::TempMax), "50");
    assert!(matches!(set(&[("battery.min", "70"), ("battery.resume", "60")]), Err(RulesError::Order { .. })));
    assert!(matches!(set(&[("temp.max", "40"), ("temp.resume", "41")]), Err(RulesError::Order { .. })));
    let bad = [
        ("battery.min", "101"),
        ("battery.min", "-1"),
        ("battery.min", "x"),
        ("charge_only", "maybe"),
        ("temp.max", "0"),
        ("temp.max", "400"),
        ("windows", ""),
        ("windows", "22:00"),
        ("windows", "22:00-22:00"),
        ("windows", "25:00-26:00"),
        ("windows", "12:60-13:00"),
        ("windows", "someday 12:00-13:00"),
        ("windows", "24:00-01:00"),
        ("cpu.max", "100"),
        ("mem.max", "0"),
        ("max_tasks", "0"),
        ("max_tasks", "2000"),
        ("stop.grace", "61"),
        ("upload.max", "2"),
        ("upload.max", "49kB/s"),
        ("upload.max", "fast"),
    ];
    for (key, value) in bad {
        assert!(matches!(set(&[(key, value)]), Err(RulesError::Value { .. })), "{key}={value}");
    }
    let unknown = set(&[("battery.max", "1")]).unwrap_err().to_string();
    assert!(unknown.contains("battery.max") && unknown.contains("battery.min"), "{unknown}");
}
