//! A task gets the permissions that it asks for and that the owner grants, and no others. What cannot be enforced is
//! refused.

use std::path::PathBuf;

use super::cell::{SandboxRig, attack, open, quick};
use rc_node::ErrorClass;
use rc_node_model::task::limits::{SandboxOptions, TaskLimits};
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::SandboxTier;
use serde_json::Value;

async fn ask(cell: &SandboxRig, sandbox: SandboxOptions, script: &str) -> Result<Value, rc_node::TaskError> {
    cell.run_with(TaskLimits { sandbox, ..quick() }, attack(script)).await.1
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_granted_path_opens_and_nothing_beside_it() {
    rc_rig::needs!(Python);
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
        let dir = tempfile::tempdir().unwrap();
        let (granted, beside) = (dir.path().join("granted"), dir.path().join("beside"));
        for place in [dir.path(), &granted, &beside] {
            std::fs::create_dir_all(place).unwrap();
            open(place, 0o777);
        }
        for file in [granted.join("file"), beside.join("file")] {
            std::fs::write(&file, "text").unwrap();
            open(&file, 0o666);
        }
        std::os::unix::fs::symlink(&beside, granted.join("out")).unwrap();
        let grants =
            CommandGrants { read: true, write: true, paths: vec![granted.clone()], ..CommandGrants::default() };
        let cell = SandboxRig::new(tier, grants.clone()).await;
        let (g, b) = (granted.display(), beside.display());
        let script = format!(
            r#"
attempt("read", lambda: open("{g}/file").read())
attempt("write", lambda: open("{g}/file", "a").write("!"))
attempt("create", lambda: open("{g}/new", "w"))
attempt("beside", lambda: open("{b}/file").read())
attempt("by link", lambda: open("{g}/out/file").read())
attempt("by dots", lambda: open("{g}/../beside/file").read())
"#
        );
        let lines = |done: Value| -> Vec<bool> {
            done["stdout"].as_str().unwrap().lines().map(|line| line.ends_with(": done")).collect()
        };
        let paths = vec![granted.clone()];
        let done =
            ask(&cell, SandboxOptions { allowed_paths: paths.clone(), ..SandboxOptions::default() }, &script).await;
        assert_eq!(lines(done.unwrap()), [true, false, false, false, false, false], "{}", tier.text());
        let done = ask(
            &cell,
            SandboxOptions { allowed_paths: paths.clone(), writes: true, ..SandboxOptions::default() },
            &script,
        )
        .await;
        assert_eq!(lines(done.unwrap()), [true, true, true, false, false, false], "{}", tier.text());
        let done =
            ask(&cell, SandboxOptions { allow_filesystem: Some(true), ..SandboxOptions::default() }, &script).await;
        assert_eq!(lines(done.unwrap()), [true, false, false, false, false, false], "{}", tier.text());
        let done = ask(&cell, SandboxOptions::default(), &script).await;
        assert_eq!(lines(done.unwrap()), [false; 6], "{}", tier.text());

        for path in
            [beside.clone(), granted.join("out"), granted.join("../beside"), PathBuf::from("/"), "/etc/shadow".into()]
        {
            let asks = SandboxOptions { allowed_paths: vec![path.clone()], ..SandboxOptions::default() };
            let error = ask(&cell, asks, &script).await.unwrap_err();
            assert_eq!(error.class, ErrorClass::PermissionDenied, "{}", path.display());
        }
        let reader = SandboxRig::new(tier, CommandGrants { write: false, ..grants }).await;
        let asks = SandboxOptions { allowed_paths: paths, writes: true, ..SandboxOptions::default() };
        assert_eq!(ask(&reader, asks, &script).await.unwrap_err().class, ErrorClass::PermissionDenied);
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn software_can_be_read_and_run_without_asking_but_not_changed() {
    rc_rig::needs!(Python);
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
        let dir = tempfile::tempdir().unwrap();
        let software = dir.path().join("software");
        std::fs::create_dir_all(software.join("bin")).unwrap();
        for place in [dir.path(), &software, &software.join("bin")] {
            open(place, 0o755);
        }
        let module = software.join("helper.py");
        std::fs::write(&module, "answer = 42").unwrap();
        std::fs::write(software.join("bin/tool"), "#!/bin/sh\necho it runs").unwrap();
        open(&module, 0o666);
        open(&software.join("bin/tool"), 0o755);
        let grants = CommandGrants {
            read: true,
            write: true,
            paths: vec![software.clone(), module.clone()],
            ..CommandGrants::default()
        };
        let mut cell = SandboxRig::new(tier, grants).await;
        cell.handler = cell.handler.with_software(std::slice::from_ref(&software));
        let script = format!(
            r#"
sys.path.insert(0, "{software}")
attempt("import", lambda: __import__("helper").answer / 42)
attempt("run", lambda: subprocess.run(["tool"], check=True))
attempt("change", lambda: open("{software}/helper.py", "a"))
attempt("create", lambda: open("{software}/new", "w"))
"#,
            software = software.display()
        );
        let lines = |done: Value| -> Vec<bool> {
            let lines = done["stdout"].as_str().unwrap().lines().filter(|line| line.contains(": "));
            lines.map(|line| line.ends_with(": done")).collect()
        };
        let done = ask(&cell, SandboxOptions::default(), &script).await.unwrap();
        assert_eq!(lines(done), [true, true, false, false], "{}", tier.text());
        // A file that is granted by itself, too, keeps its content.
        let paths = vec![software.clone(), module.clone()];
        let asks = SandboxOptions { allowed_paths: paths, ..SandboxOptions::default() };
        assert_eq!(lines(ask(&cell, asks, &script).await.unwrap()), [true, true, false, false], "{}", tier.text());
        assert_eq!(std::fs::read_to_string(&module).unwrap(), "answer = 42", "{}", tier.text());
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn what_this_device_cannot_enforce_is_refused_and_not_ignored() {
    rc_rig::needs!(Python);
    let plain = SandboxRig::new(SandboxTier::Limits, CommandGrants::default()).await;
    assert_eq!(plain.handler.enforces(), ["file_size", "memory"]);
    let offline = SandboxOptions { allow_network: Some(false), ..SandboxOptions::default() };
    let alone = SandboxOptions { allow_filesystem: Some(false), ..SandboxOptions::default() };
    for asks in [offline.clone(), alone] {
        let error = ask(&plain, asks, "").await.unwrap_err();
        assert_eq!(error.class, ErrorClass::UnsupportedOperation);
    }
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
        let cell = SandboxRig::new(tier, CommandGrants::default()).await;
        assert!(ask(&cell, offline.clone(), "").await.is_ok());
        if !cell.handler.enforces().contains(&"cpu") {
            let half = SandboxOptions { cpu_percent: Some(50.0), ..SandboxOptions::default() };
            let error = ask(&cell, half, "").await.unwrap_err();
            assert_eq!(error.class, ErrorClass::UnsupportedOperation);
            assert!(error.message.contains("cpu"), "{error}");
        }
    }
}
