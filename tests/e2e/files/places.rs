//! Files at the paths where programs look for them: `~/FOLDER`, the own path of `--data`, and `SOURCE:/path`.

use crate::trio::device;
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

/// Writes `app.tar`, as `docker save` would: BusyBox and this machine's tools for accounts. Its entrypoint uses them.
const IMAGE: &str = r#"mkdir -p root/bin root/etc root/app; set -- /bin/busybox /usr/sbin/useradd /usr/sbin/groupmod
{ printf '%s\n' "$@"; ldd "$@" | grep -o '/[^ ]* (0x' | cut -d' ' -f1; } | sort -u | xargs cp -L --parents -t root
for name in sh cat cut grep ls; do ln -s busybox root/bin/$name; done; ln -s /app root/settings
echo root:x:0:0::/root:/bin/sh >root/etc/passwd; printf 'root:x:0:\napp:x:999:\n' >root/etc/group
echo default >root/etc/app.conf; echo 'useradd -M -g app web && groupmod -g 912 app && exec "$@"' >root/enter
tar -C root -cf layer.tar .; arch=$(dpkg --print-architecture); sum=$(sha256sum <layer.tar | cut -c-64)
echo '{"os": "linux", "architecture": "'$arch'", "rootfs": {"type": "layers", "diff_ids": ["sha256:'$sum'"]},
  "config": {"Entrypoint": ["sh", "/enter"], "WorkingDir": "/app"}}' >config.json
echo '[{"Config": "config.json", "Layers": ["layer.tar"]}]' >manifest.json; tar -cf app.tar *.json layer.tar
"#;

/// A node at sandbox level 2 that grants the directory `media`, and has the secret `KEY`.
fn node_with_grant(dir: &TempDir) -> Device {
    let media = dir.path().join("media");
    std::fs::create_dir(&media).and_then(|()| std::fs::write(media.join("film"), "film\n")).expect("room");
    // A root's commands run as another user.
    for (path, mode) in [(dir.path(), 0o755), (&media, 0o777)] {
        std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).expect("it is ours");
    }

    let allow = "command,software,read_files,write_files";
    let mut node = device(dir, "attic", &["--allow", allow, "--allowed-path", media.to_str().expect("UTF-8")]);
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    Workplace::new(&node).ok("printf sesame | rc-node secret set KEY");
    node
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_folder_below_the_home_is_found_there() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let run = |script: &str, line: &str| {
        place.ok(&format!("echo '{script}' >job.sh; HOME=$(cd ../..; pwd) rc-node {line} 2>../said; cat made; rm made"))
    };

    place.ok("echo kept >state");
    let script = "cat $(find ~/top/here -name state); echo new >~/top/here/made; ls -A";
    for line in ["exec --here -- sh job.sh", "map --here 'sh {}' job.sh"] {
        assert_eq!(run(script, line), "kept\njob.sh\nmade\nstate\nnew\n", "{line}");
        let said = place.ok("cat ../said");
        assert!(!said.contains("~/top"), "{line}: {said}");
    }

    assert!(run("ln state ~/top/here/made", "exec --here -- sh job.sh").ends_with("kept\n"));

    // These lines were written for an empty home directory.
    for script in [
        "mkdir ~/top && mkdir ~/top/here && cp state made",
        "rm -rf ~/* && cp state made",
        "(cd && rm -r top) && cp state made",
        "find ~ -name state -delete && cp state made",
    ] {
        assert!(run(script, "exec --here -- sh job.sh").ends_with("kept\n"), "{script}");
    }
}

