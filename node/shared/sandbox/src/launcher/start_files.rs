//! Files that Python and bash read at their start, on devices where they need help.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rc_node_base::durable::{Survives, replace};
use rc_node_base::locks::locked;

use crate::{AccessPolicy, ProgramSpec};

const VARIABLE: &str = "PYTHONPATH";

/// The directory with these files.
pub(super) fn directory(work_root: &Path) -> PathBuf {
    work_root.join("python")
}

/// Writes one of them unless it exists, and returns their directory.
fn provide(work_root: &Path, name: &str, content: &[u8]) -> io::Result<PathBuf> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _turn = locked(&WRITING);
    let dir = std::path::absolute(directory(work_root))?;
    if !dir.join(name).exists() {
        std::fs::create_dir_all(&dir)?;
        std::fs::set_permissions(&dir, PermissionsExt::from_mode(0o755))?;
        replace(&dir.join(name), content, 0o444, Survives::Crash)?;
    }
    Ok(dir)
}

/// Makes any bash that a program starts report killed programs, unless the task has its own `BASH_ENV`.
pub(super) fn adapt_bash(program: &mut ProgramSpec, work_root: &Path) -> io::Result<()> {
    let dir = provide(work_root, "report_kills.bash", include_bytes!("report_kills.bash"))?;
    program.env.insert(0, ("BASH_ENV".into(), dir.join("report_kills.bash").into()));
    Ok(())
}

/// Keeps Python's process pools working without namespaces. Since 3.14 they use a Unix socket, and a filter cannot allow
/// that one without all others of the device. Returns a policy that lets the program read the module.
pub(super) fn adapt_python(
    program: &mut ProgramSpec,
    policy: &AccessPolicy,
    work_root: &Path,
) -> io::Result<AccessPolicy> {
    let dir = provide(work_root, "sitecustomize.py", include_bytes!("sitecustomize.py"))?;
    match program.env.iter_mut().rfind(|(name, _)| name == VARIABLE).filter(|(_, list)| !list.is_empty()) {
        Some((_, list)) => list.extend([":".as_ref(), dir.as_os_str()]),
        None => program.env.push((VARIABLE.into(), dir.clone().into())),
    }
    Ok(AccessPolicy {
        work: policy.work.clone(),
        read: [&policy.read[..], &[dir]].concat(),
        write: policy.write.clone(),
        groups: policy.groups.iter().map(|group| group.try_clone()).collect::<io::Result<_>>()?,
        ..*policy
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    fn run(script: &str, start_file: &str) -> (Option<i32>, String, String) {
        let output = Command::new("bash")
            .args(["-c", "--", script])
            .env("BASH_ENV", start_file)
            .stdin(std::process::Stdio::null())
            .output()
            .unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    }

    #[test]
    #[ignore = "needs bash"]
    fn bash_reports_a_kill_in_any_pipeline_and_behaves_as_usual_otherwise() {
        rc_rig::needs!(Program("bash"));
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/launcher/report_kills.bash");
        let places = [
            "@",
            "@; echo $?",
            "x=$(@); echo $x",
            "(@) | cat",
            "f() { @; }; f",
            "set -eu; for n in 1 2; do @; done",
            "trap 'echo $?' EXIT; @",
        ];
        let lines = [
            "false | true; echo ${PIPESTATUS[*]} $?",
            ": last; echo $_; (echo $_)",
            "yes | head -n 1",
            "exit 3",
            "exec 3>&1; echo a >&3",
            "set -x; echo a; set +x",
            "[[ ab =~ b ]] && echo $BASH_REMATCH $LINENO",
            "false & wait $!",
            "exec 2>&-; echo a",
        ];
        for place in places {
            assert!(run(&place.replace('@', "sh -c 'kill -9 $$' | cat"), file).2.starts_with("Killed\n"), "{place}");
            for script in lines.map(|line| place.replace('@', line)) {
                assert_eq!(run(&script, file), run(&script, ""), "{script}");
            }
        }
    }
}
