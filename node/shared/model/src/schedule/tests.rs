//! Due times from tables that a person can check with a calendar.

use super::*;

fn ms(text: &str) -> u64 {
    let time: Timestamp = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
    u64::try_from(time.as_millisecond()).expect("after 1970")
}

fn due_times(when: &str, zone: &str) -> DueTimes {
    DueTimes::read(when, zone, ms("2026-01-01T00:00Z")).unwrap_or_else(|error| panic!("{when}: {error}"))
}

/// The next due times after `after`, as the clock on the wall shows them, with the offset from UTC.
fn next(when: &str, zone: &str, after: &str, count: usize) -> Vec<String> {
    let times = due_times(when, zone);
    let show = |due: u64| times.zoned(due / 1_000).expect("a time").strftime("%d %H:%M %:z").to_string();
    times.upcoming(ms(after), count).into_iter().map(show).collect()
}

/// In Berlin, the clocks of 2027 go from 2:00 to 3:00 on 28 March and from 3:00 back to 2:00 on 31 October. In New York,
/// they do so on 14 March and from 2:00 to 1:00 on 7 November. Lord Howe Island moves its clocks by half an hour, on
/// 3 October from 2:00 to 2:30.
#[test]
fn daylight_saving_skips_no_run_and_repeats_none() {
    let (berlin, york, howe) = ("Europe/Berlin", "America/New_York", "Australia/Lord_Howe");
    for (why, when, zone, after, expected) in [
        (
            "the time does not exist: at the end of the gap",
            "30 2 * * *",
            berlin,
            "2027-03-27T00:00+01:00",
            &["27 02:30 +01:00", "28 03:00 +02:00", "29 02:30 +02:00"][..],
        ),
        (
            "the first time after the gap",
            "0 3 * * *",
            berlin,
            "2027-03-28T00:00+01:00",
            &["28 03:00 +02:00", "29 03:00 +02:00"],
        ),
        (
            "the time comes twice: once",
            "30 2 * * *",
            berlin,
            "2027-10-31T00:00+02:00",
            &["31 02:30 +02:00", "01 02:30 +01:00"],
        ),
        ("a list of hours", "0 2,14 * * *", berlin, "2027-10-31T00:00+02:00", &["31 02:00 +02:00", "31 14:00 +01:00"]),
        (
            "every hour of real time, also through the gap",
            "0 * * * *",
            berlin,
            "2027-03-28T00:30+01:00",
            &["28 01:00 +01:00", "28 03:00 +02:00", "28 04:00 +02:00"],
        ),
        (
            "and through the hour that comes twice",
            "@hourly",
            berlin,
            "2027-10-31T01:30+02:00",
            &["31 02:00 +02:00", "31 02:00 +01:00", "31 03:00 +01:00"],
        ),
        (
            "every half hour",
            "*/30 * * * *",
            york,
            "2027-11-07T00:45-04:00",
            &["07 01:00 -04:00", "07 01:30 -04:00", "07 01:00 -05:00", "07 01:30 -05:00", "07 02:00 -05:00"],
        ),
        (
            "a gap in another country",
            "15 2 * * *",
            york,
            "2027-03-14T00:00-05:00",
            &["14 03:00 -04:00", "15 02:15 -04:00"],
        ),
        (
            "a gap of half an hour",
            "10 2 * * *",
            howe,
            "2027-10-03T00:00+10:30",
            &["03 02:30 +11:00", "04 02:10 +11:00"],
        ),
        (
            "no daylight saving",
            "30 2 * * *",
            "Asia/Tokyo",
            "2027-03-28T00:00+09:00",
            &["28 02:30 +09:00", "29 02:30 +09:00"],
        ),
        (
            "an interval does not look at the wall",
            "every 12h",
            berlin,
            "2027-03-27T12:00Z",
            &["28 01:00 +01:00", "28 14:00 +02:00", "29 02:00 +02:00"],
        ),
        ("a single date in the gap", "at 2027-03-28 02:30", berlin, "2027-01-01T00:00Z", &["28 03:30 +02:00"]),
        ("a single date that comes twice", "at 2027-10-31 02:30", berlin, "2027-01-01T00:00Z", &["31 02:30 +02:00"]),
    ] {
        assert_eq!(next(when, zone, after, expected.len().max(2)), expected, "{why}: {when} in {zone}");
    }
}

