//! Adds the AppArmor profile that lets this program use user namespaces, on Ubuntu 24.04 and later.

use crate::command::shared::local_node::installation::APPARMOR_DIR;
use crate::error::{CliError, ExitKind};
use rc_node_autostart::host::AutostartHost;
use std::path::Path;
use std::process::Command;

/// Takes the text and the path of the profile. It is loaded first, because a refused file would fail at every boot.
const INSTALL_SCRIPT: &str = r#"PATH=$PATH:/usr/sbin:/sbin; umask 022
printf %s "$1" | apparmor_parser --replace --skip-cache && printf %s "$1" >"$2""#;

/// Each user has a profile, apart from that of the `.deb`, because each may have a program of their own.
fn profile_name(uid: u32) -> String {
    format!("rc-node-{uid}")
}

pub(super) fn profile_path(host: &AutostartHost) -> String {
    format!("{APPARMOR_DIR}/{}", profile_name(host.uid))
}

/// `None` if AppArmor would take a part of the path for a pattern, or for the end of the path.
fn profile_text(uid: u32, program: &Path) -> Option<String> {
    let program = program.to_str()?;
    if program.contains(|c: char| c.is_control() || r#""\*?[]{}^"#.contains(c)) {
        return None;
    }

    let name = profile_name(uid);
    Some(format!("abi <abi/4.0>,\n\nprofile {name} \"{program}\" flags=(unconfined) {{\n  userns,\n}}\n"))
}

/// Loads and saves the profile. sudo may ask for a password.
pub(super) fn add_profile(host: &AutostartHost) -> Result<(), CliError> {
    // AppArmor sees the path behind all links.
    let program = rc_node_base::system::own_program::path().and_then(std::fs::canonicalize);
    let program = program.map_err(|error| CliError::file("find", "this program", &error))?;
    let text = profile_text(host.uid, &program)
        .ok_or_else(|| not_added(format!("the path {} has special characters", program.display())))?;

    let launcher = if host.uid == 0 { "env" } else { "sudo" };
    match Command::new(launcher).args(["sh", "-c", INSTALL_SCRIPT, "sh", &text, &profile_path(host)]).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(not_added("sudo or apparmor_parser has refused".to_owned())),
        Err(error) => Err(not_added(CliError::file("run", launcher, &error).in_one_line())),
    }
}

fn not_added(why: String) -> CliError {
    let hint = "`rc-node help troubleshooting#the-sandbox-has-a-low-level` shows how an administrator adds it";
    CliError::new(ExitKind::Failed, "cannot add the AppArmor profile", why, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_is_for_exactly_one_program() {
        let text = profile_text(1000, Path::new("/opt/ana b/.cargo/bin/rc-node")).unwrap();
        assert!(text.contains("profile rc-node-1000 \"/opt/ana b/.cargo/bin/rc-node\" flags"), "{text}");
        for path in ["/opt/**/rc-node", "/a\" /b", "/@{HOME}/rc-node", "/a\nb"] {
            assert_eq!(profile_text(1000, Path::new(path)), None, "{path}");
        }
    }
}
