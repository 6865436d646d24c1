//! Stores the files, directories and data of one command, or puts them into its task.
//!
//! In each result here, the inner error concerns only this command.

use super::{MapJob, reason, regular_file};
use crate::client::{ApiClient, ClientError, TransferError};
use crate::deliver::GivenFile;
use crate::error::{CliError, ExitKind};
use crate::layout::{NamedFile, OutsidePath};
use crate::notices::NoticeKind;
use crate::stored::{HASHES_DIR, NodeBlobs};
use crate::subject::CommandSubject;
use crate::system::{open_current, path_bytes};
use crate::trees::JobInputs;
use crate::work::{JobFiles, MapContext};
use rc_node_base::file_details::SINGLE_FILES_MAX;
use rc_node_client::ShortHash;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::describe::{SentFile, as_data, data_origin};
use rc_node_model::command_payload::CommandFile;
use rc_node_model::inline_files::{InlineInputs, InlineRoom};
use rc_node_model::problem::ErrorCode;
use rc_node_outcome::task_end::outlast_restart;
use rc_node_tree::FileList;
use rc_scheduler::shell_word;
use std::fs::{File, Metadata};
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The files of a larger group go along as one directory, because each blob costs syncs and a round trip.
const UNPACKED_GROUP_MAX: usize = 8;
/// Most links and files for all commands that still go one by one then. The rest of `in` is for files that have to.
const PREFERRED_SINGLES_MAX: usize = 32;
/// Longest file for all commands that goes inside each task. A longer one is a blob, which a device fetches once.
const COMMON_INLINE_BYTES_MAX: u64 = 4 << 10;
/// Time for the files of a command that has ended to leave the store, and how often a file waits so long without a cause.
const ROOM_PAUSE: Duration = Duration::from_millis(500);
const ROOM_TRIES_MAX: u32 = 3;

fn lacks_room(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem(problem) if *problem.code == *ErrorCode::BlobsFull.word())
}

impl MapContext {
    /// Waits until an upload that has failed with this error may be tried again.
    async fn wait_to_store(
        &self,
        client: &mut ApiClient,
        error: ClientError,
        idle_tries: &mut u32,
    ) -> Result<Result<(), String>, CliError> {
        if lacks_room(&error) && self.may_get_room(idle_tries).await {
            return Ok(Ok(()));
        }
        match CliError::from(error) {
            error if error.exit == ExitKind::NoDaemon => outlast_restart(client, error).await.map(Ok),
            // The node has no room for this one.
            error => Ok(Err(error.in_one_line())),
        }
    }

    /// Waits until one of the commands under way has made room in the store. `false` if there are none.
    async fn may_get_room(&self, idle_tries: &mut u32) -> bool {
        let under_way = Vec::from_iter(self.tasks.borrow().keys().copied());
        *idle_tries = if under_way.is_empty() { *idle_tries + 1 } else { 0 };
        if *idle_tries > ROOM_TRIES_MAX || self.hand_over.has_begun() {
            return false;
        }
        while !under_way.is_empty() && under_way.iter().all(|number| self.tasks.borrow().contains_key(number)) {
            tokio::time::sleep(ROOM_PAUSE).await;
        }
        tokio::time::sleep(ROOM_PAUSE).await;
        true
    }
}

fn source_of(named: &NamedFile) -> &PathBuf {
    named.source.as_ref().unwrap_or(&named.path)
}