/// Runs a script with `--here` in a new `~/top/app`. Returns its output, the files afterwards, and its messages.
fn in_home_folder(place: &Workplace<'_>, script: &str) -> [String; 3] {
    place.ok("rm -rf top; mkdir -p top/app/sub; cd top/app; echo 1 >a; echo 2 >b.tmp; echo 3 >sub/c; echo 4 >.env");
    place.ok(&format!("cat >top/app/job.sh <<'END'\n{script}\nEND"));

    let said = place.run("export HOME=$PWD; cd top/app; rc-node exec --here -- sh -e job.sh");
    assert_eq!(said.code, 0, "{script}: {said:?}");
    let files = "cd top/app; find . -name .rc-node-backup -prune -o ! -type d ! -name job.sh -printf '%P\\n'";
    let files = place.ok(&format!("{files} | LC_ALL=C sort | xargs"));
    [Vec::from_iter(said.out.split_whitespace()).join(" "), files.trim().to_owned(), said.err]
}

const FOLDER: &str = ".env a b.tmp sub/c";
/// Python's handlers lack `SA_RESTART`.
const UNLINKS_AMONG_SIGNALS: &str = r#"import os, signal; signal.signal(14, lambda *_: 0); signal.setitimer(0, 1e-4, 1e-4)
for _ in range(3000): open("t", "w").close(); os.rename("t", "u"); os.unlink("u")
signal.setitimer(0, 0)"#;

