//! The owner's files of settings.

use std::fs;

use super::*;

/// A device whose owner has these files, and no variables that name a source.
fn with_files(channel: &TestChannel, files: &[(&str, String)]) -> PackingDevice {
    let PackingDevice { dir, sources } = PackingDevice::new(channel);
    for (path, text) in files {
        fs::create_dir_all(dir.path().join(path).parent().unwrap()).unwrap();
        fs::write(dir.path().join(path), text).unwrap();
    }
    let (home, path) = (dir.path().to_str().unwrap(), std::env::var("PATH").unwrap());
    let variables = vec![("HOME", home), ("PATH", &path), ("UV_RESOLUTION", "lowest"), ("CONDA_CHANNELS", "other")];
    PackingDevice { sources: sources.with_variables(variables), dir }
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn mirrors_with_passwords_are_used_and_nothing_else_of_the_settings() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let url = channel.url.replace("//", "//me:secret@");
    let mirrors = format!("mirrored_channels:\n  conda-forge: [{url}/gone, {url}/conda-forge]");
    let files = [
        (".mambarc", format!("{mirrors}\nchannels: [{url}/other]\npinned_packages: [hello=1]\n")),
        (
            ".config/pip/pip.conf",
            format!("[global]\nindex-url = {url}/simple\nextra-index-url = {url}/other\nno-binary = :all:"),
        ),
        (".config/uv/uv.toml", format!("resolution = 'lowest'\n[[index]]\nurl = '{url}/other'")),
    ];
    let device = with_files(&channel, &files);
    let lock = device.resolve(&format!("hello python={} pip:pure", channel.python), &[ARM]).await.unwrap();
    assert!(["hello=2.0", "pure=2.0"].iter().all(|version| summary(&lock.sections[0]).contains(version)));
    assert!(!String::from_utf8(lock.encode()).unwrap().contains("127.0.0.1"));
    device.pack(&lock, ARM).await.unwrap();
    let requests = channel.requests();
    assert!(!requests.iter().any(|line| line.contains("/other")));
    for file in ["/hello-2.0", "/pure-2.0-py3-none-any.whl "] {
        assert!(requests.iter().any(|line| line.contains(file) && line.ends_with("Basic bWU6c2VjcmV0")), "{file}");
    }
    channel.control(&["fail conda-forge"]);
    assert!(!device.resolve("hello", &[ARM]).await.unwrap_err().to_string().contains("secret"));
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn proxies_are_used() {
    rc_rig::needs!(PackageManagers);
    let (channel, proxy) = (TestChannel::start(), TestChannel::start());
    let files = [
        (".condarc", format!("channel_alias: {}\nproxy_servers: {{http: '{}'}}", channel.url, proxy.url)),
        (".pip/pip.conf", format!("[global]\nindex-url = {}/simple\nproxy = {}", channel.url, proxy.url)),
    ];
    let device = with_files(&channel, &files);
    let lock = device.resolve(&format!("python={} pip:pure", channel.python), &[ARM]).await.unwrap();
    device.pack(&lock, ARM).await.unwrap();
    assert_eq!((channel.requests(), proxy.downloads("pure")), (Vec::new(), 1));
}

#[tokio::test]
async fn a_device_without_micromamba_is_told_how_to_get_it() {
    let dir = tempfile::tempdir().unwrap();
    for setting in [None, Some(dir.path().join("micromamba"))] {
        let sources = PackageSources::new(dir.path().to_owned(), setting).with_variables(vec![("PATH", dir.path())]);
        let refused = sources.resolve(&["hello".to_owned()], &[], &[], &[platform(X86)], &|_| {}).await;
        assert!(matches!(refused, Err(SoftwareError::NoMicromamba(why)) if why.contains("rc-node setup --finish")));
    }
}
