//! Tests of the order of the layers and of the messages about invalid settings.

use super::*;
use std::ffi::OsString;
use std::path::PathBuf;

fn env(pairs: &'static [(&'static str, &'static str)]) -> impl Fn(&'static str) -> Option<OsString> {
    move |name| {
        let found = pairs.iter().find(|(key, _)| *key == name);
        found.map(|(_, value)| OsString::from(value))
    }
}

fn resolve(layer: SettingsLayer) -> Result<DaemonConfig, SettingsError> {
    layer.resolve(PathBuf::from("/d"), Some("host".into()))
}

#[test]
fn flags_win_over_environment_over_file_over_defaults() {
    let flags = SettingsLayer { name: Some("by-flag".into()), ..SettingsLayer::default() };
    let vars = read_env(&env(&[
        ("RC_NODE_NAME", "by-env"),
        ("RC_NODE_TAGS", "a, b"),
        ("RC_NODE_SENSOR", "gps, camera"),
        ("RC_NODE_NO_MDNS", "1"),
        ("RC_NODE_ROLE", ""),
    ]))
    .expect("valid");
    let file: SettingsLayer = toml::from_str("name = \"by-file\"\ntags = [\"c\"]\nrole = \"mobile\"").expect("valid");
    let settings = resolve(flags.over(vars).over(file)).expect("valid").node;
    assert_eq!(settings.name, "by-flag");
    assert_eq!(settings.tags, ["a".to_owned(), "b".to_owned()].into());
    assert_eq!(settings.sensors, ["camera".to_owned(), "gps".to_owned()].into());
    assert_eq!(settings.role, rc_scheduler::Role::Mobile);
    assert_eq!(settings.max_concurrent_tasks, 2);
    assert!(!settings.mdns);
    let settings = resolve(SettingsLayer::default()).expect("defaults are valid");
    assert_eq!((settings.node.name.as_str(), settings.node.max_concurrent_tasks), ("host", 5));
    assert!(matches!(settings.http, HttpSetting::On { chosen: false, .. }));
}

#[test]
fn the_sources_are_loaded_in_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.toml");
    std::fs::write(&file, "name = \"by-file\"\nallow = [\"command\"]").unwrap();
    let load =
        |flags, vars, file| load_config(flags, &env(vars), file, dir.path().into(), Some("attic.lan")).unwrap().node;
    let named = |node: NodeConfig| (node.name, node.name_from.unwrap_or_default());
    let name = |name: &str, from: &str| (name.to_owned(), from.to_owned());
    let (flag, vars) =
        (SettingsLayer { name: Some("by-flag".into()), ..SettingsLayer::default() }, &[("RC_NODE_NAME", "by-env")]);
    assert_eq!(named(load(flag, vars, Some(&file))), name("by-flag", "the option --name"));
    assert_eq!(named(load(SettingsLayer::default(), vars, Some(&file))), name("by-env", "the variable RC_NODE_NAME"));
    assert_eq!(named(load(SettingsLayer::default(), &[], Some(&file))), name("by-file", &file.display().to_string()));
    assert_eq!(named(load(SettingsLayer::default(), &[], None)), name("attic", ""));

    let phone = load(SettingsLayer::default(), &[("ANDROID_ROOT", "/system")], Some(&file));
    assert_eq!((phone.role, phone.max_concurrent_tasks), (rc_scheduler::Role::Mobile, 2));
    assert!(phone.allow.contains("command") && phone.allow.contains("echo"), "`allow` adds to the default");
}

