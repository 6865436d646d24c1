//! `undo`: takes back what a run has done to the files of this device. Needs no node.

use crate::error::{CliError, ExitKind};
use crate::files::remove_stale_drafts;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use crate::system::file_name;
use crate::width::shown_lines;
use clap::Args;
use rc_node_base::units::show_duration;
use rc_node_client::jobs::JobIntent;
use rc_node_sandbox::work_roots::{as_writer_of, writer_dirs};
use rc_node_tree::{LocalTree, WalkOptions};
use rc_node_undo::{RunHeader, StoredRun, UndoPlan, UndoStep, UndoStore};
use rc_scheduler::shell_word;
use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

/// Most characters of a run's command line that are shown.
const LINE_CHARS_MAX: usize = 80;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node undo --dry-run
  rc-node undo
  rc-node undo --list
A second `undo` takes the first one back. To go further back, name the jobs, the latest first.
Files that were edited since the run stay, and the exit code is then 1.
Originals are kept for 7 days, in at most a tenth of their disk.")]
pub(crate) struct UndoArgs {
    /// The job: its id or the start of it, or its name [default: the last run that has changed files from this folder]
    job: Option<String>,
    /// Show what would be restored and removed, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// List the runs that can be undone, the latest first
    #[arg(long, conflicts_with_all = ["job", "dry_run"])]
    list: bool,
}

fn described(run: &StoredRun) -> String {
    let mut line = Vec::from_iter(run.header.words.iter().map(|word| shell_word(word))).join(" ").replace('\n', " ");
    if let Some((end, _)) = line.char_indices().nth(LINE_CHARS_MAX) {
        line.replace_range(end.., "…");
    }
    let age = Duration::from_secs(run.changed_at.elapsed().unwrap_or_default().as_secs().max(1));
    format!("{}{line} ({} ago)", if run.header.is_undo { "the undo of " } else { "" }, show_duration(age))
}

fn print(text: &str) -> Result<(), CliError> {
    FormatPrinter::stdout(OutputFormat::Table).text(&shown_lines(text))
}

fn has_name(header: &RunHeader, name: &str) -> bool {
    let flags = header.words.split(|word| word == "--").next().unwrap_or_default();
    flags.contains(&format!("--name={name}")) || flags.windows(2).any(|pair| pair == ["--name", name])
}

/// The id of the job that the user means. Only the node knows the name of a job that another process has submitted.
async fn job_id(place: &NodePaths, runs: &[StoredRun], typed: &str) -> Result<String, CliError> {
    let jobs = || runs.iter().map(|run| &run.header);
    let begun: HashSet<_> =
        jobs().map(|it| &it.job).filter(|id| id.to_lowercase().starts_with(&typed.to_lowercase())).collect();
    if let Some(named) = jobs().find(|header| has_name(header, typed)) {
        return Ok(named.job.clone());
    } else if begun.len() > 1 || typed.is_empty() {
        return Err(CliError::new(
            ExitKind::Ambiguous,
            format!("{typed:?} does not name one job"),
            "",
            "rc-node undo --list",
        ));
    } else if let Some(id) = begun.into_iter().next() {
        return Ok(id.clone());
    }

    let resolved = async { super::job::resolve(&mut NodeSession::daemon(place).await?, typed, JobIntent::Show).await };
    Ok(resolved.await.map_or_else(|_| typed.to_owned(), |target| target.id))
}

pub(super) async fn undo(place: &NodePaths, args: UndoArgs) -> Result<u8, CliError> {
    let here =
        Path::new(".").canonicalize().map_err(|error| CliError::file("read", "the current directory", &error))?;
    let dirs = writer_dirs(&place.data_dir);
    let mut runs: Vec<_> =
        dirs.iter().flat_map(|dir| as_writer_of(dir, || UndoStore::new(dir).runs())).flatten().collect();
    runs.sort_by_key(|run| std::cmp::Reverse(run.changed_at));
    if args.list {
        let line = |run: &StoredRun| format!("{}  {}  {}\n", run.header.job, run.header.folder, described(run));
        return print(&runs.iter().map(line).collect::<String>()).map(|()| ExitKind::Ok.code());
    }

    let why = if let Some(typed) = args.job.as_ref().filter(|typed| *typed != "last") {
        let job = job_id(place, &runs, typed).await?;
        runs.retain(|run| run.header.job == job && !run.header.is_undo);
        format!("no job {typed} has changed files on this device, or it is undone already or has expired")
    } else {
        runs.retain(|run| run.header.folder.to_path() == here);
        runs.truncate(1);
        "no recent run in this folder has changed files".to_owned()
    };
    if runs.is_empty() {
        return Err(CliError::new(ExitKind::NotFound, "there is nothing to undo", why, "rc-node undo --list"));
    }

    let mut report = String::new();
    let mut spared = Vec::new();
    let mut planned = HashSet::new();
    for run in &runs {
        place.user.notice(&shown_lines(&format!(
            "rc-node: {} {}",
            if args.dry_run { "would undo" } else { "undoing" },
            described(run)
        )));
        let node = &**place;
        let plan =
            as_writer_of(&run.data_dir(), || if args.dry_run { UndoPlan::new(run) } else { carry_out(node, run) })
                .flatten();
        let plan = plan.map_err(|error| CliError::file("undo", "the run", &error))?;
        for (path, step) in plan.steps().filter(|(path, _)| !args.dry_run || planned.insert(path.to_path_buf())) {
            let fate = if path.symlink_metadata().is_ok() { "stays" } else { "is missing" };
            let path = path.strip_prefix(&here).unwrap_or(path).display();
            match (step, if *step == UndoStep::Remove { "remove" } else { "restore" }) {
                (UndoStep::Spare(why), _) => spared.push(format!("{path} {fate}: {why}")),
                (_, verb) if args.dry_run => report += &format!("would {verb} {path}\n"),
                (_, verb) => report += &format!("{verb}d {path}\n"),
            }
        }
    }

    print(&report)?;
    if spared.is_empty() {
        return Ok(ExitKind::Ok.code());
    }
    Err(CliError::new(ExitKind::Failed, "the run cannot be undone whole", spared.join("\n"), ""))
}

fn carry_out(place: &rc_node_client::LocalNode, run: &StoredRun) -> std::io::Result<UndoPlan> {
    // A killed run may have left drafts in any directory.
    let folder = run.header.folder.to_path();
    let mut options = WalkOptions::default();
    options.is_exact = true;
    options.home = std::env::home_dir();
    for entry in
        LocalTree::walk(&folder, &options).iter().flat_map(LocalTree::entries).filter(|it| it.path.ends_with(b".part"))
    {
        remove_stale_drafts(&folder.join(file_name(entry.path.clone())).with_file_name(""));
    }

    let (plan, gap) =
        UndoPlan::carry_out(run, || place.user.notice("rc-node: waiting for another rc-node that writes results"))?;
    gap.inspect(|why| place.user.notice(&format!("rc-node: this undo cannot be undone whole: {why}")));

    if let Some((journal, number)) = &run.header.resumed_from {
        let done = plan.steps().filter(|(_, step)| !matches!(step, UndoStep::Spare(_))).map(|(path, _)| path);
        rc_node_map::journal::note_undo(&journal.to_path(), *number, &Vec::from_iter(done), !run.header.is_undo)?;
    }
    Ok(plan)
}
