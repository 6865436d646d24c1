//! Asks Termux's helper programs about a phone. Each call goes through an app and costs battery, so it is made rarely
//! and with a timeout.

use std::time::{Duration, Instant};

use super::{BatteryState, SystemDirs, platform, power};

/// Pause between two battery readings, while a task runs and while none does.
const BUSY_EVERY: Duration = Duration::from_secs(60);
const IDLE_EVERY: Duration = Duration::from_secs(300);
/// Pause after a failed call: the companion app is missing and will hardly be installed soon.
const MISSING_EVERY: Duration = Duration::from_secs(1800);

/// The latest answers, and when they were requested.
#[derive(Debug, Default)]
pub(super) struct TermuxSampler {
    battery: Option<BatteryState>,
    asked: Option<Instant>,
    link_kbps: Option<u64>,
    asked_link: Option<Instant>,
    /// Time of a call that timed out: without the companion app the helpers never return.
    timed_out: Option<Instant>,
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
    /// Runs a helper and returns its output. After one has timed out, none is called for a while.
    pub(super) fn ask(&mut self, roots: &SystemDirs, program: &str, args: &[&str]) -> Option<String> {
        if self.timed_out.is_some_and(|since| since.elapsed() < MISSING_EVERY) {
            return None;
        }
        let began = Instant::now();
        let answer = platform::helper(roots, program, args);
        self.timed_out = (answer.is_none() && began.elapsed() >= platform::HELPER_TIMEOUT).then_some(began);
        answer
    }

    /// The battery, from the last reading or a new one. A reading that is too old counts as unknown.
    pub(super) fn battery(&mut self, roots: &SystemDirs, busy: bool) -> Option<BatteryState> {
        if !self.is_due(busy, Instant::now()) {
            return self.battery;
        }
        let answer = self.ask(roots, "termux-battery-status", &[]);
        self.answer(Instant::now(), answer.as_deref())
    }

    /// The speed of the wireless link, read as rarely as a missing app is retried.
    pub(super) fn bandwidth_kbps(&mut self, roots: &SystemDirs) -> Option<u64> {
        if self.asked_link.is_none_or(|asked| asked.elapsed() >= MISSING_EVERY) {
            self.asked_link = Some(Instant::now());
            self.link_kbps = self.ask(roots, "termux-wifi-connectioninfo", &[]).and_then(|json| link_kbps(&json));
        }
        self.link_kbps
    }

    /// Whether the battery should be read again.
    fn is_due(&self, busy: bool, now: Instant) -> bool {
        let pause = match (self.battery, busy) {
            (Some(_), true) => BUSY_EVERY,
            (Some(_), false) => IDLE_EVERY,
            (None, _) => MISSING_EVERY,
        };
        self.asked.is_none_or(|asked| now.duration_since(asked) >= pause)
    }

    /// Stores the answer about the battery, if there is one.
    fn answer(&mut self, now: Instant, json: Option<&str>) -> Option<BatteryState> {
        self.asked = Some(now);
        self.battery = json.and_then(power::termux_battery);
        self.battery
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

    #[cfg(target_os = "linux")]
    #[test]
    fn a_helper_that_hangs_is_killed_with_its_children_and_not_called_again() {
        let fixture = super::super::fixture::FixtureDir::new(&[]);
        let marker = format!("{}", 86_400 + std::process::id());
        fixture.script("termux-sensor", &format!("sleep {marker} &\nwait\n"));
        let mut termux = TermuxSampler::default();
        assert_eq!(termux.ask(&fixture.roots(), "termux-sensor", &[]), None);
        let ours = |entry: &std::path::Path| {
            std::fs::read(entry.join("cmdline")).is_ok_and(|line| line == format!("sleep\0{marker}\0").as_bytes())
        };
        // A killed process disappears a moment later.
        let until = Instant::now() + Duration::from_secs(60);
        while std::fs::read_dir("/proc").unwrap().flatten().any(|entry| ours(&entry.path())) {
            assert!(Instant::now() < until, "the helper's child still runs");
            std::thread::sleep(Duration::from_millis(5));
        }
        fixture.program("termux-battery-status", r#"{"percentage": 50}"#);
        assert_eq!(termux.battery(&fixture.roots(), true), None, "it would have answered, and was not asked");
    }

    #[test]
    fn the_app_is_called_rarely_and_even_less_when_missing() {
        let (start, mut asked) = (Instant::now(), 0);
        let mut termux = TermuxSampler::default();
        let mut at = |seconds, busy, json: Option<&str>| {
            let now = start + Duration::from_secs(seconds);
            if termux.is_due(busy, now) {
                asked += 1;
                termux.answer(now, json);
            }
            (termux.battery.and_then(|battery| battery.level_percent), asked)
        };
        assert_eq!(at(0, true, None), (None, 1));
        assert_eq!(at(1_799, true, Some(r#"{"percentage": 50}"#)), (None, 1));
        assert_eq!(at(1_800, true, Some(r#"{"percentage": 50}"#)), (Some(50), 2));
        assert_eq!(at(1_859, true, None), (Some(50), 2));
        assert_eq!(at(1_860, true, Some(r#"{"percentage": 49}"#)), (Some(49), 3));
        assert_eq!(at(2_159, false, None), (Some(49), 3));
        assert_eq!(at(2_160, false, None), (None, 4), "a value that is no longer reported becomes unknown");
    }
}
