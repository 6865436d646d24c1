//! The unit on Windows: a task of the Task Scheduler, which runs as the user and needs no password. With an
//! administrator's rights it starts at boot, otherwise when the user logs in.

use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, NAME, UnitLaunch, UnitLog, may, must};

/// The first argument of the program that the task starts. The log, the directory of the user's settings, and the
/// arguments of the node follow it.
pub(super) const SUPERVISE: &str = "__service";

pub(super) fn unit(host: &AutostartHost, system: bool, start: &UnitLaunch) -> AutostartUnit {
    // A restart registers the file again, so only administrators may change that of the system.
    let dir = if system { host.root.join(NAME) } else { host.home.join("AppData/Local").join(NAME) };
    let file: std::path::PathBuf = dir.join("service.xml").components().collect();
    let name = if system { NAME.to_owned() } else { format!("{NAME}-{}", host.sid) };
    let rule = format!("name={NAME}-service");
    let program = format!("program={}", start.program);
    let firewall = |words: &[&str]| may(&[&["netsh", "advfirewall", "firewall"], words].concat());

    let mut unit = AutostartUnit {
        manager: "Task Scheduler",
        is_executable: false,
        comment: ("<!-- ", " -->"),
        text: text(host, system, start),
        start: vec![
            must(&["schtasks", "/Create", "/F", "/TN", &name, "/XML", &file.display().to_string()]),
            must(&["schtasks", "/Run", "/TN", &name]),
        ],
        settle: Vec::new(),
        restart: Vec::new(),
        // Ends the supervisor, after which the node stops by itself.
        stop: vec![may(&["schtasks", "/End", "/TN", &name])],
        is_loaded: None,
        forget: vec![may(&["schtasks", "/Delete", "/F", "/TN", &name])],
        is_running: None,
        log: UnitLog::File(None),
        needs: BootPrerequisite::Always(
            "it starts when you log in; to start it at boot, run `rc-node service remove`, then install it in a terminal \
             that runs as administrator",
        ),
        file,
    };

    if system {
        unit.needs = BootPrerequisite::Nothing;
        unit.forget.push(firewall(&["delete", "rule", &rule]));
    }

    // At boot, the firewall cannot ask whether other devices may connect.
    if system && !start.program.is_empty() {
        let allow = ["add", "rule", &rule, "dir=in", "action=allow", "profile=private,domain", &program];
        unit.start.splice(..0, [firewall(&["delete", "rule", &rule]), firewall(&allow)]);
    }
    unit
}

/// By default a task runs with a low priority, only on mains power, and for three days.
fn text(host: &AutostartHost, system: bool, start: &UnitLaunch) -> String {
    let user = format!("<UserId>{}</UserId>", host.sid);
    let (trigger, logon) = match system {
        true => ("<BootTrigger><Enabled>true</Enabled></BootTrigger>".to_owned(), "S4U"),
        false => (format!("<LogonTrigger><Enabled>true</Enabled>{user}</LogonTrigger>"), "InteractiveToken"),
    };
    let words = [SUPERVISE, &start.log, &host.app_data].into_iter().chain(start.args.iter().map(String::as_str));
    let program = escaped(&start.program);
    let arguments = escaped(&words.map(quoted).collect::<Vec<_>>().join(" "));

    format!(
        r#"<?xml version="1.0"?>
<Task version="1.2" xmlns="http://schemas.microsoft.com/windows/2004/02/mit/task">
  <Triggers>{trigger}</Triggers>
  <Principals>
    <Principal id="Author">{user}<LogonType>{logon}</LogonType><RunLevel>LeastPrivilege</RunLevel></Principal>
  </Principals>
  <Settings>
    <MultipleInstancesPolicy>IgnoreNew</MultipleInstancesPolicy>
    <DisallowStartIfOnBatteries>false</DisallowStartIfOnBatteries>
    <StopIfGoingOnBatteries>false</StopIfGoingOnBatteries>
    <ExecutionTimeLimit>PT0S</ExecutionTimeLimit>
    <Priority>4</Priority>
  </Settings>
  <Actions Context="Author">
    <Exec>
      <Command>{program}</Command>
      <Arguments>{arguments}</Arguments>
    </Exec>
  </Actions>
</Task>
"#
    )
}

/// A word as programs on Windows read it back: backslashes count only before a quote.
fn quoted(word: &str) -> String {
    let doubled = |part: &str| format!("{part}{}", &part[part.trim_end_matches('\\').len()..]);
    format!("\"{}\"", word.split('"').map(doubled).collect::<Vec<_>>().join("\\\""))
}

/// Text for XML in ASCII, because `schtasks` does not read UTF-8.
fn escaped(text: &str) -> String {
    let one = |c: char| if c.is_ascii() && !"&<>".contains(c) { c.to_string() } else { format!("&#{};", u32::from(c)) };
    text.chars().map(one).collect()
}

/// The node's program and arguments in the file of a task.
pub(super) fn command_in(text: &str) -> Option<Vec<String>> {
    let element = |name: &str| {
        let mut parts = text.split_once(&format!("<{name}>"))?.1.split('<').next()?.split("&#");
        let first = parts.next()?.to_owned();
        parts.try_fold(first, |text, part| {
            let (number, rest) = part.split_once(';')?;
            Some(format!("{text}{}{rest}", char::from_u32(number.parse().ok()?)?))
        })
    };

    let mut words = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    for c in element("Arguments")?.chars().chain([' ']) {
        match c {
            '"' => {
                let backslashes = word.len() - word.trim_end_matches('\\').len();
                word.truncate(word.len() - backslashes.div_ceil(2));
                if backslashes % 2 == 1 { word.push(c) } else { is_quoted = !is_quoted }
            }
            ' ' if !is_quoted => words.push(std::mem::take(&mut word)),
            c => word.push(c),
        }
    }

    Some([element("Command")?].into_iter().chain(words.into_iter().skip(3)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_task_starts_at_boot_or_at_login_and_is_read_back() {
        let args = ["run", r"--data-dir=C:\Zoë & <co>\", r#"--name=a\"b" \\"#, "", "&#65;"].map(String::from).to_vec();
        let start = UnitLaunch { program: r"C:\Zoë\rc-node.exe".to_owned(), args, ..UnitLaunch::default() };
        let host = AutostartHost::below("root".as_ref(), 0, Vec::new());
        for (system, trigger) in [(true, "<BootTrigger>"), (false, "<LogonTrigger>")] {
            let unit = unit(&host, system, &start);
            assert!(unit.text.is_ascii() && unit.text.contains(trigger), "{}", unit.text);
            assert_eq!(UnitLaunch::read(&unit.text), start);
            assert_eq!(unit.file.starts_with(&host.home), !system);
            assert_eq!(unit.start.iter().any(|command| command.words[0] == "netsh"), system);
        }
    }
}
