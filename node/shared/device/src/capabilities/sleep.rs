//! Keeps the device from falling asleep, and finds out whether closing its lid suspends it.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use super::platform::{HelperProcess, helper};
use super::{SystemDirs, entries, read_text};

/// Programs that keep the device awake while `cat` runs, each with a file that shows that it can work here. `cat` ends
/// when the node closes its input, also by dying.
const INHIBITORS: [(&str, &str, &[&str]); 4] = [
    ("/run/systemd/system", "systemd-inhibit", &["--what=sleep", "--who=rc-node", "--why=Tasks are running", "cat"]),
    // Users without a session get only this lock from logind.
    ("/run/systemd/system", "systemd-inhibit", &["--what=idle", "--who=rc-node", "--why=Tasks are running", "cat"]),
    // GNOME has an idle timer of its own, and logind before version 257 lets a user override that user's locks.
    (
        "/run/systemd/system",
        "gnome-session-inhibit",
        &["--inhibit", "suspend", "--app-id", "rc-node", "--reason", "Tasks are running", "cat"],
    ),
    ("/usr/bin/caffeinate", "caffeinate", &["-i", "cat"]),
];

/// The locks against sleep that the node holds.
#[derive(Debug, Default)]
pub(super) struct SleepLocks {
    /// `None` while none are wanted.
    held: Option<Vec<(&'static [&'static str], HelperProcess)>>,
    #[cfg(windows)]
    request: Option<std::io::Result<rc_node_sandbox::windows::AwakeRequest>>,
    was_busy: bool,
    has_warned: bool,
}

impl SleepLocks {
    /// Holds the locks while tasks run on mains power, and for one more call: a device whose idle timer has run out
    /// would fall asleep between two tasks.
    pub(super) fn follow(&mut self, roots: &SystemDirs, busy: bool, on_mains: bool) {
        let was_busy = std::mem::replace(&mut self.was_busy, busy);
        if !on_mains || !(busy || was_busy) {
            *self = Self { was_busy: busy, has_warned: self.has_warned, ..Self::default() };
            return;
        }

        #[cfg(windows)]
        if let Err(error) = self
            .request
            .get_or_insert_with(|| rc_node_sandbox::windows::AwakeRequest::new("rc-node: tasks are running"))
            && !std::mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(%error, "the system does not let this node keep it from sleeping; see `rc-node help laptop`");
        }

        let held = self.held.get_or_insert_with(|| {
            let here =
                INHIBITORS.iter().filter(|(sign, ..)| roots.bin.is_some() || std::path::Path::new(sign).exists());
            here.filter_map(|(_, program, args)| {
                Some((*args, HelperProcess::start(roots, program, args, Stdio::piped())?))
            })
            .collect()
        });

        held.retain_mut(|(args, process)| {
            let has_ended = process.wait(Duration::ZERO).is_ready();
            if has_ended && args[0] == "--what=sleep" && !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!("the system does not let this node keep it from sleeping; see `rc-node help laptop`");
            }
            !has_ended
        });
    }
}

/// The command after which this device stays awake with its lid closed. `None` if it has no lid, or stays awake already.
#[must_use]
pub fn lid_setting() -> Option<&'static str> {
    #[cfg(windows)]
    if !rc_node_sandbox::windows::has_lid() {
        return None;
    }
    let roots = SystemDirs::from_environment();
    if cfg!(windows) { powercfg_setting(&roots) } else { lid_setting_below(&roots) }
}

/// The same on Windows, in a form that both `cmd` and PowerShell take.
fn powercfg_setting(roots: &SystemDirs) -> Option<&'static str> {
    const POWERCFG: &str = "cmd /c \"powercfg /setacvalueindex SCHEME_CURRENT SUB_BUTTONS LIDACTION 0 && \
        powercfg /setactive SCHEME_CURRENT\"";
    // `/qh` also shows a hidden setting. In every language it ends with the actions on mains power and on battery.
    let said = helper(roots, "powercfg", &["/qh", "SCHEME_CURRENT", "SUB_BUTTONS", "LIDACTION"]).unwrap_or_default();
    let on_mains = said.split_whitespace().filter(|word| word.starts_with("0x")).nth_back(1);
    (on_mains != Some("0x00000000")).then_some(POWERCFG)
}

