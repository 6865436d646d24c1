//! Real programs that load files late give the local result, through every client.

use super::{ELSEWHERE, LAPTOP, ON_WORKER, SECOND_WORKER, WORKER, household, prints_soon, typed};
use crate::testbed::host::Host;

const LIST_FILES: &str = "find . -type f ! -path './.git/*' ! -path './.venv/*' | sort | xargs -r cksum";

/// Runs `setup` in a new folder, and then `line` here and on the worker. Both must print and leave the same.
fn compare(laptop: &Host, folder: &str, setup: &str, line: &str) {
    laptop.write("line.sh", line);
    let run = |start: &str| {
        let made = format!("rm -rf {folder}; mkdir {folder}; cd {folder}; cp ../line.sh .\n{setup}");
        laptop.run(&typed(&format!("{made}\n{start} sh -e line.sh; {LIST_FILES}")))
    };
    assert_eq!(run(&format!("rc-node exec --here {ON_WORKER} --")), run(""), "{line}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_system_of_the_worker_does_not_show_through() {
    let lan = household(2);
    lan.hosts[WORKER].run_as_root("echo worker >/usr/share/which; cp /usr/bin/true /usr/bin/only-here");
    lan.hosts[LAPTOP].run_as_root("echo laptop >/usr/share/which; truncate -s 4G /usr/share/large");

    // Listings need no content.
    let before = lan.hosts[WORKER].traffic().received;
    let line = "cat /usr/share/which; command -v only-here; find /usr/share -maxdepth 1 -size +3G";
    compare(&lan.hosts[LAPTOP], "system", "", &format!("set +e; {line}"));
    assert!(lan.hosts[WORKER].traffic().received - before < 8 << 20);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn every_verb_takes_the_software_along() {
    let lan = household(2);
    let laptop = &lan.hosts[LAPTOP];
    laptop.run("mkdir inbox; echo >inbox/watch");
    let payload = r#"{"argv": ["greet", "flow"], "with": ["local"]}"#;
    let task =
        format!(r#"{{"task_type": "command", "payload": {payload}, "requirements": {{"only_devices": ["barn"]}}}}"#);
    laptop.write("flow.json", format!(r#"{{"tasks": {{"greeting": {task}}}}}"#));

    for (line, greeting) in [
        ("rc-node exec FLAGS -- greet exec", "hello exec"),
        ("rc-node submit FLAGS --wait -- greet submit", "hello submit"),
        ("rc-node attach $(rc-node exec -d FLAGS -- greet later)", "hello later"),
        ("rc-node map -k FLAGS greet ::: 1 2", "hello 1\nhello 2"),
        (
            "rc-node map -d FLAGS 'greet detached >{}.out' inbox/watch; rc-node attach last; cat inbox/*.out",
            "hello detached",
        ),
        ("rc-node batch submit FLAGS --array 1-2 --wait -- greet batch; rc-node batch results last", "hello batch"),
        ("rc-node flow run flow.json --wait; rc-node batch results last", "hello flow"),
        (
            "rc-node watch inbox --existing --quiet 0s FLAGS -- greet {} >log &
            for _ in $(seq 300); do grep -q hello log || sleep 0.1; done; kill $!; cat log",
            "hello inbox/watch",
        ),
    ] {
        let printed = laptop.run(&typed(&line.replace("FLAGS", ON_WORKER)));
        assert!(printed.contains(greeting), "{line}\n{printed}");
    }

    let keyed = typed(&format!("rc-node exec -d {ON_WORKER} --idempotency-key once -- greet"));
    assert_eq!(laptop.run(&keyed), laptop.run(&keyed));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn inputs_and_secrets_are_at_their_places_in_the_home_directory() {
    let lan = household(2);
    let laptop = &lan.hosts[LAPTOP];
    laptop.run("mkdir work other; echo input >other/a; echo login | rc-node secret set NETRC; echo private >.netrc");

    for (line, printed) in [
        ("cd work; rc-node exec FLAGS --here --in ../other/a -- sh -c 'greet $(cat ../other/a)'", "hello input"),
        ("rc-node exec FLAGS --in other/a -- sh -c 'cat ~/other/a'", "input"),
        ("rc-node exec FLAGS --data ~/other -- sh -c 'ls -A; cat ~/other/a'", "input"),
        ("rc-node exec FLAGS --data ~/other/a:b -- sh -c 'cat b ~/other/a'", "input\ninput"),
        ("USER=ada rc-node exec FLAGS -- sh -c 'id -un; id -u root'", "ada\n0"),
        (r#"bash -c 'hail() { greet "$@"; }; export -f hail; rc-node exec FLAGS -- hail "a  b"'"#, "hello a  b"),
        (r#"bash -c 'hail() { greet "$@"; }; export -f hail; rc-node map FLAGS "hail {} | cat" ::: a'"#, "hello a"),
        ("rc-node exec FLAGS --secret NETRC:.netrc -- sh -c 'wc -c <~/.netrc'", "5"),
    ] {
        assert_eq!(laptop.run(&typed(&line.replace("FLAGS", ON_WORKER))), printed, "{line}");
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn files_that_a_command_writes_elsewhere_are_fetched_or_named() {
    let lan = household(2);
    let laptop = &lan.hosts[LAPTOP];
    let exec = |rest: &str| laptop.say(&typed(&format!("mkdir -p work; cd work; rc-node exec {ON_WORKER} {rest}")));

    exec("--out report --out table -- sh -c 'echo 1 >~/report; echo 2 >/tmp/table'");
    assert_eq!(laptop.run("cat work/report work/table"), "1\n2");

    let said = exec("--here -- sh -c 'echo 1 >~/notes; echo 2 >/usr/local/bin/tool; echo echo >>~/bin/greet'");
    assert!(said.err.contains("~/notes") && said.err.contains("/usr/local/bin/tool"), "{said:?}");
    assert_eq!(laptop.run("bin/greet; ls notes /usr/local/bin/tool 2>/dev/null || true"), "hello");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_file_travels_once_and_a_second_worker_takes_it_from_the_first() {
    let lan = household(3);
    let laptop = &lan.hosts[LAPTOP];
    let sum = laptop.run("head -c 8000000 /dev/urandom >bin/model; cksum <bin/model");
    let sent_for = |flags: &str| {
        let before = laptop.traffic().sent;
        assert_eq!(laptop.run(&typed(&format!("rc-node exec {flags} -- sh -c 'cksum <~/bin/model'"))), sum);
        laptop.traffic().sent - before
    };

    assert!(sent_for(ON_WORKER) > 8_000_000);
    assert!(sent_for(ON_WORKER) < 200_000);
    let before = lan.hosts[SECOND_WORKER].traffic().received;
    assert!(sent_for(&format!("{ELSEWHERE} --exclude-device barn")) < 400_000);
    assert!(lan.hosts[SECOND_WORKER].traffic().received - before > 8_000_000);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_agent_of_another_device_submits_commands_with_the_view() {
    let lan = household(2);
    lan.hosts[WORKER].run("mkdir share; echo >share/a; rc-node allow read_files,write_files --path ~/share");

    let map = format!("rc-node map {ON_WORKER} 'greet agent >{{}}.out' barn:/home/user/share/a");
    prints_soon(&lan.hosts[LAPTOP], &typed(&format!("{map}; echo mapped")), "mapped");
    assert_eq!(lan.hosts[WORKER].run("cat share/a.out"), "hello agent");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, and common programs"]
    fn a_worker_without_the_programs_gives_the_result_of_the_shell() {
        rc_rig::needs!(Python, Program("gcc"), Program("git"), Program("convert"), Program("ffmpeg"));
        let lan = household(2);
        let laptop = &lan.hosts[LAPTOP];

        let source = r#"printf '#include <stdio.h>\nint main(void) { puts(VERSION); }\n' >a.c
        printf 'a: a.c\n\t@cc -DVERSION=\\"$(shell git describe --tags)\\" -o a a.c\n' >Makefile
        git init -q; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a; git tag v1.2"#;
        compare(laptop, "build", source, "make; ./a");
        compare(laptop, "modules", "", "perl -MJSON::PP -MDigest::MD5=md5_hex -e 'print encode_json([md5_hex(1)])'");
        compare(laptop, "fonts", "", "convert -size 99x30 -font DejaVu-Sans label:Hello ppm:a.ppm");
        compare(laptop, "film", "", "ffmpeg -v error -f lavfi -i testsrc=d=1:s=64x48 -bitexact a.avi");

        // The folder travels without its virtual environment.
        let environment = "/usr/bin/python3 -m venv --without-pip .venv; . .venv/bin/activate
        echo 'import decimal; HALF = decimal.Decimal(1) / 2' >$(echo .venv/lib/*/site-packages)/half.py";
        compare(laptop, "science", environment, "python -Bc 'import half, sys; print(half.HALF, sys.prefix)'");
        compare(laptop, "missing", "", "nowhere | cat; echo $?");
        compare(laptop, "linked", "mkdir -p ../shared; ln -s ../shared", "greet | tee shared/greeting");
        compare(laptop, "shell", "export COLOUR='dark red' LC_ALL=C", "greet $COLOUR ~ $PWD $PATH $LC_ALL $LANG");
    }
}
