//! Measures a day of edits with `exec --here`. It is compared with the usual way (the peer): rsync to the other device, SSH
//! for the command, and rsync back. Needs root; the peer also needs `sshd`.
//!
//! `edit [--quick]`: a folder has 3,000 text files of 6 kB, and 30 MB that do not compress; a tenth with `--quick`. All traffic
//! shares 40 Mbit/s.

use super::emulation::{CpuQuota, share_link};
use super::lan::{Lan, NAMES};
use super::net::Family;
use super::{BenchArgs, BenchResult, figure};
use std::time::Instant;

/// A command that changes one small file.
const STAMP: &str = "date +%N > out";
/// The name of each step, the user's edit, and the command.
const STEPS: [[&str; 3]; 7] = [
    ["first", "true", STAMP],
    ["unchanged", "true", STAMP],
    ["source_edited", "echo x >> src/aaa", STAMP],
    ["row_added_here", "echo row >> data.db", STAMP],
    ["row_added_there", "true", "echo row >> data.db"],
    ["files_made", "true", "cp -r src build; sed -i s/GET/PUT/ build/*"],
    ["after_files", "true", STAMP],
];

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let files = match args.next().as_deref() {
        None => 3_000,
        Some("--quick") => 300,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };

    // The quotas are declared first, because their control groups can be removed only after the hosts.
    let mut quotas = Vec::new();
    let mut lan = Lan::new(2, Family::Both);
    for host in 0..2 {
        quotas.push(CpuQuota::of_host(&mut lan, host, 2.0)?);
    }
    lan.start_cluster(|_| vec!["--allow=command".to_owned()]);

    let has_peer = std::path::Path::new("/usr/sbin/sshd").exists();
    let _ssh = if has_peer {
        Some(super::drawer::start_ssh(&lan, &quotas)?)
    } else {
        eprintln!("bench: left out: the peer needs sshd");
        None
    };
    share_link(&lan, "rate 40mbit burst 64kb latency 50ms")?;

    let laptop = &lan.hosts[0];
    let remote = lan.net.address(1);
    // Appended zeros multiply `files`: the database has 10 kB for each text file, and each text file has 100 lines.
    laptop.run(&format!(
        "mkdir -p here/src; head -c {files}0000 /dev/urandom > here/data.db
        shuf -rn {files}00 -i 1-999999999999 | sed 's|.*|GET /shop/item/& HTTP/1.1 200 Mozilla/5.0 (X11)|' | split -l 100 -a 3 - here/src/
        cp -a here rsync; sync -f here"
    ));

    // Columns 2 and 10 are the bytes received and sent.
    let traffic_mb = || laptop.run("awk '/eth0/ { print ($2 + $10) / 1e6 }' /proc/net/dev").trim().parse::<f64>();
    for [step, edit, command] in STEPS {
        // Each tool works in its own copy of the folder, which has the tool's name.
        let lines = [
            ("here", format!("rc-node exec --here --only-device {} -- sh -c '{command}'", NAMES[1])),
            ("rsync", format!("rsync -az . {remote}:w && ssh {remote} 'cd w; {command}' && rsync -az {remote}:w/ .")),
        ];
        for (tool, line) in lines.into_iter().filter(|(tool, _)| has_peer || *tool == "here") {
            let before = traffic_mb()?;
            let began = Instant::now();
            laptop.run(&format!("cd {tool}; {edit}; {line}"));
            figure(&format!("{tool}_{step}_s"), began.elapsed().as_secs_f64());
            figure(&format!("{tool}_{step}_mb"), traffic_mb()? - before);
        }
    }
    Ok(())
}
