//! `local:`, and the lines that get it by themselves. The user's own shell is the oracle.

use crate::software::shared_software::assign_part;
use crate::software::with::SoftwareDesk;
use crate::trio::{PATIENCE, Trio};
use rc_rig::channel::TestChannel;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;

/// `tool PATH LINE` makes a script. `same FLAGS LINE` compares a line here and in the cluster, and prints the notices.
const SHELL: &str = r#"top=$(cd ..; pwd); PATH=$top/bin:$PATH; unset VIRTUAL_ENV CONDA_PREFIX
tool() { mkdir -p "$(dirname "$top/$1")"; printf '#!/bin/sh\n%s\n' "$2" >"$top/$1"; chmod +x "$top/$1"; }
same() { sh -c "$2" >../here.txt; rc-node exec $1 -- sh -c "$2" 2>&1 >../there.txt; diff ../here.txt ../there.txt; }
"#;

#[track_caller]
fn says(place: &Workplace<'_>, script: &str, words: &str) -> String {
    let said = place.ok(&format!("{SHELL}exec 2>&1; {script}"));
    assert!(said.contains(words), "{script}\n{said}");
    said
}

#[test]
#[ignore = "needs make and Python"]
fn a_repeatable_command_gets_the_programs_that_it_starts() {
    rc_rig::needs!(Program("make"), Program("python3"));
    let desk = SoftwareDesk::started(None);
    let place = &Workplace::new(&desk.node);
    let recipe = r"printf 'all:\n\techo run >>log\n\tfirst\n\tsecond\n' >Makefile";
    let tools = format!("tool bin/first 'echo 1'; tool bin/second 'echo 2'; {recipe}");
    says(place, &format!("{tools}; same --here 'make -s'"), "starts again, with `second`");
    assert_eq!(place.ok("cat log"), "run\nrun\n", "one run in the shell, and one in the cluster");

    let each =
        r"printf '%%.o: %%.c\n\tfirst >$@\n' >rules; touch a.c b.c; rc-node map --here 'make -sf rules {.}.o' *.c";
    says(place, each, "starts again, with `first`");
    assert_eq!(place.ok("cat a.o b.o"), "1\n1\n");

    let start = r#"echo 'import subprocess; print(input(), flush=True); subprocess.run(["first"])' >a.py"#;
    let line = "echo 0 >input; rc-node exec --here -- python3 a.py <input >../out; cat ../out";
    assert!(says(place, &format!("{start}; {line}"), "--with local:first is added").ends_with("\n0\n1\n"));

    for flags in ["--max-retries 0", "--idempotency-key k", "-i"] {
        let said = says(place, &format!("! echo | rc-node exec --here {flags} -- make"), "first");
        assert!(!said.contains("is added"), "{flags}: {said}");
    }
}

