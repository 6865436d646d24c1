//! Flags that describe a task's requirements, sandbox and retries. Each fills the request field of the same name.

use super::stored::{file_name, file_names};
use clap::Args;
use rc_node_base::switch::parse_switch;
use rc_node_base::units;
use rc_node_model::task::request::requirements::RequirementsRequest;
use rc_node_model::task::trace::TraceContext;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

fn duration(text: &str) -> Result<Duration, units::UnitError> {
    units::parse_duration(text)
}

fn size(text: &str) -> Result<u64, units::UnitError> {
    units::parse_size(text)
}

fn percent(text: &str) -> Result<f64, units::UnitError> {
    units::parse_percent(text)
}

/// Flags for the software, files, input and environment of a command.
#[derive(Args, Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[command(group = clap::ArgGroup::new("lasting").args(["volume", "here"]).multiple(true))]
#[command(group = clap::ArgGroup::new("copied").args(["checkpoint", "volume", "here"]).multiple(true))]
pub(crate) struct CommandFlags {
    /// Give the command software. `local` alone lends it the programs, libraries and variables of this shell, on Linux devices with this architecture. Or install a package: local: and a program of this shell such as local:hugo, a conda-forge package such as ffmpeg or python=3.13, a Debian package such as apt:latexmk, a wheel such as pip:pillow, an npm package such as npm:prettier, or @ and a file: requirements.txt, pyproject.toml, uv.lock, pylock.toml, environment.yml; may be repeated. Or a container image alone, such as image:python:3.13 or image:./saved.tar (experimental: no published image has been tried); without a command its entrypoint runs, and `-- {entrypoint} ARGS` gives that arguments
    #[arg(long, value_name = "local|PACKAGE|@FILE", help_heading = "Software")]
    pub(crate) with: Vec<String>,
    /// Send the current directory, and install its Python project with the locked packages, as `uv run` does
    #[arg(long, conflicts_with = "script", help_heading = "Software")]
    #[serde(skip)]
    pub(crate) project: bool,
    /// Also install this extra of the project; may be repeated
    #[arg(long = "extra", value_name = "NAME", requires = "project", help_heading = "Software")]
    #[serde(skip)]
    pub(crate) extras: Vec<String>,
    /// Also install this dependency group of the project; may be repeated
    #[arg(long = "group", value_name = "NAME", requires = "project", help_heading = "Software")]
    #[serde(skip)]
    pub(crate) groups: Vec<String>,
    /// Send and run this Python script, with the Python and the dependencies that its PEP 723 header names; CMD are its arguments
    #[arg(long, value_name = "FILE", conflicts_with = "cwd", help_heading = "Software")]
    #[serde(skip)]
    pub(crate) script: Option<PathBuf>,
    /// Run the command in a copy of the current directory, and bring back its changes; those in .git stay behind, and a service or schedule keeps its own until `volume get`. Leaves out what .rcignore names, and directories with a CACHEDIR.TAG or pyvenv.cfg; --in and --out move less
    #[arg(long, help_heading = "Files of a command")]
    pub(crate) here: bool,
    /// Copy this file or directory into the command's directory before it starts, at its relative path or as NAME; . is the current directory's content. Leaves out .git, and what .gitignore and .rcignore name; may be repeated
    #[arg(long = "in", value_name = "PATH[:NAME]", help_heading = "Files of a command")]
    #[serde(with = "file_names")]
    pub(crate) ins: Vec<OsString>,
    /// Give the command this file, directory or download as read-only input that stays on the device for later tasks, optionally as NAME, or at an absolute path as in ./app.conf:/etc/app.conf; URL#sha256=HASH pins the content, and URL#secret=NAME sends a token; may be repeated
    #[arg(long, value_name = "FILE|DIR|URL[:NAME]", help_heading = "Files of a command")]
    #[serde(with = "file_names")]
    pub(crate) data: Vec<OsString>,
    /// Fetch the files that the command leaves and whose paths match, e.g. '*.png' or results/; with --all, each device's are in a directory with its name; may be repeated
    #[arg(long = "out", value_name = "GLOB", help_heading = "Files of a command")]
    pub(crate) outs: Vec<String>,
    /// Use this file as the command's standard input; - is rc-node's own standard input
    #[arg(long, value_name = "FILE|-", help_heading = "Files of a command")]
    #[serde(with = "file_name")]
    pub(crate) stdin: Option<OsString>,
    /// The command's working directory, relative to the one that --in and --out refer to
    #[arg(long, value_name = "DIR", help_heading = "Files of a command")]
    pub(crate) cwd: Option<String>,
    /// Set an environment variable for the command; NAME alone takes its value from this shell; may be repeated
    #[arg(short, long, value_name = "NAME[=VALUE]", help_heading = "Files of a command")]
    pub(crate) env: Vec<String>,
    /// Set the variables of this file, which has lines of NAME=VALUE, e.g. .env; --env overrides them; may be repeated
    #[arg(long = "env-file", value_name = "FILE", help_heading = "Files of a command")]
    #[serde(skip)]
    pub(crate) env_files: Vec<PathBuf>,
    /// Give the command this secret of `rc-node secret` as a variable, or as a private file, in its directory or at an absolute path; may be repeated
    #[arg(long = "secret", value_name = "NAME[:FILE]", help_heading = "Files of a command")]
    pub(crate) secrets: Vec<String>,
    /// Have the device keep this directory for later commands that give the same NAME, one at a time, e.g. build:target; it may be empty at any start; may be repeated
    #[arg(long = "cache", value_name = "NAME:DIR", help_heading = "Files of a command")]
    pub(crate) caches: Vec<String>,
    /// Keep copies of this directory or file, in which the command saves its state; it is there again when the task starts anew, also on another device
    #[arg(long, value_name = "DIR|FILE", group = "state", help_heading = "Files of a command")]
    pub(crate) checkpoint: Option<String>,
    /// Give the command the volume NAME as this directory, e.g. notes:data; it lasts from one command to the next, and is created when it is first named. app:/config,/data or app:db,./uploads gives it several parts, each at its path
    #[arg(long, value_name = "NAME:DIR", group = "state", help_heading = "Files of a command")]
    pub(crate) volume: Option<String>,
    /// Give the command a copy of the files that the volume NAME has now, also while a service uses it, e.g. notes:data
    #[arg(long, value_name = "NAME:DIR", help_heading = "Files of a command")]
    pub(crate) snapshot: Option<String>,
    /// Let the command reach this service by its name and port, or at the address in {NAME}; may be repeated
    #[arg(long = "connect", value_name = "NAME[:PORT]", value_delimiter = ',', help_heading = "Files of a command")]
    pub(crate) services: Vec<String>,
    /// The time between two copies of the checkpoint or the volume [default: 5m, and 1m for a volume]
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "copied", help_heading = "Files of a command")]
    pub(crate) checkpoint_every: Option<Duration>,
    /// If the volume's device is offline for this long, continue on another one from the newest copy; later writes are set aside [default: wait]
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "lasting", help_heading = "Files of a command")]
    pub(crate) failover: Option<Duration>,
    /// Let the volume move to devices of another architecture; the files of SQLite allow that, those of PostgreSQL do not
    #[arg(long, requires = "lasting", help_heading = "Files of a command")]
    pub(crate) portable: bool,
    /// Send a directory without asking, even if it is huge or your home directory
    #[arg(long, help_heading = "Files of a command")]
    pub(crate) yes: bool,
    /// Only show the command, the files that would go along, and those that are left out
    #[arg(long, help_heading = "Files of a command")]
    pub(crate) dry_run: bool,
    /// The flags of the task ask for a GPU.
    #[arg(skip)]
    pub(crate) needs_gpu: bool,
}

