//! A mishap while the sandbox starts does not lower its level.

use super::cell::{program, require_tier};
use rc_node_sandbox::{Sandbox, SandboxConfig, SandboxTier};
use std::path::PathBuf;

async fn start(program: PathBuf, work_root: PathBuf) -> Sandbox {
    Sandbox::new(SandboxConfig { program, work_root, tier_max: SandboxTier::Namespaces }).await.expect("a sandbox")
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn only_a_refusal_lowers_the_level() {
    let dir = tempfile::tempdir().unwrap();
    let work_root = dir.path().join("work");
    require_tier(&start(program(), work_root.clone()).await, SandboxTier::Namespaces);

    for (name, mishap) in [("stalls", "kill -STOP $$"), ("is-killed", "kill -KILL $$")] {
        let spawner = dir.path().join(name);
        let once = format!("[ -e \"$0.ran\" ] || {{ : >\"$0.ran\"; {mishap}; }}");
        rc_rig::executable::write(&spawner, &format!("#!/bin/sh\n{once}\nexec '{}' \"$@\"\n", program().display()));
        assert_eq!(start(spawner, work_root.clone()).await.tier(), SandboxTier::Namespaces, "{name}");
    }

    // As on a full disk, no work directory can be made.
    assert_eq!(start(program(), "/dev/null/work".into()).await.tier(), SandboxTier::Namespaces);
    assert_eq!(start("/bin/false".into(), work_root).await.tier(), SandboxTier::Limits);
}
