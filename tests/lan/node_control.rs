//! The second step after `setup`: changing settings, stopping and starting, and the lines that errors advise.

use crate::testbed::newcomer::Newcomers;

/// Each line fails at first. The commands in its advice have to work, and where there is a remedy, to help.
#[test]
#[ignore = "needs root, the tools of a LAN and tmux"]
fn the_advice_of_errors_can_be_typed_after_setup() {
    let users = Newcomers::new(1);
    let host = &users.lan.hosts[0];
    host.run("rc-node setup --yes --no-boot; rc-node config set page off; rc-node stop");
    let helped = ["status", "open --print", "open --phone", "exec --allow-network -- true"];
    let others = [
        "--speed 40",
        "--allow serve",
        "show none",
        "batch results none",
        "retry none",
        "serve show none",
        "volume get none",
        "schedule run none",
        "secret rm none",
        "peers pause none",
        "config get listen",
        "config set none 1",
        "daemon",
    ];
    for line in helped.iter().chain(&others) {
        let said = host.say(&format!("timeout 60 rc-node {line}"));
        let advice = said.err.split_once("try: ").map_or("", |(_, advice)| advice);
        let commands =
            advice.split(['`', '\n', ';', '(', ')']).filter_map(|part| Some(&part[part.find("rc-node ")?..]));
        // The demo takes long, and has its own test.
        let commands = commands.filter(|command| *command != "rc-node demo");
        let commands = Vec::from_iter(commands.filter(|command| !command.contains(char::is_uppercase)));
        assert!(said.code != 0 && !commands.is_empty(), "{line}: {said:?}");
        for command in commands {
            host.run(command);
        }
        if helped.contains(line) {
            host.run(&format!("rc-node {line}"));
        }
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and tmux"]
    fn a_node_is_controlled_alike_however_it_was_started() {
        let users = Newcomers::new(2);
        users.lan.hosts[0].run("rc-node setup --yes --no-boot");
        users.screens[1].enter("RC_NODE_TAGS=old rc-node --allow command --page off; echo ended: $?");
        users.screens[1].shows("Ctrl-C stops the node");

        for host in &users.lan.hosts {
            host.run("! rc-node open --phone && rc-node config set page lan && rc-node open --phone");
            let task = host.run("rc-node exec --detach -- sh -c 'echo once; sleep 5'");
            host.run(&format!("until rc-node logs {task} | grep once; do sleep 0.1; done"));
            assert!(host.say("rc-node config set tags new").err.contains("when its running tasks have ended"));
            host.run("timeout 60 sh -c 'until rc-node peers --json | grep -w new; do sleep 0.2; done'");
            assert_eq!(
                host.say(&format!("rc-node show {task} --json")).json()["attempts"].as_array().unwrap().len(),
                1
            );

            for line in ["set tags new", "unset keep_tasks"] {
                let said = host.say(&format!("rc-node config {line}"));
                assert!(said.err.contains("unchanged") && !said.err.contains("restarted"), "{said:?}");
            }
            host.run("sed -i s/new/edited/ .config/rc-node/*.toml");
            assert!(host.say("rc-node config set tags edited").err.contains("restarted"));
            host.run("rc-node config set tags new");

            let refused = host.say("rc-node config set http 192.0.2.1:80");
            assert!(refused.code == 1 && refused.err.contains("its earlier settings"), "{refused:?}");
            host.run(
                "rc-node config unset http && rc-node restart && rc-node stop && rc-node stop && ! rc-node status",
            );
            host.run("rc-node logs --node | grep stopping");
            host.run("rc-node start && rc-node start && rc-node exec --tag new -- true && rc-node open --phone");
            assert!(
                host.run_as_root("HOME=/tmp/root SUDO_USER=user rc-node peers 2>&1 || true").contains("without sudo")
            );
        }
        users.screens[1].shows("ended: 0");
    }
}
