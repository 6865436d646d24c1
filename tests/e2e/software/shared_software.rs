//! The way of `--with` through a cluster: one lock for a request, one download for a platform, and the devices that
//! install. The test channel is the only source.

use crate::membership::certified::sees;
use crate::trio::{PATIENCE, Trio, address, device};
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};

pub const WITHOUT_MICROMAMBA: [&str; 4] = ["--allow", "command,software", "--micromamba", "/nowhere/micromamba"];

/// Starts a device's programs with these variables.
fn set_variables(node: &mut Device, variables: &[(String, String)]) {
    let words: Vec<_> = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let prefix: Vec<_> = ["env"].into_iter().chain(words.iter().map(String::as_str)).collect();
    let flags = std::mem::take(&mut node.flags);
    *node = Device::new(node.dir.parent().expect("a directory"), &node.name, &prefix);
    node.flags = flags;
}

/// Makes `attic` a device that downloads and runs no commands, and lets the others run commands without micromamba.
pub fn assign_part(node: &mut Device, channel: &TestChannel) {
    if node.name == "attic" {
        set_variables(node, &channel.variables());
        node.flags.extend(["--allow", "software"].map(String::from));
    } else {
        node.flags.extend(WITHOUT_MICROMAMBA.map(String::from));
    }
}

fn cluster(channel: &TestChannel) -> Trio {
    Trio::start_with(&[], |node| assign_part(node, channel))
}

/// Starts a further device, which must see `count` devices.
fn join(mut late: Device, member: &Device, count: usize) -> Device {
    late.join(&member.ticket());
    late.flags.extend(["--peer".to_owned(), address(member)]);
    late.start();
    [&late, member].into_iter().for_each(|node| sees(node, count));
    late
}

fn call(node: &Device, method: &str, path: &str, body: &Value) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    node.api().call(method, path, &body, PATIENCE).expect("an answer").json()
}

/// A request for a task that runs a line with software.
fn task(with: &[&str], line: &str) -> Value {
    json!({"task_type": "command", "payload": {"command": line, "with": with}})
}

fn submit(node: &Device, request: &Value) -> String {
    let accepted = call(node, "POST", "/v1/tasks", request);
    accepted["task_id"].as_str().unwrap_or_else(|| panic!("{accepted:#}")).to_owned()
}

/// The output of a task, once it has ended.
fn output(node: &Device, id: &str) -> String {
    let ended = node.result(id, PATIENCE);
    ended["result"]["stdout"].as_str().unwrap_or_else(|| panic!("{ended:#}")).trim().to_owned()
}

fn run(node: &Device, request: &Value) -> String {
    output(node, &submit(node, request))
}

fn on(device: &str, mut request: Value) -> Value {
    request["requirements"] = json!({"only_devices": [device]});
    request
}

fn listed(node: &Device) -> Value {
    node.get("/v1/software").expect("a list")
}

fn installed(software: &Value) -> Vec<&str> {
    software["installed"].as_array().into_iter().flatten().filter_map(|it| it["device"].as_str()).collect()
}

