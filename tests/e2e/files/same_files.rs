//! A file is its device and inode, whichever hard link or mount point leads to it.

use crate::files::kept_files::NodeWithWorkDir;
use crate::trio::device;
use rc_rig::shell::Workplace;

/// Runs each script in a new directory in which `mount` has made `in` and `out` one folder with the file `a`.
fn with_two_mount_points(mount: &str, scripts: &[(&str, &str)]) {
    let desk = NodeWithWorkDir::new();
    for (number, (script, content)) in scripts.iter().enumerate() {
        let printed = desk.run(&format!(
            "mkdir -p {number}/in {number}/out; cd {number}; echo A > in/a; unshare --mount sh -e <<'END'
            {mount} in out; trap \"umount -l $PWD/out\" EXIT\n{script}\nEND\ncat in/a; ls -A in"
        ));
        assert_eq!(printed, format!("{content} a"), "{mount}: {script}");
    }
}

const MOVES: [(&str, &str); 7] = [
    ("rc-node map --delete --no-backup 'mv {} out/' in/a", "A"),
    ("rc-node map --delete 'mv {} in/' out/a", "A"),
    ("rc-node map --delete 'cp {} out/ && rm {}' in/a", "A"),
    ("rc-node map --delete 'cmp {} out/{/} && rm {}' in/a", "A"),
    ("rc-node map --here --no-backup 'cp {} out/ && rm {}' in/a", "A"),
    ("rc-node exec --here --no-backup -- mv in/a out/", "A"),
    ("rc-node exec --here --no-backup -- mv out/a in/", "A"),
];

#[test]
#[ignore = "needs root"]
fn a_file_that_moves_to_another_mount_point_of_its_folder_stays() {
    rc_rig::needs!(Root);
    with_two_mount_points("mount --bind", &MOVES);
}

#[test]
#[ignore = "needs root and bindfs"]
fn a_file_that_moves_to_a_view_of_its_folder_stays() {
    rc_rig::needs!(Root, Program("bindfs"));
    with_two_mount_points("bindfs", &MOVES);
}

#[test]
#[ignore = "needs root"]
fn a_file_at_two_mount_points_is_edited_as_often_as_in_a_local_loop() {
    rc_rig::needs!(Root);
    let edits = [
        ("rc-node map 'sed -i s/^/x/ {}' in/a out/a", "xxA"),
        ("for dir in in out; do (cd $dir; rc-node map --resume 'sed -i s/^/y/ {}' a); done", "yA"),
    ];
    with_two_mount_points("mount --bind", &edits);
}

#[test]
#[ignore = "takes long"]
fn a_file_with_hard_links_gets_the_lines_that_a_local_shell_adds() {
    let desk = NodeWithWorkDir::new();
    let cases = [
        ("rc-node exec --here -- sh -c 'echo x >> log; echo y >> twin'", "x y"),
        ("rc-node map --here 'echo {} >> log' 1 2", "1 2"),
        ("rc-node map --here 'sh add {}' 1 2", "1 2"),
        ("for run in 1 2; do rc-node map --resume --here 'echo {} >> twin' 1 2; done", "1 2"),
        ("rc-node map --in . 'echo {} >> log' 1 2", "1 2"),
        ("rc-node map 'echo {} >> {}' log twin alias", "alias log twin"),
        ("rc-node map --here 'echo {} >> {}' log twin", "log twin"),
        ("rc-node map -N2 'for name in {}; do echo $name >> $name; done' log twin", "log twin"),
        ("for run in 1 2; do rc-node map --resume 'echo x >> {}' log twin; done", "x x"),
    ];
    for (number, (script, added)) in cases.iter().enumerate() {
        let prepare = "echo 0 > log; ln log twin; ln log alias; touch 1 2; echo 'echo $1 >> log' > add";
        let printed =
            desk.run(&format!("mkdir {number}; cd {number}; {prepare}; {script}; test log -ef twin; sort log"));
        assert_eq!(printed, format!("0 {added}"), "{script}");
    }
}

#[test]
fn additions_to_two_copies_of_a_file_count_twice_and_equal_rewrites_once() {
    let desk = NodeWithWorkDir::new();
    let exec = |flags: &str, line: &str| format!("rc-node exec --in a --in b {flags} -- sh -c '{line}'");
    let appends = "for name in a b; do echo x | tee -a $name; done >/dev/null";
    let cases = [
        (exec("--out '?'", appends), "0 x x"),
        (exec("--out '?'", appends) + "; rc-node result last --out . >&2", "0 x x"),
        (exec("--out '?'", "echo x | tee -a a; echo y | tee -a b") + " >&2", "0 x y"),
        (exec("--out '?'", "seq 0 1 >a; seq 0 1 >b"), "0 1"),
        (exec("--out '?' --idempotency-key k", "seq 0 1 >a; seq 0 1 >b"), "0 1"),
        (exec("--out '?'", "for name in a b; do grep -q x $name || echo x >>$name; done"), "0 x"),
        (exec("--out a --out b", "echo x | tee -a a >&2; cp a b"), "0 x"),
        (exec("--out a --out b", "cat a >>b"), "0 0"),
        (exec("--out a --out b", "sort b >a; sort a >b"), "0"),
        (exec("--out a --out b", "touch a b; gzip -k a"), "0"),
        (exec("--out a --out b", "date +%N | tee a b") + " >out; cmp out a; echo 0 >a", "0"),
        ("rc-node map 'echo x | tee -a {} >&2; cp {} b' a".to_owned(), "0 x"),
    ];
    for (number, (script, printed)) in cases.iter().enumerate() {
        let prepare = format!("mkdir {number}; cd {number}; echo 0 > a; ln a b; set -e");
        assert_eq!(desk.run(&format!("{prepare}; {script}; test a -ef b; cat a")), *printed, "{script}");
    }
}

