//! Programs that travel as files are private, with `--with local:` and without.

use super::meet;
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use tempfile::TempDir;

const FLAGS: [&str; 2] = ["--allow", "command,serve,software"];
/// `tool NAME` makes a script with a token, which it does not print.
const SHELL: &str = r#"bin=$(cd ..; pwd)/bin; mkdir -p $bin; PATH=$bin:$PATH
tool() { printf '#!/bin/sh\nTOKEN=planted-%s\necho ran\n' $1 >$bin/$1; chmod +x $bin/$1; }
"#;

/// A full member, a `submit-only` guest and a `worker-only` device, which all allow software.
fn household() -> (TempDir, [Device; 3]) {
    super::household_of(&FLAGS, &FLAGS)
}

#[test]
#[ignore = "takes long"]
fn a_guest_gets_no_program_of_a_member() {
    let (_dir, mut all) = household();
    Workplace::new(&all[0]).ok(&format!(
        "{SHELL} for name in added asked mapped stored served; do tool $name; done
        rc-node exec -- sh -c 'added; true'; rc-node exec --with local:asked -- asked
        rc-node map 'mapped {{}}; sleep 1' ::: $(seq 8); rc-node schedule add s @yearly -- stored
        rc-node serve add s -- sh -c 'served; sleep 999'"
    ));

    for _ in ["before a restart", "after it"] {
        let member = Workplace::new(&all[0]);
        let programs =
            member.ok(&format!("{SHELL} rc-node software ls -o json | grep -o 'program:[a-z:0-9]*' | sort -u"));
        assert_eq!(programs.lines().count(), 5, "{programs}");
        let blobs =
            member.ok(&format!("find '{}' | grep -oE '[0-9a-f]{{64}}' | sort -u | xargs", all[0].dir.display()));

        for guest in &all[1..] {
            let fetch = format!("for blob in {}; do rc-node blob get $blob -f $blob || true; done", blobs.trim());
            let search = format!("grep -rl -D skip planted- . '{}' || true", guest.dir.display());
            assert_eq!(Workplace::new(guest).ok(&format!("{fetch} >/dev/null; {search}")), "", "{}", guest.name);
        }

        let asked = programs.lines().find(|entry| entry.starts_with("program:asked")).expect("it is listed");
        let read = format!("rc-node exec --only-device attic --with {asked} -- sh -c 'cat $(command -v asked)'");
        Workplace::new(&all[1]).fails(&read, "a private file of another device");

        all[0].kill();
        all[0].start();
        meet(&all);
    }
}

#[test]
#[ignore = "takes long"]
fn a_program_reaches_a_named_device_and_a_guest_uses_its_own() {
    let (_dir, [attic, guest, _lent]) = household();
    // The guest's program `same` equals the member's.
    for (node, name) in [(&attic, "same"), (&guest, "same"), (&guest, "own")] {
        for device in ["attic", "lent"] {
            let exec = format!("rc-node exec --only-device {device} --with local:{name} -- {name}");
            assert_eq!(Workplace::new(node).ok(&format!("{SHELL} tool {name}; {exec}")), "ran\n");
        }
    }
}

#[test]
#[ignore = "needs Python"]
fn an_editable_project_that_a_program_brings_makes_its_command_private() {
    rc_rig::needs!(Python);
    let (_dir, [attic, ..]) = household();
    let place = Workplace::new(&attic);
    place.ok(r#"/usr/bin/python3 -m venv --without-pip ../v; mkdir app; touch app/mine.py
        printf '[project]\nname = "mine"\nversion = "1"\n' >app/pyproject.toml
        site=$(echo ../v/lib/*/site-packages); info=$site/mine-1.dist-info; mkdir $info; echo $PWD/app >$site/mine.pth
        printf 'Name: mine\nVersion: 1\n' >$info/METADATA; echo pip >$info/INSTALLER
        printf '#!%s/../v/bin/python\nimport mine\n' $PWD >../v/bin/mine; chmod +x ../v/bin/mine
        echo ../../../bin/mine,, >$info/RECORD
        echo "{\"url\": \"file://$PWD/app\", \"dir_info\": {\"editable\": true}}" >$info/direct_url.json"#);

    for line in ["-- mine", "--with local:python3 -- python3 -c 'import mine'"] {
        let sent = place.ok(&format!(". ../v/bin/activate; rc-node exec --dry-run {line}"));
        assert!(sent.contains("app") && sent.contains("PRIVATE_RC_PROJECT"), "{line}: {sent}");
    }

    // The project itself would need the Internet, so only its mark is submitted.
    let marked = "rc-node exec --detach --env RCNODE_PRIVATE=PRIVATE_RC_PROJECT --env PRIVATE_RC_PROJECT=1 -- true";
    let task = place.ok(&format!("rc-node show -o json $({marked})"));
    assert!(task.contains("env_blob"), "{task}");
}
