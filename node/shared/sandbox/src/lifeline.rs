//! Ends the programs of a killed node on systems without `/proc`, such as macOS. No signal tells them of the node's death,
//! and the next node could not find them, so two copies of a service would write to one volume.
//!
//! One shell reads the current process groups from a pipe, and kills them when the pipe closes.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use rc_node_base::locks::locked;

const SCRIPT: &str = "trap '' HUP INT TERM; while read -r line; do groups=$line; done; kill -s KILL -- $groups";

static WATCHER: Mutex<GroupWatcher> = Mutex::new(GroupWatcher { groups: Vec::new(), shell: None });

struct GroupWatcher {
    groups: Vec<i32>,
    shell: Option<Child>,
}

impl GroupWatcher {
    fn send_groups(&mut self) -> io::Result<()> {
        if self.shell.as_mut().is_none_or(|shell| !matches!(shell.try_wait(), Ok(None))) {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", SCRIPT]).env_clear().current_dir("/").process_group(0);
            self.shell = Some(shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        }

        let line = Vec::from_iter(self.groups.iter().map(|group| format!("-{group}"))).join(" ") + "\n";
        let pipe = self.shell.as_mut().and_then(|shell| shell.stdin.as_mut());
        pipe.ok_or(io::ErrorKind::BrokenPipe)?.write_all(line.as_bytes())
    }
}

/// While this exists, a process group dies with the node.
#[derive(Debug)]
pub(super) struct GroupLifeline(i32);

impl GroupLifeline {
    pub(super) fn new(group: i32) -> io::Result<Self> {
        let lifeline = Self(group);
        locked(&WATCHER).groups.push(group);
        locked(&WATCHER).send_groups()?;
        Ok(lifeline)
    }
}

impl Drop for GroupLifeline {
    fn drop(&mut self) {
        let mut watcher = locked(&WATCHER);
        watcher.groups.retain(|group| *group != self.0);
        // A shell that cannot be reached has ended, and kills nothing.
        let _ = watcher.send_groups();
    }
}