#[test]
fn an_invalid_setting_is_named() {
    let layer = |set: &dyn Fn(&mut SettingsLayer)| {
        let mut layer = SettingsLayer::default();
        set(&mut layer);
        resolve(layer).expect_err("bad").to_string()
    };
    let text = |text: &str| Some(text.to_owned());
    assert!(layer(&|l| l.role = text("boss")).starts_with("role \"boss\": use worker"));
    assert!(layer(&|l| l.http = text("example")).starts_with("http \"example\": write ADDR:PORT"));
    assert!(layer(&|l| l.max_concurrent_tasks = Some(0)).contains("1 to 1024"));
    assert!(layer(&|l| l.retention = Some("1s".to_owned())).contains("1m to"));
    assert!(layer(&|l| l.keep_tasks = Some(0)).contains("1 to 10000000"));
    assert!(layer(&|l| l.queue_max = Some(0)).contains("1 to 1000000"));
    assert!(layer(&|l| l.bandwidth = Some(0)).starts_with("bandwidth \"0\": must be 1 to 1000000"));
    assert!(layer(&|l| l.peers = Some(vec!["attic".into()])).starts_with("peer \"attic\""));
    assert!(layer(&|l| l.listen = Some(vec!["/ip4/attic".into()])).starts_with("listen \"/ip4/attic\": "));
    assert!(layer(&|l| l.name = text("")).starts_with("name \"\""));
    let unknown = toml::from_str::<SettingsLayer>("nmae = \"x\"").expect_err("typo").to_string();
    assert!(unknown.contains("unknown field `nmae`"), "{unknown}");
    let error = read_env(&env(&[("RC_NODE_NO_MDNS", "maybe")])).expect_err("bad");
    assert_eq!(error.to_string(), "RC_NODE_NO_MDNS=\"maybe\": is neither true nor false");
}

#[test]
fn addresses_become_multiaddrs() {
    let settings = resolve(SettingsLayer {
        listen: Some(vec!["4001".into(), "127.0.0.1:0".into(), "[::1]:5".into()]),
        peers: Some(vec!["/ip4/10.0.0.2/udp/4/quic-v1".into()]),
        http: Some("9000".into()),
        ..SettingsLayer::default()
    })
    .expect("valid");
    let texts = |addresses: &[rc_p2p::Multiaddr]| Vec::from_iter(addresses.iter().map(ToString::to_string));
    assert_eq!(
        texts(&settings.node.listen),
        ["/ip4/0.0.0.0/tcp/4001", "/ip6/::/tcp/4001", "/ip4/127.0.0.1/tcp/0", "/ip6/::1/tcp/5"]
    );
    assert_eq!(texts(&settings.node.peers), ["/ip4/10.0.0.2/udp/4/quic-v1"]);
    let address = "127.0.0.1:9000".parse().expect("valid");
    assert_eq!(settings.http, HttpSetting::On { address, chosen: true });
}

#[test]
fn a_peer_may_have_a_name_or_an_interface() {
    let read = |setting, text: &str| crate::multiaddrs(setting, &[text.to_owned()]).ok().map(|all| all[0].to_string());
    assert_eq!(read("peer", "nas.local:4001").expect("valid"), "/dns/nas.local/tcp/4001");
    assert_eq!(read("peer", "[fe80::1%eth0]:1").expect("valid"), "/ip6zone/eth0/ip6/fe80::1/tcp/1");
    for text in ["nas.local", "nas:0", ":1", "a..b:1", "192.168.1.256:1", "fd00::1:1", "http://nas:1", "a/tcp/2:1"] {
        assert_eq!(read("peer", text), None, "{text}");
    }
    assert_eq!(read("listen", "nas:1"), None);
}

#[test]
fn a_malformed_multiaddr_is_refused_by_name() {
    let error = crate::multiaddrs("peer", &["127.0.0.1:4001".into(), " /ip4/x".into()]).expect_err("it is malformed");
    assert_eq!((error.name, error.value.as_str()), ("peer", "/ip4/x"));
}

#[test]
fn a_socket_path_always_fits_and_is_one_per_directory() {
    let long = std::env::temp_dir().join("x".repeat(120));
    let runtime = env(&[]);
    let one = paths::socket(&long, &runtime).expect("a place");
    let other = paths::socket(&long.join("y"), &runtime).expect("a place");
    assert!(one.as_os_str().len() <= 100 && one != other);
    let short = paths::socket(std::path::Path::new("/d"), &runtime).expect("a place");
    assert_eq!(short, PathBuf::from("/d/node.sock"));
}