#[test]
fn a_command_with_a_grant_keeps_its_copies_after_an_append() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,network_access"]);
    node.start();
    let place = Workplace::new(&node);

    let cases = [
        ("echo x >> a; gzip -k a", "zcat a.gz; cat b", "0 x 0 x"),
        ("cat b >> a", "cat b", "0 0"),
        ("for name in a b; do grep -q x $name || echo x >> $name; done", "cat b", "0 x"),
    ];
    for (number, (line, show, expected)) in cases.iter().enumerate() {
        let exec = format!("rc-node exec --allow-network --in a --in b --out '*' -- sh -ec '{line}'");
        let said = place.run(&format!("set -e; mkdir {number}; cd {number}; echo 0 > a; ln a b; {exec}; {show}"));
        assert_eq!((said.code, &*Vec::from_iter(said.out.lines()).join(" ")), (0, *expected), "{line}: {said:?}");
        assert_eq!(said.err.contains("equal additions arrive once"), line.contains("grep"), "{line}: {said:?}");
    }
}

#[test]
fn a_command_with_a_grant_replaces_the_target_of_a_symbolic_link_after_appending_to_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,network_access"]);
    node.start();

    let script = "mkdir logs; echo 1 > logs/a; ln -s logs/a latest; ln -s logs current; set -e
        rc-node map --allow-network -N2 'echo x >> {1}; sed -i s/1/2/ {1}; gzip -k {1}; : {2}' logs/a latest
        rc-node map --allow-network -N2 'echo y >> {1}; sed -i s/2/3/ {1}; : {2}' logs/a current/a
        cat latest; zcat logs/a.gz";
    assert_eq!(Workplace::new(&node).ok(script), "3\nx\ny\n2\nx\n");
}

#[test]
fn a_program_that_refuses_hard_links_gets_copies() {
    let desk = NodeWithWorkDir::new();
    let cases = [
        "rc-node map -N2 'gzip {}' a b",
        "rc-node map -N2 'chmod 600 {}; gzip -k {}; true' a b",
        "rc-node exec --in a --in b --out a --out b --out '*.gz' -- gzip -k a b",
        "rc-node map -N2 'true >> a; true >> b; gzip -k {}' a b",
    ];
    for (number, script) in cases.iter().enumerate() {
        let prepare = format!("mkdir {number}; cd {number}; echo 0 > a; ln a b");
        assert_eq!(desk.run(&format!("{prepare}; {script}; zcat a.gz b.gz")), "0 0", "{script}");
    }
}

#[test]
fn an_input_that_is_only_read_is_a_copy_of_its_own() {
    let desk = NodeWithWorkDir::new();
    let cases = [
        ("rc-node exec --in a --in ./a:orig --out a -- sh -c 'sort orig > a'; cat a", "1 2"),
        ("ln a b; rc-node exec --in a --in b:orig --out a --out orig -- sh -c 'sort orig > a'; cat a", "1 2"),
        ("rc-node exec --in a:one --in ./a:two -- sh -c 'echo x >> one; cat two'", "2 1"),
        ("rc-node exec --in a --in latest --out a.gz -- sh -c 'cmp a latest && gzip a'; zcat a.gz", "2 1"),
        ("rc-node map 'cmp {} latest && gzip -k {}' a; zcat a.gz", "2 1"),
    ];
    for (number, (script, printed)) in cases.iter().enumerate() {
        let prepare = format!("mkdir {number}; cd {number}; seq 2 -1 1 > a; ln -s a latest");
        assert_eq!(desk.run(&format!("{prepare}; {script}")), *printed, "{script}");
    }
}

