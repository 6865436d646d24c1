//! The unit with OpenRC, e.g. on Alpine and postmarketOS. It has units of the system only.

use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, NAME, UnitLaunch, UnitLog, may, must, shell_line, words};
use rc_scheduler::shell_word;
use std::path::PathBuf;

const LOG: &str = "/var/log/rc-node.log";
const RUNLEVEL: &str = "default";

pub(super) fn unit(host: &AutostartHost, _system: bool, start: &UnitLaunch) -> AutostartUnit {
    AutostartUnit {
        manager: "OpenRC",
        file: host.root.join("etc/init.d").join(NAME),
        is_executable: true,
        comment: ("# ", ""),
        text: text(start),
        start: vec![must(&["rc-update", "add", NAME, RUNLEVEL]), must(&["rc-service", NAME, "restart"])],
        settle: Vec::new(),
        restart: vec![must(&["rc-service", NAME, "restart"])],
        stop: vec![must(&["rc-service", NAME, "stop"]), may(&["rc-update", "del", NAME, RUNLEVEL])],
        is_loaded: None,
        forget: Vec::new(),
        is_running: Some(words(&["rc-service", NAME, "status"])),
        log: UnitLog::File(Some(PathBuf::from(LOG))),
        needs: BootPrerequisite::Nothing,
    }
}

fn text(start: &UnitLaunch) -> String {
    // OpenRC reads these values as shell text, so they are quoted twice.
    let program = UnitLaunch { program: start.program.clone(), ..UnitLaunch::default() };
    let arguments: Vec<_> = start.args.iter().map(|word| shell_word(word)).collect();
    let mut text = format!(
        "#!/sbin/openrc-run\n\
         description=\"Node of an rc-node cluster\"\n\
         supervisor=supervise-daemon\n\
         command={}\n\
         command_args={}\n\
         respawn_delay=10\nrespawn_max=0\nretry=TERM/90/KILL/5\n\
         output_log={LOG}\nerror_log={LOG}\n",
        shell_word(&shell_line(&program)),
        shell_word(&arguments.join(" ")),
    );

    if let Some(user) = &start.user {
        text.push_str(&format!("command_user={}\n", shell_word(user)));
    }

    if let Some(home) = &start.home {
        text.push_str(&format!("export HOME={}\n", shell_word(home)));
    }

    // The node's user opens the log, and may not create it. It holds a ticket, so nobody else may read it.
    text.push_str(&format!(
        "\nstart_pre() {{\n  checkpath --file --mode 0600 --owner \"${{command_user:-root}}\" {LOG}\n}}\n"
    ));
    text.push_str("\ndepend() {\n  use localmount net\n}\n");
    text
}
