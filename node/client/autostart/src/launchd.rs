//! The unit with launchd, on macOS: an agent that starts when the user logs in, or a daemon of the system.

use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, NAME, UnitLaunch, UnitLog, may, must, words};
use std::path::PathBuf;

/// The directories of Homebrew, for both kinds of CPUs, and of MacPorts, after the four that launchd gives: an
/// ordinary user owns Homebrew, and must not replace the system's programs for a node of root.
const PATH: &str = "/usr/bin:/bin:/usr/sbin:/sbin:/opt/homebrew/bin:/opt/homebrew/sbin:/usr/local/bin:/opt/local/bin";

pub(super) fn unit(host: &AutostartHost, system: bool, start: &UnitLaunch) -> AutostartUnit {
    let dir = if system { host.root.join("Library/LaunchDaemons") } else { host.home.join("Library/LaunchAgents") };
    let file = dir.join(format!("{NAME}.plist"));
    let domain = if system { "system".to_owned() } else { format!("gui/{}", host.uid) };
    let service = format!("{domain}/{NAME}");
    // A daemon's user may not write to the data directory of the one who installs it.
    let log = system.then(|| PathBuf::from("/Library/Logs/rc-node.log"));
    let log_text = log.as_ref().map_or_else(|| start.log.clone(), |log| log.display().to_string());

    AutostartUnit {
        manager: "launchd",
        is_executable: false,
        comment: ("<!-- ", " -->"),
        text: text(start, &log_text),
        start: vec![
            may(&["launchctl", "enable", &service]),
            must(&["launchctl", "bootstrap", &domain, &file.display().to_string()]),
        ],
        settle: Vec::new(),
        restart: Vec::new(),
        // Fails if it is not loaded.
        stop: vec![may(&["launchctl", "bootout", &service])],
        // Until the node has ended, `bootstrap` fails with "Input/output error".
        is_loaded: Some(words(&["launchctl", "print", &service])),
        forget: Vec::new(),
        is_running: Some(words(&["launchctl", "print", &service])),
        log: UnitLog::File(log),
        needs: if system {
            BootPrerequisite::Nothing
        } else {
            BootPrerequisite::Always(
                "it starts when you log in, and macOS 15 and later may deny it the local network; to avoid both, run \
                 `rc-node service remove`, then install it with sudo",
            )
        },
        file,
    }
}

fn text(start: &UnitLaunch, log: &str) -> String {
    let string = |text: &str| format!("<string>{}</string>", escaped(text));
    let key = |name: &str, value: &str| format!("  <key>{name}</key>\n  {value}\n");
    let command = std::iter::once(&start.program).chain(&start.args);
    let command: String = command.map(|word| format!("    {}\n", string(word))).collect();
    let mut keys = key("Label", &string(NAME));
    keys += &key("ProgramArguments", &format!("<array>\n{command}  </array>"));
    keys += &key("RunAtLoad", "<true/>");
    keys += &key("KeepAlive", "<dict><key>SuccessfulExit</key><false/></dict>");

    // With any other type, launchd throttles the CPU and disk use of the node and its tasks.
    keys += &key("ProcessType", &string("Interactive"));
    // A node that stops saves the checkpoints of its tasks.
    keys += &key("ExitTimeOut", "<integer>90</integer>");
    keys += &key("StandardOutPath", &string(log));
    keys += &key("StandardErrorPath", &string(log));
    if let Some(user) = &start.user {
        keys += &key("UserName", &string(user));
    }

    let home = start.home.as_ref().map(|home| format!("<key>HOME</key>{}", string(home))).unwrap_or_default();
    keys += &key("EnvironmentVariables", &format!("<dict>{home}<key>PATH</key>{}</dict>", string(PATH)));
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         <!DOCTYPE plist PUBLIC \"-//Apple//DTD PLIST 1.0//EN\" \"http://www.apple.com/DTDs/PropertyList-1.0.dtd\">\n\
         <plist version=\"1.0\">\n<dict>\n{keys}</dict>\n</plist>\n"
    )
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
