//! Tests which setting has priority, what is saved, and what other devices are told.

use super::*;
use crate::capabilities::BatteryState;
use crate::policy::PowerSource;

fn now() -> PolicyTime {
    PolicyTime { mono: MonoTime(1_000_000), wall_ms: 1_773_144_000_000, ahead_s: 0 }
}

fn limits(pairs: &[(LimitKey, &str)]) -> LimitStrings {
    pairs.iter().map(|(key, value)| (*key, (*value).to_owned())).collect()
}

fn set(pairs: &[(LimitKey, &str)]) -> PolicyCommand {
    PolicyCommand::Set(pairs.iter().map(|(key, value)| (*key, (*value != "-").then(|| (*value).to_owned()))).collect())
}

fn value(report: &PolicyReport, key: LimitKey) -> (String, LimitSource) {
    let limit = report.limits.iter().find(|limit| limit.key == key).unwrap();
    (limit.value.clone(), limit.source)
}

#[test]
fn flags_override_set_limits_and_those_override_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = limits(&[(LimitKey::BatteryMin, "30"), (LimitKey::CpuMax, "70"), (LimitKey::MemMax, "80")]);
    let flags = limits(&[(LimitKey::MemMax, "90")]);
    let open = || PolicyController::open(PolicyRules::new(false), &file, &flags, dir.path(), now()).unwrap();
    let mut controller = open();
    let shown = controller.answer(PolicyCommand::Show, now()).unwrap();
    assert_eq!(value(&shown, LimitKey::BatteryMin), ("30".to_owned(), LimitSource::File));
    assert_eq!(value(&shown, LimitKey::MemMax), ("90".to_owned(), LimitSource::Flag));
    assert_eq!(value(&shown, LimitKey::TempMax), ("40".to_owned(), LimitSource::Default));
    controller.answer(set(&[(LimitKey::CpuMax, "50"), (LimitKey::BatteryMin, "20")]), now()).unwrap();
    let fixed = controller.answer(set(&[(LimitKey::MemMax, "50")]), now());
    assert!(matches!(fixed, Err(PolicyError::Fixed(LimitKey::MemMax))));
    assert!(controller.answer(set(&[(LimitKey::CpuMax, "20"), (LimitKey::BatteryMin, "x")]), now()).is_err());
    let shown = open().answer(PolicyCommand::Show, now()).unwrap();
    assert_eq!(value(&shown, LimitKey::CpuMax), ("50".to_owned(), LimitSource::Set), "saved, all changes or none");
    let shown = controller.answer(set(&[(LimitKey::CpuMax, "-"), (LimitKey::TempMax, "-")]), now()).unwrap();
    assert_eq!(value(&shown, LimitKey::CpuMax), ("70".to_owned(), LimitSource::File));
}

#[test]
fn of_two_contradicting_limits_the_later_one_counts() {
    let dir = tempfile::tempdir().unwrap();
    let mut controller =
        PolicyController::open(PolicyRules::new(false), &LimitStrings::new(), &LimitStrings::new(), dir.path(), now())
            .unwrap();
    controller.answer(set(&[(LimitKey::BatteryMin, "20")]), now()).unwrap();
    controller.answer(set(&[(LimitKey::BatteryResume, "30")]), now()).unwrap();
    let shown = controller.answer(set(&[(LimitKey::BatteryMin, "50")]), now()).unwrap();
    assert_eq!(
        (value(&shown, LimitKey::BatteryMin).0.as_str(), value(&shown, LimitKey::BatteryResume).0.as_str()),
        ("50", "60")
    );
    let contradiction = controller.answer(set(&[(LimitKey::BatteryMin, "50"), (LimitKey::BatteryResume, "40")]), now());
    assert!(matches!(contradiction, Err(PolicyError::Rules(RulesError::Order { .. }))), "{contradiction:?}");
}

