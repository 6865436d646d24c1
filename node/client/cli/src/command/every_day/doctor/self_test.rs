//! `doctor --self-test`: types ordinary commands against a temporary node, so it needs no permission and changes no cluster.

use crate::command::shared::local_node::temporary_nodes::TemporaryCluster;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use rc_node_model::routes::{CLUSTER, SOFTWARE};
use serde::Serialize;
use std::fs;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const CHECKS: [&str; 5] = ["command", "files", "software", "volume", "kill"];
const CHECK_TIME_MAX: Duration = Duration::from_secs(90);
const ERROR_CHARS_MAX: usize = 400;

#[derive(Serialize)]
struct CheckOutcome {
    check: &'static str,
    seconds: f64,
    error: Option<String>,
}

#[derive(Serialize)]
struct SelfTestReport {
    version: &'static str,
    platform: String,
    kernel: String,
    sandbox_level: Option<u8>,
    checks: Vec<CheckOutcome>,
}

pub(super) async fn run(format: OutputFormat) -> Result<u8, CliError> {
    if cfg!(windows) {
        return Err(CliError::usage("the self-test needs a Unix shell", "on Windows, run: rc-node demo"));
    }
    let mut interrupt = InterruptListener::arm()?;
    let mut test = SelfTest {
        node: TemporaryCluster::new("allow = ['command', 'software', 'serve']\nhttp = 'off'\n")?,
        can_download: false,
    };
    let report = tokio::select! {
        report = test.run_all() => Some(report),
        () = interrupt.hit() => None,
    };
    test.node.stop().await;
    let Some(report) = report.transpose()? else { return Ok(ExitKind::Interrupted.code()) };

    let mut output = FormatPrinter::stdout(format);
    match format {
        OutputFormat::Json | OutputFormat::Jsonl => output.json(&report)?,
        _ => output.text(&report.text())?,
    }
    Ok(if report.checks.iter().all(|check| check.error.is_none()) { ExitKind::Ok } else { ExitKind::Failed }.code())
}

impl SelfTestReport {
    fn text(&self) -> String {
        let Self { version, platform, kernel, sandbox_level, checks } = self;
        let mut text =
            format!("rc-node {version} on {platform}, {kernel}, sandbox level {}\n", sandbox_level.unwrap_or(0));
        for CheckOutcome { check, seconds, error } in checks {
            let verdict = error.as_ref().map_or("ok".to_owned(), |error| format!("FAILED: {error}"));
            text.push_str(&format!("{check:<9}{seconds:>5.1} s  {verdict}\n"));
        }
        text
    }
}

/// Replaces each word that may be a path, an address or a host.
fn without_private_words(text: &str) -> String {
    let is_private = |word: &str| word.trim_end_matches(['.', ':']).contains(['/', '@', '.', ':']);
    let words = text.split_whitespace().map(|word| if is_private(word) { "…" } else { word });
    Vec::from_iter(words).join(" ").chars().take(ERROR_CHARS_MAX).collect()
}

fn expect(found: &str, expected: &str) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("expected {expected:?}, but got {found:?}")) }
}

struct SelfTest {
    node: TemporaryCluster,
    can_download: bool,
}

impl SelfTest {
    async fn run_all(&mut self) -> Result<SelfTestReport, CliError> {
        self.node.start(0, None).await?;
        let mut client = self.node.client(0);
        let software = client.call(SOFTWARE.call()).await?.devices.pop().unwrap_or_default();
        self.can_download = software.has_packages && software.cannot_download.is_none();
        let mut report = SelfTestReport {
            version: env!("CARGO_PKG_VERSION"),
            platform: software.platform,
            kernel: rc_node_autostart::host::run(&["uname", "-sr"]).unwrap_or_default(),
            sandbox_level: client.call(CLUSTER.call()).await?.sandbox_level,
            checks: Vec::new(),
        };

        let mut progress = ProgressReporter::terminal_only();
        for check in CHECKS {
            progress.tell(&format!("trying: {check}"), "");
            let began = Instant::now();
            let outcome = timeout(CHECK_TIME_MAX, self.check(check)).await.unwrap_or(Err("it did not end".to_owned()));
            let error = outcome.err().as_deref().map(without_private_words);
            report.checks.push(CheckOutcome { check, seconds: began.elapsed().as_secs_f64(), error });
        }
        progress.clear();
        Ok(report)
    }

    /// Runs rc-node with these words and a line for the shell. Returns its output.
    async fn rc_node(&self, words: &str, line: &str) -> Result<String, String> {
        let folder = self.node.dir.join("folder");
        fs::create_dir_all(&folder).map_err(|error| error.to_string())?;
        let mut command = self.node.command(0).map_err(|error| error.why)?;
        command.args(words.split(' ')).args(["--", "/bin/sh", "-ec", line]).current_dir(folder);

        let ended = command.output().await.map_err(|error| error.to_string())?;
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if ended.status.success() {
            Ok(text(&ended.stdout))
        } else {
            Err(format!("{}; {}", ended.status, text(&ended.stderr)))
        }
    }

    async fn check(&mut self, name: &str) -> Result<(), String> {
        match name {
            "command" => expect(&self.rc_node("exec", "echo $((3000000000 / 1000000)) | cat").await?, "3000"),
            "files" => self.files().await,
            "software" if self.can_download => expect(&self.rc_node("exec --with jq", "jq -n 6+1").await?, "7"),
            "software" => expect(&self.rc_node("exec --with python", "python -c 'print(6+1)'").await?, "7"),
            "volume" => {
                self.rc_node("exec --volume notes:data", "echo kept > data/note").await?;
                expect(&self.rc_node("exec --snapshot notes:data", "cat data/note").await?, "kept")
            }
            _ => self.kill().await,
        }
    }

    async fn files(&self) -> Result<(), String> {
        let folder = self.node.dir.join("folder");
        let content = Vec::from_iter((0..300_000_u32).flat_map(u32::to_le_bytes));
        fs::write(folder.join("größe 1"), &content).map_err(|error| error.to_string())?;
        self.rc_node("exec --here", "mkdir new; cp 'größe 1' new/copy").await?;
        let copy = fs::read(folder.join("new/copy")).map_err(|error| error.to_string())?;
        if copy == content { Ok(()) } else { Err("the file came back changed".to_owned()) }
    }

    /// Kills the node under a service. The service has to start again, and its first copy must have ended.
    async fn kill(&mut self) -> Result<(), String> {
        let writer =
            "cd data; echo >> starts; n=$(wc -l < starts); for _ in $(seq 200); do echo $n >> log; sleep 1; done";
        self.rc_node("serve add writer --volume log:data", writer).await?;
        self.log_with("1", 1).await;
        self.node.kill_last().await;
        self.node.start(0, None).await.map_err(|error| format!("{}: {}", error.what, error.why))?;

        let log = self.log_with("2", 3).await;
        if log.contains("2\n1") { Err("a command of the killed node still runs".to_owned()) } else { Ok(()) }
    }

    /// Waits until a copy of the service has written so many lines.
    async fn log_with(&self, copy: &str, lines: usize) -> String {
        loop {
            match self.rc_node("serve exec writer", "cat data/log").await {
                Ok(log) if log.matches(copy).count() >= lines => return log,
                _ => sleep(Duration::from_secs(1)).await,
            }
        }
    }
}

#[test]
fn a_report_has_no_paths_or_addresses() {
    let error = "cannot read /home/ann/.condarc: proxy ann:pw@gate or 10.0.0.1 refuses.";
    assert_eq!(without_private_words(error), "cannot read … proxy … or … refuses.");
}
