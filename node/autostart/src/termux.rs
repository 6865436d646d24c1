//! The service on a phone: a script that the app Termux:Boot runs after the phone has started.

use super::host::ServiceHost;
use super::unit::{BootPrerequisite, NAME, ServiceLaunch, ServiceLog, ServiceUnit, must, shell_line};
use rc_scheduler::shell_word;

pub(super) fn unit(host: &ServiceHost, _system: bool, start: &ServiceLaunch) -> ServiceUnit {
    let file = host.home.join(".termux/boot").join(NAME);
    let shell = host.program("sh").map_or_else(|| "/system/bin/sh".to_owned(), |shell| shell.display().to_string());
    // Runs without the terminal, as at boot.
    let start_now = "nohup \"$0\" >/dev/null 2>&1 </dev/null &";
    ServiceUnit {
        manager: "Termux:Boot",
        is_executable: true,
        comment: ("# ", ""),
        text: text(&shell, start),
        start: vec![must(&["sh", "-c", start_now, &file.display().to_string()])],
        // Android has no service manager; the node is told to stop, and the script ends with it.
        stop: Vec::new(),
        is_loaded: None,
        forget: Vec::new(),
        is_running: None,
        log: ServiceLog::File(None),
        needs: BootPrerequisite::Always(
            "it starts at boot once the app Termux:Boot is installed and has been opened; \
             see `rc-node help phone` for battery settings",
        ),
        file,
    }
}

fn text(shell: &str, start: &ServiceLaunch) -> String {
    format!(
        "#!{shell}\n\
         # Keeps the phone from sleeping while the node runs.\n\
         termux-wake-lock\n\
         log={log}\n\
         [ ! -e \"$log\" ] || mv -f \"$log\" \"$log.old\"\n\
         exec >\"$log\" 2>&1 </dev/null\n\
         # Android may kill the node at any time. It ends without an error when it is told to stop.\n\
         until {command}; do\n  sleep 10\n  [ -e \"$0\" ] || exit\ndone\n\
         termux-wake-unlock\n",
        log = shell_word(&start.log),
        command = shell_line(start),
    )
}
