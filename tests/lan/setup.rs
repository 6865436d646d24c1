//! The ways from bare devices to a cluster: plain `rc-node`, `setup`, and `invite --serve`; and the way back.

use crate::cookbook::repository;
use crate::testbed::lan::PATIENCE;
use crate::testbed::net::Link;
use crate::testbed::newcomer::Newcomers;
use rc_rig::wait::until;
use serde_json::json;

#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn plain_nodes_show_each_other_and_join_with_typed_words() {
    let users = Newcomers::new(3);
    let (lan, cellar) = (&users.lan, &users.lan.hosts[2]);
    users.screens[0].enter("rc-node");
    users.screens[1].enter("rc-node");
    users.screens[2].enter("rc-node &");

    users.shown_after(0, "this device is alone in its cluster; nodes nearby: ");
    let text = users.text(0);
    let words = text.lines().rev().find_map(|line| line.strip_prefix("  rc-node join ")).expect("words");
    for verb in ["rc-node peers", "rc-node status"] {
        until(verb, PATIENCE, || {
            let said = cellar.say(verb).err;
            if said.contains(&lan.net.address(0)) && said.contains("rc-node join WORDS") { Ok(()) } else { Err(said) }
        });
    }

    users.screens[1].enter("hello there");
    users.screens[1].shows("an invitation has three words, not 2");
    users.screens[1].enter(words);
    users.screens[1].shows("this device is in a cluster with attic");

    // The node in the background leaves the terminal to the shell, and takes all that it has along.
    let task = cellar.run("rc-node submit echo -p message=kept");
    cellar.run("rc-node allow command && rc-node schedule add log @yearly -- true");
    let refused = cellar.say(&format!("rc-node join {words}"));
    assert!(refused.code == 1 && refused.err.contains("schedule log"), "{refused:?}");
    users.screens[2].enter(&format!("rc-node join --force {words}; echo joined: $?"));
    users.screens[2].shows("joined: 0");
    lan.all_see_all();
    assert!(lan.hosts[0].run(&format!("rc-node wait {task}")).contains("kept"));
    assert_eq!(lan.hosts[0].run("rc-node exec -- printenv RC_DEVICE"), "cellar");
    cellar.run("rc-node schedule ls | grep log");
    assert!(cellar.say("rc-node join zoo zoo zoo").err.contains("already belongs to another cluster"));

    users.screens[1].shows("cellar is online");
    cellar.run("rc-node stop");
    users.shown_after(1, "cellar is offline: ");
    let shown = users.text(1);
    for once in ["barn runs rc-node", "allowed here: only harmless", "rc-node allow command,software", "rc-node join"] {
        assert_eq!(shown.matches(once).count(), 1, "{once}: {shown}");
    }
    assert!(!shown.contains("INFO") && !shown.contains("rc1"), "{shown}");
    lan.hosts[1].run("rc-node logs --node | grep 'INFO device online name=.attic'");
    assert!(lan.hosts[1].say("rc-node").err.contains("rc-node demo"));
}

#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn setup_asks_a_phone_for_the_address_and_can_be_repeated_and_undone() {
    let mut users = Newcomers::new(2);
    users.lan.net.shape(1, Link { delay_ms: 20, jitter_ms: 5, loss_percent: 1, mbit: Some(20) });
    let (attic, phone) = (&users.lan.hosts[0], &users.lan.hosts[1]);
    attic.hide("micromamba");
    assert_eq!(attic.say("rc-node setup").code, 2, "nothing is allowed unasked");

    let shown = users.type_line(0, "RC_NODE_NO_MDNS=true CONDA_CHANNEL_ALIAS=http://127.0.0.1:0 rc-node setup", &[]);
    assert!(shown.contains("does not start at boot") && shown.contains("| crontab -"), "{shown}");
    assert!(shown.contains("no member has it") && shown.contains("cannot install micromamba"), "{shown}");
    let line = format!("rc-node setup {}", users.shown_after(0, "  rc-node setup "));
    let address = users.shown_after(0, "if it asks for an address: ");
    users.type_line(1, &format!("ANDROID_ROOT=/system {line}"), &[&address, "n", "pixel", "y", "n", "y", "", ""]);

    let allowed = || phone.say("rc-node allow --json").json()["allow"].clone();
    let started = phone.say("rc-node status --json").json()["incarnation"].clone();
    phone.run(&format!("{line} --yes --peer {address}"));
    assert_eq!(allowed(), json!(["command", "network_access"]));
    phone.run("rc-node setup --allow command");
    assert_eq!(allowed(), json!(["command"]));
    assert_eq!(phone.say("rc-node status --json").json()["incarnation"], started);
    attic.run("rc-node exec --only-device pixel -- true");

    phone.run("rc-node setup --undo && rc-node setup --undo");
    assert_eq!((allowed(), phone.run("rc-node name"), phone.say("rc-node status").code), (json!([]), "barn".into(), 5));
    users.lan.see_each_other(&[0], PATIENCE);
    attic.run("rc-node setup --undo");
    assert_eq!(attic.say("rc-node status").code, 5);
}

