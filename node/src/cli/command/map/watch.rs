//! `watch`: runs a command for each new file of a directory. A file is new until the journal has it, and its task has an
//! idempotency key, so that neither a restart nor a crash makes a command run for it twice.

use super::job::Finished;
use super::journal::{Digest, Entry, FileState, Journal, Verdict};
use super::template::quoted;
use super::work::{FileCommand, Work, delete_setting};
use super::{ours, shown};
use crate::cli::args::WatchArgs;
use crate::cli::error::{CliError, Exit};
use crate::cli::interrupt::Interrupt;
use crate::cli::notices::{NoticeKind, Notices};
use crate::cli::output::{Format, Output};
use crate::cli::progress::Progress;
use crate::cli::replacement::Part;
use crate::cli::request;
use crate::cli::session::{Place, Session};
use crate::client::Client;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};

/// Pause between two looks at the directory.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Files that are worked on at once, unless the user says otherwise.
const JOBS: usize = 16;

/// The command that these words make. A single one is a line for the shell.
fn command(words: &[String]) -> String {
    match words {
        [line] => line.clone(),
        words => words.iter().map(|word| quoted(word.as_bytes())).collect::<Vec<_>>().join(" "),
    }
}

/// The watched directory.
#[derive(Debug)]
struct Inbox {
    /// As it was typed, and without links.
    typed: PathBuf,
    real: PathBuf,
    /// `--existing`.
    takes_old: bool,
    quiet: Duration,
    /// The new files, each with its stamp and the time since which that has not changed.
    seen: BTreeMap<OsString, (Digest, Instant)>,
}

impl Inbox {
    /// The files by name. Hidden ones do not count: programs write there what is not complete.
    fn files(&self) -> Result<Vec<(OsString, Metadata)>, CliError> {
        let unread = |error: std::io::Error| CliError::file("read", self.typed.display(), &error);
        let mut all = Vec::new();
        for entry in fs::read_dir(&self.typed).map_err(unread)? {
            let entry = entry.map_err(unread)?;
            // A file may be gone already.
            let about = fs::metadata(entry.path()).ok().filter(Metadata::is_file);
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            all.extend(about.filter(|_| !is_hidden).map(|about| (entry.file_name(), about)));
        }
        Ok(all)
    }

    /// Why a file is not new.
    fn verdict(&self, journal: &Journal, name: &OsString, stamp: Digest) -> Option<Verdict> {
        let path = Digest::of_real_path(&self.real.join(name));
        match journal.known(path, Some(stamp)) {
            // A result.
            _ if journal.owner(path).is_some_and(|owner| owner.stamp == stamp) => Some(Verdict::DONE),
            Some(known) if self.takes_old && matches!(known.verdict, Verdict::Found | Verdict::Outdated { .. }) => None,
            known => known.map(|known| known.verdict.clone()),
        }
    }

    /// The new, complete files, in the order of their names.
    fn look(&mut self, journal: &Journal) -> Result<Vec<(OsString, Digest)>, CliError> {
        let before = std::mem::take(&mut self.seen);
        for (name, about) in self.files()? {
            let stamp = Digest::stamp(&about);
            if self.verdict(journal, &name, stamp).is_none() {
                let since = before.get(&name).filter(|(last, _)| *last == stamp).map(|(_, since)| *since);
                self.seen.insert(name, (stamp, since.unwrap_or_else(Instant::now)));
            }
        }
        let complete = self.seen.iter().filter(|(_, (_, since))| since.elapsed() >= self.quiet);
        Ok(complete.map(|(name, (stamp, _))| (name.clone(), *stamp)).collect())
    }

    /// Says which of the files that are there now will be skipped.
    fn tell_skipped(&self, journal: &Journal, progress: &mut Progress) -> Result<(), CliError> {
        let mut counts = BTreeMap::<String, usize>::new();
        for (name, about) in self.files()? {
            let why = match self.verdict(journal, &name, Digest::stamp(&about)) {
                None => continue,
                Some(Verdict::Found) => "were there at the first start; --existing includes them".to_owned(),
                Some(Verdict::Outdated { why, .. }) => format!("were done before {why}; --existing does them again"),
                Some(Verdict::Failed) => "have failed before; `touch` them to try again".to_owned(),
                Some(_) if self.takes_old => "were done before; --existing does not repeat them".to_owned(),
                Some(_) => continue,
            };
            *counts.entry(why).or_default() += 1;
        }
        counts
            .iter()
            .for_each(|(why, count)| progress.notice(&format!("rc-node: skipping {count} of the files: they {why}")));
        Ok(())
    }
}

pub(in crate::cli::command) async fn watch(place: &Place, args: WatchArgs) -> Result<u8, CliError> {
    let mut command = FileCommand::new(&command(&args.argv), args.each, true)?;
    if command.template.uses(Part::Number) {
        return Err(CliError::usage("{#} has no meaning here", "the files have no numbers"));
    }
    let mut session = Session::daemon(place).await.map_err(ours)?;
    command.input.upload(place).await.map_err(ours)?;
    let unread = |error| CliError::file("read", args.dir.display(), &error);
    let real = args.dir.canonicalize().map_err(unread)?;
    let inbox =
        Inbox { typed: args.dir.clone(), real, takes_old: args.existing, quiet: args.quiet, seen: BTreeMap::new() };
    let found = inbox.files()?.into_iter().map(|(name, about)| (args.dir.join(&name), inbox.real.join(name), about));
    let mut settings = command.settings();
    settings.extend([delete_setting(command.deletes)]);
    let journal = Journal::of_watch(&place.data_dir, (&command.identity, &inbox.real), &command.here, settings, found)?;
    let work = Work::new(place, command, journal);
    run(&work, &mut session, inbox, args.jobs.map_or(JOBS, usize::from)).await.map_err(ours)
}