#[test]
fn only_a_socket_outside_the_data_directory_is_recorded() {
    let temp = tempfile::tempdir().expect("a directory");
    let dir = temp.path().canonicalize().expect("it exists");
    let recorded = |socket: &std::path::Path| {
        paths::record_socket(&dir, socket).expect("it is written");
        std::fs::read_to_string(dir.join("socket-path")).ok()
    };
    assert_eq!(recorded(&dir.join("node.sock")), None);
    assert_eq!(recorded("/run/a.sock".as_ref()), Some(format!("/run/a.sock\n{}\n", dir.display())));
}

#[test]
fn the_owners_limits_are_read_from_file_and_flags_and_checked() {
    use rc_node_device::policy::LimitKey;
    let file = "[policy]\nbattery.min = 30\nwindows = [\"22:00-07:00\", \"sat-sun 00:00-24:00\"]\ncharge_only = true\n\
                [policy.temp]\nmax = \"45\"";
    let file: SettingsLayer = toml::from_str(file).expect("valid");
    let vars = read_env(&env(&[("RC_NODE_POLICY", "cpu.max=50; windows=01:00-02:00,03:00-04:00")])).expect("valid");
    let says = resolve(vars.over(file)).expect("valid").node.policy.expect("a policy");
    let text = |key, text: &str| (key, text.to_owned());
    let expected = [
        text(LimitKey::BatteryMin, "30"),
        text(LimitKey::ChargeOnly, "on"),
        text(LimitKey::TempMax, "45"),
        text(LimitKey::Windows, "22:00-07:00, sat-sun 00:00-24:00"),
    ];
    assert_eq!(says.file, expected.into());
    assert_eq!(says.flags, [text(LimitKey::CpuMax, "50"), text(LimitKey::Windows, "01:00-02:00,03:00-04:00")].into());

    let wrong = |file: &str| {
        let layer: Result<SettingsLayer, _> = toml::from_str(file);
        layer.map_err(|error| error.to_string()).and_then(|layer| resolve(layer).map_err(|error| error.to_string()))
    };
    for (file, names) in [
        ("policy.battery.maximum = 3", "battery.maximum"),
        ("policy.battery.min = 300", "battery.min"),
        ("policy.battery.min.really = 3", "battery.min"),
        ("policy.cpu.max = 0.5", "policy"),
        ("[policy.battery]\nmin = 80\nresume = 20", "battery.resume"),
    ] {
        let error = wrong(file).unwrap_err();
        assert!(error.contains(names), "{file}: {error}");
    }
    let flag = SettingsLayer { policy: Some(vec!["battery.min".to_owned()]), ..SettingsLayer::default() };
    assert!(resolve(flag).unwrap_err().to_string().contains("NAME=VALUE"));
}

#[test]
fn variables_that_have_no_effect_are_named() {
    let set = ["RC_NODE_NAME", "RC_NODE_ALOW", "RC_NODE_FOO", "RC_NODE_LOG", "HOME"].map(OsString::from);
    let unknown = unknown_variables(set.into_iter());
    assert_eq!(unknown.len(), 2, "{unknown:?}");
    assert!(unknown[0].ends_with("did you mean RC_NODE_ALLOW?"), "{unknown:?}");
    assert_eq!(unknown[1], "the variable RC_NODE_FOO is unknown and has no effect");
}

#[test]
fn a_device_runs_a_task_for_each_core_that_its_memory_allows() {
    use rc_scheduler::Role::{Mobile, Worker};
    let tasks = |role, cores, mib: u64| crate::node::tasks_for(role, cores, || (mib > 0).then_some(mib << 20));
    assert_eq!([tasks(Worker, 16, 32_000), tasks(Worker, 16, 7_800), tasks(Worker, 16, 3_900)], [16, 16, 8]);
    assert_eq!([tasks(Worker, 2, 8_000), tasks(Worker, 8, 900), tasks(Worker, 8, 0)], [5, 5, 5]);
    assert_eq!([tasks(Mobile, 8, 8_000), tasks(Worker, 4_096, 1 << 30)], [2, 1_024]);
}