#[test]
#[ignore = "needs root, the tools of a LAN, wget and tmux"]
fn the_first_device_supplies_one_that_lacks_the_program() {
    rc_rig::needs!(Program("wget"));
    let users = Newcomers::new(2);
    let (attic, barn) = (&users.lan.hosts[0], &users.lan.hosts[1]);
    barn.run_as_root("umount /usr/local/bin/rc-node");
    attic.run("rc-node setup --yes && mkdir packages && echo a >packages/rc-node-1-armv6-musl.tar.gz && echo a >packages/diary");
    users.screens[0].enter("rc-node invite --devices 1 --serve packages");
    users.shown_after(0, "serving for");
    let line = format!("(wget {}", users.shown_after(0, "(wget "));
    let url = line.split('\'').nth(1).expect("an address");

    attic.run("echo changed >packages/rc-node-1-armv6-musl.tar.gz");
    for (before, cause) in [
        ("wget() { echo 'touch ran'; }", "FAILED"),
        ("export RC_KIND=armv6-musl", "the checksum of rc-node-1-armv6-musl.tar.gz"),
        ("export RC_KIND=riscv64", "is for another processor"),
    ] {
        let said = barn.say(&format!("exec 2>&1; {before}; {line}"));
        assert!(said.code == 1 && said.out.contains(cause), "{said:?}");
    }
    barn.run(&format!("test ! -e ran && test ! -e .local/bin/rc-node && ! wget -qO- '{url}/diary'"));

    users.type_line(1, &line, &[]);
    attic.run("rc-node exec --only-device barn -- true");
    users.screens[0].shows("nothing is served any more");
    barn.run(&format!("! wget -qO- '{url}'"));
}

#[test]
#[ignore = "needs root, the tools of a LAN, convert and tmux"]
fn after_setup_a_phone_has_the_usual_programs_and_comes_back_when_android_kills_it() {
    rc_rig::needs!(Program("convert"));
    let mut users = Newcomers::new(1);
    users.lan.make_phone(0);
    let phone = &users.lan.hosts[0];
    phone.run(r#"cd $PREFIX/bin; printf '#!/bin/sh\necho "$*" >>~/jobs' >termux-job-scheduler; chmod +x termux-job*"#);
    let words = Vec::from_iter(phone.wrapper.iter().map(|word| format!("'{}'", word.replace('\'', r"'\''"))));
    phone.write("termux.sh", format!("exec {} \"$@\"", words.join(" ")));

    let shown = users.type_line(0, "sh termux.sh rc-node setup", &[]);
    assert!(shown.contains("pkg install python ffmpeg imagemagick"), "{shown}");
    let shrink = "rc-node map --with imagemagick --with python 'magick {} -resize 4x4 small/{/}' a.jpg";
    phone.run(&format!("mkdir -p job/small; cd job; magick -size 8x8 xc:red a.jpg; {shrink} && test -s small/a.jpg"));

    // Android runs the job whether or not the script still runs.
    let job = phone.run(r"sed -n 's/.*--script \([^ ]*\) --period-ms.*/\1/p' jobs");
    phone.run(&format!("timeout 60 {job}"));
    phone.run("script=$(cat .termux/rc-node.pid); kill -9 $script $(pgrep -P $script)");
    phone.run("timeout 60 sh -c 'while rc-node status; do sleep 0.1; done'");
    phone.run(&format!("{job} >/dev/null 2>&1 &"));
    users.lan.see_each_other(&[0], PATIENCE);
    phone.run("rc-node setup --undo && tail -n 1 jobs | grep -e --cancel");
}

#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn root_keeps_software_on_the_disk_of_its_data() {
    let users = Newcomers::new(1);
    users.lan.hosts[0].run_as_root(
        "mount -t tmpfs -o mode=755 volume /srv; export RC_NODE_DATA_DIR=/srv/rc-node
        rc-node --allow command,software >/dev/null 2>&1 &
        timeout 60 sh -c 'until rc-node status; do sleep 0.1; done'; ls -d /srv/rc-node-software-*",
    );
}

