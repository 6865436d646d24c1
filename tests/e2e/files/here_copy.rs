//! The copy of `--here` has no surprising holes, whatever the user's disk and platform are.

use crate::files::here::{in_folder, says};
use rc_rig::shell::Workplace;

#[test]
fn a_command_of_map_sees_the_other_inputs_unless_they_are_large() {
    in_folder(|place| {
        let map = "rc-node map --here --resume -k 'echo {}: *.txt' *.txt";
        assert_eq!(place.ok(&format!("touch a.txt b.txt; {map}")), "a.txt: a.txt b.txt\nb.txt: a.txt b.txt\n");
        let listed = says(place, &format!("truncate -s 17M c.txt; echo new > b.txt; {map}"), &["only its own inputs"]);
        assert_eq!(listed, "b.txt: a.txt b.txt\nc.txt: a.txt b.txt c.txt\n");
    });
}

#[test]
fn a_list_of_files_may_begin_with_a_missing_one() {
    in_folder(|place| {
        let line = "echo b > b.txt; touch test; printf 'a.txt\\nb.txt\\n' | rc-node map -k 'cat {} || echo none'";
        assert_eq!(says(place, line, &["a.txt is no file here"]), "none\nb\n");
        assert_eq!(place.ok("printf 'dev\\ntest\\nlive\\n' | rc-node map -k 'echo {}' | xargs"), "dev test live\n");
    });
}