/// Runs the command for each new file until a signal arrives.
async fn run(work: &Work, session: &mut Session, mut inbox: Inbox, jobs: usize) -> Result<u8, CliError> {
    let mut interrupt = Interrupt::arm()?;
    let (mut progress, mut output) = (Progress::stderr(), Output::stdout(Format::Table));
    let (mut running, mut under_way) = (FuturesUnordered::new(), BTreeSet::new());
    let (mut clients, mut notices, mut number) = (Vec::<Client>::new(), Notices::default(), 0);
    let trace = request::trace_of(work.command.task_flags.traceparent);
    let mut tick = tokio::time::interval(LOOK_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    work.command.differences.iter().for_each(|notice| notices.tell(&mut progress, notice.clone()));
    inbox.tell_skipped(&work.journal.borrow(), &mut progress)?;
    progress.notice(&format!("rc-node: waiting for new files in {}; Ctrl-C ends this", inbox.typed.display()));
    loop {
        tokio::select! {
            biased;
            () = interrupt.hit() => {
                let later = "to continue with the files that arrive in the meantime, run the same command again";
                progress.notice(&format!("rc-node: stopped; {later}"));
                return Ok(interrupt.code());
            }
            _ = tick.tick() => {
                for (name, stamp) in inbox.look(&work.journal.borrow())? {
                    let typed = inbox.typed.join(&name).into_os_string();
                    // It may be gone, or unreadable until its writer is done.
                    if running.len() >= jobs || under_way.contains(&name) || File::open(&typed).is_err() {
                        continue;
                    }
                    number += 1;
                    under_way.insert(name.clone());
                    progress.notice(&format!("rc-node: {} submitted", shown(&typed)));
                    let mut client = clients.pop().unwrap_or_else(|| {
                        let mut client = session.client.another();
                        client.set_trace(trace);
                        client
                    });
                    running.push(async move {
                        let finished = work.run(&mut client, number, &typed).await;
                        (name, stamp, finished, client)
                    });
                }
            }
            Some((name, stamp, finished, client)) = running.next(), if !running.is_empty() => {
                under_way.remove(&name);
                clients.push(client);
                let Finished { output: printed, failure, notices: told, .. } = finished?;
                let (path, name) = (inbox.real.join(&name), inbox.typed.join(name));
                let mut journal = work.journal.borrow_mut();
                if failure.is_some() && journal.known(Digest::of_real_path(&path), Digest::stamp_at(&path)).is_none_or(|known| known.verdict != Verdict::Failed) {
                    // The command has not run to its end, so the next start tries again.
                    journal.remember(Entry::new(&path, Some(stamp), FileState::Failed), 0);
                }
                for notice in told {
                    // A run has no end at which the others could be counted.
                    match notice.0 {
                        NoticeKind::Differs => notices.tell(&mut progress, notice),
                        _ => progress.notice(&format!("rc-node: {}", notice.1)),
                    }
                }
                match failure {
                    None => progress.notice(&format!("rc-node: {} done", name.display())),
                    Some(failure) => progress.notice(&failure.of(&shown(name.as_os_str()))),
                }
                if let Some(printed) = printed {
                    match crate::cli::command::result::print_streams(&mut output, &printed) {
                        // The reader of the output is gone; end as a program does on a closed pipe.
                        Err(error) if error.exit == Exit::Ok => return Ok(Exit::BrokenPipe.code()),
                        printed => printed?,
                    }
                }
            }
        }
    }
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

    #[tokio::test(start_paused = true)]
    async fn a_file_is_complete_when_it_has_not_changed_for_a_while() {
        let (dir, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut journal = Journal::of_map(data.path(), &[], dir.path(), BTreeMap::new()).unwrap();
        let (quiet, real) = (Duration::from_secs(2), dir.path().to_owned());
        let mut inbox = Inbox { typed: real.clone(), real, takes_old: false, quiet, seen: BTreeMap::new() };
        let file = dir.path().join("a");
        fs::write(&file, "1").unwrap();
        fs::write(dir.path().join(".b"), "1").unwrap();
        fs::create_dir(dir.path().join("c")).unwrap();
        assert_eq!(inbox.look(&journal).unwrap(), []);
        tokio::time::advance(quiet).await;
        fs::write(&file, "longer").unwrap();
        assert_eq!(inbox.look(&journal).unwrap(), [], "it was still being written");
        tokio::time::advance(quiet).await;
        let stamp = Digest::stamp_at(&file).unwrap();
        assert_eq!(inbox.look(&journal).unwrap(), [("a".into(), stamp)]);
        journal.add(Entry::new(&file, Some(stamp), FileState::Done), 1).unwrap();
        assert_eq!(inbox.look(&journal).unwrap(), [], "it is done");
    }
}
