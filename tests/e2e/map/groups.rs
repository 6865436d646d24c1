//! `map` gives several files to one command with `-N`, and submits and fetches in groups without it.

use crate::map::shell;
use crate::trio::{PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use tempfile::TempDir;

/// A node, and a directory with the files `in/001` and so on, each of which has its name as content.
struct Workplace {
    node: Device,
    dir: TempDir,
}

impl Workplace {
    fn new(files: usize) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, "attic", &["--allow", "command"]);
        node.start();
        fs::create_dir_all(dir.path().join("here/in")).expect("room");
        for name in (1..=files).map(|number| format!("{number:03}")) {
            fs::write(dir.path().join("here/in").join(&name), format!("{name}\n")).expect("room");
        }
        Self { node, dir }
    }

    fn say(&self, script: &str) -> CliOutput {
        finish(shell(&self.node, &self.dir.path().join("here"), script), b"")
    }

    /// The output of a script that has to succeed, on one line.
    fn run(&self, script: &str) -> String {
        let said = self.say(script);
        assert_eq!(said.code, 0, "{script}: {said:?}");
        said.out.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// A data directory whose socket leads to the node, and all that clients have sent through it.
    fn recorder(&self) -> (String, Arc<Mutex<Vec<u8>>>) {
        let (dir, socket) = (self.dir.path().join("recorder"), self.node.dir.join("node.sock"));
        fs::create_dir(&dir).expect("room");
        let (listener, sent) =
            (UnixListener::bind(dir.join("node.sock")).expect("a socket"), Arc::<Mutex<Vec<u8>>>::default());
        let pass = |mut from: UnixStream, mut to: UnixStream, log: Arc<Mutex<Vec<u8>>>| {
            std::thread::spawn(move || {
                let mut part = vec![0; 65_536];
                while let Ok(length @ 1..) = from.read(&mut part) {
                    log.lock().expect("no panic").extend(&part[..length]);
                    drop(to.write_all(&part[..length]));
                }
                drop(to.shutdown(Shutdown::Write));
            });
        };
        let log = Arc::clone(&sent);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let node = UnixStream::connect(&socket).expect("the node runs");
                pass(client.try_clone().expect("a socket"), node.try_clone().expect("a socket"), Arc::clone(&log));
                pass(node, client, Arc::default());
            }
        });
        (dir.display().to_string(), sent)
    }
}

fn count(sent: &Mutex<Vec<u8>>, request: &str) -> usize {
    String::from_utf8_lossy(&sent.lock().expect("no panic")).matches(request).count()
}

