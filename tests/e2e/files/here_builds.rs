//! A day of edits and builds with `--here`. The oracle is the same tool in a local copy.

use crate::trio::{Trio, device};
use rc_rig::settings::WRONG_CLOCK;
use rc_rig::shell::Workplace;

/// The files of a project, and a line that builds it, names each step, and runs the result. The source `main.*` has a 1.
type Project = (&'static str, &'static str);

const C_FILES: &str = r#"echo 'int puts(const char*); int main() { puts("1"); }' > main.c; echo 'int x;' > other.c"#;
const MAKE: Project = (r"printf 'app: main.o other.o\n\tcc -o app $^\n' > Makefile", "make 2>/dev/null; ./app");
const NINJA: Project = (
    r"printf 'rule cc\n command = cc -MD -MF $out.d -c $in\n depfile = $out.d\n deps = gcc\nrule ld\n command = cc -o $out $in
build main.o: cc main.c\nbuild other.o: cc other.c\nbuild app: ld main.o other.o\n' > build.ninja",
    "ninja -j1; ./app",
);
const CMAKE: Project = (
    r"printf 'cmake_minimum_required(VERSION 3.10)\nproject(a C)\nadd_executable(app main.c other.c)\n' > CMakeLists.txt",
    "cmake -B build >&2; cmake --build build; build/app",
);
const CARGO: Project = (
    r#"printf '[package]\nname = "a"\nedition = "2021"\n[[bin]]\nname = "a"\npath = "main.rs"\n' > Cargo.toml
    echo 'fn main() { println!("1") }' > main.rs"#,
    "cargo build --offline 2>&1 | grep -c Compiling || :; target/debug/a",
);
const GO: Project = (
    r#"rm *.c; echo 'module a' > go.mod; echo 'package main; func main() { println(1) }' > main.go"#,
    "rm -f a; go build -buildvcs=false -x 2>&1 | grep -c 'compile .*-p main' || :; ./a 2>&1",
);

/// `clock` is the user's, compared with the device's.
fn compare(level: u8, clock: &str, projects: &[Project]) {
    rc_rig::needs!(Python, Program("make"), Program("ninja"), Program("cmake"), Program("go"), Program("faketime"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The user of commands cannot enter root's home directory.
    let rust = tempfile::tempdir_in("/var/tmp").expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command", "--software", rust.path().to_str().expect("text")]);
    let copy = format!(
        "cd $(rustc --print sysroot); to={}; chmod 755 $to; cp -al bin lib $to || cp -a bin lib $to",
        rust.path().display()
    );
    Workplace::new(&node).ok(&copy);
    if level < 2 {
        node.prefix = rc_rig::sandbox_level::at_level(level);
    }
    node.start();

    let rc_node = format!("env '{WRONG_CLOCK}' FAKETIME={clock} NO_FAKE_STAT=1 DONT_FAKE_MONOTONIC=1 rc-node");
    for (files, build) in projects {
        let [local, cluster] = [(); 2].map(|()| Workplace::new(&node));
        let first = format!("{C_FILES}; {files}");
        for edit in [
            &*first,
            ":",
            "sed -i s/1/2/ $(ls main.c main.rs main.go)",
            ":",
            "sed -i s/2/3/ $(ls main.c main.rs main.go)",
        ] {
            let expected = local.ok(&format!("unset CARGO_TARGET_DIR; export GOCACHE=$PWD/../cache; {edit}; {build}"));
            let dated =
                if edit == ":" { String::new() } else { format!("touch -cd '{clock} sec' main.c main.rs main.go;") };
            let dated = if edit == first { format!("touch -d '{clock} sec' *;") } else { dated };
            let said = cluster.run(&format!("{edit}; {dated} {rc_node} exec --here -- sh -ec \"{build}\""));
            assert_eq!((said.code, &said.out), (0, &expected), "{build}\n{edit}\n{}", said.err);
        }
    }
}

#[test]
#[ignore = "needs Python, make, ninja, cmake, go and faketime"]
fn so_they_do_without_namespaces() {
    compare(1, "+0", &[CMAKE, CARGO]);
}

#[test]
fn a_folder_returns_to_its_device_and_its_caches() {
    let trio = Trio::start(&["--allow", "command"]);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("mkdir target; touch target/CACHEDIR.TAG
        echo 'for d in ~/.cache target; do mkdir -p $d; pwd >> $d/log; uniq -c $d/log; done' > job; touch -d yesterday job");
    let runs = |flags: &str| place.ok(&format!("rc-node exec --here {flags} -- sh job | awk '{{print $1}}' | xargs"));
    assert_eq!([runs("--only-device cellar"), runs(""), runs("")], ["1 1\n", "2 2\n", "3 3\n"]);

    place.ok("touch -d '1 hour ago' job");
    assert_eq!(runs(""), "4 1\n", "a build tool would take this edit for older than its results");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn only_changes_travel() {
        let trio = Trio::start(&["--allow", "command"]);
        let place = Workplace::new(&trio.nodes[0]);
        let moved = || {
            let status = trio.nodes[0].json(&["status"]);
            ["blob_bytes_in", "blob_bytes_out"].iter().filter_map(|field| status[field].as_u64()).sum::<u64>()
        };
        for (edit, command, bytes_max) in [
            ("head -c 6000000 /dev/urandom > db", "true", 7_000_000),
            ("echo row >> db", "true", 600_000),
            ("true", "echo row >> db", 600_000),
            ("true", "head -c 3000000 /dev/urandom | split -b 10000", 4_000_000),
            ("true", "true", 100_000),
            // The folder grows so much that all of it gets longer packs.
            ("true", "head -c 3500000 /dev/urandom | split -b 10000 - y", 4_500_000),
            ("true", "true", 200_000),
        ] {
            let before = moved();
            place.ok(&format!("{edit}; rc-node exec --here --only-device cellar -- sh -c '{command}'"));
            assert!((1..bytes_max).contains(&(moved() - before)), "{edit}; {command}: {}", moved() - before);
        }
    }

    #[test]
    #[ignore = "needs Python, make, ninja, cmake, go and faketime"]
    fn build_tools_do_what_they_do_locally() {
        compare(2, "+0", &[MAKE, NINJA, CMAKE, CARGO, GO]);
    }

    #[test]
    #[ignore = "needs Python, make, ninja, cmake, go and faketime"]
    fn so_they_do_with_a_wrong_clock() {
        compare(2, "+3600", &[MAKE, NINJA, CARGO]);
        compare(2, "-3600", &[MAKE, NINJA, CARGO]);
    }
}
