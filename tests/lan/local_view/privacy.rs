//! The origin's other files stay private, and a miss is never silent.

use super::{LAPTOP, ON_WORKER, WORKER, household, typed};
use crate::testbed::lan::{Lan, PATIENCE};
use rc_rig::screen::Screen;
use serde_json::json;

fn household_with_diary() -> Lan {
    let lan = household(2);
    lan.hosts[LAPTOP].run("mkdir diary .ssh; echo rain >diary/may; echo sun >diary/june; echo key >.ssh/id_ed25519");
    lan
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_private_file_is_named_with_the_flag_that_offers_it() {
    let lan = household_with_diary();
    let laptop = &lan.hosts[LAPTOP];
    let say = |line: &str| laptop.say(&typed(&line.replace("FLAGS", ON_WORKER)));

    for line in [
        "rc-node exec FLAGS -- sh -c 'cat ~/diary/may 2>&-; true'",
        "rc-node exec FLAGS -- sh -c 'cat ~/diary/* 2>&-; true'",
        "rc-node map FLAGS 'cat $HOME/diary/{} 2>&-; true' ::: may june",
        "rc-node batch submit FLAGS --array 1 --wait -- sh -c 'cat ~/diary/may 2>&-; true' >/dev/null",
        // The client has ended by then, so the notice is in the command's output.
        "rc-node attach $(rc-node exec -d FLAGS -- sh -c 'sleep 2; cat ~/diary/may 2>&-; true')",
    ] {
        let said = say(line);
        assert_eq!((said.code, &*said.out, said.err.matches("--data ~/diary").count()), (0, "", 1), "{line}\n{said:?}");
    }

    for line in [
        "rc-node exec FLAGS --data ~/diary -- sh -c 'cat ~/diary/may'",
        "rc-node exec FLAGS --data diary/may -- sh -c 'cat ~/diary/may'",
        "rc-node map FLAGS --data ~/diary 'cat $HOME/diary/{}' ::: may",
    ] {
        let said = say(line);
        assert!(said.out == "rain\n" && !said.err.contains("private"), "{line}\n{said:?}");
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn keys_and_the_files_of_the_node_do_not_exist_and_nobody_is_asked() {
    let lan = household_with_diary();
    let laptop = &lan.hosts[LAPTOP];
    laptop.run("ln -s ~/.ssh/id_ed25519 bin/key; ln -s ~/.local/share/rc-node bin/node");

    let files =
        "~/.ssh/id_ed25519 ~/bin/key ~/.local/share/rc-node/identity ~/bin/node/identity /etc/shadow ~/.config/none/a";
    let said = laptop.say(&typed(&format!("rc-node exec {ON_WORKER} -- sh -c 'cat {files} 2>&- | wc -c'")));
    assert_eq!((&*said.out, &*said.err), ("0\n", ""));
}

#[test]
#[ignore = "needs root, the tools of a LAN, and tmux"]
fn a_user_at_a_terminal_is_asked_once_for_a_directory() {
    let lan = household_with_diary();
    let screen = Screen::open(&lan.hosts[LAPTOP].login());
    let is_question = |line: &&&str| line.contains("the command wants ~/diary/may") && line.contains("(9 B)");

    for (asked, (answer, result)) in [("y", "read rain sun"), ("n", "read")].into_iter().enumerate() {
        screen.enter(&format!("rc-node exec {ON_WORKER} -- sh -c 'echo read $(cat ~/diary/may ~/diary/june 2>&-)'"));
        screen.until("the question", |lines| lines.iter().filter(is_question).count() == asked + 1);
        screen.enter(answer);
        screen.until(result, |lines| lines.contains(&result));
        screen.prompt("here>");
    }
    screen.until("the notice", |lines| lines.iter().any(|line| line.contains("~/diary/may, which is private")));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn another_job_gets_nothing_with_the_name_of_a_view() {
    let lan = household_with_diary();
    let id = lan.hosts[LAPTOP].run(&typed(&format!("rc-node exec -d {ON_WORKER} -- greet")));
    assert_eq!(lan.devices[LAPTOP].result(&id, PATIENCE)["result"]["stdout"], "hello\n");

    // The worker has the record and the program, and can read the task.
    let with = lan.devices[WORKER].get(&format!("/v1/tasks/{id}")).expect("an answer")["payload"]["with"].clone();
    let mut task = json!({ "task_type": "command", "payload": { "argv": ["greet"], "with": with } });
    task["requirements"] = json!({ "only_devices": ["barn"] });
    let post = |task: &serde_json::Value| {
        lan.api(WORKER).call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("an answer")
    };
    assert!(post(&task).body.contains("the software of another device"), "{}", post(&task).body);

    task["labels"] = json!({ "map": "0123456789abcdef0123456789abcdef", "map-job": id });
    let copy = post(&task).ok().expect("the commands of an agent are accepted");
    let ended = lan.devices[WORKER].result(copy["task_id"].as_str().expect("an id"), PATIENCE);
    assert!(ended["error"].to_string().contains("only to the job that was typed there"), "{ended}");
}