#[test]
fn running_tasks_are_given_back_once_and_others_are_told_why() {
    let dir = tempfile::tempdir().unwrap();
    let mut controller =
        PolicyController::open(PolicyRules::new(false), &LimitStrings::new(), &LimitStrings::new(), dir.path(), now())
            .unwrap();
    let mut capacity = Capacity { max_concurrent_tasks: 5, ..Capacity::default() };
    controller.judge(SensorReadings::default(), now(), true);
    assert!(!controller.apply(&mut capacity) && capacity.blocked.is_empty());
    controller.answer(PolicyCommand::Drain(true), now()).unwrap();
    assert!(!controller.apply(&mut capacity));
    assert_eq!(capacity.blocked, [Blocked::Draining].into());
    controller.answer(PolicyCommand::Pause(Some(TimeSpan::from_secs(600))), now()).unwrap();
    assert!(controller.apply(&mut capacity) && !controller.apply(&mut capacity), "once");
    assert_eq!(capacity.blocked_why, [(Blocked::Paused, "until 12:10".to_owned())].into());
    controller.answer(PolicyCommand::Resume, now()).unwrap();
    controller.answer(set(&[(LimitKey::MaxTasks, "2")]), now()).unwrap();
    assert!(!controller.apply(&mut capacity));
    assert_eq!((capacity.blocked.len(), capacity.max_concurrent_tasks), (1, 2));
    controller.answer(PolicyCommand::Pause(None), now()).unwrap();
    assert!(controller.apply(&mut capacity), "again");

    let mut later =
        PolicyController::open(PolicyRules::new(false), &LimitStrings::new(), &LimitStrings::new(), dir.path(), now())
            .unwrap();
    later.judge(SensorReadings::default(), now(), true);
    assert!(later.apply(&mut capacity), "a restart does not end a pause");
    assert_eq!(capacity.blocked, [Blocked::Paused, Blocked::Draining].into());
}

#[test]
fn a_battery_is_still_spared_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = limits(&[(LimitKey::BatteryMin, "40"), (LimitKey::BatteryResume, "60")]);
    let open = |file: &LimitStrings| {
        PolicyController::open(PolicyRules::new(false), file, &LimitStrings::new(), dir.path(), now()).unwrap()
    };
    let at = |level, milli_c| SensorReadings {
        power: PowerSource::Battery(BatteryState {
            level_percent: Some(level),
            charging: Some(true),
            full: Some(false),
            temperature_milli_c: Some(milli_c),
        }),
        ..SensorReadings::default()
    };
    let judge_texts = |controller: &mut PolicyController, readings| {
        controller.judge(readings, now(), true);
        controller.reasons.iter().map(|reason| reason.text.clone()).collect::<Vec<_>>()
    };
    assert!(judge_texts(&mut open(&file), at(45, 20_000)).is_empty(), "there is no earlier decision");
    assert_eq!(judge_texts(&mut open(&file), at(39, 41_000)).len(), 2, "too low and too hot");
    let mut again = open(&file);
    let texts = judge_texts(&mut again, at(45, 38_000));
    assert_eq!(texts, ["battery 45 % (min 40 %), resumes at 60 %", "battery 38 °C (max 40 °C), resumes at 36 °C"]);
    assert_eq!(
        judge_texts(&mut open(&file), at(46, 36_000)),
        ["battery 46 % (min 40 %), resumes at 60 %"],
        "it has cooled"
    );
    let other = limits(&[(LimitKey::BatteryMin, "30"), (LimitKey::BatteryResume, "60")]);
    assert!(judge_texts(&mut open(&other), at(46, 38_000)).is_empty(), "a changed limit forgets the earlier decision");
    judge_texts(&mut open(&file), at(39, 20_000));
    assert!(judge_texts(&mut open(&file), at(60, 20_000)).is_empty(), "it has recovered");
    assert!(judge_texts(&mut open(&file), at(45, 20_000)).is_empty(), "the recovery was saved");
    judge_texts(&mut open(&file), at(39, 20_000));
    std::fs::write(dir.path().join("policy-state.json"), "nonsense").unwrap();
    assert!(judge_texts(&mut open(&file), at(45, 20_000)).is_empty(), "an invalid state file is ignored");
}

#[test]
fn a_weak_charger_is_remembered() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        PolicyController::open(PolicyRules::new(true), &LimitStrings::new(), &LimitStrings::new(), dir.path(), now())
            .unwrap()
    };
    let at = |level, charging| {
        let battery = BatteryState { level_percent: Some(level), charging: Some(charging), ..BatteryState::default() };
        SensorReadings { power: PowerSource::Battery(battery), ..SensorReadings::default() }
    };
    let works = |controller: &mut PolicyController, readings| {
        controller.judge(readings, now(), true);
        controller.reasons.is_empty()
    };
    let mut controller = open();
    assert!(works(&mut controller, at(80, true)));
    assert!(!works(&mut controller, at(77, true)), "three points lost while it charges");
    let mut controller = open();
    assert!(!works(&mut controller, at(77, true)) && !works(&mut controller, at(78, true)));
    assert!(works(&mut controller, at(79, true)), "the level rises again");
    assert!(works(&mut open(), at(79, true)));
}