/// Waits until a task waits with this code, and returns the words.
fn waits_with(node: &Device, id: &str, code: &str) -> String {
    let look = || {
        let shown = node.show(id)?;
        let text = shown["cause"]["text"].as_str().filter(|_| shown["cause"]["code"] == code);
        text.map(str::to_owned).ok_or_else(|| format!("{shown:#}"))
    };
    until(code, PATIENCE, look).0
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn software_is_downloaded_once_and_then_comes_from_other_devices() {
    rc_rig::needs!(PackageManagers);
    let mut channel = TestChannel::start();
    let mut trio = cluster(&channel);
    let barn = &trio.nodes[1];
    let mistyped = barn.say(&["exec", "--with", "helo", "--", "hello"]);
    assert!(mistyped.code == 2 && mistyped.err.contains("helo"), "{mistyped:?}");

    // The user sees the download while it stalls.
    channel.control(&["stall hello-2.0"]);
    let first = submit(barn, &task(&["hello", "large"], "hello"));
    until("the download shows", PATIENCE, || {
        let (list, cause) = (listed(barn), waits_with(barn, &first, "preparing_software"));
        let downloads = |it: &Value| it["device"] == "attic" && it["bytes_total"].as_u64() > Some(4 << 20);
        let shows = list["activities"].as_array().into_iter().flatten().any(downloads);
        (shows && cause.ends_with("is waiting for attic to download the software"))
            .then_some(())
            .ok_or(format!("{cause} {list:#}"))
    });
    channel.control(&[]);
    assert_eq!(output(barn, &first), "hello 2.0");
    assert_eq!(installed(&listed(barn)["software"][0]).len(), 1, "one task needs one device");
    assert_eq!(barn.json(&["show", "last"])["task_id"], first.as_str());
    for (verb, word) in [("ps", "software_lock"), ("peers", "software:"), ("stats", "software")] {
        assert!(!trio.nodes[0].json(&[verb]).to_string().contains(word), "{verb}");
    }

    let requests = channel.requests().len();
    let all = trio.nodes[2].say(&["exec", "--all", "--with", "large", "--with", "hello", "--", "hello"]);
    assert_eq!(all.out.matches("hello 2.0").count(), 2, "{all:?}");
    let list = listed(&trio.nodes[0]);
    let [software] = &list["software"].as_array().expect("a list")[..] else { panic!("{list:#}") };
    assert_eq!((installed(software), &software["with"]), (vec!["barn", "cellar"], &json!(["hello", "large"])));
    let packages = software["platforms"][0]["packages"].as_array().expect("packages");
    assert!(packages.contains(&json!({"name": "libgreet", "version": "2.0", "pip": false})), "{software:#}");
    assert_eq!((channel.requests().len(), channel.downloads("hello"), channel.downloads("large")), (requests, 1, 1));

    // A look at the catalog would be a frame to each other device. Just after a change, every submit looks.
    let frames = |request: &Value| {
        let sent = || barn.get("/v1/cluster").expect("a status")["frames_out"].as_u64().expect("a number");
        let before = sent();
        (0..20).for_each(|_| assert!(call(barn, "POST", "/v1/plan", request)["rows"].is_array()));
        sent() - before
    };
    until("a known request asks no device", PATIENCE, || match frames(&task(&["hello", "large"], "hello")) {
        0..20 => Ok(()),
        count => Err(format!("{count} frames")),
    });

    // Only a device with the pack is left, which need not store the lock's entry. It restarts, and is pruned.
    channel.stop();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut den = join(device(&dir, "den", &WITHOUT_MICROMAMBA), barn, 4);
    assert_eq!(run(&den, &on("den", task(&["hello", "large"], "hello"))), "hello 2.0");
    trio.nodes.iter_mut().for_each(Device::kill);
    den.kill();
    den.start();
    assert_eq!(den.say(&["blob", "prune"]).code, 0);
    let eaves = join(device(&dir, "eaves", &WITHOUT_MICROMAMBA), &den, 2);
    assert_eq!(run(&eaves, &on("eaves", task(&["hello", "large"], "hello"))), "hello 2.0");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn accepted_tasks_keep_their_versions_through_update_and_removal() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    channel.control(&["hide -2.0-"]);
    let trio = cluster(&channel);
    let [attic, barn, cellar] = &trio.nodes[..] else { unreachable!() };
    let hello = on("barn", task(&["hello"], "hello"));
    let mut keyed = hello.clone();
    keyed["idempotency_key"] = "once".into();
    let batch = |node: &Device| {
        let (body, key) = (json!({"tasks": [hello, hello]}).to_string(), "Idempotency-Key: pair\r\n");
        node.api().call_with("POST", "/v1/batches", key, &body, PATIENCE).expect("an answer").json()["task_ids"].clone()
    };
    let (once, pair) = (submit(cellar, &keyed), batch(cellar));
    assert_eq!(output(cellar, &once), "hello 1.0");
    let mut failing = on("barn", task(&["hello"], "hello; exit 1"));
    failing["requirements"]["max_retries"] = 0.into();
    let failed = submit(cellar, &failing);
    assert_eq!(output(cellar, &failed), "hello 1.0");
    let schedule = json!({"name": "yearly", "when": "@yearly", "task": hello});
    assert_eq!(call(cellar, "POST", "/v1/schedules", &schedule)["name"], "yearly");
    let scheduled = || {
        let started = call(cellar, "POST", "/v1/schedules/yearly/run", &Value::Null);
        output(cellar, started["task_id"].as_str().expect("a task"))
    };

    channel.control(&[]);
    assert_eq!([run(attic, &hello), scheduled()], ["hello 1.0"; 2], "a new release changes nothing");
    let updated = call(barn, "POST", "/v1/software/hello/update", &Value::Null);
    assert_eq!((&updated["before"]["current"], &updated["now"]["current"]), (&json!(false), &json!(true)));
    assert_eq!([run(cellar, &hello), scheduled()], ["hello 2.0"; 2]);
    let again = call(barn, "POST", "/v1/software/hello/update", &Value::Null);
    assert_eq!([&again["before"]["id"], &again["now"]["id"]], [&updated["now"]["id"]; 2]);
    assert!(pair.is_array() && (submit(attic, &keyed), batch(attic)) == (once.clone(), pair.clone()), "{pair}");

    assert_eq!(call(attic, "DELETE", "/v1/software/hello", &Value::Null)["id"], updated["now"]["id"]);
    assert_eq!(listed(barn)["software"], json!([]));
    assert_eq!(call(attic, "DELETE", "/v1/software/hello", &Value::Null)["code"], "software_not_found");
    assert_eq!(submit(barn, &keyed), once);
    let installs = || barn.log().matches("installed software").count();
    assert_eq!(installs(), 2);
    assert_eq!(cellar.say(&["retry", &failed]).code, 0);
    until("the lost pack is made again", PATIENCE, || (installs() == 3).then_some(()).ok_or_else(|| barn.log()));
    assert_eq!(output(cellar, &failed), "hello 1.0");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn flows_plans_and_all_parts_of_a_large_batch_name_the_lock() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let trio = cluster(&channel);
    let attic = &trio.nodes[0];
    let plan = call(attic, "POST", "/v1/plan", &task(&["hello"], "hello"));
    assert_eq!(plan["task"]["cause"]["code"], "preparing_software", "{plan:#}");
    let mut second = task(&["hello"], "hello");
    second["after"] = json!(["first"]);
    let flow = call(attic, "POST", "/v1/flows", &json!({"tasks": {"first": {"task_type": "echo"}, "second": second}}));
    assert_eq!(output(attic, flow["task_ids"][1].as_str().unwrap_or_else(|| panic!("{flow:#}"))), "hello 2.0");
    assert!(flow["unfit"].as_array().is_none_or(Vec::is_empty), "{flow:#}");

    // The mistake stands in the second part.
    let mut lines = vec!["{}".to_owned()];
    lines.extend(std::iter::repeat_n(r#"{"task_type":"echo"}"#.to_owned(), 10_000));
    lines.push(task(&["helo"], "hello").to_string());
    let kind = "Content-Type: application/jsonl\r\n";
    let refused = attic.api().call_with("POST", "/v1/batches", kind, &lines.join("\n"), PATIENCE).expect("an answer");
    let detail = refused.json()["detail"].to_string();
    assert!(detail.contains("tasks[10000]") && detail.contains("helo"), "{detail}");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn the_user_is_told_what_the_cluster_lacks() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    set_variables(&mut node, &channel.variables());
    let own_flags = node.flags.len();
    let restart = |node: &mut Device, flags: &[&str]| {
        if node.is_alive() {
            node.kill();
        }
        node.flags.splice(own_flags.., flags.iter().map(ToString::to_string));
        node.start();
    };
    let fails_with = |node: &Device, with: &str, words: &str| {
        let said = node.say(&["exec", "--with", with, "--", "true"]);
        assert!(![0, 2].contains(&said.code) && said.err.contains(words), "{said:?}");
    };
    restart(&mut node, &["--allow", "command"]);
    fails_with(&node, "hello", "on attic, run: rc-node allow command,software");
    restart(&mut node, &WITHOUT_MICROMAMBA);
    fails_with(&node, "hello", "has micromamba; attic: micromamba is not at /nowhere/micromamba; unless --micromamba");
    assert!(node.say(&["doctor"]).out.contains("no device that is online can download software"));
    assert_eq!(channel.requests(), [""; 0]);

    restart(&mut node, &["--allow", "command,software"]);
    std::thread::scope(|scope| {
        scope.spawn(|| fails_with(&node, "badscript", "no luck"));
        let all = node.say(&["exec", "--all", "--with", "badscript=1", "--", "true"]);
        assert!(all.code == 1 && all.err.contains("failed: attic (cannot install"), "{all:?}");
    });
    assert_eq!(node.log().matches("cannot install software").count(), 2, "it tries each request once");
    assert!(node.say(&["doctor"]).out.contains("this device lacks badscript"));
    channel.control(&["fail /"]);
    fails_with(&node, "pip:pure", "no device can download the packages; attic: ");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn a_task_whose_environment_has_vanished_waits_for_the_next_installation() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,software"]);
    let own_temp = ("TMPDIR".to_owned(), dir.path().display().to_string());
    std::fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o711)).expect("its owner");
    set_variables(&mut node, &[channel.variables(), vec![own_temp]].concat());
    node.start();
    let mut hello = task(&["hello"], "hello");
    hello["requirements"] = json!({"max_retries": 0});
    assert_eq!(run(&node, &hello), "hello 2.0");
    let mut find = std::process::Command::new("find");
    find.arg(dir.path()).args(["-name", "rc-node-software*", "-prune", "-print"]);
    let found = String::from_utf8(find.output().expect("find runs").stdout).expect("a path");
    assert!(rc_rig::succeeds(&format!("chmod -R u+w '{0}' && rm -r '{0}'", found.trim())), "one directory: {found}");
    assert_eq!(run(&node, &hello), "hello 2.0");
    assert_eq!((node.log().matches("installed software").count(), channel.downloads("hello")), (2, 1));

    let online = node.say(&["exec", "--with", "hello", "--allow-network", "--", "hello"]);
    assert!(online.code != 0 && online.err.contains("network_access"), "{online:?}");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn a_phone_that_joins_later_gets_wheels_and_says_what_it_lacks() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let trio = cluster(&channel);
    let attic = &trio.nodes[0];
    channel.control(&["hide pure-2.0"]);
    for with in ["pip:pure", "hello", "whereami"] {
        assert_eq!(call(attic, "POST", "/v1/software", &json!({"with": [with]}))["current"], true);
    }
    channel.control(&[]);

    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut pixel = device(&dir, "pixel", &[&WITHOUT_MICROMAMBA[..], &["--provides", "whereami"]].concat());
    let platform = format!("android-aarch64 python={}", channel.python);
    set_variables(&mut pixel, &[("RC_NODE_SOFTWARE_PLATFORM".to_owned(), platform)]);
    let pixel = join(pixel, attic, 4);
    let lacking = submit(attic, &on("pixel", task(&["hello"], "hello")));
    assert_eq!(run(attic, &on("pixel", task(&["whereami"], "echo provided"))), "provided");
    assert_eq!(run(attic, &on("pixel", task(&["pip:pure"], "pure"))), "pure 1.0");
    let why = waits_with(attic, &lacking, "software_unavailable");
    assert!(why.contains("pixel: no hello for android") && why.contains("install"), "{why}");
    let explained = trio.nodes[1].say(&["explain", &lacking]).out;
    assert!(explained.lines().any(|line| line.starts_with("pixel") && line.contains("no hello")), "{explained}");
    assert!(pixel.say(&["doctor"]).out.contains("no conda packages exist for this device"));
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn guests_get_software_and_supply_none() {
    rc_rig::needs!(PackageManagers);
    let (channel, own_channel) = (TestChannel::start(), TestChannel::start());
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut attic = device(&dir, "attic", &[]);
    assign_part(&mut attic, &channel);
    attic.start();
    assert_eq!(attic.say(&["peers", "certify"]).code, 0);
    let [runner, submitter] = ["worker-only", "submit-only"].map(|role| {
        let peer = address(&attic);
        let mut guest = device(&dir, role, &["--allow", "command,software", "--peer", &peer]);
        set_variables(&mut guest, &own_channel.variables());
        let words = attic.say(&["invite", "--words", "--role", role]).out;
        let said = guest.say(&[&["join"], &Vec::from_iter(words.split_whitespace())[..], &["--peer", &peer]].concat());
        assert_eq!(said.code, 0, "{said:?}");
        guest.start();
        guest
    });
    [&attic, &runner, &submitter].into_iter().for_each(|node| sees(node, 3));
    assert_eq!(run(&submitter, &task(&["hello"], "hello")), "hello 2.0");
    let large = json!({"with": ["large"]});
    assert_eq!(call(&runner, "POST", "/v1/software", &large)["code"], "may_not_submit");
    assert_eq!(call(&submitter, "DELETE", "/v1/software/hello", &Value::Null)["code"], "may_not_submit");

    let metadata =
        json!({"id": "0".repeat(16), "generation": 9, "resolved_ms": 0, "platforms": 1, "is_removed": false});
    let blob = &call(&submitter, "POST", "/v1/blobs", &large)["blob"];
    let entry = json!({"task_type": "software_lock", "name": "own", "metadata": metadata, "blobs": [blob]});
    let count = |node| {
        submit(node, &entry);
        listed(&attic)["software"].as_array().map(Vec::len)
    };
    assert_eq!([count(&submitter), count(&attic)], [Some(1), Some(2)], "only a member's entry counts");

    attic.kill();
    sees(&submitter, 2);
    let refused = call(&submitter, "POST", "/v1/software", &large);
    assert!(refused["detail"].to_string().contains("offline: attic; neither member nor worker: "), "{refused:#}");
    assert_eq!(own_channel.requests(), [""; 0]);
}
