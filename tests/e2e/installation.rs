//! `setup` and `allow software` on an imitation of Ubuntu 24.04 that has only the bare program.

pub(crate) mod autostart;
pub(crate) mod devices;
pub(crate) mod packages;
pub(crate) mod settings;

use rc_rig::device::Device;
use rc_rig::shell::Workplace;

/// A mount on `/proc/sys/kernel` shows Ubuntu's setting, and keeps the sandbox at level 1, because Linux mounts no new
/// `/proc` beside a covered one. The mock of `apparmor_parser` removes that mount. Ending the namespace ends the node.
const UBUNTU: &str = r#"
mkdir bin etc home; cp -a /etc/passwd /etc/group etc; mkdir etc/apparmor.d
ln -s "$(command -v rc-node)" bin
printf '#!/bin/sh\ncat >loaded; test ! -e refuses && umount -l /proc/sys/kernel' >bin/apparmor_parser; chmod +x bin/app*
unset RC_NODE_CONFIG RC_NODE_DATA_DIR XDG_CONFIG_HOME XDG_DATA_HOME SUDO_USER
export HOME=$PWD/home PATH=$PWD/bin:/usr/bin RC_NODE_HTTP=off
unshare --pid --fork --mount sh -ec '
    umount -l /proc; mount -t proc proc /proc; mount --bind etc /etc
    mount -t tmpfs none /proc/sys/kernel; echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
    eval "$STORY"' 2>&1"#;

/// The mirror of conda-forge cannot be reached.
const STORY: &str = r#"
export CONDA_CHANNEL_ALIAS=http://127.0.0.1:0
rc-node allow command,software; echo ===
rc-node setup --yes --no-boot; test ! -e loaded; rc-node allow -o id; echo ===
touch refuses; rc-node setup --finish || echo "exit $?"; rm refuses; test ! -e /etc/apparmor.d/rc-node-0; echo ===
mkdir -p ~/.local/bin; touch ~/.local/bin/micromamba
rc-node setup --finish; cmp loaded /etc/apparmor.d/rc-node-0; cat loaded; echo ===
rc-node allow software -o id; rc-node stop 2>/dev/null"#;

#[test]
#[ignore = "needs root and sandbox level 2"]
fn the_missing_steps_are_named_and_taken() {
    rc_rig::needs!(Root, UserNamespaces);
    let dir = tempfile::tempdir().unwrap();
    let node = Device::new(dir.path(), "attic", &[]);
    let printed = Workplace::new(&node).ok(&format!("export STORY='{STORY}'\n{UBUNTU}"));

    let parts: Vec<_> = printed.split("===\n").collect();
    let program = node.program.canonicalize().unwrap();
    let expected = [
        ["needs micromamba", "need an AppArmor profile", "rc-node allow system_packages"],
        ["needs micromamba", "need an AppArmor profile", "command,software,system_packages"],
        ["cannot install micromamba", "cannot add the AppArmor profile", "exit 1"],
        ["restarted", "has level 2 now", program.to_str().unwrap()],
    ];
    for (part, phrases) in parts.iter().zip(expected) {
        assert!(phrases.iter().all(|phrase| part.contains(phrase)), "{phrases:?} in:\n{part}");
    }
    assert_eq!(parts[4], "command,software,system_packages\n");
}