fn lid_setting_below(roots: &SystemDirs) -> Option<&'static str> {
    const LOGIND: &str = "sudo mkdir -p /etc/systemd/logind.conf.d && \
        printf '[Login]\\nHandleLidSwitchExternalPower=ignore\\n' | sudo tee /etc/systemd/logind.conf.d/rc-node.conf && \
        sudo systemctl kill -s HUP systemd-logind";
    if helper(roots, "pmset", &["-g", "batt"]).is_some_and(|power| power.contains("InternalBattery")) {
        let settings = helper(roots, "pmset", &["-g"]).unwrap_or_default();
        let is_off = settings.lines().any(|line| line.split_whitespace().eq(["SleepDisabled", "1"]));
        return (!is_off).then_some("sudo pmset -a disablesleep 1");
    }
    let has_lid = !entries(roots.proc.join("acpi/button/lid")).is_empty()
        || read_text(roots.proc.join("bus/input/devices")).is_some_and(|inputs| inputs.contains("Lid Switch"));
    let is_handled = has_lid && roots.etc.join("systemd").is_dir();
    (is_handled && !["ignore", "lock"].contains(&lid_action(roots).as_str())).then_some(LOGIND)
}

/// The action of logind for a lid that closes on mains power, as `logind.conf(5)` defines it.
fn lid_action(roots: &SystemDirs) -> String {
    let dirs = ["usr/lib", "usr/local/lib", "run", "etc"].map(|dir| roots.etc.with_file_name(dir).join("systemd"));
    let main = dirs.iter().rev().find_map(|dir| read_text(dir.join("logind.conf")));
    // Drop-ins count in the order of their names; of two with one name, that in the later directory.
    let drop_ins = dirs.iter().flat_map(|dir| entries(dir.join("logind.conf.d")));
    let drop_ins = drop_ins.filter(|file| file.extension().is_some_and(|ending| ending == "conf"));
    let drop_ins: BTreeMap<_, _> = drop_ins.map(|file| (file.file_name().map(ToOwned::to_owned), file)).collect();
    let texts: Vec<_> = main.into_iter().chain(drop_ins.values().filter_map(read_text)).collect();
    let value = |key: &str| {
        let mut settings = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once('='));
        settings.rfind(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
    };
    value("HandleLidSwitchExternalPower").or_else(|| value("HandleLidSwitch")).unwrap_or("suspend").to_owned()
}

#[cfg(all(test, unix))]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    fn windows_needs_the_setting_unless_its_lid_does_nothing_on_mains_power() {
        let fixture = FixtureDir::new(&[]);
        for (mains, battery, is_needed) in [(1, 0, true), (0, 1, false)] {
            let said = format!("Index: 000\nWechselstrom: 0x0000000{mains}\nGleichstrom: 0x0000000{battery}\n");
            fixture.script("powercfg", &format!("printf '{said}'"));
            assert_eq!(powercfg_setting(&fixture.roots()).is_some(), is_needed, "{said}");
        }
    }

    #[test]
    fn locks_are_held_for_tasks_on_mains_power() {
        let fixture = FixtureDir::new(&[]);
        fixture.script("caffeinate", "exec cat");
        let mut locks = SleepLocks::default();
        let steps =
            [(false, true, 0), (true, true, 1), (false, true, 1), (false, true, 0), (true, true, 1), (true, false, 0)];
        for (step, (busy, on_mains, held)) in steps.into_iter().enumerate() {
            locks.follow(&fixture.roots(), busy, on_mains);
            assert_eq!(locks.held.iter().flatten().count(), held, "step {step}");
        }
    }

    #[test]
    fn the_lid_needs_a_setting_until_logind_ignores_it() {
        let fixture = FixtureDir::new(&[("etc/systemd/logind.conf", "[Login]\n#HandleLidSwitch=ignore\n")]);
        assert_eq!(lid_setting_below(&fixture.roots()), None, "there is no lid");
        for (file, text, is_needed) in [
            ("proc/acpi/button/lid/LID0/state", "state: open", true),
            ("etc/systemd/logind.conf", "[Login]\nHandleLidSwitch = ignore", false),
            ("usr/lib/systemd/logind.conf.d/b.conf", "[Login]\nHandleLidSwitchExternalPower=suspend", true),
            ("etc/systemd/logind.conf.d/a.conf", "[Login]\nHandleLidSwitchExternalPower=lock", true),
            ("etc/systemd/logind.conf.d/b.conf", "", false),
        ] {
            fixture.write(file, text);
            assert_eq!(lid_setting_below(&fixture.roots()).is_some(), is_needed, "{file}");
        }
    }

    #[test]
    fn a_macbook_needs_a_setting_until_its_sleep_is_disabled() {
        let fixture = FixtureDir::new(&[]);
        for (said, is_needed) in [
            ("Now drawing from 'AC Power'", false),
            (" -InternalBattery-0 (id=1)\t80%\n SleepDisabled\t\t0", true),
            (" -InternalBattery-0 (id=1)\t80%\n SleepDisabled\t\t1", false),
        ] {
            fixture.program("pmset", said);
            assert_eq!(lid_setting_below(&fixture.roots()).is_some(), is_needed, "{said}");
        }
    }
}