#[test]
fn calendars_are_read_as_cron_does() {
    for (when, after, expected) in [
        ("0 2 * * mon-fri", "2026-12-25T12:00Z", &["28 02:00 +00:00", "29 02:00 +00:00"][..]),
        ("0 0 13 * 5", "2027-08-01T00:00Z", &["06 00:00 +00:00", "13 00:00 +00:00"]),
        ("0 0 29 2 *", "2026-01-01T00:00Z", &["29 00:00 +00:00", "29 00:00 +00:00"]),
        ("@monthly", "2026-12-21T00:00Z", &["01 00:00 +00:00", "01 00:00 +00:00"]),
        ("@weekly", "2026-12-21T00:00Z", &["27 00:00 +00:00", "03 00:00 +00:00"]),
        ("@every 90s", "2026-01-01T00:00:30Z", &["01 00:01 +00:00", "01 00:03 +00:00"]),
        ("at 2026-12-24T18:00+01:00", "2026-01-01T00:00Z", &["24 17:00 +00:00"]),
        ("at 2026-12-24", "2026-01-01T00:00Z", &["24 00:00 +00:00"]),
        ("at 2026-12-24 18:00", "2026-12-24T18:00Z", &[]),
        ("0 0 30 2 *", "2026-01-01T00:00Z", &[]),
    ] {
        assert_eq!(next(when, "UTC", after, 2), expected, "{when}");
    }
}

#[test]
fn the_last_due_time_is_the_one_before_the_next() {
    for when in ["30 2 * * *", "*/30 * * * *", "0 2,14 * * *", "every 7h", "at 2027-03-28 02:30"] {
        let times = due_times(when, "Europe/Berlin");
        for begin in ["2027-03-27T20:00Z", "2027-10-30T20:00Z"].map(ms) {
            let mut last = times.last(begin);
            for now in (begin..begin + 36 * 3_600_000).step_by(600_000) {
                if let Some(due) = last.map_or_else(|| times.next(0), |last| times.next(last)).filter(|due| *due <= now)
                {
                    last = Some(due);
                }
                assert_eq!(times.last(now), last, "{when} at {}", times.show(now));
            }
        }
    }
}

#[test]
fn an_error_says_what_is_wrong_and_what_to_write() {
    let read = |when: &str, zone: &str| DueTimes::read(when, zone, 0).map(drop).map_err(|error| error.to_string());
    for (when, why) in [
        ("", "`when` is empty; write '0 2 * * *'"),
        ("0 25 * * *", "\"0 25 * * *\" is not a schedule: "),
        ("0 0 2 * * *", "is not a schedule; write"),
        ("tomorrow", "is not a schedule; write"),
        ("@reboot", "is not a schedule; use @hourly, "),
        ("@dayly", "is not a schedule; did you mean \"@daily\"?"),
        ("every 5s", "the shortest interval is 10s"),
        ("every night", "\"night\" is not a duration"),
        ("at noon", "\"noon\" is not a date; write e.g. 'at 2030-12-24 18:00'"),
    ] {
        let error = read(when, "UTC").expect_err(when);
        assert!(error.contains(why), "{when}: {error}");
    }
    let error = read("@daily", "Berlin").expect_err("no zone");
    assert!(error.contains("\"Berlin\" is not a time zone"), "{error}");
}

#[test]
fn times_are_stored_in_the_spelling_that_every_version_reads() {
    for (typed, stored) in [
        ("every 90s", "every 90s"),
        ("every day", "every 1d"),
        ("Every 1h30m", "every 90m"),
        ("every 2 weeks", "every 14d"),
        ("every 2H", "every 2h"),
        ("Daily", "@daily"),
        ("every day at 8:00", "0 8 * * *"),
        ("every Sat, Sun at 10:30 pm", "30 22 * * sat,sun"),
        ("fri-mon at noon", "0 12 * * fri,sat,sun,mon"),
        ("0 2 * * Monday-Friday", "0 2 * * mon-fri"),
        ("*/60 */24 * * *", "*/60 */24 * * *"),
        ("at 2027-03-04T08:00:30+01:00", "at 2027-03-04T08:00:30+01:00"),
        ("at 2027-03-04 8:00", "at 2027-03-04 08:00"),
        ("at 2027/3/4 8 PM", "at 2027-03-04 20:00"),
        ("at 2027-03-04 8:00 +01:00", "at 2027-03-04 08:00+01:00"),
        ("at 2027-03-04T08:00[America/New_York]", "at 2027-03-04 08:00:00-05:00[America/New_York]"),
        ("at 2027-07-04 8am america/new_york", "at 2027-07-04 08:00:00-04:00[America/New_York]"),
        ("at 2027-03-04T08:00Z[Asia/Tokyo]", "at 2027-03-04 17:00:00+09:00[Asia/Tokyo]"),
    ] {
        assert_eq!(canonical(typed).as_deref(), Ok(stored), "{typed}");
        assert_eq!(canonical(stored).as_deref(), Ok(stored));
        due_times(stored, "UTC");
    }
    let york = canonical("at 2027-03-04T08:00[America/New_York]").unwrap();
    assert_eq!(next(&york, "Europe/Berlin", "2027-01-01T00:00Z", 2), ["04 14:00 +01:00"]);
}