#[test]
fn watch_does_not_take_its_own_change_of_a_hard_link_for_a_new_file() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir in; echo 0 > in/a; ln in/a in/b");
    let watching = desk.start("watch in --existing --quiet 0s -- 'echo x >> {}'");
    desk.until_said("in/b done", 1);
    for (round, file) in ["in/c", "in/d"].iter().enumerate() {
        desk.run(&format!("echo {round} > {file}"));
        desk.until_said(&format!("{file} done"), 1);
    }
    crate::files::kept_files::stop(watching);
    assert_eq!(desk.run("cat in/a"), "0 x x");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_command_with_several_names_of_a_file_has_one_file() {
        let desk = NodeWithWorkDir::new();
        let prepare = "echo 0 > a; ln a b; ln -s a c; for n in $(seq 40); do ln a n$n; done";
        let look =
            "for name in a b c n1; do test -e $name || continue; test $name -ef n1 && echo same; cat $name; done";
        let each = |change: &str| format!("for name in {{}}; do {change}; done");
        let cases = [
            (each("echo x >> $name"), "a b"),
            (each("echo x >> $name"), "a c"),
            (each("echo x >> $name"), "$(seq -f n%g 40)"),
            (each("wc -l < $name >> count; cat count >> $name"), "a b"),
            (each("seq 2 > $name"), "a b"),
            (each("sed -i s/0/1/ $name"), "a b"),
            (each("sed -i s/0/1/ $name; break"), "a b"),
            (each("sed -i s/0/1/ $name; break"), "a c"),
        ];

        for (number, (line, names)) in cases.iter().enumerate() {
            let run = |client: &str, script: &str| {
                desk.run(&format!("mkdir {number}{client}; cd {number}{client}; {prepare}; {script}; {look}"))
            };
            let typed = line.replace("{}", names);
            let local = run("sh", &typed);
            assert_eq!(run("map", &format!("rc-node map -N40 '{line}' {names}")), local, "{typed}");
            assert_eq!(run("here", &format!("rc-node map --here -N40 '{line}' {names}")), local, "{typed}");

            if let Some((one, other)) = names.split_once(' ').filter(|_| !names.contains('$')) {
                let exec = format!("rc-node exec --in {one} --in {other} --out {one} --out {other} -- sh -c '{typed}'");
                assert_eq!(run("exec", &exec), local, "{typed}");
            }
        }
    }

    #[test]
    #[ignore = "takes long"]
    fn a_command_with_a_key_or_its_directory_changes_a_file_through_several_names_as_a_local_shell_does() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, "attic", &["--allow", "command,network_access"]);
        node.start();
        let place = Workplace::new(&node);

        let lines = [
            "echo x | tee -a a b",
            "for name in a b c; do n=$(wc -l < $name); echo $n >> $name; done",
            "echo 1 >> b; echo 2 >> a; echo 3 >> b",
            "for name in a b; do grep -q x $name || echo x >> $name; done",
            "for name in a b; do test -s $name || echo head >> $name; done",
            "seq 0 1 | tee a b",
            "truncate -s 10 a b",
            "echo x >> a; echo x >> other",
            "echo x >> a; touch a b; echo y >> a; sort -r -o a a",
            "true >> a",
        ];
        let keyed = "rc-node exec --idempotency-key KEY --in a --in b --in c --in other --out '*' -- sh -c 'LINE'";
        let clients = [
            keyed.to_owned(),
            format!("{keyed}; rc-node result last --out ."),
            "rc-node exec --here --allow-network -- sh -c 'LINE'".to_owned(),
            "rc-node exec --here --idempotency-key KEY --allow-network -- sh -c 'LINE'".to_owned(),
        ];

        for (number, line) in lines.iter().enumerate() {
            let content = ["true", "echo 0"][number % 2];
            let run = |name: &str, script: &str| {
                let prepare = format!("mkdir {name}; cd {name}; {content} > a; ln a b; ln a c; cp a other; set -e");
                place.ok(&format!("{prepare}; {{ {script}; }} >&2; test a -ef b -a a -ef c; tail a other; ls -A"))
            };

            let local = run(&format!("{number}-local"), line);
            for (at, client) in clients.iter().enumerate() {
                let name = format!("{number}-{at}");
                let script = client.replace("KEY", &name).replace("LINE", line);
                assert_eq!(run(&name, &script), local, "{script}");
            }
        }
    }

    #[test]
    #[ignore = "needs root, bindfs and Python"]
    fn a_file_that_python_moves_to_another_mount_point_of_its_folder_stays() {
        rc_rig::needs!(Root, Program("bindfs"), Python);
        let package = format!("{}/../node/python", env!("CARGO_MANIFEST_DIR"));
        // Without the program, Python writes the results itself.
        let alone =
            "sent = _command.SentInputs; _command.SentInputs = lambda seen, **_: sent(seen, is_saved_by_program=False)";
        let scripts = [
            "Client().run(['mv', 'in/a', 'out/'], here=True)".to_owned(),
            format!("{alone}; Client().run(['mv', 'in/a', 'out/'], here=True)"),
            format!("{alone}; Client().run(['mv', 'out/a', 'in/'], here=True)"),
            "Executor().submit(shutil.move, 'in/a', 'out/a').result()".to_owned(),
        ];
        let imports = "import shutil; from rc_node import Client, Executor, _command";
        let scripts = scripts.map(|line| format!("PYTHONPATH={package} python3 -Bc \"{imports}; {line}\""));

        for mount in ["mount --bind", "bindfs"] {
            with_two_mount_points(mount, &scripts.each_ref().map(|script| (script.as_str(), "A")));
        }
    }
}
