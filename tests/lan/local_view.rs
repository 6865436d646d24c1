//! `--with local` on hosts that lack the laptop's programs. The laptop's own shell is the oracle.

mod advice;
mod failures;
mod privacy;
mod programs;

use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, PATIENCE};
use rc_rig::wait::until;

/// The hosts: `attic`, on which the lines are typed, `barn` and `cellar`.
const LAPTOP: usize = 0;
const WORKER: usize = 1;
const SECOND_WORKER: usize = 2;

const ON_WORKER: &str = "--with local --only-device barn";
const ELSEWHERE: &str = "--with local --exclude-device attic";

/// A laptop with the program `greet` in its `~/bin`, and workers without that and without the usual tools.
fn household(count: usize) -> Lan {
    let mut lan = Lan::with_fuse(count);
    lan.start_cluster(|_| vec!["--allow=command".to_owned()]);
    let tools =
        "lib/gcc lib/python3 share/perl share/fonts bin/cc bin/gcc* bin/make bin/perl* bin/git bin/jq bin/ffmpeg";
    for worker in &lan.hosts[WORKER..] {
        worker.run_as_root(&format!("cd /usr; rm -rf {tools}"));
    }

    lan.hosts[LAPTOP].run(r#"mkdir bin; printf '#!/bin/sh\necho hello "$@"\n' >bin/greet; chmod +x bin/greet"#);
    lan
}

/// A line in the laptop's shell, whose `PATH` has `~/bin`.
fn typed(line: &str) -> String {
    format!("set -e; PATH=~/bin:$PATH\n{line}")
}

fn prints_soon(host: &Host, line: &str, words: &str) {
    until(&format!("`{line}` prints {words}"), PATIENCE, || {
        let said = host.say(line);
        if said.out.contains(words) || said.err.contains(words) { Ok(()) } else { Err(format!("{said:?}")) }
    });
}
