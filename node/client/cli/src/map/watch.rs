//! `watch`: runs a command for each new file of a directory. A file is new until the journal has it, and its task has an
//! idempotency key, so that neither a restart nor a crash makes a command run for it twice.

use super::as_internal_error;
use super::cluster::slots;
use super::names::{NameSource, own_files};
use crate::args::WatchArgs;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::notices::{NoticeKind, NoticeLog};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rc_node_client::ShortHash;
use rc_node_client::describe::replacement::FileNamePart;
use rc_node_client::describe::template::quoted;
use rc_node_map::job::JobOutcome;
use rc_node_map::journal::{FileState, JournalEntry, JournalVerdict, MapJournal};
use rc_node_map::shown;
use rc_node_map::watch::{ChangeNotifier, NameFilter, WatchInbox, WatchedTree};
use rc_node_map::work::{MapContext, delete_setting};
use rc_node_model::routes::PEERS;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Pause between two looks at the directory.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Files that are worked on at once, unless the user says otherwise or the devices have room for more.
const JOBS_MIN: usize = 16;

/// The command that these words make. A single one is a line for the shell.
fn command(words: &[String]) -> String {
    match words {
        [line] => line.clone(),
        words => words.iter().map(|word| quoted(word.as_bytes())).collect::<Vec<_>>().join(" "),
    }
}

pub(crate) async fn watch(paths: &NodePaths, args: WatchArgs) -> Result<u8, CliError> {
    let is_dry_run = args.each.files.dry_run;
    let mut command = super::flags::of_line(paths, &command(&args.argv), 1, 0, args.each, true)?;
    if command.template.strings().any(|string| string.part == FileNamePart::Number) {
        return Err(CliError::usage("{#} has no meaning here", "the files have no numbers"));
    }
    let filter = NameFilter::new(args.recursive, &args.include, &args.exclude)?;
    let unread = |error| CliError::file("read", args.dir.display(), &error);
    let real = args.dir.canonicalize().map_err(unread)?;
    fs::read_dir(&real).map_err(unread)?;
    let own = own_files(paths, None);
    let tree = WatchedTree::new(command.here.join(&args.dir), filter, own, ChangeNotifier::new());
    if is_dry_run {
        let mut files: Vec<_> = tree.files().into_iter().map(|(file, _)| file).collect();
        files.sort_unstable();
        // An empty directory gets an example.
        files.resize(files.len().max(1), "FILE".into());
        let names = NameSource::typed(files.iter().map(|file| args.dir.join(file).into()).collect())?;
        return super::preview::print(paths, &command, names).await;
    }

    let mut session = NodeSession::daemon(paths).await.map_err(as_internal_error)?;
    let inputs = super::flags::upload(&mut command, paths).await.map_err(as_internal_error)?;

    let mut settings = command.settings();
    let deletes = command.deletes;
    settings.extend([delete_setting(deletes)]);
    let dir = (&*args.dir, &*real);
    let mut journal =
        MapJournal::of_watch(&paths.data_dir, &command.identity, dir, &command.here, settings, || tree.unfiltered())?;
    if args.recursive {
        journal.note_subdirectories(&real, || tree.unfiltered())?;
    }
    let mut inbox = WatchInbox::new((args.dir, real), tree, args.existing, args.quiet);
    if deletes {
        inbox.await_all_writers();
    }
    let work = MapContext::new(paths, command, inputs, journal)?;
    super::flags::preparing(&work, work.syncing(run(&work, &mut session, inbox, args.jobs.map(usize::from))))
        .await
        .map_err(as_internal_error)
}