/// The flag of all verbs that write the files of commands.
#[derive(Args, Debug, Default, Clone, Copy, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct BackupFlag {
    /// Keep no originals of the files that are replaced or removed: neither for `undo`, nor in .rc-node-backup
    #[arg(long, help_heading = "Files of a command")]
    pub(crate) no_backup: bool,
}

impl CommandFlags {
    /// Whether any of them is given.
    pub(crate) const fn is_given(&self) -> bool {
        !self.with.is_empty() || self.has_more_than_software()
    }

    pub(crate) const fn has_more_than_software(&self) -> bool {
        let has_files =
            !(self.ins.is_empty() && self.outs.is_empty() && self.data.is_empty() && self.checkpoint.is_none());
        has_files
            || self.here
            || self.cwd.is_some()
            || self.stdin.is_some()
            || !self.env.is_empty()
            || !self.secrets.is_empty()
            || !self.caches.is_empty()
            || self.volume.is_some()
            || self.snapshot.is_some()
            || !self.services.is_empty()
    }
}

#[derive(Args, Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TaskFlags {
    /// The priority: urgent, high, normal, low or background
    #[arg(long, value_name = "WORD")]
    pub(crate) priority: Option<String>,
    /// A name to recognise the task by
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Attach a label; may be repeated
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub(crate) labels: Vec<String>,
    /// Who the task is for; at equal priority, submitters take turns [default: the device]
    #[arg(long, value_name = "NAME")]
    pub(crate) submitter: Option<String>,
    /// A key of your choice: submitting with it again returns the existing task
    #[arg(long, value_name = "KEY")]
    pub(crate) idempotency_key: Option<String>,
    /// Make the task part of this trace, given as W3C trace context [env: RC_TRACEPARENT]
    #[arg(long, value_name = "00-TRACE-SPAN-FLAGS")]
    #[serde(skip)]
    pub(crate) traceparent: Option<TraceContext>,
    /// Stop each attempt after this long, e.g. 90s [default: never, or 1h for some task types]
    #[arg(long, alias = "timeout-seconds", value_name = "DURATION", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,

    #[command(flatten)]
    pub(crate) requirements: RequirementsRequest,
    /// Permissions that the device's owner must have granted, separated by commas: read_files, write_files,
    /// network_access, system_commands (which `rc-node allow command` grants)
    #[arg(long, alias = "permission", value_name = "NAME", value_delimiter = ',', help_heading = "Requirements")]
    pub(crate) required_permissions: Vec<String>,

    /// Allow network access, on a device whose owner allows it (`rc-node allow network_access`); `=false`
    /// requires a device that can block it
    #[arg(long, value_name = "BOOL", value_parser = parse_switch, num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Sandbox")]
    pub(crate) allow_network: Option<bool>,
    /// Allow access to all files that the device's owner allows; `=false` requires a device that can block it
    #[arg(long, value_name = "BOOL", value_parser = parse_switch, num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Sandbox")]
    pub(crate) allow_filesystem: Option<bool>,
    /// Files and directories that the task uses, separated by commas. The device's owner must allow them, too: `rc-node
    /// allow command,read_files --path /srv`. Changing files also needs --required-permissions write_files. A
    /// command finds /srv/films:/media at /media, too
    #[arg(long, alias = "allowed-path", value_name = "PATH", value_delimiter = ',', help_heading = "Sandbox")]
    pub(crate) allowed_paths: Vec<String>,
    /// Largest file that the task may write, e.g. 10MB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = size, help_heading = "Sandbox")]
    pub(crate) max_file_size: Option<u64>,
    /// Stop each attempt after this long, if that is shorter than --timeout
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Sandbox")]
    pub(crate) max_execution_time: Option<Duration>,
    /// Memory limit for all processes of the task, e.g. 512MiB
    #[arg(long, value_name = "SIZE", value_parser = size, help_heading = "Sandbox")]
    pub(crate) memory_limit: Option<u64>,
    /// CPU limit in percent, where 100 is one core; requires a device that can enforce it
    #[arg(long, value_name = "PERCENT", value_parser = percent, help_heading = "Sandbox")]
    pub(crate) cpu_limit: Option<f64>,

    /// Number of retries after the first attempt [default: 3]
    #[arg(long, value_name = "N", help_heading = "Retries")]
    pub(crate) max_retries: Option<u32>,
    /// How the delay between retries grows: exponential, linear or fixed [default: exponential]
    #[arg(long, alias = "backoff", value_name = "WORD", help_heading = "Retries")]
    pub(crate) backoff_strategy: Option<String>,
    /// Delay before the first retry [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Retries")]
    pub(crate) base_delay: Option<Duration>,
    /// Longest delay between retries [default: 60s]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Retries")]
    pub(crate) max_delay: Option<Duration>,
    /// Retry only after these errors, separated by commas: network_error, timeout_error, resource_exhausted,
    /// device_lost, preempted, task_error or others that `rc-node help retries` lists [default: errors that may be temporary]
    #[arg(long, value_name = "CLASS", value_delimiter = ',', help_heading = "Retries")]
    pub(crate) retry_on: Vec<String>,
    /// Start a copy on another device if an attempt takes far longer than others of its type; the first result counts.
    /// Only for tasks that may run twice at once. Sandboxed commands of `map` and of batches get copies without it
    #[arg(long, help_heading = "Retries")]
    pub(crate) speculative: bool,
    /// Declare that the task may run twice at once without harm, whatever its type
    #[arg(long, help_heading = "Retries")]
    pub(crate) idempotent: bool,
    /// Give up after this many devices have crashed while running the task, 1 to 8; 0 is no limit [default: 3]
    #[arg(long, value_name = "N", help_heading = "Retries")]
    pub(crate) crash_limit: Option<u32>,
}
