//! The undo records, images, Debian systems and volume parts of release 0.5.0 are still there after an upgrade, and work
//! in a mixed cluster.

use super::since_0_3::run_in;
use super::{COMMANDS, UPGRADED, old_cluster, release, upgrade};
use crate::trio::Trio;
use rc_rig::settings::NO_DOWNLOADS;

const SOFTWARE: [&str; 2] = ["--allow", "command,software"];

/// Writes the image `app.tar`, with BusyBox and the file `/word`.
const MAKE_IMAGE: &str = "mkdir -p root/bin; cd root; cp /bin/busybox bin; ln -s busybox bin/cat; echo imaged > word
    for library in $(ldd bin/busybox | grep -o '/[^ ]*'); do cp -L --parents $library .; done
    cd ..; tar -C root -cf layer.tar .
    umoci init --layout oci; umoci new --image oci:app; umoci raw add-layer --image oci:app layer.tar
    skopeo copy -q oci:oci:app docker-archive:app.tar";

#[test]
#[ignore = "compares with a release"]
fn its_runs_are_undone_redone_copied_out_and_forgotten() {
    let mut trio = old_cluster(&COMMANDS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let runs = "for name in plain undone moved copied forgotten; do (
            mkdir $name; cd $name; echo old | tee edited removed
            rc-node exec --here -- sh -c 'echo new | tee edited made; rm removed'
        ); sleep 2; done; cd undone; rc-node undo";
    run_in(&dir, &trio.nodes[1], runs);
    upgrade(&mut trio, &["barn"]);

    for (line, expected) in [
        ("cd plain; rc-node undo", "edited:old removed:old\n"),
        ("cd undone; rc-node undo", "edited:new made:new\n"),
        ("mv moved renamed; cd renamed; rc-node undo", "edited:old removed:old\n"),
        ("cd copied; rc-node undo --to ../out; cd ../out", "edited:old removed:old\n"),
        ("cd forgotten; rc-node undo --forget; test ! -e .rc-node-backup", "edited:new made:new\n"),
    ] {
        assert_eq!(run_in(&dir, &trio.nodes[1], &format!("{{ {line}; }} >&2; grep . * | xargs")), expected, "{line}");
    }
}

#[test]
#[ignore = "compares with a release"]
fn the_parts_of_a_volume_keep_their_files_and_move_between_versions() {
    let append = |device: &str| {
        let command = format!("echo {device} | tee -a db/log >> ~/.app/log; cat db/log ~/.app/log");
        format!("rc-node exec --only-device {device} --volume 'app:db,~/.app' -- sh -c '{command}' | xargs")
    };
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        let dir = tempfile::tempdir().expect("a temporary directory");
        assert_eq!(run_in(&dir, &trio.nodes[0], &append("barn")), "barn barn\n");
        upgrade(&mut trio, names);

        assert_eq!(run_in(&dir, &trio.nodes[0], &append("barn")), "barn barn barn barn\n");
        assert_eq!(run_in(&dir, &trio.nodes[1], &append("cellar")), "barn barn cellar barn barn cellar\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn an_image_runs_without_its_archive() {
    rc_rig::needs!(Program("umoci"), Program("skopeo"), Program("busybox"));
    let mut trio = old_cluster(&SOFTWARE);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = |device: &str| format!("rc-node attach $(rc-node schedule run on-{device})");
    let add = "for device in barn cellar; do
        rc-node schedule add on-$device @yearly --only-device $device --with image:./app.tar -- cat /word; done";
    run_in(&dir, &trio.nodes[1], &format!("{MAKE_IMAGE}; {add}; {}; rm app.tar", run("barn")));
    upgrade(&mut trio, &["barn"]);

    for device in ["barn", "cellar"] {
        assert_eq!(run_in(&dir, &trio.nodes[1], &run(device)), "imaged\n", "{device}");
    }
}

#[test]
#[ignore = "compares with a release, and downloads from Debian"]
fn a_debian_system_runs_without_its_sources() {
    let mut trio = Trio::start_with(&SOFTWARE, |node| {
        node.program = release().0;
        if node.name == "barn" {
            node.unset(&NO_DOWNLOADS);
        }
    });
    let dir = tempfile::tempdir().expect("a temporary directory");
    let greet = |trio: &Trio, device: &str| {
        let line = format!("rc-node exec --only-device {device} --with apt:hello -- hello");
        assert_eq!(run_in(&dir, &trio.nodes[1], &line), "Hello, world!\n", "{device}");
    };
    greet(&trio, "barn");

    trio.nodes[1].variables.extend(NO_DOWNLOADS);
    upgrade(&mut trio, &["barn"]);
    greet(&trio, "barn");
    greet(&trio, "cellar");
}
