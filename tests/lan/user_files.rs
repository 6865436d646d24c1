//! `map` on devices that differ, as an ordinary user: missing programs, files of other owners, a full disk.

use crate::lan::Lan;

#[test]
fn map_finishes_on_the_one_device_that_has_the_program() {
    let Some(lan) = Lan::cluster(3, &["--allow", "command"]) else { return };
    let laptop = &lan.hosts[0];
    lan.hosts[..2].iter().for_each(|host| host.hide("tac"));
    lan.hosts[1..].iter().for_each(|host| host.hide("nl"));
    laptop.run("mkdir in out; for n in $(seq 12); do seq $n > in/$n; done");
    laptop.write("run.sh", "tac $1\ntrue\n");
    // Alone, at the start of a pipeline, with its complaint hidden, and in a script that goes on without it.
    for line in ["tac {}", "tac {} | cat", "tac {} 2>/dev/null", "sh run.sh {}"] {
        laptop.run(&format!("rm -f out/*; rc-node map '{line} > out/{{/}}' in/*"));
        assert_eq!(laptop.run("cat out/* | wc -l; head -n 1 out/12"), "78\n12", "{line}");
    }
    assert_eq!(laptop.run("rc-node map 'nl {} | wc -l' in/3"), "3", "the others are not shunned for all commands");
    let said = laptop.say("rc-node map 'tac {} | nl > out/{/}' in/3");
    assert!(said.code == 1 && said.err.contains("the shell cannot find"), "{said:?}");
    assert_eq!(laptop.run("head -n 1 out/3"), "3");
}

#[test]
fn files_that_a_user_may_not_replace_are_written_or_left_as_the_shell_would() {
    let Some(lan) = Lan::cluster(2, &["--allow", "command"]) else { return };
    let host = &lan.hosts[0];
    host.run("echo new > a; echo old > mine; chmod 444 mine");
    host.run_as_root("cd /home/user; mkdir fixed; echo old | tee roots fixed/file; chmod 666 roots fixed/file");
    host.run("rc-node map 'cat {} > roots; cat {} > fixed/file' a");
    assert_eq!(host.run("echo $(cat roots fixed/file; stat -c %U roots fixed/file)"), "new new root root");
    assert_eq!(host.say("rc-node map 'cat {} > mine' a").code, 1);
    assert_eq!(host.run("cat mine"), "old");
    assert_eq!(host.run("umask 002; rc-node map 'cat {} > shared' a; stat -c %a shared"), "664");
}

#[test]
fn a_full_disk_leaves_the_old_files_and_resume_does_the_rest() {
    let Some(lan) = Lan::new(1, crate::net::Family::Both) else { return };
    let host = &lan.hosts[0];
    host.limit_home(2);
    host.run("echo old | tee a all; ln all other");
    let map =
        "RC_NODE_DATA_DIR=/var/tmp/node rc-node map --resume 'head -c 1500K /dev/zero >> all; sed -i s/^/x/ {}' a";
    let said = host.say(map);
    assert!(said.code == 1 && said.err.contains("free some space"), "{said:?}");
    assert_eq!(host.run("echo $(cat a other; ls -A | grep -c part)"), "old old 0");
    host.limit_home(8);
    host.run(map);
    assert_eq!(host.run("echo $(cat a; wc -c < other)"), "xold 1536004");
}