#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn setup_asks_once_and_sees_a_cluster_a_namesake_and_a_missing_sandbox() {
    let users = Newcomers::new(2);
    let (attic, barn) = (&users.lan.hosts[0], &users.lan.hosts[1]);
    let shown = users.type_line(0, "rc-node setup --no-boot", &[]);
    assert!(shown.matches("[Y/n]").count() == 1 && !shown.contains("no sandbox"), "{shown}");
    let words = users.shown_after(0, "  rc-node setup ");
    let shown = users.type_line(1, "rc-node setup --no-boot", &[&words]);
    assert!(shown.contains("a cluster is nearby") && shown.contains("in a cluster with attic"), "{shown}");
    assert!(shown.contains("barn is ready: a test task has run on it"), "{shown}");

    barn.run("rc-node stop && rm -r .local/share/rc-node");
    let wrapper =
        rc_rig::sandbox_level::at_level(0).into_iter().map(|word| format!("'{}' ", word.replace('\'', r"'\''")));
    barn.write("bare.sh", format!("exec {}\"$@\"", String::from_iter(wrapper)));
    let shown = users.type_line(1, &format!("sh bare.sh $(which rc-node) setup --no-boot {words}"), &["", "y"]);
    assert!(
        shown.split("[Y/n]").next().unwrap().contains("no sandbox") && shown.contains("named barn, too"),
        "{shown}"
    );
    attic.run("rc-node exec --only-device barn -- true");
    assert_eq!(attic.run("rc-node peers -o id").lines().count(), 2);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, wget and tmux"]
    fn the_uninstall_steps_of_the_manual_leave_no_file_and_keep_the_volumes() {
        rc_rig::needs!(Program("wget"));
        let users = Newcomers::new(2);
        let (attic, barn) = (&users.lan.hosts[0], &users.lan.hosts[1]);
        barn.run_as_root("umount /usr/local/bin/rc-node");
        attic.run("rc-node setup --yes");
        users.screens[0].enter("rc-node invite --serve");
        users.shown_after(0, "serving for");
        barn.run(&format!("(wget {} --yes", users.shown_after(0, "(wget ")));
        attic.run("rc-node exec --only-device barn --volume notes:data -- sh -c 'echo kept >data/note'");

        let page = rc_rig::manual::read(repository(), "install");
        let (_, section) = page.split_once("\n## Uninstall\n").expect("a section");
        let blocks = Vec::from_iter(section.split("```sh\n").skip(1).filter_map(|text| text.split("```").next()));
        let [leave, delete_data, .., remove_program] = blocks[..] else { panic!("{section}") };
        let remove_program = remove_program.lines().find(|line| line.ends_with("# install script")).expect("a line");
        barn.run(&format!("set -e; PATH=~/.local/bin:$PATH\n{leave}{delete_data}{remove_program}"));

        assert_eq!(barn.run("find ~ /tmp -user user ! -type d"), "");
        assert_eq!(attic.run("rc-node exec --volume notes:data -- cat data/note"), "kept");
    }
}
