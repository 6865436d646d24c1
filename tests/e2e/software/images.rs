//! `--with image:` beside podman, with images from buildah in Debian's registry on loopback.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Child, Command};
use tempfile::TempDir;

/// A registry, and three devices: `attic` runs as root, `barn` as a user, and `cellar` has sandbox level 1.
struct ImageScene {
    trio: Trio,
    registry: Child,
    address: String,
    dir: TempDir,
}

impl Drop for ImageScene {
    fn drop(&mut self) {
        drop(self.registry.kill().and_then(|()| self.registry.wait()));
    }
}

impl ImageScene {
    /// With `has_login`, the registry makes up a password, and writes it to its log.
    fn start(has_login: bool) -> Self {
        rc_rig::needs!(Program("buildah"), Program("skopeo"), Program("docker-registry"), Program("podman"));
        let dir = tempfile::tempdir().expect("a directory");
        let login = if has_login { "auth: {htpasswd: {realm: test, path: ./users}}" } else { "" };
        let settings = "version: 0.1\nstorage: {filesystem: {rootdirectory: ./stored}}\nhttp: {addr: '127.0.0.1:0'}\n";
        fs::write(dir.path().join("registry.yml"), [settings, login].concat()).expect("room");
        let [requests, log] = ["requests", "log"].map(|name| File::create(dir.path().join(name)).expect("room"));
        let trio = Trio::start_with(&["--allow", "command,software,serve,network_access"], |node: &mut Device| {
            node.prefix = match &*node.name {
                "attic" => vec!["env".to_owned(), format!("HOME={}", dir.path().display())],
                "barn" => ["unshare", "--map-user=1000", "--map-group=1000"].map(String::from).into(),
                _ => rc_rig::sandbox_level::at_level(1),
            };
        });

        let mut registry = Command::new("docker-registry");
        registry.args(["serve", "registry.yml"]).current_dir(&dir).stdout(requests).stderr(log);
        let mut scene = Self { trio, registry: registry.spawn().expect("it starts"), address: String::new(), dir };
        (scene.address, _) = until("the registry listens", PATIENCE, || {
            let log = scene.read("log");
            log.split_once("listening on ").and_then(|(_, rest)| Some(rest.split_once('"')?.0.to_owned())).ok_or(log)
        });
        scene
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).expect("the file")
    }

    /// Runs lines, each with its output, or with `!` and a part of its error.
    #[track_caller]
    fn check(&self, steps: &[(&str, &str)]) {
        let place = Workplace::new(&self.trio.nodes[0]);
        fs::write(self.dir.path().join("images.sh"), include_str!("images.sh")).expect("room");
        for (line, expected) in steps {
            let script = format!("R={} STATE={}; . $STATE/images.sh; {line}", self.address, self.dir.path().display());
            match expected.strip_prefix('!') {
                Some(words) => place.fails(&script, words),
                None => assert_eq!(place.ok(&script).trim_end(), *expected, "{line}"),
            }
        }
    }
}

#[test]
#[ignore = "builds images as root"]
fn output_and_exit_codes_are_those_of_podman() {
    let scene = ImageScene::start(false);
    scene.check(&[("base; app one", "")]);
    let changes =
        ["echo more >>word", "rm -r /old; mkdir /old", "mv /old /var/run/new; chown -R app /run", "cat >/tmp/in"];
    let looks = ["cat word /tmp/* >/dev/stderr", "find /old /run/new | sort; echo $PATH; exit 7"];
    let lines = changes.iter().flat_map(|change| looks.map(|look| format!("sh -c '{change}; {look}'")));
    for (arguments, on) in lines
        .chain(["", "-n word", "/app/word", "nothing"].map(String::from))
        .zip(["attic", "barn", "barn"].iter().cycle())
    {
        // podman may lose the output of a program that leaves its input unread.
        let input = if arguments.contains("/tmp/in") { "echo in" } else { "true" };
        let line = format!(
            "seen() {{ code=0; {input} | \"$@\" {arguments} 2>err || code=$?; echo $code; grep -v '^rc-node: ' err || true; }}
            seen oracle app >theirs
            seen rc-node exec --stdin - --only-device {on} --with image:$R/app -- {{entrypoint}} | diff theirs -"
        );
        scene.check(&[(&line, "")]);
    }

    scene.check(&[
        ("echo a >in; rc-node exec --here --with image:$R/base -- cp in /old/file $PWD/. || true; cat file", "old"),
        ("rc-node map --with image:$R/base 'cat {} /old/file >{}.out' in >&2; cat in.out", "a\nold"),
        ("rc-node exec --with image:$R/base -- sh -c 'ls /rc-node/overlays; ! touch /rc-node-software/*/system/x'", ""),
        ("rc-node exec --with image:$R/base -- wget -qO- $R/v2/", "!refused"),
        ("rc-node exec --with image:$R/base --max-file-size 1MiB -- dd if=/dev/zero of=/big count=9999", "!1 MiB"),
    ]);
    let requests = scene.read("requests");
    let large = requests
        .lines()
        .map(|line| Vec::from_iter(line.split(' ')))
        .filter(|words| words[5] == "\"GET" && words[9].len() > 5);
    assert_eq!(large.count(), 1, "both images have the layer with BusyBox:\n{requests}");
}

