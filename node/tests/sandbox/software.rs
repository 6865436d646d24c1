//! Installs packs at every level of the sandbox, and runs commands in their environments.

mod faults;
mod public_sources;
mod rig;
mod room;

use std::net::TcpListener;
use std::sync::Mutex;

use rc_node_sandbox::SandboxTier;
use rc_node_software::{InstallError, SoftwareLock, SoftwarePlatform};
use serde_json::json;

use crate::cell::{alive_with, open, token};
use rc_rig::eventually::eventually;
use rig::{DeviceHome, PLACEHOLDER, TIERS, TestDirectory, TestPack, shell};

const ACTIVATION: &str = "etc/conda/activate.d/tool.sh";
const POST_LINK: &str = "bin/.tool-post-link.sh";

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn commands_find_their_software_wherever_the_data_directory_is() {
    rc_rig::needs!(PackageManagers);
    let program = format!("#!/bin/sh\ncat {PLACEHOLDER}/linked\n");
    let pack = TestPack::of(
        "tool",
        &[
            ("bin/tool", &program),
            ("bin/true", "#!/bin/sh\necho first\n"),
            (POST_LINK, r#"echo "$PKG_NAME $PKG_VERSION $PKG_BUILDNUM $KIND" > "$PREFIX/linked""#),
            (ACTIVATION, "echo noise; export KIND=active ONCE=$(date +%N) CACHE=$HOME/c\n[[ -n $NO ]] && export A=1"),
            ("etc/conda/env_vars.d/tool.json", r#"{"DECLARED": "a b"}"#),
        ],
    );
    let awkward = format!("my 'data' 100%/{0}/{0}", "long".repeat(50));
    for (tier, name) in TIERS.into_iter().flat_map(|tier| [(tier, "data"), (tier, &awkward)]) {
        let dir = TestDirectory::new();
        let mut home = DeviceHome::new(&dir.0, name, tier);
        let device = home.start().await;
        let lock = device.install(&pack).await.unwrap();
        assert_eq!(device.environments.ready(), std::slice::from_ref(&lock.id));
        let line = r#"tool; env true; echo "$DECLARED"; [ "$CACHE" = "$HOME/c" ]; ls "$CONDA_PREFIX/..""#;
        assert_eq!(device.run(&lock, line).await, "tool 1.0 7 active\nfirst\na b\nenv", "{tier:?}");
        assert_eq!(device.entries(), 3, "the environment, its record and the lock's link");
        let once = device.run(&lock, "echo $ONCE").await;
        assert!(!once.is_empty() && once == device.run(&lock, "echo $ONCE").await);
        let payload = json!({"argv": ["printenv", "KIND"], "env": {"KIND": "mine"}});
        assert_eq!(device.execute(Some(&lock.id), payload).await.1.unwrap()["stdout"], "mine\n");
        let (_, without) = device.execute(None, json!({"argv": ["tool"]})).await;
        assert!(without.unwrap_err().message.starts_with("cannot start `tool`"));
        if device.sandbox.tier() == SandboxTier::Namespaces {
            device.run(&lock, "echo >/tmp/mine").await;
        }
    }
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn scripts_touch_only_their_environment_and_commands_only_read_it() {
    rc_rig::needs!(PackageManagers);
    let (outside, word) = (TestDirectory::new(), token());
    open(&outside.0, 0o777);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let connect = format!("bash -c 'echo >/dev/tcp/127.0.0.1/{}'", listener.local_addr().unwrap().port());
    let escape =
        format!("{{ echo >{}/escaped; echo >$CONDA_PREFIX/../../escaped; {connect}; }} 2>&-", outside.0.display());
    let linger = format!("setsid sleep {word} & sleep {word} &");
    let post_link = format!("{escape}\n{linger}\nmkdir -m 0 $PREFIX/closed; chmod 6777 $PREFIX/bin/tool");
    let pack = TestPack::of("tool", &[("bin/tool", "x"), (POST_LINK, &post_link), (ACTIVATION, &escape)]);
    for tier in TIERS {
        let dir = TestDirectory::new();
        let mut home = DeviceHome::new(&dir.0, "data", tier);
        let device = home.start().await;
        let lock = device.install(&pack).await.unwrap();
        eventually("the processes of the script have ended", async || alive_with(&word).is_empty()).await;
        let change = r#"cd "$CONDA_PREFIX"; echo >new || echo >>bin/tool || rm -f bin/tool || stat -c %a bin/tool"#;
        assert_eq!(device.run(&lock, change).await, "555", "{tier:?}");
        if device.sandbox.tier() > SandboxTier::Limits || device.sandbox.other_user().is_some() {
            let force = r#"cd "$CONDA_PREFIX/bin"; (chmod u+w . tool; echo >>tool) || cat tool"#;
            assert_eq!(device.run(&lock, force).await, "x", "{tier:?}");
            assert_eq!(device.entries(), 3, "{tier:?}");
        }
        if device.sandbox.tier() > SandboxTier::Limits {
            device.run(&lock, &format!("! {connect}")).await;
            assert!(!outside.0.join("escaped").exists() && listener.accept().is_err(), "{tier:?}");
        }
    }
    assert!(outside.0.join("escaped").exists() && listener.accept().is_ok(), "level 0 shows that the script works");
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn failures_are_reported_and_leave_nothing() {
    rc_rig::needs!(PackageManagers);
    let dir = TestDirectory::new();
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    let fails = async |pack: &TestPack, expected: &str| {
        let failed = device.install(pack).await.unwrap_err();
        assert!(matches!(&failed, InstallError::Failed(why) if why.contains(expected)), "{expected}: {failed}");
        assert_eq!((device.entries(), device.environments.ready().len()), (0, 0));
    };
    for (file, script, expected) in [
        (POST_LINK, "echo no luck >&2; exit 3", "the post-link script of tool exited with code 3: no luck"),
        (POST_LINK, "echo see here >$PREFIX/.messages.txt; false", "exited with code 1: see here"),
        (ACTIVATION, "echo no luck >&2; return 2", "the activation exited with code 2: tool.sh: no luck"),
        (ACTIVATION, "exit 0", "the activation exited with code 1: tool.sh"),
        (ACTIVATION, "if then", "syntax error"),
    ] {
        fails(&TestPack::of("tool", &[(file, script)]), expected).await;
    }
    let mut pack = TestPack::of("tool", &[("bin/tool", "x")]);
    pack.section.conda[0].sha256 = "0".repeat(64);
    fails(&pack, "micromamba exited with code 1").await;
    shell(&pack.dir.0, "rm -f conda/*/*");
    fails(&pack, "its pack lacks conda/noarch/tool-1.0-x_7.tar.bz2").await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn an_older_micromamba_installs_too() {
    rc_rig::needs!(PackageManagers);
    let pack = TestPack::of("tool", &[("bin/tool", "#!/bin/sh\necho ran\n"), (POST_LINK, "true")]);
    let older = r#"case "$*" in *--skip-run*) echo "not expected: $*" >&2; exit 109;; esac; exec %s "$@""#;
    shell(&pack.dir.0, &format!(r#"printf '#!/bin/sh\n{older}' "$(command -v micromamba)" >micromamba"#));
    let dir = TestDirectory::new();
    // The real one may lie where only level 0 sees it.
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Limits);
    let device = home.start().await;
    assert_eq!(device.run(&device.install(&pack).await.unwrap(), "tool").await, "ran");
}

/// Prints whether the module of the wheel is compiled and belongs to the environment.
const USE_WHEEL: &str = r#"pure; python3 -V >/dev/null
python -c 'import os, sys, pure; print(os.path.exists(pure.__cached__), pure.__file__.startswith(sys.prefix))'"#;

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn wheels_go_into_the_python_of_the_pack() {
    rc_rig::needs!(PackageManagers);
    let python = [("bin/python", "->/usr/bin/python3"), ("bin/python3", "->python"), ("pyvenv.cfg", "home = /usr/bin")];
    let pack = TestPack::of("python", &python).wheel("pure");
    let dir = TestDirectory::new();
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let (device, lock, steps) = (home.start().await, pack.lock(), Mutex::new(Vec::new()));
    let progress = |progress: rc_node_software::SoftwareProgress| steps.lock().unwrap().push(progress.to_string());
    device.environments.install(&lock, &pack.section.platform, &pack.dir.0, &progress).await.unwrap();
    assert_eq!(device.run(&lock, USE_WHEEL).await, "from a wheel\nTrue True");
    assert_eq!(*steps.lock().unwrap(), ["installing 0 of 2 packages", "installing 1 of 2 packages"]);
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn a_phone_uses_its_own_python_and_what_its_owner_provides() {
    rc_rig::needs!(PackageManagers);
    let phone: SoftwarePlatform = "android-aarch64 python=3.12".parse().unwrap();
    let mut pack = TestPack::new(phone.clone()).wheel("pure");
    pack.section.provided = vec!["sed".to_owned()];
    let dir = TestDirectory::new();
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Limits);
    // The remedy depends on the machine's package manager; `plan.rs` tests its words.
    let refused = home.start().await.install(&pack).await;
    assert!(
        matches!(&refused, Err(InstallError::Lacks(why)) if why.starts_with("no sed for android-aarch64; ")),
        "{refused:?}"
    );

    home.settings.provides = vec!["sed".to_owned(), "pip:json".to_owned()];
    let device = home.start().await;
    assert_eq!(device.run(&device.install(&pack).await.unwrap(), USE_WHEEL).await, "from a wheel\nTrue True");
    let (sed, json) = (["sed".to_owned()], ["json".to_owned()]);
    for (conda, pip, line) in [(&sed[..], &[][..], "sed -n 1p /dev/null"), (&[], &json, "python -c 'import json'")] {
        let lock = SoftwareLock::new(conda, pip, &[], Vec::new());
        assert_eq!(device.environments.prepare(&lock, &phone).await, Ok(true));
        device.run(&lock, line).await;
    }

    drop(device);
    home.settings.provides.clear();
    assert_eq!(home.start().await.environments.ready(), Vec::<String>::new());
}
