//! A `map` of the files on a NAS, begun on a laptop whose link is slow.

use crate::testbed::lan::Lan;
use crate::testbed::net::{Family, Link};
use rc_rig::wait::{PATIENCE, until};

const FILES: u64 = 24;
const FILE_BYTES: u64 = 2 << 20;

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn no_file_of_the_nas_passes_through_the_laptop_and_the_job_outlasts_a_pulled_cable_and_a_full_disk() {
        let mut lan = Lan::new(3, Family::Both);
        lan.net.shape(0, Link { mbit: Some(10), delay_ms: 20, ..Link::default() });
        lan.net.shape(2, Link { mbit: Some(100), ..Link::default() });
        let fill = format!("for name in $(seq {FILES}); do head -c {FILE_BYTES} /dev/urandom >share/in/$name; done");
        lan.hosts[1].run(&format!("mkdir -p share/in share/out; {fill}"));
        lan.hosts[1].run_as_root("mount -t tmpfs -o size=9m,mode=777 disk /home/user/share/out");
        lan.start_cluster(|name| {
            let flags = match name {
                "attic" => "",
                "barn" => "--allow command,read_files,write_files --allowed-path /home/user/share",
                _ => "--allow command",
            };
            format!("--blobs-max-bytes 44MiB {flags}").split_whitespace().map(str::to_owned).collect()
        });
        let before = lan.hosts[0].traffic().received;
        let job = |what: &str, holds: &dyn Fn(u64, u64) -> bool| {
            until(what, PATIENCE, || {
                let job = lan.devices[1].get("/v1/batches/night")?;
                let [completed, failed] = ["completed", "failed"].map(|count| job[count].as_u64().unwrap_or_default());
                if holds(completed, failed) { Ok(()) } else { Err(format!("{job:#}")) }
            })
        };

        let files = "-r barn:/home/user/share/in --to barn:/home/user/share/out";
        let said = lan.hosts[0].say(&format!("rc-node map -d --name night {files} 'sleep 1; tr a b <{{}} >{{}}.b'"));
        // The job may stop while `map` still watches its start.
        assert_eq!(said.code != 0, said.err.contains("stopped, because a disk is full"), "{said:?}");
        job("four results fill the disk", &|completed, failed| completed <= 4 && failed > 0);
        assert!(lan.hosts[0].say("rc-node attach night").err.contains("space"));
        job("it has stopped before the other files", &|completed, failed| completed <= 4 && completed + failed < FILES);

        lan.hosts[1].run_as_root("mount -o remount,size=99m /home/user/share/out");
        lan.hosts[2].run("rc-node batch retry-failed night");
        job("it goes on", &|completed, _| completed > 6);
        lan.net.link_down(2);
        job("the NAS does the rest", &|completed, failed| completed + failed == FILES);

        lan.hosts[1].run("cd share/in; for name in *; do tr a b <$name | cmp - ../out/$name.b || exit; done");
        assert_eq!(lan.hosts[1].run("ls -A share/out | wc -l"), FILES.to_string());
        let received = lan.hosts[0].traffic().received - before;
        assert!(received < FILE_BYTES, "the laptop has received {received} bytes");
    }
}
