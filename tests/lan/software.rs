//! Software on hosts that have neither it nor micromamba, while devices die, disks fill up and the network splits. The
//! test channel listens on the loopback of one host, so no other one reaches it.

use crate::testbed::lan::Lan;
use crate::testbed::net::Family;
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::wait::{PATIENCE, until};
use serde_json::Value;

/// Starts a channel that only this host reaches.
fn channel_at(lan: &Lan, host: usize) -> TestChannel {
    TestChannel::start_in(&lan.net.host(host))
}

/// Lets a host's micromamba use a channel, whether or not it reaches it.
fn use_channel(lan: &mut Lan, host: usize, channel: &TestChannel) {
    let variables = channel.variables().into_iter().filter(|(name, _)| name != "PATH");
    let words: Vec<_> =
        lan.hosts[host].login().into_iter().chain(variables.map(|(name, it)| format!("{name}={it}"))).collect();
    let name = lan.devices[host].name.clone();
    lan.devices[host] = Device::new(lan.dir.path(), &name, &Vec::from_iter(words.iter().map(String::as_str)));
    lan.devices[host].program = "rc-node".into();
}

fn allow(what: &str) -> Vec<String> {
    vec!["--allow".to_owned(), what.to_owned()]
}

/// Submits a command with software, and returns its id.
fn submit(device: &Device, with: &str, line: &str, flags: &[&str]) -> String {
    let payload = serde_json::json!({"command": line, "with": Vec::from_iter(with.split(' '))}).to_string();
    device.submit(&[&["command", "--payload", &payload], flags].concat())
}

fn output(device: &Device, id: &str) -> (String, String) {
    let ended = device.result(id, PATIENCE);
    let text = |value: &Value| value.as_str().unwrap_or_else(|| panic!("{ended:#}")).trim().to_owned();
    (text(&ended["result"]["stdout"]), text(&ended["device"]))
}

/// Waits until a task's reason has these words.
fn waits_for(device: &Device, id: &str, words: &str) {
    until(words, PATIENCE, || {
        let cause = device.show(id)?["cause"].to_string();
        if cause.contains(words) { Ok(()) } else { Err(cause) }
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, micromamba and uv"]
    fn a_task_gets_its_software_although_source_installer_and_acceptor_die() {
        rc_rig::needs!(PackageManagers);
        let mut lan = Lan::new(4, Family::Both);
        let mut channel = channel_at(&lan, 0);
        // barn has micromamba, and reaches no source.
        [0, 1].into_iter().for_each(|host| use_channel(&mut lan, host, &channel));
        lan.hosts[2..].iter().for_each(|host| host.hide("micromamba"));
        lan.start_cluster(|name| allow(if name == "attic" { "software" } else { "command,software" }));

        channel.control(&["stall large-"]);
        let id = submit(&lan.devices[3], "hello large", "hello", &["--only-device", "cellar"]);
        until("it downloads", PATIENCE, || (channel.downloads("large") > 0).then_some(()).ok_or_else(String::new));
        lan.devices[0].kill();
        lan.devices[3].kill();
        channel.control(&[]);
        lan.devices[0].start();
        // The installation may be over before it is seen.
        until("it installs", PATIENCE, || {
            let shown = lan.devices[2].show(&id)?;
            let has_begun = shown["cause"].to_string().contains("is installing") || shown["device"] == "cellar";
            has_begun.then_some(()).ok_or_else(|| format!("{shown:#}"))
        });
        lan.devices[2].kill();
        lan.devices[2].start();
        assert_eq!(output(&lan.devices[1], &id), ("hello 2.0".to_owned(), "cellar".to_owned()));
        assert_eq!(channel.downloads("large"), 2, "the download that was killed, and one more");

        channel.stop();
        lan.devices[0].kill();
        lan.devices[3].start();
        let before = lan.hosts[3].traffic().received;
        let id = submit(&lan.devices[1], "large hello", "hello", &["--only-device", "den"]);
        assert_eq!(output(&lan.devices[1], &id).0, "hello 2.0");
        assert!(lan.hosts[3].traffic().received - before > 4 << 20, "the packages came from cellar");
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, micromamba and uv"]
    fn after_a_split_one_lock_counts() {
        rc_rig::needs!(PackageManagers);
        let mut lan = Lan::new(2, Family::Both);
        let channels = [0, 1].map(|host| channel_at(&lan, host));
        channels[0].control(&["hide -2.0-"]);
        (0..2).for_each(|host| use_channel(&mut lan, host, &channels[host]));
        lan.start_cluster(|_| allow("command,software"));
        let versions = |lan: &Lan| {
            [0, 1].map(|host| {
                let device = &lan.devices[host];
                output(device, &submit(device, "hello", "hello", &["--only-device", &device.name])).0
            })
        };
        lan.net.split(&[0], &[1]);
        (0..2).for_each(|host| _ = lan.see_each_other(&[host], PATIENCE));
        assert_eq!(versions(&lan), ["hello 1.0", "hello 2.0"]);
        lan.net.heal();
        lan.all_see_all();
        assert_eq!(versions(&lan), ["hello 1.0"; 2]);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, micromamba and uv"]
    fn a_full_disk_lets_another_device_install_and_a_paused_one_does_not() {
        rc_rig::needs!(PackageManagers);
        let mut lan = Lan::new(3, Family::Both);
        let channel = channel_at(&lan, 0);
        use_channel(&mut lan, 0, &channel);
        lan.hosts[1..].iter().for_each(|host| host.hide("micromamba"));
        lan.hosts[1].limit_home(16);
        lan.start_cluster(|name| allow(if name == "attic" { "software" } else { "command,software" }));
        lan.hosts[2].run("rc-node policy pause");
        let id = submit(&lan.devices[0], "hello large", "hello", &[]);
        waits_for(&lan.devices[0], &id, "no device can get the software; barn: ");
        assert!(lan.hosts[2].traffic().received < 4 << 20 && !lan.devices[2].log().contains("installed software"));
        lan.hosts[2].run("rc-node policy resume");
        assert_eq!(output(&lan.devices[0], &id), ("hello 2.0".to_owned(), "cellar".to_owned()));

        lan.hosts[1].limit_home(4_000);
        let id = submit(&lan.devices[0], "hello large", "hello", &["--only-device", "barn"]);
        assert_eq!(output(&lan.devices[0], &id).0, "hello 2.0");
        assert_eq!((channel.downloads("hello"), channel.downloads("large")), (1, 1));
    }
}
