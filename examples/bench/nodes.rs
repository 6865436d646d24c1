//! Starts nodes for the benchmarks as real processes with real disks, and removes them afterwards.

use super::BenchResult;
use hyper::Method;
use rc_node_client::client::ApiClient;
use rc_node_config::paths;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Extra time for each node, because every pair of nodes connects.
const START_TIME_EACH: Duration = Duration::from_secs(3);
/// The route that submits one task and waits for its result.
pub(crate) const RUN: &str = "/v1/tasks?wait=60";

/// Nodes that are killed with this program, and their data directory.
pub(crate) struct BenchCluster {
    pub(crate) dir: PathBuf,
    pub(crate) children: Vec<Child>,
    /// Additional flags for each node.
    pub(crate) flags: Vec<String>,
    /// The address in a private network at which the nodes listen and use multicast DNS. `None` keeps them on loopback.
    pub(crate) lan: Option<&'static str>,
    /// The `rc-node` binary to run instead of the one beside this program.
    pub(crate) program: Option<PathBuf>,
}

impl Drop for BenchCluster {
    fn drop(&mut self) {
        for child in &mut self.children {
            // An error means that the process has ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.dir);
    }
}

impl BenchCluster {
    /// Creates a directory below `parent`, without starting any node.
    pub(crate) fn new(parent: &Path, name: &str) -> BenchResult<Self> {
        let dir = parent.join(format!("rc-{name}-{}", std::process::id()));
        fs::create_dir_all(&dir)?;
        Ok(Self { dir, children: Vec::new(), flags: Vec::new(), lan: None, program: None })
    }

    /// Starts the first node and returns the ticket for the others.
    pub(crate) async fn start_first(&mut self) -> BenchResult<(ApiClient, String)> {
        self.start(0)?;
        let mut first = self.client(0).await?;
        let ticket = first.get::<Value>("/v1/invite").await?["ticket"].as_str().ok_or("no ticket")?.to_owned();
        Ok((first, ticket))
    }

    /// Starts another node, which joins with the ticket.
    pub(crate) fn start_next(&mut self, ticket: &str) -> BenchResult<()> {
        let index = self.children.len();
        let output = self.command(index)?.args(["join", ticket]).output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        self.start(index)
    }

    fn start(&mut self, index: usize) -> BenchResult<()> {
        let listen = format!("{}:0", self.lan.unwrap_or("127.0.0.1"));
        let log = File::create(self.log(index))?;

        let mut command = self.command(index)?;
        command.args(["run", "--name", &format!("bench-{index}"), "--listen", &listen, "--http", "off"]);
        command.args(&self.flags);
        if self.lan.is_none() {
            command.arg("--no-mdns");
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);

        self.children.push(command.spawn()?);
        Ok(())
    }

    /// The command line of a node.
    pub(crate) fn command(&self, index: usize) -> BenchResult<Command> {
        let data_dir = self.data_dir(index);
        match &self.program {
            Some(program) => Ok(command_of(program, &data_dir)),
            None => rc_node(&data_dir),
        }
    }

    /// Waits until a node sees all the others online.
    pub(crate) async fn wait_for_all(&self, client: &mut ApiClient) -> BenchResult<()> {
        let begun = Instant::now();
        while alive(&client.get::<Value>("/v1/peers").await?) < self.children.len() {
            pause(begun, self.children.len()).await?;
        }
        Ok(())
    }

    /// Connects to a node, waiting until it answers.
    pub(crate) async fn client(&self, index: usize) -> BenchResult<ApiClient> {
        let begun = Instant::now();
        loop {
            let mut client = ApiClient::new(&self.socket(index)?);
            if client.connect().await.is_ok() {
                return Ok(client);
            }
            pause(begun, self.children.len()).await?;
        }
    }

    /// The socket of a node's API.
    pub(crate) fn socket(&self, index: usize) -> BenchResult<PathBuf> {
        Ok(paths::socket(&self.data_dir(index), &|name| std::env::var_os(name))?)
    }

    /// The data directory of a node.
    pub(crate) fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(index.to_string())
    }

    /// The log file of a node.
    pub(crate) fn log(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{index}.log"))
    }

    /// The process ids of all nodes.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }
}

/// The `rc-node` binary beside this program.
pub(crate) fn rc_node(data_dir: &Path) -> BenchResult<Command> {
    let binary = std::env::current_exe()?.with_file_name("rc-node");
    if !binary.exists() {
        return Err(format!("{} does not exist; run cargo build --release first", binary.display()).into());
    }
    Ok(command_of(&binary, data_dir))
}

fn command_of(program: &Path, data_dir: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("--data-dir").arg(data_dir);
    // Low battery or high temperature must not stop the benchmark.
    command.env("RC_NODE_POLICY", "battery.min=off; charge_only=off; temp.max=off");
    command
}

/// Number of devices in an answer to `/v1/peers` that accept work.
pub(crate) fn alive(peers: &Value) -> usize {
    let takes_work = |peer: &&Value| matches!(peer["state"].as_str(), Some("idle" | "working"));
    peers.as_array().map_or(0, |peers| peers.iter().filter(takes_work).count())
}

/// Sleeps between two polls, or fails if the start has taken too long.
async fn pause(begun: Instant, nodes: usize) -> BenchResult<()> {
    if begun.elapsed() > START_TIME_MAX + START_TIME_EACH * nodes as u32 {
        return Err("the nodes take too long to start; see their logs".into());
    }
    tokio::time::sleep(Duration::from_millis(5)).await;
    Ok(())
}

/// Submits one `echo` task and waits for its result.
pub(crate) async fn run_one(client: &mut ApiClient) -> BenchResult<()> {
    run_task(client, br#"{"task_type":"echo","payload":{"message":"hi"}}"#).await.map(drop)
}

/// Submits one task and waits for its result.
pub(crate) async fn run_task(client: &mut ApiClient, task: &[u8]) -> BenchResult<Value> {
    let result: Value = client.request(Method::POST, RUN, Some(task.to_vec())).await?.json()?;
    if result["status"] == "completed" { Ok(result) } else { Err(format!("not completed: {result}").into()) }
}
