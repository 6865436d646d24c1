//! Real packages from conda-forge and `PyPI`, for this device and for an emulated one.

use std::path::Path;
use std::process::Command;

use rc_node_sandbox::SandboxTier;
use rc_node_software::{PackageSources, SoftwareLock, SoftwarePlatform};

use super::rig::{DeviceHome, TIERS, TestDirectory};

/// Resolves and packs into `dir/pack`.
async fn pack(dir: &Path, [conda, pip, further]: [&[&str]; 3], platform: &SoftwarePlatform) -> SoftwareLock {
    let [conda, pip, further] =
        [conda, pip, further].map(|words| words.iter().map(ToString::to_string).collect::<Vec<_>>());
    let (sources, platforms) = (PackageSources::new(dir.join("sources"), None), [platform.clone()]);
    let sources = sources.with_further(further.try_into().expect("valid entries"));
    let lock = sources.resolve(&conda, &pip, &[], &platforms, &|_| ()).await.expect("the sources have it");
    sources.pack(&lock, platform, &dir.join("pack"), &|_| ()).await.expect("the sources have it");
    lock
}

#[tokio::test]
#[ignore = "downloads from conda-forge and PyPI"]
async fn python_its_certificates_and_console_scripts_work_at_every_level() {
    let (dir, platform) = (TestDirectory::new(), SoftwarePlatform::detect());
    let lock = pack(&dir.0, [&["python=3.12"], &["pytest"], &[]], &platform).await;
    let line = r#"cat >test_a.py <<END
import os, pytest, ssl, sys, tomllib
def test_a():
    assert sys.version_info[:2] == (3, 12) and sys.prefix == os.environ["CONDA_PREFIX"]
    assert os.path.exists(pytest.__cached__) and os.path.exists(tomllib.__cached__)
    assert len(ssl.create_default_context().get_ca_certs()) > 50
END
pytest -q | grep -c '^1 passed'"#;
    for tier in TIERS {
        let mut home = DeviceHome::new(&dir.0, "my data", tier);
        let device = home.start().await;
        device.environments.install(&lock, &platform, &dir.0.join("pack"), &|_| ()).await.unwrap();
        assert_eq!(device.run(&lock, line).await, "1");
    }
}

#[tokio::test]
#[ignore = "downloads from conda-forge"]
async fn ffmpeg_works_with_the_scripts_of_its_packages() {
    let (dir, platform) = (TestDirectory::new(), SoftwarePlatform::detect());
    let lock = pack(&dir.0, [&["ffmpeg"], &[], &[]], &platform).await;
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    device.environments.install(&lock, &platform, &dir.0.join("pack"), &|_| ()).await.unwrap();
    let line = "ffmpeg -v error -f lavfi -i testsrc=d=0.2 a.mp4; test -s a.mp4; command -v ffmpeg";
    assert!(device.run(&lock, line).await.ends_with("/env/bin/ffmpeg"));
}

/// Names the directory with the lock and the pack, for the emulated device.
const EMULATED: &str = "RC_TEST_EMULATED";
/// Has the kernel run ARM programs with QEMU, in this user namespace only (Linux 6.7), and gives aarch64 its C
/// library at its usual place. Debian has both in `qemu-user-static` and `libc6-arm64-cross`.
const EMULATE: &str = r#"cd "$RC_TEST_EMULATED"; mkdir formats more
mount -t binfmt_misc formats formats
magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
printf '%s' ":arm:M::$magic:$mask:$(command -v qemu-aarch64-static):F" >formats/register
ln -s /usr/aarch64-linux-gnu/lib more/aarch64-linux-gnu
ln -s aarch64-linux-gnu/ld-linux-aarch64.so.1 more
magic='\x7fELF\x01\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x28\x00'
printf '%s' ":arm32:M::$magic:$mask:$(command -v qemu-arm-static):F" >formats/register
mount -t overlay -o lowerdir=more:/usr/lib more /usr/lib
exec "$@""#;

#[tokio::test]
#[ignore = "downloads from conda-forge and PyPI, and needs an emulator"]
async fn a_pack_for_aarch64_installs_there_without_network() {
    let code = "import numpy, platform, PIL.Image; print(platform.machine(), numpy.array(PIL.Image.new('L', (2, 3), 7)).sum())";
    check_emulated(
        "linux-aarch64 2.36",
        [&["numpy"], &["pillow"], &[]],
        &format!("python -c \"{code}\""),
        "aarch64 42",
    )
    .await;
}

#[tokio::test]
#[ignore = "downloads from Debian and PyPI, and needs an emulator"]
async fn a_32_bit_board_gets_debian_and_its_python() {
    let line = "echo $(hello; jq -n 1; python -c 'import six, sys; print(sys.maxsize.bit_length())')";
    check_emulated("linux-armv7 2.31", [&["jq"], &["six"], &["apt:hello"]], line, "Hello, world! 1 31").await;
}

/// Packs here, and runs the calling test again as the emulated device.
#[expect(clippy::unwrap_used, reason = "it is the body of two tests")]
async fn check_emulated(platform: &str, request: [&[&str]; 3], line: &str, expected: &str) {
    let platform: SoftwarePlatform = platform.parse().unwrap();
    let Some(dir) = std::env::var_os(EMULATED) else {
        let dir = TestDirectory::new();
        let lock = pack(&dir.0, request, &platform).await;
        std::fs::write(dir.0.join("lock"), lock.encode()).unwrap();
        let mut device = Command::new("unshare");
        device.args(["--map-root-user", "--mount", "--net", "sh", "-ec", EMULATE, "sh"]).env(EMULATED, &dir.0);
        device.arg(std::env::current_exe().unwrap());
        let output = device.args(["--ignored", "--exact", std::thread::current().name().unwrap()]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("ok. 1 passed"), "{said}{}", String::from_utf8_lossy(&output.stderr));
        return;
    };
    let dir = Path::new(&dir);
    let lock = SoftwareLock::decode(&std::fs::read(dir.join("lock")).unwrap()).unwrap();
    let mut home = DeviceHome::new(dir, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    device.environments.install(&lock, &platform, &dir.join("pack"), &|_| ()).await.unwrap();
    assert_eq!(device.run(&lock, line).await, expected);
}
