//! No file is lost and none is missing without a word, in the situations that the differential test cannot make: edits
//! while a command runs, results that collide, runs that continue earlier ones, and the verbs that fetch files later.

use crate::map::{shell, sorted};
use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use std::fs::{self, File};
use std::process::{Child, Stdio};
use tempfile::TempDir;

/// A node, and a directory to work in.
pub struct NodeWithWorkDir {
    node: Device,
    here: TempDir,
    data: TempDir,
}

impl NodeWithWorkDir {
    pub fn new() -> Self {
        let [here, data] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        let mut node = device(&data, "attic", &["--allow", "command", "--max-concurrent-tasks", "4"]);
        node.start();
        Self { node, here, data }
    }

    pub fn say(&self, script: &str) -> CliOutput {
        finish(shell(&self.node, self.here.path(), script), b"")
    }

    /// Runs a script that must succeed, and returns its output on one line.
    pub fn run(&self, script: &str) -> String {
        let said = self.say(script);
        assert_eq!(said.code, 0, "{script}: {said:?}");
        said.out.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Starts `rc-node` with these arguments; [`Self::log`] has its messages.
    pub fn start(&self, args: &str) -> Child {
        let log = File::create(self.data.path().join("said")).expect("room");
        let mut command = shell(&self.node, self.here.path(), &format!("exec rc-node {args}"));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().expect("it starts")
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.data.path().join("said")).expect("text")
    }

    pub fn until_said(&self, words: &str, times: usize) {
        until(words, PATIENCE, || {
            Some(self.log()).filter(|log| log.matches(words).count() >= times).ok_or_else(|| self.log())
        });
    }

    /// Runs `script` after `rc-node ARGS` has sent its files, and before its command starts.
    fn meanwhile(&self, args: &str, script: &str) -> (i32, String) {
        self.run("rc-node policy pause");
        let before = self.run("rc-node ps -o id");
        let mut child = self.start(args);
        until("it is submitted", PATIENCE, || {
            (self.run("rc-node ps -o id") != before).then_some(()).ok_or_else(|| self.log())
        });
        self.run(&format!("{script}; rc-node policy resume"));
        (child.wait().expect("a child").code().expect("a code"), self.log())
    }
}

pub fn stop(mut child: Child) {
    child.kill().expect("it can be killed");
    child.wait().expect("a child");
}

#[test]
#[ignore = "takes long"]
fn an_edit_that_is_saved_while_the_command_runs_stays() {
    let desk = NodeWithWorkDir::new();
    let mut notices = String::new();
    for (args, code) in [
        ("map 'sed -i s/f/F/ {}' a", 1),
        ("map --delete 'mv {} b' a", 0),
        ("map 'wc {} > b' a", 0),
        ("exec --in a --out '*' -- sed -i s/f/F/ a", 125),
        ("exec --in a --out '*' -- cp a b", 0),
        ("batch submit --array 1 --in a --out '*' --wait -- sh -c 'sed -i s/f/F/ a'", 1),
        ("batch submit --array 1 --in a --out '*' --wait -- sh -c 'cp a b'", 0),
    ] {
        desk.run("rm -rf a b .rc-node-backup; echo first > a");
        let (ended, said) = desk.meanwhile(args, "echo saved >> a");
        assert_eq!((ended, &*desk.run("cat a")), (code, "first saved"), "{args}: {said}");
        if code != 0 {
            notices +=
                &CliOutput { code, out: String::new(), err: said }.lines_with("changed here|^error").titled(args);
            assert_eq!(desk.run("cat .rc-node-backup/a.*"), "First", "{args}");
        }
    }
    assert_snapshot!("edited_meanwhile", notices);
}