impl MapJob<'_> {
    /// Prepares all that goes with the command.
    pub(super) async fn give_all(&mut self, is_detached: bool) -> Result<Result<JobFiles, String>, CliError> {
        let mut files = match self.give_inputs().await? {
            Ok(files) => files,
            Err(why) => return Ok(Err(why)),
        };
        if self.layout.has_folder() {
            files.folder = self.inputs.trees.first().map(|(_, folder)| folder.origin.clone());
            files.hints = self.inputs.folder_hints();
            self.layout.forget_logs(|path| self.inputs.has_file(path));
        }

        files.inline = InlineInputs::new(self.admit_inline(is_detached));
        files.is_for_new_devices = self.work.inline.borrow().room.bytes > 0;
        files.inline.reserve(self.work.command.spec.text_bytes());
        if let Err(why) = self.give_block(&mut files).await? {
            return Ok(Err(why));
        }

        let named = self.layout.named.clone();
        let room = SINGLE_FILES_MAX.saturating_sub(files.sent.len());
        let goes = |named: &&NamedFile| named.access == FileAccess::Any && source_of(named).is_file();
        files.are_packed = (self.layout.files().len() > UNPACKED_GROUP_MAX && files.is_for_new_devices)
            || (named.len() > room && named.iter().filter(goes).count() > room);
        for named in named {
            if let Err(why) = self.give(named, &mut files).await? {
                return Ok(Err(why));
            }
        }

        if let Err(why) = self.give_packed(&mut files).await? {
            return Ok(Err(why));
        }
        if files.sent.len() > SINGLE_FILES_MAX {
            return Ok(Err(format!(
                "a command takes at most {SINGLE_FILES_MAX} directories, and links or changed files in them; choose a smaller -N"
            )));
        }

        // A file after `>>` has to be empty, and a link to a directory that stays here must not be in the way.
        let is_unsent = |given: &&GivenFile| {
            let is_gone = |path| self.inputs.tree_of(path).is_some() && Path::symlink_metadata(path).is_err();
            given.named.access != FileAccess::Any || is_gone(&given.named.path)
        };
        let unsent = self.given.iter().filter(is_unsent).map(|given| given.named.path.as_path());
        let hidden = self.layout.dirs.iter().flat_map(|dir| dir.ancestors()).chain(unsent);
        files.hidden = hidden.filter(|path| self.inputs.has_file(path)).map(Path::to_owned).collect();
        self.inputs.hidden.clone_from(&files.hidden);
        files.following = self.work.following.borrow().get(&self.number).copied().unwrap_or_default();
        self.software.clone_from(&*self.work.software.lock().await);
        files.software.clone_from(&self.software);
        Ok(Ok(files))
    }

    /// The room for files inside the task.
    fn admit_inline(&mut self, is_detached: bool) -> InlineRoom {
        // Each device that stores a task gets these, and the files of an agent go only where they are needed.
        if self.work.command.grant.is_some() {
            return InlineRoom::default();
        }
        let mut window = self.work.inline.borrow_mut();
        let lengths = self.layout.files().filter_map(|file| Some(file.metadata().ok()?.len()));
        let small = lengths.chain([self.subject.bytes()]).filter(|bytes| *bytes <= window.room.bytes).sum();
        if is_detached {
            return self.work.hand_over.admit_inline(window.room, small);
        }

        let (room, bytes) = window.admit(small);
        self.inline_bytes = bytes;
        room
    }

    /// Adds a file that the command names to `files`, if it has to go along; or marks it for the common directory.
    async fn give(&mut self, named: NamedFile, files: &mut JobFiles) -> Result<Result<(), String>, CliError> {
        let source = source_of(&named).clone();
        let is_needed = named.source.is_some();
        // A directory from elsewhere may have a file of this name.
        let is_foreign = !is_needed && self.inputs.has_file(&named.path) && self.inputs.tree_of(&named.path).is_none();
        let is_there = is_foreign || self.layout.is_data(&named.path) || self.inputs.has_directory(&named.path);
        let before = self.work.snapshot(&source);
        let exists = before.0.is_some() && !self.work.journal.borrow().is_unfinished(&source);
        let goes = named.access == FileAccess::Any && !is_there && (is_needed || exists);
        let mut given = GivenFile { named, before, sent: None, is_packed: false };

        // Opening a pipe would wait for its writer.
        let is_granted = || self.work.command.check_read(&source);
        let open = || {
            is_granted()
                .and_then(|()| regular_file(&source))
                .and_then(|_| open_current(&source).map_err(|error| reason(&error)))
        };

        let shown = || self.layout.shown(&source).display().to_string();
        let (file, about) = match goes.then(open) {
            Some(Ok(opened)) => opened,
            Some(Err(why)) if self.given.is_empty() && self.layout.words.len() == 1 => return Ok(Err(why)),
            Some(Err(why)) if is_needed => return Ok(Err(format!("cannot read {}: {why}", shown()))),
            unsent => {
                let text = unsent.and_then(Result::err).map(|why| format!("{} does not go along: {why}", shown()));
                self.notices.extend(text.map(|text| (NoticeKind::Differs, text)));
                self.given.push(given);
                return Ok(Ok(()));
            }
        };

        given.before.0 = Some(ShortHash::stamp(&about));
        let path = &given.named.path;
        let sent = SentFile::new(self.layout.there(&given.named.path), &source, &about);
        // On the device, a directory of `--in` wins over the common one.
        let is_covered = files.are_packed && path.ancestors().any(|above| self.inputs.has_file(above));
        let may_be_there = *path == source && (is_covered && !sent.details.linked || self.is_link_in_folder(path));
        let there = may_be_there.then(|| self.inputs.given_at(self.work, path.clone())).flatten();
        let is_preferred = (given.named.is_common || sent.details.linked) && files.sent.len() < PREFERRED_SINGLES_MAX;

        if let Some(there) = there.filter(|there| there.before == given.before) {
            given.sent = there.sent;
        } else if files.are_packed && !is_covered && !is_preferred {
            given.is_packed = true;
        } else {
            let blob = match self.store(&given, (&file, &about), &mut files.inline).await? {
                Ok(blob) => blob,
                Err(why) => return Ok(Err(why)),
            };
            given.sent = Some(SentFile { blob, ..sent });
            files.sent.extend(given.sent.clone());
            files.bytes += about.len();
        }

        self.given.push(given);
        Ok(Ok(()))
    }

    /// Whether an input is a link that works in the folder of `--here`.
    fn is_link_in_folder(&self, path: &Path) -> bool {
        let command = &self.work.command;
        let is_sent = |real: PathBuf| !real.starts_with(&command.here) || self.inputs.has_file(&real);
        self.layout.has_folder() && path.is_symlink() && path.canonicalize().is_ok_and(is_sent)
    }

    /// Puts a file into the task, or else stores it as a blob. Returns its hash.
    async fn store(
        &mut self,
        given: &GivenFile,
        (mut file, about): (&File, &Metadata),
        inline: &mut InlineInputs,
    ) -> Result<Result<String, String>, CliError> {
        let work = self.work;
        let source = source_of(&given.named);
        let is_common = given.named.is_common;
        let unread =
            |error| Ok(Err(format!("cannot read {}: {}", self.layout.shown(source).display(), reason(&error))));
        if !is_common || about.len() <= COMMON_INLINE_BYTES_MAX {
            match rc_node_client::prepare::read_inline(inline, file, about) {
                Ok(Some(hash)) => return Ok(Ok(hash)),
                Ok(None) => {}
                Err(error) => return unread(error),
            }
        }

        let mut tries = 0;
        let blob = loop {
            let stored = match file.rewind() {
                Err(error) => Err(TransferError::Local(error)),
                Ok(()) if is_common => {
                    work.uploads.store_common((&work.place, self.client), (source, given.before), file, about).await
                }
                Ok(()) if work.command.watches || work.hand_over.has_begun() => {
                    work.uploads.store(&work.place, source, file, about).await
                }
                Ok(()) => work.uploads.store_transient(&work.place, source, file, about).await,
            };
            match stored {
                Ok(blob) => break blob,
                Err(TransferError::Local(error)) => return unread(error),
                Err(TransferError::Node(error)) => {
                    if let Err(why) = work.wait_to_store(self.client, error, &mut tries).await? {
                        return Ok(Err(why));
                    }
                }
            }
        };

        self.held.push(blob.clone());
        Ok(Ok(blob))
    }

    /// Puts the block of `--pipe` into the task, or else stores it as a blob.
    async fn give_block(&mut self, files: &mut JobFiles) -> Result<Result<(), String>, CliError> {
        let CommandSubject::Block(block) = self.subject else { return Ok(Ok(())) };
        let work = self.work;
        files.bytes += self.subject.bytes();
        if files.inline.fits(self.subject.bytes()) {
            files.block = block.read().ok().and_then(|content| files.inline.add(&content));
        }

        let mut tries = 0;
        while files.block.is_none() {
            match work.uploads.store_block(&work.place, block, !work.hand_over.has_begun()).await {
                Ok(blob) => self.held.push(files.block.insert(blob).clone()),
                Err(TransferError::Local(error)) => return Ok(Err(reason(&error))),
                Err(TransferError::Node(error)) => {
                    if let Err(why) = work.wait_to_store(self.client, error, &mut tries).await? {
                        return Ok(Err(why));
                    }
                }
            }
        }
        Ok(Ok(()))
    }

    /// Stores the marked files as one directory, which becomes the work directory.
    async fn give_packed(&mut self, files: &mut JobFiles) -> Result<Result<(), String>, CliError> {
        let work = self.work;
        let mut list = FileList::default();
        if !self.given.iter().any(|given| given.is_packed) {
            return Ok(Ok(()));
        }

        for GivenFile { named, .. } in self.given.iter().filter(|given| given.is_packed) {
            list.add(self.layout.there(&named.path), source_of(named).clone(), &named.path);
        }

        let (tree, contents) = loop {
            match list
                .store(&NodeBlobs(&work.place), &work.place.data_dir.join(HASHES_DIR))
                .await
                .map_err(CliError::from)
            {
                Ok(stored) => break stored,
                Err(error) if error.exit == ExitKind::NoDaemon => outlast_restart(self.client, error).await?,
                Err(error) => return Ok(Err(error.in_one_line())),
            }
        };

        for (given, (blob, about)) in self.given.iter_mut().filter(|given| given.is_packed).zip(contents) {
            let sent = SentFile::new(self.layout.there(&given.named.path), source_of(&given.named), &about);
            given.before.0 = Some(ShortHash::stamp(&about));
            given.sent = Some(SentFile { blob: blob.hash.to_string(), ..sent });
        }

        let blobs = [&tree.root].into_iter().chain(&tree.members);
        self.held.extend(blobs.map(|blob| work.uploads.hold(&blob.hash.to_string())));
        let blob = tree.root.hash.to_string();
        let tree_bytes = Some(tree.bytes);
        files.sent.push(SentFile { blob, tree_bytes, ..SentFile::directory(b".".to_vec()) });
        files.bytes += tree.bytes;
        Ok(Ok(()))
    }

    /// Stores the directories and the data.
    async fn give_inputs(&mut self) -> Result<Result<JobFiles, String>, CliError> {
        let work = self.work;
        let layout = &self.layout;
        let mut files = JobFiles { data: layout.downloads(), ..JobFiles::default() };
        self.inputs = JobInputs::default();
        for (at, input) in layout.trees.iter().chain(&layout.data).enumerate() {
            let path = if input.is_in_work_dir() { layout.there(&input.place) } else { path_bytes(&input.place) };
            let Ok(path) = String::from_utf8(path) else {
                return Ok(Err(format!("the name of {} is not UTF-8 text", layout.shown(&input.place).display())));
            };
            if let Err(why) = work.command.check_read(&input.source) {
                return Ok(Err(format!("cannot read {}: {why}", layout.shown(&input.source).display())));
            }

            let stored = loop {
                match work.inputs.get(&work.place, input, work.turns.is_contended(&input.place)).await {
                    Ok(stored) => break stored,
                    Err(error) if error.exit == ExitKind::NoDaemon => outlast_restart(self.client, error).await?,
                    Err(error) => return Ok(Err(error.in_one_line())),
                }
            };

            let CommandFile { blob, bytes, .. } = stored.entry.clone();
            if at < layout.trees.len() {
                files.sent.push(SentFile { blob, tree_bytes: bytes, ..SentFile::directory(path.into_bytes()) });
                files.bytes += bytes.unwrap_or(0);
                self.inputs.trees.push((input.place.clone(), stored));
            } else {
                // It is never put back: a file or a result with the same content must not release it.
                work.uploads.hold(&blob);
                if let Some(OutsidePath::Origin(origin)) = &input.outside {
                    files.data_origins.push(data_origin(&path, origin));
                }
                files.data.push(as_data(CommandFile { path, ..stored.entry.clone() }));
                self.inputs.data.push(stored);
            }
        }

        for dir in layout.incomplete_directories().filter(|dir| !self.inputs.has_directory(dir) && !layout.is_data(dir))
        {
            let dir = layout.shown(dir);
            let advice = format!("to send all of it, add --in {}", shell_word(&dir.to_string_lossy()));
            let text =
                format!("in the directory {}, the command sees only files that it names; {advice}", dir.display());
            self.notices.push((NoticeKind::Differs, text));
        }
        Ok(Ok(files))
    }
}
