//! A tiny conda channel and wheel index on loopback, for the real micromamba and uv. Its tests need `PackageManagers`.
//! `channel.py` builds and serves the packages, for x86_64 and aarch64.
//!
//! | conda package | has |
//! |---|---|
//! | `hello` 1.0, 2.0 | a program that prints `hello VERSION` from its dependency `libgreet`; `hello=2` conflicts with `oldfriend` |
//! | `whereami` | a program that prints its prefix, which its file holds |
//! | `scripted`, `badscript` | a post-link script, after which the program prints `linked`; one that fails |
//! | `activated` | an activation script that sets `ACTIVATED` |
//! | `server` | an `ls` in `sbin` that prints `serves` |
//! | `nativeonly`, `modern`, `large` | no build for the other processor; a version 2.0 that needs glibc 2.28; 4 MiB |
//! | `python` | `/usr/bin/python3`, under its own version and under the next |
//! | `py-arrays` 1.0, 2.0 | the Python project `arrays`, whose `SOURCE` is `conda` |
//!
//! | wheel | has |
//! |---|---|
//! | `pure` 1.0, 2.0 | a module with `VERSION`, and a program that prints `pure VERSION` |
//! | `app` | needs `pure>=2`, `extra` for `app[more]`, and `armonly` except on x86_64 |
//! | `science`, `oldscience` | need `arrays` and `arrays<2` |
//! | `plugin` 0.1, 2.0, 3.0; `addon` | need the local project `own`: any version, 2.x, 3.x; `own[more]>=3` |
//! | `binary`, `lagging` 2.0 | only for the real version of Python, and not for Android |
//! | `sourceonly`, `needssource` | no wheel; depends on that |

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// The server. It ends when this is dropped.
pub struct TestChannel {
    server: Child,
    dir: tempfile::TempDir,
    /// `http://127.0.0.1:PORT`. The channel is below `/conda-forge`, the index below `/simple`.
    pub url: String,
    /// The version of the machine's Python, such as `3.11`.
    pub python: String,
}

impl TestChannel {
    /// Serves on the loopback of this machine.
    pub fn start() -> Self {
        Self::start_by(Command::new("python3"))
    }

    /// Serves on the loopback of a network namespace.
    pub fn start_in(namespace: &str) -> Self {
        let mut python = Command::new("ip");
        python.args(["netns", "exec", namespace, "python3"]);
        Self::start_by(python)
    }

    fn start_by(mut python: Command) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("control"), "").expect("a new file");
        let cache = std::env::current_exe().expect("a program has a path").with_file_name("");
        python.args(["-c", include_str!("channel.py")]).arg(dir.path()).arg(cache);
        let mut server = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("python3 starts");
        let mut line = String::new();
        BufReader::new(server.stdout.take().expect("piped")).read_line(&mut line).expect("a pipe");
        let (port, minor) = line.trim().split_once(' ').expect("the channel is built");
        Self { server, dir, url: format!("http://127.0.0.1:{port}"), python: format!("3.{minor}") }
    }

    /// The variables that make this the source of a node, whatever the machine's own settings are.
    pub fn variables(&self) -> Vec<(String, String)> {
        let (url, path) = (&self.url, std::env::var("PATH").unwrap_or_default());
        let all = [
            ("PATH", path),
            ("CONDARC", "/dev/null".to_owned()),
            ("MAMBA_CHANNEL_ALIAS", url.clone()),
            ("UV_DEFAULT_INDEX", format!("{url}/simple")),
            ("NO_PROXY", "127.0.0.1".to_owned()),
        ];
        all.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Each request so far: method, path, and the header `Authorization`.
    pub fn requests(&self) -> Vec<String> {
        fs::read_to_string(self.dir.path().join("requests")).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// The number of downloads of the packages and wheels whose files start with `name-`: `hello`, `hello-2.0`.
    pub fn downloads(&self, name: &str) -> usize {
        let is_download = |line: &&String| line.starts_with("GET ") && !line.contains(".metadata");
        self.requests().iter().filter(is_download).filter(|line| line.contains(&format!("/{name}-"))).count()
    }

    /// Replaces the rules for the answers. Each is a verb and a part of a path: `hide -2.0-` takes files from the lists,
    /// `damage` changes a byte, `stall` stops halfway until the rule goes, and `fail` answers with status 503.
    pub fn control(&self, rules: &[&str]) {
        let new = self.dir.path().join("control.new");
        fs::write(&new, rules.join("\n")).expect("a new file");
        fs::rename(new, self.dir.path().join("control")).expect("the same directory");
    }

    /// The file that `scripted` and `sourceonly` create if their code runs outside of a sandbox.
    pub fn escaped(&self) -> PathBuf {
        self.dir.path().join("escaped")
    }

    /// Ends the server, which then refuses connections.
    pub fn stop(&mut self) {
        drop(self.server.kill());
        drop(self.server.wait());
    }
}

impl Drop for TestChannel {
    fn drop(&mut self) {
        self.stop();
    }
}
