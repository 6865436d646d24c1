//! The unit on a phone: a script that the app Termux:Boot runs after the phone has started.

use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, NAME, UnitLaunch, UnitLog, may, must, shell_line};
use rc_scheduler::shell_word;

/// The job by which Android starts the script again. Any number does that the owner's own jobs are unlikely to have.
const JOB: &str = "termux-job-scheduler --job-id 726633";

pub(super) fn unit(host: &AutostartHost, _system: bool, start: &UnitLaunch) -> AutostartUnit {
    let file = host.home.join(".termux/boot").join(NAME);
    // Holds the pid of the script that is in charge. Termux:Boot would run a file in its own directory.
    let claim = host.home.join(".termux/rc-node.pid").display().to_string();
    let shell = host.program("sh").map_or_else(|| "/system/bin/sh".to_owned(), |shell| shell.display().to_string());
    // Runs without the terminal, as at boot.
    let start_now = "nohup \"$0\" >/dev/null 2>&1 </dev/null &";

    AutostartUnit {
        manager: "Termux:Boot",
        is_executable: true,
        comment: ("# ", ""),
        text: text(&shell, &claim, start),
        start: vec![may(&["rm", "-f", &claim]), must(&["sh", "-c", start_now, &file.display().to_string()])],
        // The script that this one replaces may unlock when it ends, perhaps after this one has begun.
        settle: vec![may(&["termux-wake-lock"])],
        restart: Vec::new(),
        // Android has no service manager; the node is told to stop, and the script ends with it.
        stop: vec![may(&["rm", "-f", &claim])],
        is_loaded: None,
        // Without the app Termux:API, its commands never end.
        forget: vec![
            may(&["termux-wake-unlock"]),
            may(&["sh", "-c", &format!("timeout 10 {JOB} --cancel >/dev/null 2>&1")]),
        ],
        is_running: None,
        log: UnitLog::File(None),
        needs: BootPrerequisite::Always(
            "it starts at boot once the app Termux:Boot is installed and has been opened; \
             see `rc-node help phone` for battery settings",
        ),
        file,
    }
}

fn text(shell: &str, claim: &str, start: &UnitLaunch) -> String {
    format!(
        r#"#!{shell}
claim={claim}
other=$(cat "$claim" 2>/dev/null)
if [ "${{other:-$$}}" != $$ ] && grep -qsF boot/{NAME} "/proc/$other/cmdline"; then exit; fi
echo $$ >"$claim"
in_charge() {{ [ "$(cat "$claim" 2>/dev/null)" = $$ ]; }}
# Keeps the phone from sleeping while the node runs.
termux-wake-lock
# Only a login loads this library, without which there is no /usr/bin/env. It is broken on some phones.
for library in "$PREFIX/lib/libtermux-exec-ld-preload.so" "$PREFIX/lib/libtermux-exec.so"; do
  if [ -z "$LD_PRELOAD" ] && [ -f "$library" ] && LD_PRELOAD=$library sh -c 'env true'; then
    export LD_PRELOAD="$library"
  fi
done
log={log}
[ ! -e "$log" ] || mv -f "$log" "$log.old"
exec >"$log" 2>&1 </dev/null
# Android kills the oldest process first, which is this script. It runs a job at most every 15 minutes.
# Termux:API cannot cancel a job that needs no network.
timeout 90 {JOB} --script "$0" --period-ms 900000 --network any --persisted true >/dev/null 2>&1 &
# Android may kill the node at any time. It ends without an error when it is told to stop.
until {command}; do
  sleep 10
  in_charge && [ -e "$0" ] || exit
done
# Termux has one lock for all, and the script that replaces this one needs it.
if in_charge; then
  termux-wake-unlock
  timeout 90 {JOB} --cancel >/dev/null 2>&1 || true
fi
"#,
        claim = shell_word(claim),
        log = shell_word(&start.log),
        command = shell_line(start),
    )
}