#[test]
fn times_without_one_meaning_are_refused_but_stored_ones_still_load() {
    for (typed, why) in [
        ("*/90 * * * *", "write 'every 90m'"),
        ("0 1,0-23/36 * * *", "write 'every 36h'"),
        ("0 0 */2 * 1", "'0 0 */2 * +1' for days that match both"),
        ("0 0 1 * */2", "'0 0 1 * 0-7/2' for days that match either"),
        ("every monday", "'every monday at 8:00'"),
        ("every month", "@monthly"),
        ("at 04.03.2027 8:00", "is not a date"),
        ("at 2027-02-30 8:00", "no day 2027-02-30"),
        ("at 2027-03-04 8:00 PST", "is not a time of day"),
        ("at 2027-03-04T08:00[Mars/Base]", "is not a time zone"),
        ("at 2027-03-04T08:00+01:00[America/New_York]", "is not that of America/New_York"),
    ] {
        let error = canonical(typed).expect_err(typed).to_string();
        assert!(error.contains(why), "{typed}: {error}");
    }
    assert_eq!(next("*/90 * * * *", "UTC", "2027-01-01T00:00Z", 2), ["01 01:00 +00:00", "01 02:00 +00:00"]);
    assert_eq!(next("0 0 */2 * 1", "UTC", "2027-01-01T00:00Z", 2), ["03 00:00 +00:00", "04 00:00 +00:00"]);
}

/// `RC_CRON_CASES` may name a longer output of `debian.py`.
#[test]
fn cron_expressions_run_as_in_debian_or_their_refusal_offers_one_that_does() {
    let other = std::env::var_os("RC_CRON_CASES").map(|file| std::fs::read_to_string(file).unwrap());
    for case in other.as_deref().unwrap_or(include_str!("debian.txt")).lines().skip(1) {
        let [when, after, runs] = case.split(" | ").collect::<Vec<_>>()[..] else { panic!("{case}") };
        let offered = |refused: InvalidRequest| canonical(refused.message.split('\'').nth(1).expect(case)).expect(case);
        let times = due_times(&canonical(when).unwrap_or_else(offered), "UTC");
        let runs: Vec<_> = runs.split(' ').map(ms).collect();
        assert_eq!(times.upcoming(ms(after), 3), runs, "{case}");
        assert_eq!(times.last(runs[2] - 1_000), Some(runs[1]), "{case}");
    }
}

#[test]
fn a_due_time_that_a_device_with_other_zone_data_has_done_is_done_here() {
    let after = |when: &str, done: &str, its_offset_s: i32| {
        let times = due_times(when, "UTC");
        times.next(times.done_after(ms(done), Some(its_offset_s)))
    };
    let at = |time: &str| Some(ms(time));
    assert_eq!(after("0 2,3 * * *", "2026-06-01T01:00Z", 3_600), at("2026-06-01T03:00Z"), "it was ahead");
    assert_eq!(after("0 2,3 * * *", "2026-06-01T02:00Z", 3_600), at("2026-06-02T02:00Z"));
    assert_eq!(after("0 2 * * *", "2026-06-01T03:00Z", -3_600), at("2026-06-02T02:00Z"), "it was behind");
    assert_eq!(after("0 */6 * * *", "2026-06-01T05:00Z", 3_600), at("2026-06-01T12:00Z"));
    assert_eq!(after("*/5 * * * *", "2026-06-01T05:00Z", 3_600), at("2026-06-01T05:05Z"), "no gap when it is gone");
    assert_eq!(after("@hourly", "2026-06-01T04:30Z", 1_800), at("2026-06-01T06:00Z"));
    assert_eq!(after("0 2 * * *", "2026-06-01T02:00Z", i32::MAX), at("2026-06-02T02:00Z"), "an absurd offset");
}