/// Runs the command for each new file until a signal arrives.
async fn run(
    work: &MapContext,
    session: &mut NodeSession,
    mut inbox: WatchInbox,
    jobs: Option<usize>,
) -> Result<u8, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut progress = ProgressReporter::stderr();
    let mut output = FormatPrinter::stdout(OutputFormat::Table);
    let mut running = FuturesUnordered::new();
    let mut jobs_max = jobs.unwrap_or(JOBS_MIN);
    let mut clients = Vec::<ApiClient>::new();
    let mut notices = NoticeLog::default();
    let mut number = 0;
    let mut tick = tokio::time::interval(LOOK_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    work.command.differences.iter().for_each(|notice| notices.tell(&progress, notice.clone()));
    inbox.begin(&work.journal.borrow()).iter().for_each(|text| progress.notice(&format!("rc-node: {text}")));
    progress.notice(&format!("rc-node: waiting for new files in {}; Ctrl-C ends this", inbox.typed.display()));

    loop {
        while running.len() < jobs_max {
            let Some((file, stamp)) = inbox.take(&work.journal.borrow()) else { break };
            if let Some(text) = rc_node_map::resume::why_done_elsewhere(work, &inbox.typed.join(&file)) {
                progress.notice(&format!("rc-node: {text}"));
                work.journal
                    .borrow_mut()
                    .add(JournalEntry::new(&inbox.real.join(&file), Some(stamp), FileState::Done), 0)?;
                inbox.put_back(&file, false);
                continue;
            }

            number += 1;
            let typed = [inbox.typed.join(&file).into_os_string()];
            progress.notice(&format!("rc-node: {} submitted", shown(&typed)));
            let mut client = clients.pop().unwrap_or_else(|| work.client());
            running.push(async move {
                let finished =
                    work.run(&mut client, number, &typed, &rc_node_map::subject::CommandSubject::Files, None).await;
                (file, stamp, finished, client)
            });
        }
        tokio::select! {
            biased;
            () = interrupt.hit() => {
                let later = "to continue with the files that arrive in the meantime, run the same command again";
                progress.notice(&format!("rc-node: stopped; {later}"));
                return Ok(interrupt.code());
            }
            _ = tick.tick() => {
                // New files may come with new ones in a directory that goes along.
                work.inputs.outdate();
                inbox.look(&work.journal.borrow()).iter().for_each(|text| progress.notice(&format!("rc-node: {text}")));
                // The node may be about to start again.
                if jobs.is_none() && running.len() >= jobs_max && inbox.has_due()
                    && let Ok(peers) = session.client.call(PEERS.call()).await
                {
                    jobs_max = slots(&peers).max(JOBS_MIN);
                }
            }
            Some((file, stamp, finished, client)) = running.next(), if !running.is_empty() => {
                clients.push(client);
                let JobOutcome { output: printed, failure, notices: told, is_postponed, repeated, .. } = finished?;
                let is_still_new = is_postponed || (failure.is_some() && !note_failure(work, &inbox.real.join(&file), stamp));
                inbox.put_back(&file, is_still_new);
                let name = inbox.typed.join(file);
                for notice in told {
                    // A run has no end at which the others could be counted.
                    match notice.0 {
                        NoticeKind::Differs => notices.tell(&progress, notice),
                        _ => progress.notice(&format!("rc-node: {}", notice.1)),
                    }
                }
                repeated.iter().for_each(|it| progress.notice(&format!("rc-node: {}: {}", name.display(), it.words())));
                match failure {
                    None if is_postponed => progress.notice(&format!("rc-node: {} waits: its directory is away", name.display())),
                    None => progress.notice(&format!("rc-node: {} done", name.display())),
                    Some(failure) => progress.notice(&failure.of(&name.to_string_lossy())),
                }
                if let Some(printed) = printed {
                    match crate::deliver::task_result::print_streams(&mut output, &printed) {
                        // The reader of the output is gone; end as a program does on a closed pipe.
                        Err(error) if error.exit == ExitKind::Ok => return Ok(ExitKind::BrokenPipe.code()),
                        printed => printed?,
                    }
                }
            }
        }
    }
}

/// Keeps a file whose command has failed from being tried again in this run. Returns `false` if the file is not there,
/// which may be the reason for the failure.
fn note_failure(work: &MapContext, path: &Path, stamp: ShortHash) -> bool {
    let (mut journal, now) = (work.journal.borrow_mut(), ShortHash::stamp_at(path));
    let is_noted =
        journal.known(ShortHash::of_real_path(path), now).is_some_and(|known| known.verdict == JournalVerdict::Failed);
    if now.is_some() && !is_noted {
        // The command has not run to its end, so the next start tries again.
        journal.remember(JournalEntry::new(path, Some(stamp), FileState::Failed), 0);
    }
    now.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_and_a_line_is_not() {
        let words = |words: &[&str]| command(&words.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(words(&["wc -l {} | sort"]), "wc -l {} | sort");
        assert_eq!(words(&["cp", "{}", "my out/{/}", "it's"]), "'cp' '{}' 'my out/{/}' 'it'\\''s'");
    }
}
