//! The choice of versions, and the messages when there is none.

use super::*;

/// Compares all rows at once. `REAL` stands for the version of the machine's Python, `NEXT` for the one after it.
async fn check(channel: &TestChannel, rows: &[(&str, &str, &str)]) {
    let device = PackingDevice::new(channel);
    let next = format!("3.{}", channel.python[2..].parse::<u8>().unwrap() + 1);
    let filled = |text: &str| text.replace("REAL", &channel.python).replace("NEXT", &next);
    let mut wrong = Vec::new();
    for (request, kind, expected) in rows {
        let found = device.chosen(&filled(request), &filled(kind)).await;
        wrong.extend((found != filled(expected)).then(|| format!("{request} on {kind}: {found}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(!channel.escaped().exists());
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn conda_packages_are_chosen_or_the_mistake_is_named() {
    rc_rig::needs!(PackageManagers);
    let rows = [
        ("hello", X86, "libgreet=2.0 hello=2.0"),
        ("hello oldfriend", ARM, "libgreet=1.0 hello=1.0 oldfriend=1.0"),
        ("modern", "linux-aarch64 2.17", "modern=1.0"),
        ("hello helo", X86, "conda-forge has no package helo for linux-x86_64"),
        ("hello=7", X86, "conda-forge has no version hello=7 for linux-x86_64"),
        ("hello=2 oldfriend", X86, "hello=2 and oldfriend conflict over libgreet<2"),
        ("modern=2", "linux-x86_64 2.17", "modern=2 needs glibc>=2.28, which linux-x86_64 2.17 lacks"),
        ("hello python=3", "linux-armv7 2.36", "own:hello own:python=3"),
        ("--file=x", X86, "\"--file=x\" is not a package with a version"),
        ("pip:pure@x/y", X86, "\"pure@x/y\" is not a package with a version"),
    ];
    check(&TestChannel::start(), &rows).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn wheels_get_a_python_that_has_them() {
    rc_rig::needs!(PackageManagers);
    let rows = [
        ("pip:app[more]", X86, "python=NEXT.0 pip:app=1.0 pip:extra=1.0 pip:pure=2.0"),
        ("python=REAL pip:app", ARM, "python=REAL.0 pip:app=1.0 pip:armonly=1.0 pip:pure=2.0"),
        ("python=REAL pip:pure limit:pure<2 limit:extra", X86, "python=REAL.0 pip:pure=1.0"),
        ("pip:binary", ARM, "python=REAL.0 pip:binary=1.0"),
        ("pip:lagging", X86, "python=REAL.0 pip:lagging=2.0"),
        ("python>=NEXT pip:lagging", X86, "python=NEXT.0 pip:lagging=1.0"),
        ("hello pip:binary", "musl-aarch64 1.2 python=REAL", "pip:binary=1.0 own:hello"),
        ("arrays pip:science", "android-aarch64 python=3.13", "pip:science=1.0 own:arrays"),
        ("pip:lagging", "linux-armv7 2.36 python=REAL", "pip:lagging=1.0"),
        (
            "pip:binary pip:pure",
            "linux-armv7 2.36 python=REAL pip:binary=0.9 pip:pure=1",
            "pip:pure=2.0 own:pip:binary==0.9",
        ),
        ("pip:pure;python_version<'NEXT'", X86, "python=REAL.0 pip:pure=2.0"),
        ("pip:extra pip:pure;python_version<'NEXT'", X86, "python=NEXT.0 pip:extra=1.0"),
    ];
    check(&TestChannel::start(), &rows).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn a_project_comes_from_conda_or_as_a_wheel_and_never_from_both() {
    rc_rig::needs!(PackageManagers);
    let rows = [
        ("py-arrays pip:science", X86, "python=NEXT.0 py-arrays=2.0 pip:science=1.0"),
        ("python=REAL py-arrays pip:oldscience", X86, "python=REAL.0 py-arrays=1.0 pip:oldscience=1.0"),
        ("python=REAL py-arrays pip:arrays[more]", X86, "python=REAL.0 py-arrays=2.0 pip:extra=1.0"),
        (
            "python=REAL py-arrays=2 pip:oldscience",
            X86,
            "pip:oldscience cannot be satisfied: only arrays>=2 is available and all versions of oldscience depend on arrays<2; arrays 2.0 comes from the conda package py-arrays",
        ),
    ];
    check(&TestChannel::start(), &rows).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn a_mistake_in_the_wheels_is_named() {
    rc_rig::needs!(PackageManagers);
    let unbuilt = |project: &str| {
        let why = "the device that downloads may not build it (--allow command,software)";
        format!(
            "pip:{project} 1.0 has no wheel for Python REAL on linux-x86_64, and {why}; conda-forge may have it: --with {project}"
        )
    };
    let rows = [
        ("pip:puer", X86, "the wheel index has no project puer"),
        ("python=REAL pip:needssource", X86, &unbuilt("sourceonly")),
        ("python=REAL pip:ownbackend", X86, &unbuilt("ownbackend")),
        (
            "python>=NEXT pip:binary",
            X86,
            "pip:binary has no wheel for Python NEXT on linux-x86_64; conda-forge may have it: --with binary",
        ),
        ("pip:binary", "android-aarch64 python=REAL", "pip:binary has no wheel for Python REAL on android-aarch64"),
        (
            "python=REAL pip:app pip:pure<2",
            X86,
            "pip:app and pip:pure<2 conflict: all versions of app depend on pure>=2 and you require app",
        ),
        ("pip:pure", "android-aarch64", "wheels need python3, which the device lacks; install it there"),
    ];
    check(&TestChannel::start(), &rows).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn devices_share_the_oldest_section_and_one_without_a_solution_fails_no_other() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let device = PackingDevice::new(&channel);
    let lock = device.resolve("modern", &[X86, "linux-x86_64 2.17"]).await.unwrap();
    assert_eq!(lock.sections.iter().map(summary).collect::<Vec<_>>(), ["modern=1.0"]);

    let lock = device.resolve("modern=2", &[X86, "linux-x86_64 2.17"]).await.unwrap();
    assert_eq!(summary(lock.section(&platform(X86)).unwrap()), "modern=2.0");
    let refused = device.pack(&lock, "linux-x86_64 2.17").await.unwrap_err();
    assert!(matches!(&refused, SoftwareError::Unsolvable(why) if why.contains("needs glibc")), "{refused:?}");

    let mistyped = device.resolve("helo", &["android-aarch64", X86]).await;
    assert!(matches!(mistyped, Err(SoftwareError::Unsolvable(_))), "a phone does not hide a mistake");
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn a_later_platform_gets_the_same_versions_where_it_can() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let device = PackingDevice::new(&channel);
    let request = format!("hello modern python={} pip:pure", channel.python);
    channel.control(&["hide hello-2", "hide libgreet-2", "hide pure-2"]);
    let first = device.resolve(&request, &[X86]).await.unwrap();
    channel.control(&[]);
    let later = [X86, ARM, "android-aarch64 python=3.12"].map(platform);
    let lock = device.sources.extend(&first, &later, &|_| {}).await.unwrap();
    assert_eq!((&lock.id, &lock.sections[0], lock.sections.len()), (&first.id, &first.sections[0], 3));
    assert_eq!(summary(&lock.sections[1]), summary(&first.sections[0]));
    assert_eq!(lock.sections[2].wheels, first.sections[0].wheels);
    assert_eq!(SoftwareLock::decode(&lock.encode()).unwrap(), lock);

    let older = device.sources.extend(&first, &[platform("linux-x86_64 2.17")], &|_| {}).await.unwrap();
    assert!(summary(&older.sections[1]).contains("modern=1.0"));
    assert_eq!(older.section(&platform(X86)), Some(&first.sections[0]));

    let updated = summary(&device.resolve(&request, &[X86]).await.unwrap().sections[0]);
    assert!(updated.contains("hello=2.0") && updated.contains("pure=2.0"), "{updated}");
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn a_source_that_fails_is_not_the_fault_of_the_request() {
    rc_rig::needs!(PackageManagers);
    let mut channel = TestChannel::start();
    let device = PackingDevice::new(&channel);
    let mut results = Vec::new();
    for (rule, request) in [("fail linux-64", "hello"), ("fail linux-64", "large"), ("fail simple", "pip:pure")] {
        channel.control(&[rule]);
        results.push(device.resolve(request, &[X86]).await);
    }
    channel.stop();
    results.push(device.resolve("hello", &[X86]).await);
    results.push(device.resolve("pip:pure", &["android-aarch64 python=3.12"]).await);
    let is_unreachable = |result: &Result<SoftwareLock, SoftwareError>| matches!(result, Err(SoftwareError::Unreachable(why)) if why.contains(&channel.url[7..]));
    assert!(results.iter().all(is_unreachable), "{results:?}");
}

#[test]
fn a_lock_from_another_device_names_no_paths() {
    let lock = |file: &str| {
        let package =
            format!(r#"{{"name":"a","version":"1","file":"{file}","sha256":"{}","bytes":1}}"#, "0".repeat(64));
        let section = format!(r#"{{"platform":"{X86}","wheels":[{package}]}}"#);
        SoftwareLock::decode(
            format!(r#"{{"id":"0123456789abcdef","conda":[],"pip":[],"sections":[{section}]}}"#).as_bytes(),
        )
    };
    assert!(lock("a.whl").is_ok());
    assert!(["../a.whl", "/a.whl", "-a.whl", "a.tar.gz"].iter().all(|file| lock(file).is_err()));
}