#[test]
#[ignore = "needs Python"]
fn a_link_stays_a_link_and_its_target_can_be_used() {
    rc_rig::needs!(Python);
    for level in 0..=2 {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = crate::trio::device(&dir, "attic", &["--allow", "command"]);
        node.prefix = rc_rig::sandbox_level::at_level(level);
        node.start();
        let place = rc_rig::shell::Workplace::new(&node);
        place.ok("mkdir ../shared; echo d > ../shared/a; echo f > ../file; echo i > own
            ln -s ../shared dir; ln -s ${PWD%/*}/file far; ln -s $PWD/own near; ln -s own plain
            echo 'find dir far near plain -type l; cat dir/a far near plain' > job");
        if node.sandbox_level() == 2 {
            place.ok("echo readlink dir far near plain >> job");
        }
        for line in ["exec --here -- sh job", "map --here 'sh job' plain", "map --here 'sh job' far"] {
            assert_eq!(place.ok(&format!("rc-node {line}")), place.ok("sh job"), "{line}");
        }
        place.fails("rc-node undo", "nothing to undo");

        place.ok("rc-node exec --here -- sh -c 'echo new | tee -a dir/a far near; cp -a dir copy'");
        assert_eq!(place.ok("(cat ../shared/a ../file own; readlink copy) | xargs"), "d new f new i new ../shared\n");
        assert_eq!(
            place.ok("rc-node exec --here -- rm dir far; test ! -L dir; cat ../shared/a ../file | xargs"),
            "d new f new\n"
        );
        place.ok("rc-node exec --here -- sh -c 'rm copy; mkdir copy; touch copy/b'; ln -s ../shared dir");
        assert_eq!(place.ok("echo copy/* dir/*"), "copy/b dir/a\n");
        place.fails("rc-node exec --here -- sh -c 'touch dir/new; rm dir'", "the changes behind the link dir");
    }
}

#[test]
#[ignore = "needs Python"]
fn a_file_is_renamed_into_and_out_of_a_linked_directory() {
    rc_rig::needs!(Python);
    in_folder(|place| {
        place.ok("mkdir -p ../near/done ../../far; ln -s ../near/done near; ln -s $(realpath ../../far) far
            echo 'import os, sys; os.rename(*sys.argv[1:]); print(os.getcwd(), sorted(os.listdir()))' > move.py");
        for verb in ["exec --here -- sh -c 'CMD'", "map --here -N0 'CMD' 1"] {
            let command = "echo 1 | tee a b near/c; for names in \"a near/a\" \"b far/b\" \"near/c c\"; do python3 move.py $names; done";
            let take_results = "cat ../near/done/a ../../far/b c; rm near/a far/b c";
            let there = place.ok(&format!("rc-node {}; {take_results}", verb.replace("CMD", command)));
            if place.node.sandbox_level() == 2 {
                assert_eq!(there, place.ok(&format!("{command}; {take_results}")), "{verb}");
            }
        }
        place.fails("rc-node exec --here -- touch ../lost", "lost");
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_folder_in_tmp_or_beside_a_grant_shares_a_mount_with_its_linked_directories() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let home = tempfile::tempdir_in("/var/tmp").expect("a temporary directory");
    for parent in ["/tmp".as_ref(), home.path()] {
        let dirs: [_; 3] = std::array::from_fn(|_| tempfile::tempdir_in(parent).expect("a temporary directory"));
        let [folder, linked, granted] = dirs.each_ref().map(|dir| dir.path().to_str().expect("text"));
        let mut node =
            crate::trio::device(&dir, "attic", &["--allow", "command,read_files", "--allowed-path", granted]);
        node.start();
        rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
        let place = rc_rig::shell::Workplace::new(&node);
        place.ok(&format!("chmod 755 {}; chmod 777 {granted}; echo 1 >{granted}/a", home.path().display()));
        place.ok(&format!("ln -s {linked} {folder}/done"));

        // Like `rename`, `link` fails between two mounts. The later runs may find the sandbox of the first.
        for name in ["b", "c", "d"] {
            let script = format!(
                "cat {granted}/a >/tmp/copy; cp /tmp/copy a; ln a done/{name}; rm a; pwd -P; ! touch {granted}/b"
            );
            let line = format!("cd {folder}; rc-node exec --here --allowed-path {granted} -- sh -ec '{script}'");
            assert_eq!(place.ok(&format!("{line}; cat {linked}/{name}")), format!("{folder}\n1\n"));
        }
        let said = place.run(&format!("cd {folder}; rc-node map --here 'echo {{}} >/tmp/forgotten' ::: 1"));
        assert!(said.err.contains("forgotten"), "{said:?}");
    }
}

#[test]
#[ignore = "takes long"]
fn finished_files_can_be_had_after_a_signal_or_a_timeout() {
    in_folder(|place| {
        let command = "-- sh -c 'echo 1 > epoch; echo saved; sleep 300'";
        let fetch = "timeout 60 sh -c 'until rc-node workdir cat last epoch; do sleep 0.2; done'";
        let signalled = format!(
            "rc-node exec --here {command} > ../said & until test -s ../said; do sleep 0.1; done; kill $!; wait"
        );
        for script in [signalled, format!("! rc-node exec --here --timeout 5s {command} >&2")] {
            assert_eq!(says(place, &format!("{script}; {fetch}"), &["rc-node workdir"]), "1\n");
        }
    });
}

#[test]
fn the_habits_of_windows_are_named() {
    in_folder(|place| {
        place.ok(r"printf '#!/usr/bin/env sh\r\necho\r\n' > a.sh; chmod +x a.sh; touch b");
        for (command, words) in [("sh a.sh", "CRLF"), ("./a.sh", "CRLF"), (r"cat '.\b'", "write ./b")] {
            place.fails(&format!("rc-node exec --here -- {command}"), words);
        }
    });
}

#[test]
fn a_notice_does_not_hide_why_a_program_cannot_start() {
    in_folder(|place| {
        place.ok(r"printf '#!/bin/sh\r\necho\r\n' > a.sh; chmod +x a.sh");
        for words in ["CRLF", "cannot start `./a.sh`"] {
            place.fails("rc-node exec --here -- ./a.sh", words);
        }
    });
}

#[test]
#[ignore = "needs root, mkfs.exfat, mount.exfat-fuse, FUSE and loop devices"]
fn names_are_compared_as_the_disk_does() {
    rc_rig::needs!(
        Root,
        Program("mkfs.exfat"),
        Program("mount.exfat-fuse"),
        Found("FUSE and loop devices", std::path::Path::new("/dev/fuse").exists())
    );
    in_folder(|place| {
        // For a second, FUSE remembers each spelling as a file of its own.
        let script = "truncate -s 16M img; mkfs.exfat img >&2; mkdir disk; mount -t exfat-fuse -o loop img disk >&2
            trap 'cd ..; umount -l disk' EXIT; cd disk
            mkdir Docs; echo 1 | tee Rows Docs/a A.MOV a\u{308} >&2; printf '*.mov\\n\u{e4}\\n' > .rcignore
            run() { rc-node exec --here -- sh -c \"$1\" && sleep 2; }
            run ls; run 'echo 2 >> rows'; run 'echo 3 | tee -a rows >&2' || cat Rows
            run 'mv Docs docs'; echo ?ocs/*; rc-node undo >&2; sleep 2; echo ?ocs/*
            rc-node map --here -N0 'touch a:b; sleep 0.1; touch z' 1 || ls z";
        std::fs::write(place.here.join("script"), script).expect("room");
        assert_eq!(
            says(place, "unshare --mount sh -e script | xargs", &["another spelling"]),
            "Docs Rows 1 2 docs/a Docs/a z\n"
        );
    });
}

#[test]
#[ignore = "needs Python, user namespaces and mksh"]
fn machine_code_prefers_its_platform_and_is_replaced_only_on_request() {
    let trio = crate::installation::devices::trio_with_phone(&["--allow", "command"], |_| ());
    let place = Workplace::new(&trio.nodes[0]);
    // The result is marked for RISC-V.
    place.ok(r#"cp /bin/true app; printf '\363' > machine; echo 'cp app new; dd if=machine of=new bs=1 seek=18 conv=notrunc; cp new app' > job"#);

    let others = trio.nodes.iter().filter(|node| node.name != "cellar");
    let others: String = others.map(|node| format!(" --exclude-device {}", node.name)).collect();
    says(
        &place,
        &format!("rc-node exec --here{others} -- sh job; ./app; test -s new"),
        &["app stays", "cellar (android", "undo"],
    );
    assert!(!place.ok("rc-node exec --here -- true; rc-node result last -o json").contains("cellar"));
    says(&place, "rc-node exec --here --only-device cellar -- sh job; cmp app new; rc-node undo; ./app", &["android"]);
}