#[test]
#[ignore = "builds images as root"]
fn a_tag_keeps_its_digest_and_all_formats_work() {
    let run = |image: &str| format!("rc-node exec --only-device barn --with image:{image} | tail -1");
    ImageScene::start(false).check(&[
        (&format!("base; app one; {}", run("$R/app")), "one"),
        ("app two; rc-node exec --only-device attic --with image:$R/app -- cat /app/word", "one"),
        (&format!("rc-node software update image:$R/app >&2; {}", run("$R/app")), "two"),
        (&format!("buildah push -q app docker-archive:a.tar; gzip <a.tar >'a: b'; {}", run("'./a: b'")), "two"),
        (&format!("app oci; buildah push -q app oci-archive:o.tar; {}", run("o.tar")), "oci"),
        ("head -c 99999 a.tar >cut.tar; rc-node exec --with image:cut.tar", "!not a whole archive"),
        (
            "begin app; echo other >$root/app/word; publish other --arch s390x; rc-node exec --with image:$R/other",
            "!built for linux/s390x",
        ),
        (
            "for one in other app; do buildah manifest create --amend both $one; done >&2
            buildah manifest push -q --all --format v2s2 --tls-verify=false both docker://$R/both",
            "",
        ),
        (&run("$R/both"), "oci"),
        (
            "app zstd; buildah push -q --tls-verify=false --compression-format zstd:chunked --format oci app oci:z
            skopeo copy -q --preserve-digests --dest-tls-verify=false oci:z docker://$R/zstd",
            "",
        ),
        (&run("$R/zstd"), "zstd"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn what_cannot_work_is_said_with_its_cause() {
    ImageScene::start(true).check(&[
        ("rc-node exec --with image:$R/base", "!needs `docker login 127.0.0.1:"),
        (
            r#"grep -oP 'password="?\K[^ "]+' $STATE/log |
            skopeo login --tls-verify=false -u docker --password-stdin --authfile ~/.docker/config.json $R >&2
            base; rc-node exec --only-device barn --with image:$R/base -- cat /old/file"#,
            "old",
        ),
        ("rc-node exec --with image:$R/base:2", "!/base:2; check its name and its tag"),
        ("rc-node exec --only-device cellar --with image:$R/base", "!needs Linux with sandbox level 2"),
        ("rc-node exec --with image:$R/base --with jq", "!no package can be added"),
        ("rc-node exec --with jq", "!the command is missing"),
        ("rc-node exec --with image:$R/base -- python3", "!the image lacks it"),
        ("begin base; bring /sbin/runuser; publish users --cmd sh", ""),
        ("rc-node exec --with image:$R/users -- /sbin/runuser -u app true", "!several users"),
        ("rc-node serve add su --with image:$R/users -- /sbin/runuser -u app true", "!several users"),
        (
            r#"begin base; mkdir -p $root/package/admin/s6-overlay/libexec; publish s6 --entrypoint '["/init"]'
            rc-node serve add s6 --with image:$R/s6"#,
            "!starts s6-overlay",
        ),
        ("rc-node exec --with image:$R/base --volume v:/etc", "!a path of the system"),
        // The sandbox writes to these paths.
        (
            "mkdir -m 777 out; begin base; for dir in etc dev proc sys tmp task rc-node rc-node-software data; do
                rm -rf $root/$dir; ln -s $PWD/out $root/$dir; done; publish links
            rc-node exec --only-device barn --with image:$R/links --volume w:/data/a -- touch /data/a/f /tmp/f; ls out",
            "",
        ),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn a_web_server_gets_its_parts_filled_once_and_reloads() {
    let add = "rc-node serve add web --with image:$R/web --port 80 --volume web:/config,/srv/www >&2";
    let get = |page| format!("rc-node exec --connect web --with image:$R/base -- wget -qO- http://web/{page}");
    ImageScene::start(false).check(&[
        (&format!("base; web; {add}; {}", get("")), "welcome"),
        ("rc-node serve logs web 2>&1 | grep -o 'data in /[a-z]*\\|GET / ' | sort", "GET / \ndata in /uploads"),
        ("rc-node serve exec web -- sh -c 'sed -i s/first/second/ /config/site.conf; nginx -s reload; sleep 1'", ""),
        (&get("word"), "second"),
        (&format!("{add} --allow-network; {}", get("word")), "second"),
        ("rc-node volume get web copy >&2; cat copy/srv/www/index.html", "welcome"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn a_database_keeps_its_rows_through_moves_and_a_bad_update() {
    let scene = ImageScene::start(false);
    let add = "rc-node serve add db --with image:$R/db --port 5432 --secret PGPASSWORD --volume db:/var/lib/postgresql/data >&2";
    let sql = |text: &str| format!("rc-node serve exec db -- psql -qAt -c '{text}'");
    // The open session would keep the server running after SIGTERM.
    let client = r#"rc-node exec --connect db --secret PGPASSWORD --with image:$R/db -- sh -c '
        sleep 999 | psql -h db & n=0
        until psql -h db -c "table finished" >&2; do n=$((n + 1)); psql -qAt -h db -c "insert into t values ($n)" && echo $n; done'"#;
    let moves = format!(
        "{client} >$STATE/acknowledged 2>/dev/null &
        more() {{ n=$(wc -l <$STATE/acknowledged); until [ $(wc -l <$STATE/acknowledged) -gt $((n + 5)) ]; do kill -0 $!; sleep 0.2; done; }}
        sleep 1; more; for to in attic barn attic; do rc-node volume move db $to >&2; more; done
        {}; wait; {} >$STATE/rows; ! rc-node serve show db | grep killed",
        sql("create table finished ()"),
        sql("table t")
    );
    scene.check(&[
        (&format!("base; database; echo sesame | rc-node secret set PGPASSWORD >&2; {add}"), ""),
        (&sql("create table t (n int)"), ""),
        (&moves, ""),
        ("rc-node volume get db copy >&2; rc-node volume ls db -o json | jq 'map(.number) | max' >good", ""),
        (&format!("begin db; echo 'drop table t' >$root/migration.sql; publish db; rc-node software update image:$R/db >&2; {add}"), ""),
        (&sql("table t"), "!does not exist"),
        (&format!("rc-node volume restore db --snapshot $(cat good) >&2
            timeout 60 sh -c 'until rc-node serve exec db -- psql -c select; do sleep 0.2; done' >&2
            rc-node exec --connect db --secret PGPASSWORD --with image:$R/db -- psql -qAt -h db -c 'table t' | diff $STATE/rows -; {}", sql("table finished")), ""),
    ]);
    let [acknowledged, rows] =
        ["acknowledged", "rows"].map(|name| BTreeSet::from_iter(scene.read(name).lines().map(str::to_owned)));
    assert!(acknowledged.len() > 20 && acknowledged.is_subset(&rows), "{acknowledged:?} {rows:?}");
}

#[test]
#[ignore = "builds images as root"]
fn a_database_asks_strangers_for_its_password() {
    let select = "psql -wqAt -h db -c 'select inet_client_addr()'";
    // The connections of a published service count as those of strangers.
    let add_proxy = "rc-node serve add proxy --with image:$R/db --connect db --port 80 --publish -- httpd -f >&2";
    ImageScene::start(false).check(&[
        ("base; database; rc-node serve add db --with image:$R/db --port 5432 --env PGPASSWORD=sesame >&2", ""),
        (&format!("rc-node exec --connect db --with image:$R/db -- {select}"), "127.0.0.1"),
        (&format!("{add_proxy}; rc-node serve exec proxy -- {select}"), "!no password supplied"),
        (&format!("rc-node serve exec proxy --env PGPASSWORD=sesame -- {select}"), "10.0.2.100"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn a_service_without_files_has_the_directory_and_the_home_that_podman_gives() {
    let scene = ImageScene::start(false);
    let seen = |flags: &str| {
        format!(
            "rc-node serve add s {flags} -- sh -c 'echo $(pwd) $HOME >/seen; exec sleep 999' >&2
            rc-node serve exec s -- cat /seen"
        )
    };

    scene.check(&[("base", "")]);
    for (name, settings) in [("root", ""), ("id", "--user 999:0"), ("set", "--env HOME=/var"), ("named", "--user app")]
    {
        let theirs = format!("account {name} {settings}; oracle {name} sh -c 'echo $(pwd) $HOME' >theirs");
        scene.check(&[(&format!("{theirs}; {} | diff theirs -", seen(&format!("--with image:$R/{name}"))), "")]);
    }

    let in_task = "/rc-node/task /rc-node/home";
    scene.check(&[
        ("rc-node serve exec s -- sh -c 'echo ~task'", "/home/app"),
        (&seen("--with image:$R/named --cwd /var --env HOME=/old"), "/var /old"),
        (&format!("touch file; {}", seen("--with image:$R/named --in file")), in_task),
        (&seen("--with image:$R/named --volume relative:data"), in_task),
        ("rc-node exec --with image:$R/named -- sh -c 'echo $(pwd) $HOME'", in_task),
        (
            "rc-node serve add kept --with image:$R/named --volume kept:/data,/home/app/.app -- \
                sh -c 'echo a >db; echo b >~/.app/db; exec sleep 999' >&2
            rc-node volume get kept copy >&2; cat copy/data/db copy/home/app/.app/db",
            "a\nb",
        ),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn an_update_installs_first_and_can_be_taken_back_after_further_snapshots() {
    let add = "rc-node serve add db --with image:$R/store --volume db:/data >&2";
    let update = format!("rc-node software update image:$R/store >&2; {add}");
    let ready = r#"rc-node serve show db -o json | jq -e '.tasks[] | select(.state == "ready") | .task_id'"#;
    let word = "rc-node serve exec db -- cut -d' ' -f1 /data/db";
    ImageScene::start(false).check(&[
        (&format!("base; release good; {add} --only-device attic; {ready} >replica"), ""),
        (&format!("release lost; lose_layer; {update}"), "!the earlier revision keeps running"),
        (&format!("{add} --only-device barn"), "!barn lacks its software"),
        (&format!("{ready} | diff replica -; {word}"), "good"),
        (&format!("release bad; {update}; {word}"), "bad"),
        ("for n in 1 2 3; do rc-node serve restart db; done >&2", ""),
        ("rc-node volume ls db -o json | jq '.[] | select(.before_update) | .number' >marked; wc -l <marked", "1"),
        ("rc-node volume get db copy --snapshot $(cat marked) >&2; cut -d' ' -f1 copy/db", "good"),
        ("rm -r $STATE/stored; rc-node volume restore db --snapshot $(cat marked) >&2", ""),
        (&format!("rc-node serve scale db 1 >&2; {word}"), "good"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn a_device_that_stands_by_keeps_an_image_packed_until_it_is_needed() {
    let installed = |count| {
        format!(
            "until rc-node software ls -o json | jq -e '.software[0].installed | length == {count}'; do sleep .2; done"
        )
    };
    let mut scene = ImageScene::start(false);
    scene.trio.nodes[2].kill();
    scene.trio.nodes[2].prefix.clear();
    scene.trio.nodes[2].start();

    let add = "base; release good; rc-node serve add db --with image:$R/store >&2";
    scene.check(&[
        (&format!("{add}; {} >&2; sleep 5; {}", installed(2), installed(2)), "true"),
        (&format!("rm -r $STATE/stored; rc-node serve scale db 2 >&2; {} | tail -1", installed(3)), "true"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn an_update_is_installed_while_the_old_replica_fills_the_device() {
    let add = "rc-node serve add db --with image:$R/store --only-device barn --exclusive >&2";
    ImageScene::start(false).check(&[
        (&format!("base; release old; {add}; release new; rc-node software update image:$R/store >&2"), ""),
        (&format!("{add}; rc-node serve exec db -- cut -d' ' -f1 /data/db"), "new"),
    ]);
}

#[test]
#[ignore = "builds images as root"]
fn the_first_example_of_the_manual_runs_with_images_of_our_own() {
    let example = include_str!("../../../node/docs/reference/jobs/images.md").split("```").nth(1).unwrap();
    let lines = example["sh".len()..].replace("image:", "image:$R/").replace(" --publish", "");
    let made = r#"base; begin base; echo 'cat "$1"' | script /bin/python; publish python:3.13; echo passed >test.py
        begin base; publish example/app --cmd '["httpd", "-f", "-p", "8080"]'
        rc-node serve add db --with image:$R/example/app --port 8081 -- httpd -f -p 8081 >&2"#;
    ImageScene::start(false).check(&[(made, ""), (&lines, "passed")]);
}