#[test]
#[ignore = "takes long"]
fn five_hundred_files_go_to_one_command_and_come_back_with_few_requests() {
    let place = Workplace::new(500);
    let (recorder, sent) = place.recorder();
    let script = format!(
        "head -c 300000 /dev/urandom > in/007; chmod 700 in/008; touch -d 2009-05-06 in/009; ln -sf ../target in/010
        echo linked > target; echo odd > \"in/$(printf '\\351 *')\"; rm in/500; cp -RLp in copy
        rc-node --data-dir {recorder} map -N 500 --delete --no-backup 'set -- {{}} ; echo $#; gzip -nf \"$@\"' in/*
        gzip -n copy/*; diff -r in copy; cat target; stat -c %a in/008.gz; date -r in/009.gz +%Y"
    );
    assert_eq!(place.run(&script), "500 linked 700 2009");
    // Each blob is released with a request.
    assert!((1..15).contains(&count(&sent, "DELETE /v1/blobs")), "{} blobs", count(&sent, "DELETE /v1/blobs"));
    let script = "rc-node map -k -N 200 'set -- {} ; echo {#} $# {1/} {-1/.} {101/}' in/[0-9]*";
    assert_eq!(place.run(script), "1 200 001.gz 200 101.gz 2 200 201.gz 400 301.gz 3 99 401.gz 499");
}

#[test]
fn long_names_make_groups_smaller() {
    let place = Workplace::new(0);
    let script = "for n in $(seq 400); do : > in/$(printf %0240d $n); done
        rc-node map -N 400 'set -- {} {/}; echo $#' in/*";
    let counts: Vec<usize> = place.run(script).split(' ').map(|count| count.parse().expect("a number")).collect();
    assert!((2..=4).contains(&counts.len()) && counts.iter().sum::<usize>() == 800, "{counts:?}");
}

#[test]
fn flags_are_filled_in_for_each_file_of_a_group() {
    let place = Workplace::new(50);
    let script = "for f in in/*; do echo sub > $f.srt; done
        rc-node map -N 50 --delete --in '{}.srt' --out '{}.both' --out '{2}.only' \\
            'for f in {} ; do cat $f $f.srt > $f.both; rm $f.srt; done; rm {3}.both; touch {2}.only {1}.only' in/???
        cat in/050.both; ls in/*.only; ls in/*.both | wc -l; ls in | grep -c srt || :";
    let said = place.say(script);
    assert_eq!((said.code, &*said.out), (0, "050\nsub\nin/002.only\n49\n0\n"), "{said:?}");
    for notice in ["no result matches --out '{}.both' for 1 of the files", "not fetched: in/001.only"] {
        assert!(said.err.contains(&format!("in/001 and 49 more: {notice}")), "{said:?}");
    }
}

#[test]
fn a_directory_that_goes_along_does_not_hide_the_files_of_a_group() {
    let place = Workplace::new(120);
    // The first command changes a file of the second, after the directory was read.
    let script = "echo 'in/11?' > .gitignore
        rc-node map -j1 -N 60 --in . 'sed -i s/^/x/ {} ; [ {#} = 2 ] || echo more >> in/061' in/*
        cat in/001 in/061 in/115 in/120; ls -A in | wc -l";
    assert_eq!(place.run(script), "x001 x061 xmore x115 x120 120");
}

#[test]
fn a_group_fails_as_a_whole_and_only_the_rest_is_done_again() {
    let place = Workplace::new(7);
    let map = "rc-node map --resume -k -j1 -N 3 'echo {/} ; grep -q bad {} && exit 3; gzip -k {}' in/00? in/none";
    assert_snapshot!(place.say(&format!("echo bad > in/005; {map}")), @"
    exit code 2
    --- stdout
    001 002 003
    004 005 006
    007
    --- stderr
    rc-node: no earlier run of this command in this directory is known
    rc-node: in/none failed: no such file
    rc-node: in/004 and 2 more failed: the command exited with code 3 on attic
    rc-node: 4 files done in [DURATION], 4 failed: in/none, in/004, in/005, in/006
    ");
    assert_eq!(place.run("ls in/*.gz"), "in/001.gz in/002.gz in/003.gz in/007.gz");
    // Each result is that of a file of an earlier group.
    let again = format!("echo good > in/005; echo new > in/002; echo last > in/none; {map}; zcat in/002.gz; {map}");
    assert_eq!(place.run(&again), "002 004 005 006 none new");
    assert_eq!(place.run(&format!("rm in/004.gz; {map}")), "004 005 006");
}

#[test]
fn a_group_that_is_named_by_its_number_is_never_done_in_part() {
    let place = Workplace::new(4);
    let map = "rc-node map --resume -k -N 2 'echo {#}; cat {} > {#}.all'";
    assert_eq!(place.run(&format!("{map} in/*; echo new > in/004; {map} in/*; cat 2.all")), "1 2 2 003 new");
    assert_eq!(place.run(&format!("{map} in/001 in/003 in/002 in/004; cat 1.all 2.all")), "1 2 001 003 002 new");
    assert_snapshot!(place.say(&format!("rm in/003; {map} in/001 in/003")), @"
    exit code 1
    --- stderr
    rc-node: in/001 failed: the command cannot run without in/003
    rc-node: in/003 failed: no such file
    rc-node: 0 files done in [DURATION], 2 failed: in/001, in/003
    ");
    assert_eq!(place.run("cat 1.all"), "001 003");
}

#[test]
fn no_file_of_a_group_is_changed_twice_and_its_output_is_printed_once() {
    let place = Workplace::new(12);
    let map = "rc-node map --resume -N 12 'sed -i s/^/x/ {} ; echo said' in/*";
    assert_eq!(place.say(&format!("{map} > /dev/full")).code, 125);
    assert_eq!(place.run(&format!("{map}; {map}; cat in/001 in/012")), "said x001 x012");
    let map = "rc-node map --resume -N 2 'sed -i s/^/y/ {1} {2}' in/001 in/002";
    assert_eq!(place.say(&format!("{map}; echo other > in/002; {map}")).code, 1);
    assert_eq!(place.run("cat in/001 in/002"), "yx001 other");
}

#[test]
fn with_zero_files_the_command_runs_once_for_each_line() {
    let place = Workplace::new(0);
    let map = "rc-node map --resume -k -N0 'echo {#} > {#}.out; echo run {#} {}'";
    assert_eq!(place.run(&format!("yes | head -2 | {map}; yes | head -3 | {map}; cat 3.out")), "run 1 run 2 run 3 3");
}

#[test]
fn appending_keeps_the_order_of_the_files_with_k() {
    let script = "rc-node map -k '[ {#} != 1 ] || sleep 1; cat {} >> all' in/*; cat all";
    assert_eq!(Workplace::new(4).run(script), "001 002 003 004");
}

#[test]
fn small_files_need_no_request_of_their_own() {
    let place = Workplace::new(100);
    let (recorder, sent) = place.recorder();
    let script = format!(
        "head -c 20000 /dev/urandom > in/001; ln -sf ../target in/002; echo linked > target
        rc-node --data-dir {recorder} map -j 50 'cp {{}} {{}}.copy' in/*; cmp in/001 in/001.copy; cat in/100.copy"
    );
    assert_eq!(place.run(&script), "100");
    assert_eq!((count(&sent, "POST /v1/blobs"), count(&sent, "DELETE /v1/blobs")), (0, 0));
    // The first 50 are ready at once.
    assert!(count(&sent, "POST /v1/tasks") <= 55 && count(&sent, "/result") <= 50);
    assert_eq!(place.run("rc-node map 'sed -i s/^/x/ {}' in/002; cat target in/002"), "linked xlinked");
    assert!(!place.say("rc-node map --out '{}' 'cat {}' in/003").err.contains("no result"));
}

#[test]
fn a_plain_command_needs_no_shell_and_does_the_same() {
    let place = Workplace::new(1);
    let (recorder, sent) = place.recorder();
    place.run("mkdir sub; echo odd > \"sub/-r it's \\$x *\"");
    let map = |line: &str| place.run(&format!("cd sub; rc-node --data-dir {recorder} map -k '{line}' ../in/* ./-r*"));
    let names = "basename -a {} {/} {.}.x a={#} ../in/{/.}";
    assert_eq!(map(names), map(&format!("{names};")));
    assert_eq!(map("grep -h . {}"), "001 odd");
    place.run(r#"echo 'FNR == 1 { sub(".*/files/", "", ENVIRON["PWD"]); print ENVIRON["PWD"] }' > sub/pwd.awk"#);
    assert!(map("awk -f pwd.awk").starts_with("sub "));
    assert_eq!(map("test -f"), "");
    assert_eq!((count(&sent, r#""argv":["#), count(&sent, r#""shell":true"#)), (6, 4));
    let said = place.say("rc-node map nowhere-to-be-found in/001");
    assert!(said.code == 1 && said.err.contains("cannot start `nowhere-to-be-found`"), "{said:?}");
}

#[test]
fn a_name_on_a_slow_pipe_does_not_wait_for_others_and_ctrl_c_leaves_no_task() {
    let trio = Trio::shared();
    let here = tempfile::tempdir().expect("a temporary directory");
    fs::write(here.path().join("quick"), "echo quick").expect("room");
    let slow: Vec<_> = (0..40).map(|number| format!("slow{number}")).collect();
    slow.iter().for_each(|name| fs::write(here.path().join(name), "sleep 600").expect("room"));
    let mut command = trio.nodes[0].command(&["map", "-j", "30", ". ./{}"]);
    command.current_dir(here.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut map = command.spawn().expect("it starts");
    let (mut names, mut line) = (map.stdin.take().expect("a pipe"), String::new());
    names.write_all(b"quick\n").expect("it reads");
    BufReader::new(map.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("it prints");
    assert_eq!(line, "quick\n");

    names.write_all((slow.join("\n") + "\n").as_bytes()).expect("it reads");
    let tasks = |query: &str| {
        trio.nodes[0].get(&format!("/v1/tasks?limit=100{query}")).map(|all| all.as_array().map_or(0, Vec::len))
    };
    until("a task is submitted", PATIENCE, || {
        tasks("").and_then(|all| if all > 1 { Ok(()) } else { Err(String::new()) })
    });
    assert_eq!(finish(shell(&trio.nodes[0], here.path(), &format!("kill -INT {}", map.id())), b"").code, 0);
    assert_eq!(map.wait().expect("a child").code(), Some(130));
    until("all are cancelled", PATIENCE, || match (tasks("")?, tasks("&status=cancelled")?) {
        (all @ ..=31, cancelled) if cancelled + 1 == all => Ok(()),
        counts => Err(format!("{counts:?}")),
    });
}