#[test]
fn a_pipeline_that_hides_a_missing_program_starts_again_with_it() {
    let desk = SoftwareDesk::started(None);
    let place = &Workplace::new(&desk.node);
    let tool = "tool bin/upend 'tac $1'; seq 2 | tee a.in >b.in";

    says(
        place,
        &format!("{tool}; rc-node map 'p=up; env ${{p}}end {{}} | cat >{{.}}.out' *.in"),
        "again, with `upend`",
    );
    assert_eq!(place.ok("cat a.out b.out"), "2\n1\n2\n1\n");

    let line = "rc-node exec --here -- sh -c 'p=up; env ${p}end a.in | cat >c.out'";
    says(place, line, "again, with `upend`");
    assert_eq!(place.ok("cat c.out"), "2\n1\n");

    // The program cannot help a line that names another path. The user's shell does not find that either.
    let said = place.run("rc-node map 'p=up; env /none/${p}end; touch {.}.done' a.in && test -e a.done");
    assert!(said.code == 0 && said.err.contains("No such file"), "{said:?}");
    assert!(!said.err.contains("again") && !said.err.contains("files are empty"), "{said:?}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_compiled_program_brings_the_libraries_that_a_device_lacks() {
    let desk = SoftwareDesk::started(None);
    let build = r#"mkdir ../lib ../bin; export LD_LIBRARY_PATH=$top/lib
        library() { name=$1; shift; cc -xc -shared -fPIC -o ../lib/lib$name.so - -L../lib "$@"; }
        echo 'int six(void) { return 6; }' | library six
        echo 'int six(void); int seven(void) { return six() + 1; }' | library seven -lsix
        printf '#include <stdio.h>\nint seven(void); int main(void) { printf("%%d", seven()); }' >m.c
        cc m.c -L../lib -lseven -o ../bin/seven"#;
    says(&Workplace::new(&desk.node), &format!("{build}; same '--with local:seven' seven"), "with its libraries");
}

#[test]
#[ignore = "needs a sandbox below level 2"]
fn nothing_is_resolved_that_no_device_could_use() {
    let mut desk = SoftwareDesk::new(None);
    desk.node.prefix = rc_rig::sandbox_level::at_level(1);
    desk.node.start();
    // The device reaches no source, so a try would fail in another way.
    desk.fails("exec --with apt:jq -- jq", 125, "apt:jq needs Linux with sandbox level 2");
}

#[test]
fn a_line_finds_its_program_without_a_node() {
    let desk = SoftwareDesk::new(None);
    says(&Workplace::new(&desk.node), "tool bin/sitegen 'echo 1'; same --here sitegen", "");
}

/// Makes the files that the lines of [`STORING_VERBS`] and [`WAITING_VERBS`] need.
const FILES: &str = r#"touch a; mkdir -p inbox; printf '[tasks.a]\ntask_type = "command"\npayload.argv = ["sitegen"]\n' >f.toml
    echo '{"task_type": "command", "payload": {"command": "sitegen"}}' >b.jsonl"#;
const STORING_VERBS: [&str; 9] = [
    "rc-node exec --detach -- sitegen",
    "rc-node submit command -p command=sitegen",
    "rc-node map --detach 'sitegen {}' a",
    "rc-node schedule add s 'every day at 3:00' -- sitegen",
    "rc-node serve add s --detach -- sitegen",
    "rc-node flow run f.toml",
    "rc-node template add t f.toml",
    "rc-node batch submit b.jsonl",
    "rc-node watch inbox -- sitegen {} 2>log & until [ -s log ]; do sleep 0.1; done; kill $!; cat log",
];
const WAITING_VERBS: [&str; 7] = [
    "rc-node exec -- sitegen",
    "rc-node submit --wait -- sitegen a",
    "rc-node submit command -p command=sitegen --wait",
    "rc-node map 'sitegen {}' a",
    "rc-node flow run f.toml --wait",
    "rc-node batch submit b.jsonl --wait",
    "rc-node batch submit --array 1-1 --wait -- sitegen",
];

fn dry_run(line: &str) -> String {
    match line.split_once(" -- ") {
        Some((verb, command)) => format!("{verb} --dry-run -- {command}"),
        None => format!("{line} --dry-run"),
    }
}

#[test]
fn each_verb_that_stores_work_warns_of_a_program_that_no_device_can_get() {
    crate::files::here::in_folder(|place| {
        says(place, &format!("tool bin/sitegen true; {FILES}"), "");
        for line in STORING_VERBS {
            says(place, line, "no device that is online can start `sitegen`; add --with local:sitegen");
        }
        assert!(!says(place, "rc-node exec --detach -- cat", "").contains("can start"));
    });
}

#[test]
#[ignore = "takes long"]
fn each_verb_gives_a_line_the_program_that_only_the_shell_has() {
    const ADDED: &str = "--with local:sitegen is added";
    let desk = SoftwareDesk::started(None);
    let place = &Workplace::new(&desk.node);
    says(place, &format!("tool bin/sitegen 'echo made'; {FILES}"), "");

    for line in WAITING_VERBS {
        says(place, &dry_run(line), ADDED);
    }
    assert_eq!(place.ok("rc-node ps -o id"), "");
    for line in WAITING_VERBS {
        says(place, &format!("{line}; rc-node logs last | grep -q made"), ADDED);
    }
    for line in STORING_VERBS {
        says(place, line, ADDED);
    }
    says(place, "rc-node wait $(rc-node schedule run s); rc-node template run t --wait", "made");

    // The request of an earlier release with this key had no software.
    let said = says(place, "! rc-node exec --idempotency-key k -- sitegen", "add --with local:sitegen");
    assert!(!said.contains(ADDED), "{said}");
}

#[test]
fn stored_work_keeps_its_line_while_a_device_that_may_have_its_program_is_offline() {
    let mut trio = Trio::start_with(&["--allow", "command,software"], |_| {});
    trio.nodes[2].kill();
    let place = &Workplace::new(&trio.nodes[0]);
    until("it is offline", PATIENCE, || (trio.nodes[0].sees().len() == 2).then_some(()).ok_or_else(String::new));

    says(place, "tool bin/sitegen 'echo made'; rc-node schedule add s @daily -- sitegen", "can start `sitegen`; add");
    says(place, "rc-node exec -- sitegen", "made");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long"]
fn a_device_that_has_lost_a_program_of_the_system_is_asked_again() {
    const ADDED: &str = "--with local:tac is added";
    let programs = tempfile::tempdir().expect("a temporary directory");
    let bin = programs.path().display().to_string();
    // The commands of root run as another user.
    assert!(rc_rig::succeeds(&format!("chmod 755 '{bin}'; ln -s /bin/sh '{bin}'")));
    let trio = Trio::start_with(&["--allow", "command,software"], |node| {
        if node.name == "barn" {
            node.prefix = vec!["env".to_owned(), format!("PATH={bin}")];
            node.flags.push(format!("--software={bin}"));
        }
    });
    let place = &Workplace::new(&trio.nodes[0]);
    let lose_it = || {
        let used = "echo used | rc-node exec --only-device barn -i -- tac";
        assert_eq!(says(place, &format!("ln -s /usr/bin/tac '{bin}'; {used}; rm '{bin}/tac'"), ""), "used\n");
    };

    lose_it();
    says(place, "rc-node exec --only-device barn -- tac /dev/null || true", ADDED);

    // This command does not start again, but a later one knows better.
    lose_it();
    until("the program is added", PATIENCE, || {
        let said = says(place, "rc-node exec --only-device barn --max-retries 0 -- tac /dev/null || true", "");
        if said.contains(ADDED) { Ok(()) } else { Err(said) }
    });
}

#[test]
#[ignore = "takes long"]
fn each_verb_says_that_only_this_device_has_a_program() {
    const ADVICE: &str = "only this device has `sitegen`; to let the others help, add --with local:sitegen\n";
    let programs = tempfile::tempdir().expect("a temporary directory");
    let bin = programs.path().join("bin");
    std::fs::create_dir(&bin).expect("it is new");
    rc_rig::executable::write(&bin.join("sitegen"), "#!/bin/sh\necho made\n");
    // The commands of root run as another user.
    assert!(rc_rig::succeeds(&format!("chmod -R 755 '{}'", programs.path().display())));
    let trio = Trio::start_with(&["--allow", "command,software"], |node| {
        node.flags.extend((node.name == "attic").then(|| format!("--software={}", bin.display())));
    });
    let place = &Workplace::new(&trio.nodes[0]);
    says(place, &format!("tool bin/sitegen 'echo made'; {FILES}"), "");

    for line in WAITING_VERBS {
        says(place, &dry_run(line), ADVICE);
    }
    for line in WAITING_VERBS.iter().chain(&STORING_VERBS) {
        assert!(!says(place, line, ADVICE).contains("is added"), "{line}");
    }
    for line in WAITING_VERBS.iter().chain(&STORING_VERBS[..8]).chain(&["rc-node schedule add f @daily --flow f.toml"])
    {
        let (verb, rest) = line.split_at(line.find(" -- ").or(line.find(" '")).unwrap_or(line.len()));
        let said = says(place, &format!("{verb} --with local:sitegen{rest}"), "local:sitegen is the file");
        assert!(!said.contains("only this device"), "{line}\n{said}");
    }
    for line in
        ["--with local:sitegen --exclude-device attic -- sitegen", "--only-device attic -- sitegen", "-- echo made"]
    {
        assert!(!says(place, &format!("rc-node exec {line}"), "made").contains("only this device"), "{line}");
    }
}

#[test]
fn a_failed_command_names_the_files_that_in_has_left_out() {
    let desk = SoftwareDesk::started(None);
    let place = &Workplace::new(&desk.node);
    place.ok("mkdir app; echo .env >app/.rcignore; touch app/.env");
    for line in ["exec --in app -- false", "map --in app 'false {}' ::: 1"] {
        place.fails(&format!("rc-node {line}"), "--in has left out ignored files: app/.env");
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs micromamba and uv"]
    fn a_program_brings_the_package_that_owns_it() {
        rc_rig::needs!(PackageManagers);
        let channel = TestChannel::start();
        let trio = Trio::start_with(&[], |node| assign_part(node, &channel));
        let place = &Workplace::new(&trio.nodes[0]);
        let sources =
            String::from_iter(channel.variables().iter().map(|(name, value)| format!("export {name}='{value}'; ")));

        // The sources have newer versions of each.
        let conda = "micromamba create -qy -r $top/mamba -p $top/conda -c conda-forge hello=1.0";
        says(
            place,
            &format!("({sources}{conda}); PATH=$top/conda/bin:$PATH; same --here hello"),
            "hello 1.0, from conda",
        );
        let brew = "tool Cellar/hello/2.7_1/bin/hello true; mkdir ../bin; ln -s ../Cellar/hello/2.7_1/bin/hello ../bin";
        says(place, &format!("{brew}; rc-node exec --with local:hello -- hello"), "gets hello 2.0 instead of 2.7");

        let uv =
            "export UV_CACHE_DIR=$top/cache UV_TOOL_DIR=$top/tools UV_TOOL_BIN_DIR=$top/bin UV_PYTHON=/usr/bin/python3
        uv tool install pure==1.0; uv venv $top/env; uv pip install --python $top/env science arrays==1.0 extra";
        says(place, &format!("({sources}{uv}); same --here pure"), "local:pure is pip:pure==1.0");
        let active = ". ../env/bin/activate; echo 'import science, arrays; print(arrays.VERSION)' >a.py";
        says(place, &format!("{active}; same --here 'python3 a.py'"), "--with local:python3 is added");
        let own_module = "echo 'import a' >b.py; rc-node map --here 'python3 b.py {}' ::: 1 | grep -x 1.0";
        says(place, &format!("{active}; {own_module}"), "--with local:python3 is added");
        let editable = "mkdir src; touch src/mine.py; echo $PWD/src >$(echo ../env/lib/*/site-packages)/mine.pth";
        let said = says(place, &format!("{active}; {editable}; same --here 'cd src; python3 -Bc \"import mine\"'"), "");
        assert!(!said.contains("is added"), "{said}");
        // This line works without the environment, so it keeps its software.
        let optional = r"printf 'import json\ntry: import science\nexcept ImportError: pass\n' >c.py";
        says(
            place,
            &format!("{active}; {optional}; same --here 'python3 c.py'"),
            "env is not used; for its packages, add",
        );
        // The index has a project of this name, which is not the user's.
        let from_git = r#"echo '{"url": "git+x"}' >$(echo ../env/lib/*/*/extra-*)/direct_url.json"#;
        let line =
            "same '--here --with local:python' 'python a.py'; ! rc-node exec --with local:python -- python -m extra";
        says(place, &format!("{active}; {from_git}; {line}"), "not from an index: extra");
        assert_eq!(channel.downloads("arrays-2.0"), 0);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_program_that_nothing_owns_travels_as_a_file() {
        let trio = Trio::start_with(&["--allow", "command,software"], |_| {});
        let place = &Workplace::new(&trio.nodes[0]);
        says(place, "tool bin/sitegen 'echo 1'; same '--with local:sitegen --only-device barn' sitegen", "is the file");
        says(place, "tool bin/sitegen 'echo 2'; same --here 'sitegen | cat'", "--with local:sitegen is added");
        says(
            place,
            "echo 'seq 3 | upend' >job.sh; cp /usr/bin/tac ../bin/upend; same --here 'sh job.sh'",
            "local:upend",
        );
        let parts = r#"tool bin/lib.sh 'n=3'; tool bin/report '. "$(dirname "$0")/lib.sh"; seq $n | upend'"#;
        says(place, &format!("{parts}; same --here report"), "it uses the file");
        says(place, "! rc-node exec --max-retries 0 --with local:sitegen -- xargs upend", "--with local:upend");
        // This line works without the program, so it keeps its software.
        let said = says(place, "same --here 'if false; then sitegen; fi; echo done'", "");
        assert!(!said.contains("local:"), "{said}");

        let for_arm = r"printf '\050' | dd of=../bin/upend bs=1 seek=18 conv=notrunc";
        says(place, &format!("{for_arm}; ! rc-node exec --with local:upend -- upend"), "is built for linux-arm, not");
        let other_shell = "sed -i 's,/bin/sh,/usr/bin/env nosh,' ../bin/sitegen";
        says(place, &format!("{other_shell}; ! rc-node exec --with local:sitegen -- sitegen"), "the device lacks nosh");
        let said = says(place, "! rc-node exec --only-device barn --with local:sitegen -- sitegen", "lacks nosh");
        assert!(!said.contains("now, with"), "{said}");
        says(place, "! rc-node exec --with local:absent -- true", "this shell has no such program");
    }
}