#[test]
fn commands_that_change_one_file_all_leave_their_mark() {
    let desk = NodeWithWorkDir::new();
    desk.run("for n in $(seq 12); do echo $n > f$n; done; echo old > old; tar cf all.tar old");
    let said = desk.say("rc-node map 'tar rf all.tar {}; cat {} >> all.txt' f? f??");
    assert_snapshot!(said.lines_with("change all.tar|files done"), @"
    exit code 0
    --- stderr
    rc-node: several commands change all.tar, so they run one after the other
    rc-node: 12 files done in [DURATION]
    ");
    assert_eq!(desk.run("tar tf all.tar"), desk.run("echo old f? f??"));
    assert_eq!(desk.run("sort -n all.txt"), desk.run("seq 12"));
}

#[test]
fn a_colliding_result_is_kept_also_if_it_equals_the_file_that_went_along() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir p q; for n in $(seq 20); do echo p$n > p/$n; echo q$n > q/$n; cp p/$n out-$n; done");
    // In some of the pairs, `q` is written between the fetch and the write of `p`.
    let said = desk.say("rc-node map -j8 'cp {} out-{/}' $(for n in $(seq 20); do echo q/$n p/$n; done)");
    assert_eq!(said.code, 20, "{said:?}");
    assert_eq!(desk.run("sort -u out-* .rc-node-backup/*"), desk.run("sort p/* q/*"), "{said:?}");
}

#[test]
#[ignore = "takes long"]
fn resume_does_what_is_left_or_out_of_date_and_nothing_twice() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir p q; echo p > p/i; echo q > q/i; echo 1 > a; echo 2 > b; echo 'echo old' > tool.sh");
    let mut collisions = String::new();
    for run in ["first run", "second run"] {
        let said = desk.say("rc-node map --resume -j1 'cp {} out-{/}' p/i q/i");
        collisions += &said.titled(run);
        assert_eq!(desk.run("cat out-i .rc-node-backup/*"), "p q");
    }
    assert_snapshot!("resume_after_a_collision", collisions);

    let map = "rc-node map --resume --env Q --in tool.sh 'echo $(sh tool.sh) $Q > {}.out' a ./b";
    let mut reasons = String::new();
    for (change, result) in [
        ("Q=1", "old 1 old 1"),
        ("Q=1; touch tool.sh; echo mine > a.out", "mine old 1"),
        ("Q=1; rm b.out", "mine old 1"),
        ("Q=2", "old 2 old 2"),
        ("Q=2; echo 'echo new' > tool.sh", "new 2 new 2"),
    ] {
        let said = desk.say(&format!("{change}; export Q; {map}"));
        reasons += &sorted(&said).titled(change);
        assert_eq!(desk.run("cat a.out b.out"), result, "{change}");
    }
    assert_snapshot!("resume_after_changes", reasons);

    // The file is changed, but its output is not printed.
    let edit = "--env Q 'sed -i s/^/x/ {}; echo {}'";
    assert_eq!(desk.say(&format!("Q=1 rc-node map {edit} a > /dev/full")).code, 125);
    assert_eq!(desk.run(&format!("Q=1 rc-node map -k --resume {edit} ./a b; cat a b")), "a b x1 x2");
    assert_eq!(desk.run(&format!("touch a; Q=1 rc-node map --resume {edit} a; cat a")), "x1");
    let said = desk.say(&format!("Q=2 rc-node map --resume {edit} a b || cat a b"));
    assert_snapshot!(sorted(&said), @"
    exit code 0
    --- stdout
    x1
    x2
    --- stderr
    rc-node: a failed: an earlier run has changed it in place, and the value of Q has changed; to run the command on it once more, leave out --resume
    rc-node: b failed: an earlier run has changed it in place, and the value of Q has changed; to run the command on it once more, leave out --resume
    rc-node: 0 files done in [DURATION], 2 failed: a, b
    ");

    let map = "rc-node map --resume $more 'cat {} extra >> all || true; mkdir -p {}.d; rm {}' b";
    let changes = [":", ": > all", "rmdir b.d", "touch extra", "more=--delete"];
    let notices =
        changes.map(|change| desk.say(&format!("{change}; {map} || true")).lines_with("^rc-node: ").titled(change));
    assert_snapshot!("resume_with_appended_and_removed_files", notices.concat());
    assert_eq!(desk.run("test ! -e b && cat all"), "x2 x2 x2");
    assert_eq!(desk.run("for n in 1 2; do rc-node map --resume --delete 'mv {} p' a; done; ls p"), "a i");
}

