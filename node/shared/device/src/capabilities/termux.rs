//! Asks Termux's helper programs about a phone. Each call goes through an app and costs battery, so calls are rare, and
//! one at a time. An answer takes seconds, the first one up to a minute: a later sample collects one that is late.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::task::Poll;
use std::time::{Duration, Instant};

use super::platform::{HELPER_TIMEOUT, HelperProcess};
use super::{BatteryState, SystemDirs, hardware, power};

/// Pause between two battery readings, while a task runs and while none does.
const BUSY_EVERY: Duration = Duration::from_secs(60);
const IDLE_EVERY: Duration = Duration::from_secs(300);
/// Pause after a failed call. It doubles with each further one, up to [`RARELY`].
const RETRY_PAUSE: Duration = Duration::from_secs(15);
const RARELY: Duration = Duration::from_secs(1800);
/// Longest run of a call: without the companion app the helpers never return.
const CALL_TIME_MAX: Duration = Duration::from_secs(90);
/// Calls for the list of sensors or cameras, after which the phone counts as having none.
const LIST_CALLS_MAX: u32 = 3;

/// The questions, the most urgent one first.
#[derive(Debug, Clone, Copy)]
enum TermuxQuestion {
    Battery,
    Sensors,
    Cameras,
    Link,
}

/// The calls for one question.
#[derive(Debug, Clone, Copy, Default)]
struct CallHistory {
    ended: Option<Instant>,
    /// Calls that have failed since the last answer.
    failures: u32,
}

/// The values that the phone's files do not give, and whether a task runs.
#[derive(Debug, Clone, Copy)]
pub(super) struct TermuxNeeds {
    pub(super) battery: bool,
    pub(super) link: bool,
    pub(super) busy: bool,
}

/// The latest answers, and the call that is under way.
#[derive(Debug, Default)]
pub(super) struct TermuxSampler {
    pub(super) battery: Option<BatteryState>,
    pub(super) sensors: Option<BTreeSet<String>>,
    pub(super) link_kbps: Option<u64>,
    history: [CallHistory; 4],
    running: Option<(TermuxQuestion, Instant, HelperProcess)>,
}

/// Parses the output of `termux-wifi-connectioninfo`; `None` without a connection.
fn link_kbps(json: &str) -> Option<u64> {
    let value: serde_json::Value = serde_json::from_str(json).ok()?;
    let connected = value.get("supplicant_state")?.as_str()? == "COMPLETED";
    // The speed is -1 without a connection.
    let mbps = value.get("link_speed_mbps")?.as_u64().filter(|mbps| (1..=100_000).contains(mbps))?;
    connected.then_some(mbps * 1000)
}

impl TermuxSampler {
    /// Collects an answer that has come, and makes the calls that are due. Blocks for seconds if there are any.
    pub(super) fn refresh(&mut self, roots: &SystemDirs, needs: TermuxNeeds) {
        self.refresh_at(roots, needs, Instant::now(), HELPER_TIMEOUT);
    }

    fn refresh_at(&mut self, roots: &SystemDirs, needs: TermuxNeeds, now: Instant, patience: Duration) {
        use TermuxQuestion::{Battery, Cameras, Link, Sensors};
        if let Some((question, began, mut call)) = self.running.take() {
            match call.wait(Duration::ZERO) {
                Poll::Ready(answer) => self.store(question, now, answer.as_deref()),
                Poll::Pending if now.duration_since(began) >= CALL_TIME_MAX => self.store(question, now, None),
                Poll::Pending => {
                    self.running = Some((question, began, call));
                    return;
                }
            }
        }

        let began = Instant::now();
        for question in [Battery, Sensors, Cameras, Link] {
            if !self.is_due(question, needs, now) {
                continue;
            }

            let (program, args): (_, &[&str]) = match question {
                Battery => ("termux-battery-status", &[]),
                Sensors => ("termux-sensor", &["-l"]),
                Cameras => ("termux-camera-info", &[]),
                Link => ("termux-wifi-connectioninfo", &[]),
            };

            let Some(mut call) = HelperProcess::start(roots, program, args, Stdio::null()) else {
                self.store(question, now, None);
                continue;
            };

            match call.wait(patience.saturating_sub(began.elapsed())) {
                Poll::Ready(answer) => self.store(question, now, answer.as_deref()),
                Poll::Pending => {
                    self.running = Some((question, now, call));
                    return;
                }
            }
        }
    }

    fn is_due(&self, question: TermuxQuestion, needs: TermuxNeeds, now: Instant) -> bool {
        let CallHistory { ended, failures } = self.history[question as usize];
        let retry = failures.checked_sub(1).map(|more| (RETRY_PAUSE * (1 << more.min(8))).min(RARELY));
        let pause = match question {
            TermuxQuestion::Battery if needs.battery => {
                retry.unwrap_or(if needs.busy { BUSY_EVERY } else { IDLE_EVERY })
            }
            TermuxQuestion::Sensors | TermuxQuestion::Cameras if failures < LIST_CALLS_MAX => {
                retry.unwrap_or(Duration::MAX)
            }
            TermuxQuestion::Link if needs.link => RARELY,
            _ => return false,
        };
        ended.is_none_or(|ended| now.duration_since(ended) >= pause)
    }

