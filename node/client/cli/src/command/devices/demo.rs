//! `demo`: runs three nodes on this device, spreads a job over them, and kills one of them in the middle.

mod chart;

use crate::args::DemoArgs;
use crate::command::shared::local_node::temporary_nodes::{NAMES, TemporaryCluster};
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use rc_node_base::clock;
use rc_node_model::api::{DeviceState, PeerView};
use rc_node_model::routes::{CLUSTER, JOB_TIMELINE, OPEN_PAGE, PEERS};
use rc_scheduler::shell_word;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Time limit for the nodes to find each other and report their capabilities.
const MEET_TIME_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
const SETTINGS: &str = "allow = ['command']\nmax_concurrent_tasks = 2\nhttp = '127.0.0.1:0'\n";
const JOB: &str = "sorting";
const FILES: usize = 30;
const LINE: &str = if cfg!(windows) { "sort.exe {} /O {.}.sorted" } else { "sleep 1; sort {} > {.}.sorted" };
/// The node that is killed.
const VICTIM: usize = NAMES.len() - 1;

fn say(text: &str) -> Result<(), CliError> {
    FormatPrinter::stdout(OutputFormat::Table).text(text)
}

pub(crate) async fn demo(args: DemoArgs) -> Result<u8, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut nodes = TemporaryCluster::new(SETTINGS)?;
    let answer = tokio::select! {
        answer = story(&mut nodes, args.keep) => answer.map(|()| ExitKind::Ok.code()),
        () = interrupt.hit() => Ok(ExitKind::Interrupted.code()),
    };
    nodes.stop().await;
    answer
}

async fn story(nodes: &mut TemporaryCluster, keep: bool) -> Result<(), CliError> {
    say("Starting three nodes on this device. None of them is a master.\n\n> rc-node peers\n")?;
    nodes.start(0, None).await?;
    let ticket = nodes.ticket().await?;
    for index in 1..NAMES.len() {
        nodes.start(index, Some(&ticket)).await?;
    }
    FormatPrinter::stdout(OutputFormat::Table).list(&meet(nodes).await?)?;
    mention_weak_sandbox(nodes).await?;

    let dir = &nodes.dir.join("files");
    let write = |number| fs::write(dir.join(format!("{number}.txt")), lines(number).join("\n") + "\n");
    fs::create_dir(dir)
        .and_then(|()| (0..FILES).try_for_each(write))
        .map_err(|error| CliError::file("write", dir.display(), &error))?;
    say(&format!("\n> rc-node map '{LINE}' *.txt\n"))?;
    let mut map = nodes.command(0)?;
    map.current_dir(dir).args(["map", "--name", JOB, LINE]).args((0..FILES).map(|number| format!("{number}.txt")));
    let job = async {
        let ended = map.output().await.map_err(|error| CliError::file("run", "rc-node map", &error))?;
        if ended.status.success() && right_results(dir) == FILES {
            return Ok(());
        }
        Err(CliError::new(
            ExitKind::Failed,
            "results are missing or wrong",
            String::from_utf8_lossy(&ended.stderr).trim(),
            "",
        ))
    };
    let ((), killed_ms) = tokio::try_join!(job, kill_at_work(nodes, dir))?;

    let timeline = nodes.client(0).call(JOB_TIMELINE.of(JOB)).await?;
    say(&format!(
        "All {FILES} results are here, and each is right.\n\n{}",
        chart::draw(&timeline, NAMES[VICTIM], killed_ms)
    ))?;
    // It also removes the files of its lost commands.
    nodes.start(VICTIM, None).await?;
    if keep {
        say(&invitation(nodes).await?)?;
        std::future::pending::<()>().await;
    }
    say("\nTo try these nodes yourself: rc-node demo --keep\nOn each of your own devices:  rc-node setup\n")
}

async fn mention_weak_sandbox(nodes: &TemporaryCluster) -> Result<(), CliError> {
    if let Some(level @ 0..=1) = nodes.client(0).call(CLUSTER.call()).await?.sandbox_level {
        let notice = format!("the sandbox has only level {level} of 2 here; see `rc-node help sandbox`");
        ProgressReporter::stderr().notice(&notice);
    }
    Ok(())
}

/// The lines of a file. They have only digits, which all languages sort alike.
fn lines(file: usize) -> Vec<String> {
    (1..100).map(|line| format!("{:05}", (file + 1) * line * 7_919 % 99_991)).collect()
}

fn right_results(dir: &Path) -> usize {
    let is_right = |number: &usize| {
        let mut expected = lines(*number);
        expected.sort();
        fs::read_to_string(dir.join(format!("{number}.sorted"))).is_ok_and(|found| found.lines().eq(&expected))
    };
    (0..FILES).filter(is_right).count()
}

/// Kills a node while it runs a command, after a third of the job. Returns the time.
async fn kill_at_work(nodes: &mut TemporaryCluster, dir: &Path) -> Result<u64, CliError> {
    loop {
        tokio::time::sleep(POLL).await;
        let done = right_results(dir);
        let running = nodes.client(VICTIM).call(CLUSTER.call()).await?.running;
        if (done >= FILES / 3 && running > 0) || done == FILES {
            nodes.kill_last().await;
            say(&format!("{done} of {FILES} files are done. Now {} is killed without warning.\n", NAMES[VICTIM]))?;
            return Ok(clock::now().wall_ms);
        }
    }
}

/// Says how to use the nodes.
async fn invitation(nodes: &TemporaryCluster) -> Result<String, CliError> {
    let page = nodes.client(0).call(OPEN_PAGE.call().body(b"{}".to_vec())).await?.url;
    let program = std::env::args().next().unwrap_or_default();
    let [first, last] = [0, VICTIM].map(|index| {
        format!("{} --data-dir {}", shell_word(&program), shell_word(&nodes.data_dir(index).to_string_lossy()))
    });
    Ok(format!(
        "\nThe timeline in your browser:\n  {}\nYour own commands, in another terminal:\n  {first} exec -- hostname\n  {first} open\n\
         {} is back. To stop it, and to revive it:\n  {last} stop\n  {last} start\nCtrl-C ends the demo and removes its files.\n",
        page.replacen('#', &format!("?view=batch&id={JOB}#"), 1),
        NAMES[VICTIM]
    ))
}

/// Waits until every node sees all others as idle and knows their capabilities.
async fn meet(nodes: &mut TemporaryCluster) -> Result<Vec<PeerView>, CliError> {
    let everyone = async {
        loop {
            let mut seen = Vec::new();
            let mut complete = true;
            for index in (0..NAMES.len()).rev() {
                seen = nodes.client(index).call(PEERS.call()).await?;
                let ready = |peer: &&PeerView| peer.platform.is_some() && peer.state() == Some(DeviceState::Idle);
                complete &= seen.iter().filter(ready).count() == NAMES.len();
            }
            if complete {
                return Ok::<_, CliError>(seen);
            }
            tokio::time::sleep(POLL).await;
        }
    };
    match tokio::time::timeout(MEET_TIME_MAX, everyone).await {
        Ok(seen) => seen,
        Err(_) => Err(nodes.complain("the nodes did not find each other")),
    }
}