#[test]
#[ignore = "needs sandbox level 2, Python and git"]
fn a_command_that_runs_again_for_its_folder_prints_each_line_once() {
    rc_rig::needs!(Program("python3"), Program("git"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);

    let replace =
        r#"import os, shutil; d = os.path.expanduser("~/top/app"); shutil.rmtree(d); shutil.copytree(".", d)"#;
    for (middle, count) in [
        ("find ~ -name '*.tmp' -delete; ls | wc -l".to_owned(), 4),
        (format!("python3 -c '{replace}'; ls ~/top/app | wc -l"), 4),
        (r#"python3 -c 'import os; os.makedirs(os.path.expanduser("~/top/app"))'; ls ~/top/app | wc -l"#.to_owned(), 0),
        (
            "export GIT_DIR=/tmp/g GIT_WORK_TREE=.; git init -q; git add ~/top/app/a || sleep 1; git ls-files | wc -l"
                .to_owned(),
            1,
        ),
    ] {
        let [printed, left, said] = in_home_folder(&place, &format!("echo begin; sleep 1; {middle}; echo end"));
        assert_eq!([printed, left], [format!("begin {count} end"), FOLDER.to_owned()], "{middle}: {said}");
        assert!(said.contains("repeated an attempt"), "{middle}: {said}");
    }
}

#[test]
#[ignore = "needs sandbox level 2 and Python"]
fn a_command_that_runs_again_for_its_folder_may_print_other_lines() {
    rc_rig::needs!(Program("python3"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let python = |code: &str| format!("python3 -c 'import os; d = os.path.expanduser(\"~/top/app\")\n{code}'");
    let make = python("os.makedirs(d)");

    // Only the first run has the path, which stands in for chance.
    let either =
        |first: &str, second: &str| format!("if test -d ~/top/app; then {first}; else {second}; fi; sleep 0.5; {make}");
    for (script, output) in [
        (either("echo up 59 min", "echo up 1:00"), "up 59 min end"),
        (either("printf '12: '", "printf '345: '"), "12: end"),
        (either("seq 2; rest=3", "echo 3; rest='1 2'") + "; printf '%s\\n' $rest", "1 2 3 end"),
        (either("seq -f '%g files' 3", "echo 1 files"), "1 files 2 files 3 files end"),
        (format!("echo begin; {make} || {{ sleep 0.2; echo it has failed; exit 1; }}"), "begin end"),
        (python("try: os.makedirs(d)\nexcept OSError as error: print(error); raise"), "end"),
    ] {
        let [printed, left, said] = in_home_folder(&place, &format!("{script}; echo end; touch made"));
        assert_eq!([&*printed, &left], [output, ".env a b.tmp made sub/c"], "{script}: {said}");
    }

    // A command that deals with the failure loses no output.
    let [printed, _, said] = in_home_folder(&place, &format!("{make} || {{ sleep 0.2; echo it exists; }}"));
    assert_eq!(printed, "it exists", "{said}");

    place.ok(&format!("cat >top/app/job.sh <<'END'\n{}; printf end\nEND", either("echo a b", "echo c")));
    let run = r#"import rc_node; rc_node.Client().run(["sh", "-e", "job.sh"], here=True, capture_output=False)"#;
    let package = format!("PYTHONPATH={}/../node/python", env!("CARGO_MANIFEST_DIR"));
    assert_eq!(place.ok(&format!("export HOME=$PWD; cd top/app; {package} python3 -Bc '{run}'")), "a b\nend");
}

/// Deletes a file through the home directory in the middle of much output.
const DELETES_AMID_OUTPUT: &str = r#"import os, time
print("row"); time.sleep(1)
d = os.path.expanduser("~/top/app"); os.listdir(d); os.listdir(d + "/..")
for _ in range(19): print("row"); time.sleep(0.005)
os.unlink(d + "/b.tmp"); print(os.path.exists("b.tmp")); time.sleep(0.5)"#;

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_that_empties_its_own_directory_runs_once_and_its_output_does_not_wait() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    place.ok("mkdir -p top/app; touch top/app/a top/app/b");

    for removal in ["rm *", "find . -mindepth 1 -delete"] {
        // The command ends only when it is cancelled.
        let exec = format!("rc-node exec --here --detach -- sh -c '{removal}; echo cleaned; sleep 600'");
        let id = place.ok(&format!("export HOME=$PWD; cd top/app; {exec}"));
        let id = id.trim();
        place.ok(&format!("timeout 60 sh -c 'until rc-node logs {id} | grep cleaned; do sleep 0.1; done'"));
        assert!(!place.ok(&format!("rc-node history {id}; rc-node cancel {id}")).contains("watched"), "{removal}");
    }
}

#[test]
#[ignore = "needs sandbox level 2, Python, git and rsync"]
fn a_command_reads_and_changes_its_folder_through_the_home_as_in_a_shell() {
    rc_rig::needs!(Program("python3"), Program("git"), Program("rsync"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);

    for (script, output, files) in [
        ("tar -C ~ -c top | tar -t | grep sub/c", "top/app/sub/c", FOLDER),
        (r#"cat $(find "${1:-$HOME/top/app}" -name c)"#, "3", FOLDER),
        ("mkdir -p ~/top/app; cat $(find ~ -name c)", "3", FOLDER),
        ("[ -d ~/top/app ] || mkdir ~/top/app; cat ~/top/app/a", "1", FOLDER),
        ("find ~/top/app -name '*.tmp' -delete; rm -rf ~/top/app/sub", "", ".env a"),
        ("export GIT_DIR=/tmp/g GIT_WORK_TREE=.; git init -q; git add ~/top/app/a; git ls-files", "a", FOLDER),
        ("ls ~; rm b.tmp", "top", ".env a sub/c"),
        ("ls ~; rm ~/top/app/b.tmp", "top", ".env a sub/c"),
        ("find ~ -name c >/dev/null; cd ~/top/app; touch new; rm new; rm $OLDPWD/a", "", ".env b.tmp sub/c"),
        ("mkdir /tmp/s; cp a job.sh /tmp/s; cd ~/top/app; rsync -a --delete /tmp/s/ .", "", "a"),
        (&format!("python3 -c '{UNLINKS_AMONG_SIGNALS}'"), "", FOLDER),
        ("gzip ~/top/app/a; mv b.tmp ~/top/app/sub; cp .env ~/top/app/d", "", ".env a.gz d sub/b.tmp sub/c"),
        (r#"python3 -c 'import os; os.rename("a", os.environ["HOME"] + "/top/app/d")'"#, "", ".env b.tmp d sub/c"),
    ] {
        let [printed, left, said] = in_home_folder(&place, script);
        assert_eq!([printed, left], [output, files], "{script}: {said}");
        assert!(!said.contains("~/top"), "{script}: {said}");
    }

    place.ok("export HOME=$PWD; mkdir done; echo 5 >done/e; cd top/app; ln -s ../../done done
        rc-node exec --here -- sh -c 'cp ~/top/app/done/e f; mv ~/top/app/d ~/top/app/done/'");
    assert_eq!(place.ok("cat top/app/f done/d"), "5\n1\n");
}

#[test]
#[ignore = "needs sandbox level 2, Python and git"]
fn a_command_for_an_empty_home_gets_its_path_and_deletes_nothing() {
    rc_rig::needs!(Program("python3"), Program("git"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let python = |code: &str| {
        format!(r#"python3 -c 'import os, pathlib, shutil; h = pathlib.Path.home(); d = h / "top/app"; {code}'"#)
    };

    for (script, output) in [
        ("mkdir -p ~/top; mkdir ~/top/app; cp a ~/top/app/d; ls ~/top/app", "d"),
        ("mkdir -p ~/top/app; cp a ~/top/app/; ls ~/top/app", "a"),
        ("mkdir -p ~/top; cp -r . ~/top/app; rm ~/top/app/a; ls ~/top/app", "b.tmp job.sh sub"),
        (r#"mkdir -p ~/top; ln -s "$PWD" ~/top/app; cat ~/top/app/a"#, "1"),
        ("git init -q --bare /tmp/r; git clone -q /tmp/r ~/top/app; ls -A ~/top/app", ".git"),
        ("rm -rf ~/*; ls ~; cat a", "1"),
        ("rm -f ~/top/app/*; cat a", "1"),
        ("mkdir -p ~/top/app; (cd ~/top/app; rm -rf *); cat a", "1"),
        ("find ~ -mindepth 1 -delete; ls ~; cat a", "1"),
        ("rm -r ~/top/app || true; ls a", "a"),
        (&python(r#"[path.unlink() for path in h.rglob("*.tmp")]"#), ""),
        (&python("[shutil.rmtree(path) for path in h.iterdir()]; print(os.listdir(h))"), "[]"),
        (&python(r#"shutil.rmtree(d, True); os.makedirs(d); print(os.listdir(d), open("sub/c").read())"#), "[] 3"),
        (&python(r#"shutil.copytree("sub", d); print(*os.listdir(d))"#), "c"),
    ] {
        let [printed, left, said] = in_home_folder(&place, script);
        assert_eq!([printed, left], [output, FOLDER], "{script}: {said}");
        assert!(said.contains("rc-node: the command c") && !said.contains("removed"), "{script}: {said}");
    }
}

#[test]
#[ignore = "needs sandbox level 2 and Python"]
fn data_from_tmp_gives_way_to_a_copy_at_its_path() {
    rc_rig::needs!(Program("python3"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let file = tempfile::NamedTempFile::new_in("/tmp").unwrap();
    std::fs::write(&file, "rows\n").unwrap();
    let name = file.path().file_name().unwrap().to_str().unwrap();

    for copy in [
        "cp $1 /tmp/",
        "cat $1 >/tmp/$1",
        "install -m 644 $1 /tmp/$1",
        r#"python3 -c "import shutil, sys; shutil.copy(*sys.argv[1:])" $1 /tmp"#,
    ] {
        place.ok(&format!("echo '{copy}; chmod u+w /tmp/$1; echo more >>/tmp/$1; cat /tmp/$1 $1' >job.sh"));
        for sent in ["--in job.sh", "--here"] {
            let said = place.ok(&format!("rc-node exec {sent} --data /tmp/{name} -- sh -e job.sh {name}"));
            assert_eq!(said, "rows\nmore\nrows\n", "{sent}: {copy}");
        }
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn data_is_also_at_its_own_path() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    place.ok("mkdir model; echo weights >model/a");

    for top in [std::env::home_dir().unwrap(), "/tmp".into(), "/var/tmp".into()] {
        let outside = tempfile::tempdir_in(top).unwrap();
        let sources = outside.path().join("sources").display().to_string();
        place.ok(&format!("mkdir {sources}; touch {sources}/trio.rs"));
        place.ok(&format!("echo \"cat $PWD/model/a; find {sources} -name trio.rs; ls\" >job.sh"));

        let found = format!("weights\n{sources}/trio.rs\n");
        for (verb, rest) in [("exec", "-- sh job.sh"), ("map", "'sh {}' job.sh")] {
            let said = place.ok(&format!("rc-node {verb} --in job.sh --data $PWD/model --data {sources} {rest}"));
            assert!(said.starts_with(&found) && said.contains("model\n"), "{verb}: {said}");
        }
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_named_path_gives_no_further_access() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let media = dir.path().join("media").display().to_string();
    place.ok("mkdir site; echo mine | tee app.conf >site/index");

    let flags = format!(
        "--data ./app.conf:/etc/app.conf --data ./site:/usr/share/site --secret KEY:/run/secrets/key \
         --allowed-path {media}:/media/films"
    );
    let read = "cat /etc/app.conf /usr/share/site/index /media/films/film; wc -c </run/secrets/key; ls -A";
    assert_eq!(place.ok(&format!("rc-node exec {flags} -- sh -c '{read}'")), "mine\nmine\nfilm\n6\n");
    assert_eq!(place.ok(&format!("rc-node map {flags} 'cat /etc/app.conf; : {{}}' ::: 1 2")), "mine\nmine\n");
    place.fails(&format!("rc-node exec {flags} -- chmod u+w /etc/app.conf"), "Read-only file system");
    for path in ["/usr/share/site/new", "/media/films/new", "/media/new"] {
        place.fails(&format!("rc-node exec {flags} -- touch {path}"), "Read-only file system");
    }
    place.ok(&format!("rc-node exec {flags} --required-permissions write_files -- touch /media/films/new"));
    assert!(dir.path().join("media/new").exists());

    place.fails("rc-node exec --max-retries 0 --allowed-path /var:/media -- true", "outside the paths");
    place.fails("rc-node exec --data ./app.conf:/proc/a -- true", "cannot put anything at /proc/a");
    place.fails(&format!("rc-node exec {flags} --data ./app.conf:{media}/a -- true"), "cannot put anything at");
}

#[test]
#[ignore = "needs sandbox level 2, skopeo, BusyBox and Debian's useradd"]
fn an_image_reads_my_files_and_edits_its_accounts() {
    rc_rig::needs!(Program("skopeo"), Program("/bin/busybox"), Program("/usr/sbin/useradd"), Program("dpkg"));
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    place.ok(IMAGE);

    let media = dir.path().join("media").display().to_string();
    let flags = format!(
        "--data ./app.conf:/etc/app.conf --secret KEY:/settings/key --allowed-path {media}:/media --with image:./app.tar"
    );
    let read = "cat /etc/app.conf /media/film; grep -c ses /app/key; pwd; grep ^web /etc/passwd | cut -d: -f4";
    let said = place.ok(&format!("echo mine >app.conf; rc-node exec {flags} -- {{entrypoint}} sh -c '{read}'"));
    assert_eq!(said, "mine\nfilm\n1\n/app\n912\n");
}

#[test]
#[ignore = "needs sandbox level 2, skopeo, BusyBox and Debian's useradd"]
fn a_service_that_creates_what_its_image_has_starts_in_an_empty_directory() {
    rc_rig::needs!(Program("skopeo"), Program("/bin/busybox"), Program("/usr/sbin/useradd"), Program("dpkg"));
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(&dir, "attic", &["--allow", "command,software,serve"]);
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    let place = Workplace::new(&node);
    place.ok(&format!("mkdir -p root/app/site; {IMAGE}"));

    for (name, made, start) in [("taken", "site", "/rc-node/task"), ("free", "logs", "/app")] {
        let line = format!("busybox mkdir {made} && pwd >/started && exec busybox sleep 999");
        place.ok(&format!("rc-node serve add {name} --with image:./app.tar -- sh -c '{line}'"));
        assert_eq!(place.ok(&format!("rc-node serve exec {name} -- cat /started")).trim(), start);
    }
}

#[test]
#[ignore = "needs root, skopeo, BusyBox and Debian's useradd"]
fn a_device_that_cannot_mount_an_overlay_installs_no_image() {
    rc_rig::needs!(Root, Program("skopeo"), Program("/bin/busybox"), Program("/usr/sbin/useradd"), Program("dpkg"));
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(&dir, "attic", &["--allow", "command,software"]);
    let on_overlay = r#"work=$RC_NODE_DATA_DIR/work; mkdir -p $work; mount -t tmpfs none $work; cd $work; mkdir l u w
        mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay $work; cd /
        exec unshare --map-user=1000 --map-group=1000 "$@""#;
    node.prefix = ["unshare", "--mount", "sh", "-ec", on_overlay, "sh"].map(String::from).into();
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));

    let place = Workplace::new(&node);
    place.fails(&format!("{IMAGE}rc-node exec --with image:./app.tar -- ls"), "an image needs a data directory that");
    assert_eq!(node.json(&["software", "ls"])["software"][0]["installed"], serde_json::json!([]));
}

#[test]
#[ignore = "needs sandbox level 2"]
fn following_a_hint_puts_a_file_where_the_command_has_missed_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_grant(&dir);
    let place = Workplace::new(&node);
    let home = tempfile::tempdir_in(std::env::home_dir().unwrap()).unwrap();
    let home = home.path().display();
    place.ok(&format!("mkdir {home}/app; echo found >{home}/app/rc; echo found >app.conf"));

    let own_path = format!("{home}/app/rc");
    for (given, path) in [("", "~/app/rc"), ("--here", "~/app/rc"), ("", "/etc/app.conf"), ("--here", &own_path)] {
        let run = |flags: &str| place.run(&format!("HOME={home} rc-node exec {given} {flags} -- sh -c 'cat {path}'"));
        let first = run("");
        let (_, advised) =
            first.err.rsplit_once("your file there, add ").unwrap_or_else(|| panic!("{path}: {first:?}"));
        let second = run(advised.lines().next().unwrap());
        assert_eq!(second.out, "found\n", "{path} {advised}: {second:?}");
    }

    assert_eq!(place.ok("rc-node exec --data ./app.conf:/etc/app/ -- cat /etc/app/app.conf"), "found\n");
    assert!(place.run("rc-node exec --data app.conf:/etc/a -- true").err.contains("--data ./app.conf:/etc/a"));
    let said = place.run("rc-node exec --data ./app.conf:/etc -- true");
    assert!(said.err.contains("cannot put a file at /etc, which is a directory"), "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs sandbox level 2 and Python"]
    fn no_line_of_an_attempt_that_has_lost_files_is_printed() {
        rc_rig::needs!(Program("python3"));
        let dir = tempfile::tempdir().unwrap();
        let node = node_with_grant(&dir);
        let place = Workplace::new(&node);

        // The search for lost files takes long in this folder.
        place.ok("mkdir -p top/app/many; cd top/app; touch b.tmp; cd many; seq 20000 | xargs touch");
        let exec =
            format!("export HOME=$PWD; cd top/app; rc-node exec --here --yes -- python3 -c '{DELETES_AMID_OUTPUT}'");
        assert_eq!(place.ok(&exec), "row\n".repeat(20) + "True\n");

        let empties =
            "rm -r sub; for name in ~/top/app/*; do unlink $name; done; test -e job.sh && echo kept || echo gone";
        let [printed, left, said] = in_home_folder(&place, &format!("{empties}; sleep 1"));
        assert_eq!([printed, left], ["kept", ".env a b.tmp"], "{said}");

        // The output that has waited is not lost if the attempt counts.
        let [printed, left, said] =
            in_home_folder(&place, "test -d ~/top/app; rm -r *; echo empty; sleep 6; touch new");
        assert_eq!([printed, left], ["empty", ".env new"], "{said}");
    }
}