#[test]
fn watch_knows_its_directory_and_keeps_the_newest_result() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir in other out; ln -s in link; echo true > in/old; echo true > other/older");
    let watch = |dir: &str| {
        let child =
            desk.start(&format!("watch {dir} --quiet 0s -- 'sh {{}}; cp {{}} out/latest; cp {{}} $(echo out)/last'"));
        desk.until_said("waiting for new files", 1);
        child
    };
    let mut greetings = Vec::new();
    for dir in ["in", "./in/", "link", "other"] {
        stop(watch(dir));
        greetings.push(format!("=== {dir}\n{}", desk.log()));
    }
    assert_snapshot!(greetings.concat(), @"
    === in
    rc-node: skipping 1 of the files: they were there at the first start; --existing includes them
    rc-node: waiting for new files in in; Ctrl-C ends this
    === ./in/
    rc-node: skipping 1 of the files: they were there at the first start; --existing includes them
    rc-node: waiting for new files in ./in/; Ctrl-C ends this
    === link
    rc-node: skipping 1 of the files: they were there at the first start; --existing includes them
    rc-node: waiting for new files in link; Ctrl-C ends this
    === other
    rc-node: skipping 1 of the files: they were there at the first start; --existing includes them
    rc-node: waiting for new files in other; Ctrl-C ends this
    ");
    let watching = watch("link --existing");
    desk.until_said("link/old done", 1);
    desk.run("echo 'sleep 2' > .new; mv .new in/slow");
    desk.until_said("slow submitted", 1);
    desk.run("echo ': quick' > .new; mv .new in/quick");
    desk.until_said(" done", 3);
    assert_eq!(desk.run("cat out/latest out/last"), ": quick : quick");
    assert_snapshot!(desk.say("rc-node watch in -- 'sh {}; cp {} out/latest; cp {} $(echo out)/last'"), @"
    exit code 2
    --- stderr
    error: this command watches this directory already
      why: both would write the results of each file
    ");
    stop(watching);
    stop(watch("in --existing"));
    assert_snapshot!(desk.log(), @"
    rc-node: skipping 3 of the files: they were done before; --existing does not repeat them
    rc-node: waiting for new files in in; Ctrl-C ends this
    ");
}

#[test]
fn all_verbs_write_files_as_the_shell_does() {
    let desk = NodeWithWorkDir::new();
    let make = "echo new | tee link hard pipe private key; chmod 600 key; touch -d 2009-05-06 key; mkdir empty";
    for fetch in [
        format!("rc-node exec --out . -- sh -c '{make}'"),
        format!("rc-node submit command -p 'command={make}' --out . --wait; rc-node result last --out ."),
        format!("rc-node batch submit --array 1 --out . --wait -- sh -c '{make}'"),
        format!("touch .f; rc-node map '{make}; : {{}}' .f"),
    ] {
        desk.run("rm -rf * .rc-node-backup; echo old | tee target hard private; chmod 600 private");
        desk.run("ln -s target link; ln hard other; mkfifo pipe");
        desk.run(&format!("timeout 100 cat pipe > read & {fetch}; wait"));
        let found = desk.run("cat target other read; stat -c %a private key; date -r key +%Y; ls -dF link empty");
        assert_eq!(found, "new new new 600 600 2009 empty/ link@", "{fetch}");
    }
    desk.run("b=$(echo blob | rc-node blob put -); for f in link hard private; do rc-node blob get $b -f $f; done");
    assert_eq!(desk.run("cat target other private; stat -c %a private"), "blob blob blob 600");
    assert_eq!(desk.run("echo first; rc-node blob get $(echo blob | rc-node blob put -) -f /dev/stdout"), "first blob");

    let said = desk.say("rm -rf .rc-node-backup; rc-node exec --no-backup --out other -- sh -c 'echo 1 > other'");
    assert_eq!((said.err.as_str(), &*desk.run("cat other; ls -A | grep -c backup || true")), ("", "1 0"));
}

#[test]
#[ignore = "takes long"]
fn nothing_is_missing_without_a_word() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir enc; echo 1 > a.wav; echo 2 > a.srt");
    // Only the pattern without a match is named.
    assert_snapshot!(desk.say("rc-node exec --out x --out '*.png' -- touch x"), @"
    exit code 0
    --- stderr
    rc-node: no file of the command matches --out '*.png'
    ");
    assert_snapshot!(desk.say("rc-node map --out x --out '*.png' 'touch x; : {}' a.wav"), @"
    exit code 0
    --- stderr
    rc-node: a.wav: no result matches --out '*.png'
    rc-node: 1 file done in [DURATION]
    ");
    assert_eq!(desk.run("rc-node map --in '{.}.srt' --out '{.}.mp3' 'cat {} a.sr? > {.}.mp3' a.wav; cat a.mp3"), "1 2");
    desk.run("echo a.wav | rc-node batch submit --each-line --in {} --out enc --wait -- cp {} enc/{1/.}.ogg");
    desk.run("rc-node exec --in a.wav --out enc/ -- cp a.wav enc");
    assert_eq!(desk.run("ls enc"), "a.ogg a.wav");
    assert_eq!(desk.say("rc-node batch submit --array 1 --out x -- echo {%}").code, 2);
    assert_eq!(desk.run("rc-node exec --out late -- sh -c '(sleep 0.2; echo 1 > late) &> log'; cat late"), "1");
    assert_eq!(desk.run("rc-node map '(sleep 0.2; cp {} late) &' a.srt; cat late"), "2");

    let test = "'echo red > {.}.xml; exit 1' a.wav";
    let said = desk.say(&format!("rc-node map {test}"));
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    rc-node: a.wav: not fetched: a.xml (`rc-node workdir get [ID]` fetches it)
    rc-node: a.wav failed: the command exited with code 1 on attic
    rc-node: 0 files done in [DURATION], 1 failed: a.wav
    ");
    assert_eq!(desk.run(&format!("test ! -e a.xml; ! rc-node map --out '*.xml' {test}; cat a.xml")), "red");

    assert_eq!(desk.run("rc-node map 'cp {} /dev/stdout; cp {} $PWD/enc/copy' a.srt; cat enc/copy"), "2 2");
    assert_eq!(desk.run("rc-node exec --in a.srt:a.wav --out '*.wav' -- true; cat a.wav"), "1");
    assert_snapshot!(desk.say("mkdir enc/d; ln -s enc/d l; rc-node map 'cp {} l/../z' a.srt").lines_with("^rc-node: "), @"
    exit code 1
    --- stderr
    rc-node: l/../z leads to another place on the device than here; use a plain relative path
    rc-node: a.srt failed: the command exited with code 1 on attic
    rc-node: 0 files done in [DURATION], 1 failed: a.srt
    ");
    // Here the command would have found the other file.
    desk.run("rc-node map --delete 'f={}; [ -e ${f%.*}.wav ] || rm {}' a.srt");
    assert_eq!(desk.run("rc-node undo >&2; cat a.srt"), "2");
    desk.run("echo old > log; echo '[ ! -f log ] || mv log log.1' > rotate.sh");
    assert_eq!(desk.run("rc-node map 'sh rotate.sh; cat {} > log' a.wav; cat log; rc-node undo >&2; cat log"), "1 old");
    // The file has gone to a place from which nothing comes back.
    desk.run("rc-node map --delete 'mv {} ~/.trash' a.wav");
    assert_eq!(desk.run("test ! -e a.wav; rc-node undo >&2; cat a.wav"), "1");
}

#[test]
fn a_step_of_a_flow_gets_all_files_of_another_with_modes_and_dates() {
    let desk = NodeWithWorkDir::new();
    let make =
        "mkdir -p d/empty; for n in $(seq 60); do echo $n > f$n; done; chmod 600 f1 f9; touch -d 2009-05-06 f1 f9";
    let count = "echo $(cat f* | wc -l) $(stat -c %a f1 f9) $(date -r f1 +%Y) $(date -r f9 +%Y) d/* > count";
    let flow = serde_json::json!({"tasks": {
        "make": {"task_type": "command", "payload": {"command": make, "out": ["f*", "d/"]}},
        "count": {"task_type": "command", "payload": {"command": count, "in": "{{tasks.make.result.files}}", "out": ["count"]}},
    }});
    fs::write(desk.here.path().join("flow.json"), flow.to_string()).expect("room");
    desk.run("rc-node flow run flow.json --wait; rc-node batch files last");
    assert_eq!(desk.run("cat count"), "60 600 600 2009 2009 d/empty");
}

#[test]
fn a_key_stands_for_the_same_task_whatever_the_dates_of_its_files() {
    let desk = NodeWithWorkDir::new();
    let submit = "rc-node submit command -p command=true --in a --out b --idempotency-key k";
    let ids = desk.run(&format!("echo 1 > a; {submit}; touch -d 2009-05-06 a; {submit}"));
    assert!(matches!(ids.split_once(' '), Some((first, second)) if first == second), "{ids}");
}