    /// Stores the end of a call, with its output if it has succeeded.
    fn store(&mut self, question: TermuxQuestion, now: Instant, json: Option<&str>) {
        let history = &mut self.history[question as usize];
        let mut is_answered = json.is_some();
        let mut sensors = None;
        match question {
            TermuxQuestion::Battery => {
                let battery = json.and_then(power::termux_battery);
                is_answered = battery.is_some();
                // A reading outlasts one failed call, which would otherwise stop the phone's tasks.
                self.battery = battery.or(self.battery.filter(|_| history.failures == 0));
            }
            TermuxQuestion::Sensors => sensors = json.and_then(hardware::termux_sensors),
            TermuxQuestion::Cameras => {
                sensors = json.is_some_and(hardware::termux_camera).then(|| vec!["camera".to_owned()]);
            }
            TermuxQuestion::Link => self.link_kbps = json.and_then(link_kbps),
        }

        if let Some(sensors) = sensors {
            self.sensors.get_or_insert_default().extend(sensors);
        }

        let failures = if is_answered { 0 } else { history.failures.saturating_add(1) };
        *history = CallHistory { ended: Some(now), failures };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_counts_while_it_is_up() {
        let json =
            |state: &str, speed: i32| format!(r#"{{"supplicant_state": "{state}", "link_speed_mbps": {speed}}}"#);
        assert_eq!(link_kbps(&json("COMPLETED", 72)), Some(72_000));
        assert_eq!(link_kbps(&json("DISCONNECTED", 72)), None);
        assert_eq!(link_kbps(&json("COMPLETED", -1)), None);
        assert_eq!((link_kbps(""), link_kbps(r#"{"API_ERROR": "No current connection"}"#)), (None, None));
    }

    const BUSY: TermuxNeeds = TermuxNeeds { battery: true, link: false, busy: true };

    #[cfg(target_os = "linux")]
    fn until(what: &str, mut holds: impl FnMut() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while !holds() {
            assert!(Instant::now() < deadline, "{what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn an_answer_that_takes_over_a_minute_counts_and_so_do_those_behind_it() {
        let fixture = super::super::fixture::FixtureDir::new(&[]);
        let slow = "until [ -e \"$0.go\" ]; do sleep 0.02; done; echo '{\"percentage\": 50}'";
        fixture.script("termux-battery-status", slow);
        fixture.program("termux-sensor", r#"{"sensors": ["LSM6DSR Accelerometer"]}"#);
        let mut termux = TermuxSampler::default();
        let start = Instant::now();
        let later = start + Duration::from_secs(70);
        for now in [start, later] {
            termux.refresh_at(&fixture.roots(), BUSY, now, Duration::ZERO);
            assert_eq!((termux.battery, &termux.sensors), (None, &None));
        }
        fixture.write("bin/termux-battery-status.go", "");
        until("the answers are collected", || {
            termux.refresh_at(&fixture.roots(), BUSY, later, Duration::ZERO);
            termux.sensors.is_some()
        });
        assert_eq!(termux.battery.and_then(|battery| battery.level_percent), Some(50));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_helper_that_hangs_is_killed_with_its_children() {
        let fixture = super::super::fixture::FixtureDir::new(&[]);
        let marker = format!("{}", 86_400 + std::process::id());
        fixture.script("termux-battery-status", &format!("sleep {marker} &\nwait\n"));
        let ours = |entry: &std::path::Path| {
            std::fs::read(entry.join("cmdline")).is_ok_and(|line| line == format!("sleep\0{marker}\0").as_bytes())
        };
        let runs = || std::fs::read_dir("/proc").unwrap().flatten().any(|entry| ours(&entry.path()));
        let mut termux = TermuxSampler::default();
        let start = Instant::now();
        termux.refresh_at(&fixture.roots(), BUSY, start, Duration::ZERO);
        until("the helper's child starts", runs);
        termux.refresh_at(&fixture.roots(), BUSY, start + CALL_TIME_MAX, Duration::ZERO);
        until("the helper's child ends", || !runs());
    }

    #[test]
    fn the_app_is_called_rarely_and_a_failed_call_is_repeated_soon() {
        let start = Instant::now();
        let mut asked = 0;
        let mut termux = TermuxSampler::default();
        let mut at = |seconds, busy, json: Option<&str>| {
            let now = start + Duration::from_secs(seconds);
            if termux.is_due(TermuxQuestion::Battery, TermuxNeeds { busy, ..BUSY }, now) {
                asked += 1;
                termux.store(TermuxQuestion::Battery, now, json);
            }
            (termux.battery.and_then(|battery| battery.level_percent), asked)
        };
        assert_eq!(at(0, true, None), (None, 1));
        assert_eq!(at(14, true, Some(r#"{"percentage": 50}"#)), (None, 1));
        assert_eq!(at(15, true, Some(r#"{"percentage": 50}"#)), (Some(50), 2));
        assert_eq!(at(74, true, None), (Some(50), 2));
        assert_eq!(at(75, true, Some(r#"{"percentage": 49}"#)), (Some(49), 3));
        assert_eq!(at(374, false, None), (Some(49), 3));
        assert_eq!(at(375, false, None), (Some(49), 4), "one failed call does not stop the phone");
        assert_eq!(at(390, false, None), (None, 5), "a value that is no longer reported becomes unknown");
        (391..36_000).for_each(|seconds| assert_eq!(at(seconds, true, None).0, None));
        assert_eq!(at(36_000, true, None).1, 5 + 6 + 18, "without the app, it comes to two calls an hour");
    }
}
