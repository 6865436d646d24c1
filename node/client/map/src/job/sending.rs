//! Stores the files, directories and data of one command, or puts them into its task.
//!
//! A file that the command names travels in one of three ways: *inlined* into the task, *singly* as a blob, or *packed*
//! with the other files into one stored directory. A *common* file is one that every command of the job names.

use super::{MapJob, UnreadableFile, io_reason, regular_file};
use crate::client::{ApiClient, ClientError, TransferError};
use crate::deliver::GivenFile;
use crate::error::{CliError, ExitKind};
use crate::inline_window::InlineShare;
use crate::layout::{NamedFile, OutsidePath};
use crate::notices::NoticeKind;
use crate::stored::{HASHES_DIR, NodeBlobs};
use crate::subject::CommandSubject;
use crate::system::{open_current, path_bytes};
use crate::trees::{JobInputs, PlacedTree};
use crate::work::{JobFiles, MapContext};
use rc_node_base::file_details::{FileLink, SINGLE_FILES_MAX};
use rc_node_client::ShortHash;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::describe::{SentFile, as_data, data_origin, find_twins};
use rc_node_model::command::inline_files::{InlineInputs, InlineRoom};
use rc_node_model::command::payload::CommandFile;
use rc_node_model::problem::ErrorCode;
use rc_node_outcome::task_end::outlast_restart;
use rc_node_tree::FileList;
use rc_scheduler::shell_word;
use std::fs::{File, Metadata};
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The files of a larger group are packed into one directory, because each blob costs syncs and a round trip.
const UNPACKED_GROUP_MAX: usize = 8;
/// Limit on the links and common files that are still sent singly when the other files are packed. It is lower than
/// `SINGLE_FILES_MAX`, to leave room for the files that cannot be packed.
const PREFERRED_SINGLES_MAX: usize = 32;
/// Longest common file that is inlined into each task. A longer file is a blob, which a device fetches once.
const COMMON_INLINE_BYTES_MAX: u64 = 4 << 10;
/// The time that the files of an ended command need to leave the store.
const ROOM_PAUSE: Duration = Duration::from_millis(500);
/// How often an upload waits for room although no command is running that could free any.
const ROOM_TRIES_MAX: u32 = 3;

/// The reason why the inputs of a command were not sent.
pub(super) enum SendError {
    /// Only this command fails. The string becomes [`JobFailure::why`](super::JobFailure::why).
    CommandFails(String),
    /// The whole job ends.
    JobFails(CliError),
}

/// Waits for the node if it is restarting. Any other error fails the command.
async fn wait_for_node(client: &mut ApiClient, error: CliError) -> Result<(), SendError> {
    if error.exit != ExitKind::NoDaemon {
        return Err(SendError::CommandFails(error.in_one_line()));
    }
    outlast_restart(client, error).await.map_err(SendError::JobFails)
}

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
    ) -> Result<(), SendError> {
        if lacks_room(&error) && self.wait_for_room(idle_tries).await {
            return Ok(());
        }
        wait_for_node(client, error.into()).await
    }

    /// Waits until one of the running commands has made room in the store. Returns `false` if waiting is futile.
    /// `idle_tries` counts the calls in a row during which no command was running.
    async fn wait_for_room(&self, idle_tries: &mut u32) -> bool {
        let under_way = Vec::from_iter(self.tasks.borrow().keys().copied());
        *idle_tries = if under_way.is_empty() { *idle_tries + 1 } else { 0 };
        if *idle_tries > ROOM_TRIES_MAX || self.hand_over.has_begun() {
            return false;
        }

        // Waits until the first of these commands has ended, and then for its files to leave the store.
        while !under_way.is_empty() && under_way.iter().all(|number| self.tasks.borrow().contains_key(number)) {
            tokio::time::sleep(ROOM_PAUSE).await;
        }
        tokio::time::sleep(ROOM_PAUSE).await;
        true
    }
}

impl MapJob<'_> {
    /// Stores or inlines all inputs of the command.
    pub(super) async fn give_all(&mut self, is_detached: bool) -> Result<JobFiles, SendError> {
        let mut files = self.give_directories_and_data().await?;
        if self.layout.has_folder() {
            files.folder = self.inputs.trees.first().map(|folder| folder.stored.origin.clone());
            files.hints = self.inputs.folder_hints();
            self.layout.forget_logs(|path| self.inputs.has_file(path));
        }

        files.inline = InlineInputs::new(self.admit_inline(is_detached));
        files.inline.reserve(self.work.command.spec.text_bytes());
        self.give_block(&mut files).await?;

        files.are_packed = self.needs_packing(&files);
        for named in self.layout.named.clone() {
            self.give(named, &mut files).await?;
        }
        self.give_packed(&mut files).await?;
        if files.sent.len() > SINGLE_FILES_MAX {
            return Err(SendError::CommandFails(format!(
                "a command takes at most {SINGLE_FILES_MAX} directories, and links or changed files in them; choose a smaller -N"
            )));
        }

        files.twins = self.twins();
        files.hidden = self.paths_to_hide();
        self.inputs.hidden.clone_from(&files.hidden);
        files.following = self.work.following.borrow().get(&self.number).copied().unwrap_or_default();
        self.sent_software.clone_from(&*self.work.software.lock().await);
        files.software.clone_from(&self.sent_software);
        Ok(files)
    }

    /// Finds the files that are one local file, among the command's own files. The target of `mv {} out/` stays a copy,
    /// because `mv` refuses to move a file onto itself.
    fn twins(&mut self) -> Vec<FileLink> {
        let mut files = Vec::new();
        for GivenFile { named, sent, .. } in &mut self.given {
            let is_own = self.layout.own_index(&named.path).is_some();
            // A file that went along inside a directory has no name of its own on the device.
            if let Some(sent) = sent.as_mut().filter(|sent| is_own && sent.name.0 == self.layout.there(&named.path)) {
                files.push((named.local_path().as_path(), sent));
            }
        }
        find_twins(files)
    }

    /// Whether the command names too many files to send them singly.
    fn needs_packing(&self, files: &JobFiles) -> bool {
        if self.layout.files().len() > UNPACKED_GROUP_MAX {
            return true;
        }

        let named = &self.layout.named;
        let room = SINGLE_FILES_MAX.saturating_sub(files.sent.len());
        let to_send = named.iter().filter(|named| named.access == FileAccess::Any && named.local_path().is_file());
        // The first comparison only avoids asking the disk about each file.
        named.len() > room && to_send.count() > room
    }

    /// The entries of sent directories that are removed on the device before the command starts. There are three kinds: a
    /// file after `>` or `>>`, which has to begin empty; a named file that no longer exists locally; and a link in the place
    /// of a directory that has to be made.
    fn paths_to_hide(&self) -> Vec<PathBuf> {
        let is_gone = |path: &Path| self.inputs.tree_of(path).is_some() && path.symlink_metadata().is_err();
        let named = self.given.iter().map(|given| &given.named);
        let unsent = named.filter(|named| named.access != FileAccess::Any || is_gone(&named.path));

        let dirs = self.layout.dirs.iter().flat_map(|dir| dir.ancestors());
        let candidates = dirs.chain(unsent.map(|named| named.path.as_path()));
        candidates.filter(|path| self.inputs.has_file(path)).map(Path::to_owned).collect()
    }

    /// The room for files inside the task.
    fn admit_inline(&mut self, is_detached: bool) -> InlineRoom {
        // Every replica of a task gets its inlined files, and the files of an agent may go only where they are needed.
        if self.work.command.grant.is_some() {
            return InlineRoom::default();
        }

        let mut window = self.work.inline.borrow_mut();
        let lengths = self.layout.files().filter_map(|file| Some(file.metadata().ok()?.len()));
        let small_bytes = lengths.chain([self.subject.bytes()]).filter(|bytes| *bytes <= window.room.bytes).sum();
        if is_detached {
            return self.work.hand_over.admit_inline(window.room, small_bytes);
        }

        let InlineShare { room, bytes } = window.admit(small_bytes);
        self.inline_bytes = bytes;
        room
    }

    /// Adds a file that the command names to `files` if it has to be sent, or marks it for the packed directory.
    async fn give(&mut self, named: NamedFile, files: &mut JobFiles) -> Result<(), SendError> {
        let source = named.local_path().clone();
        // Only the command's own files and the files of `--in` have a source. Any other word may not be a file at all.
        let is_needed = named.source.is_some();
        // A directory that `--in` sends from another path has a file of this name, so the local file is not meant.
        let is_foreign = !is_needed && self.inputs.has_file(&named.path) && self.inputs.tree_of(&named.path).is_none();
        let is_provided = is_foreign || self.layout.is_data(&named.path) || self.inputs.has_directory(&named.path);
        let before = self.work.snapshot(&source);
        let exists = before.stamp.is_some() && !self.work.journal.borrow().is_unfinished(&source);
        let must_send = named.access == FileAccess::Any && !is_provided && (is_needed || exists);

        let mut given = GivenFile { named, before, sent: None, is_packed: false };
        if !must_send {
            self.given.push(given);
            return Ok(());
        }

        let (file, metadata) = match self.open_input(&source) {
            Ok(opened) => opened,
            // This is the only file that the command runs for, so the message names it already.
            Err(why) if self.given.is_empty() && self.layout.words.len() == 1 => {
                return Err(SendError::CommandFails(why.to_string()));
            }
            Err(why) if is_needed => return Err(self.cannot_read(&source, &why)),
            Err(why) => {
                let text = format!("{} does not go along: {why}", self.layout.shown(&source).display());
                self.notices.push((NoticeKind::Differs, text));
                self.given.push(given);
                return Ok(());
            }
        };

        given.before.stamp = Some(ShortHash::stamp(&metadata));
        let path = &given.named.path;
        let sent = SentFile::new(self.layout.there(&given.named.path), &source, &metadata);
        // On the device, a directory of `--in` wins over the packed directory. So a file cannot be packed if such a
        // directory has a file or link at its path, or above it.
        let is_covered = files.are_packed && path.ancestors().any(|above| self.inputs.has_file(above));
        let may_be_in_tree = *path == source && ((is_covered && !sent.details.linked) || self.is_link_in_folder(path));
        let in_tree = if may_be_in_tree { self.inputs.given_at(self.work, path.clone()) } else { None };
        let is_preferred = (given.named.is_common || sent.details.linked) && files.sent.len() < PREFERRED_SINGLES_MAX;

        if let Some(in_tree) = in_tree.filter(|in_tree| in_tree.before == given.before) {
            // A sent directory has this very version of the file, so the file is not sent again.
            given.sent = in_tree.sent;
        } else if files.are_packed && !is_covered && !is_preferred {
            given.is_packed = true;
        } else {
            let blob = self.store(&given, &file, &metadata, &mut files.inline).await?;
            given.sent = Some(SentFile { blob, ..sent });
            files.sent.extend(given.sent.clone());
            files.bytes += metadata.len();
        }

        self.given.push(given);
        Ok(())
    }

    /// Opens a regular file that the grant allows. Checks its type first, because opening a pipe would wait for a writer.
    fn open_input(&self, source: &Path) -> Result<(File, Metadata), UnreadableFile> {
        self.work.command.check_read(source).map_err(UnreadableFile::NotGranted)?;
        regular_file(source)?;
        open_current(source).map_err(UnreadableFile::Io)
    }

    fn cannot_read(&self, source: &Path, why: &UnreadableFile) -> SendError {
        SendError::CommandFails(format!("cannot read {}: {why}", self.layout.shown(source).display()))
    }

    /// Whether an input is a link whose target is sent with the folder of `--here`, or lies outside of that folder.
    fn is_link_in_folder(&self, path: &Path) -> bool {
        let command = &self.work.command;
        let is_sent = |real: PathBuf| !real.starts_with(&command.here) || self.inputs.has_file(&real);
        self.layout.has_folder() && path.is_symlink() && path.canonicalize().is_ok_and(is_sent)
    }

    /// Puts a file into the task, or else stores it as a blob. Returns its hash.
    async fn store(
        &mut self,
        given: &GivenFile,
        mut file: &File,
        metadata: &Metadata,
        inline: &mut InlineInputs,
    ) -> Result<String, SendError> {
        let work = self.work;
        let source = given.named.local_path();
        let is_common = given.named.is_common;
        if !is_common || metadata.len() <= COMMON_INLINE_BYTES_MAX {
            match rc_node_client::prepare::read_inline(inline, file, metadata) {
                Ok(Some(hash)) => return Ok(hash),
                // The task has no room for the file, so it becomes a blob.
                Ok(None) => {}
                Err(error) => return Err(self.cannot_read(source, &UnreadableFile::Io(error))),
            }
        }

        let mut tries = 0;
        let blob = loop {
            let stored = match file.rewind() {
                Err(error) => Err(TransferError::Local(error)),
                Ok(()) if is_common => {
                    work.uploads.store_common(&work.place, self.client, source, given.before, file, metadata).await
                }
                // The task may outlive this process, so its blob must not be transient.
                Ok(()) if work.command.watches || work.hand_over.has_begun() => {
                    work.uploads.store(&work.place, source, file, metadata).await
                }
                Ok(()) => work.uploads.store_transient(&work.place, source, file, metadata).await,
            };
            match stored {
                Ok(blob) => break blob,
                Err(TransferError::Local(error)) => return Err(self.cannot_read(source, &UnreadableFile::Io(error))),
                Err(TransferError::Node(error)) => work.wait_to_store(self.client, error, &mut tries).await?,
            }
        };

        self.held.push(blob.clone());
        Ok(blob)
    }

    /// Puts the block of `--pipe` into the task, or else stores it as a blob.
    async fn give_block(&mut self, files: &mut JobFiles) -> Result<(), SendError> {
        let CommandSubject::Block(block) = self.subject else { return Ok(()) };
        let work = self.work;
        files.bytes += self.subject.bytes();
        if files.inline.fits(self.subject.bytes()) {
            files.block = block.read().ok().and_then(|content| files.inline.add(&content));
        }

        let mut tries = 0;
        while files.block.is_none() {
            let is_transient = !work.hand_over.has_begun();
            match work.uploads.store_block(&work.place, block, is_transient).await {
                Ok(blob) => {
                    self.held.push(blob.clone());
                    files.block = Some(blob);
                }
                Err(TransferError::Local(error)) => return Err(SendError::CommandFails(io_reason(&error))),
                Err(TransferError::Node(error)) => work.wait_to_store(self.client, error, &mut tries).await?,
            }
        }
        Ok(())
    }

    /// Stores the marked files as one directory, which becomes the work directory.
    async fn give_packed(&mut self, files: &mut JobFiles) -> Result<(), SendError> {
        let work = self.work;
        if !self.given.iter().any(|given| given.is_packed) {
            return Ok(());
        }

        let mut list = FileList::default();
        for GivenFile { named, .. } in self.given.iter().filter(|given| given.is_packed) {
            list.add(self.layout.there(&named.path), named.local_path().clone(), &named.path);
        }

        let (tree, contents) = loop {
            match list.store(&NodeBlobs(&work.place), &work.place.data_dir.join(HASHES_DIR)).await {
                Ok(stored) => break stored,
                Err(error) => wait_for_node(self.client, error.into()).await?,
            }
        };

        for (given, (blob, metadata)) in self.given.iter_mut().filter(|given| given.is_packed).zip(contents) {
            let sent = SentFile::new(self.layout.there(&given.named.path), given.named.local_path(), &metadata);
            given.before.stamp = Some(ShortHash::stamp(&metadata));
            given.sent = Some(SentFile { blob: blob.hash.to_string(), ..sent });
        }

        let blobs = [&tree.root].into_iter().chain(&tree.members);
        self.held.extend(blobs.map(|blob| work.uploads.hold(&blob.hash.to_string())));

        let blob = tree.root.hash.to_string();
        let tree_bytes = Some(tree.bytes);
        files.sent.push(SentFile { blob, tree_bytes, ..SentFile::directory(b".".to_vec()) });
        files.bytes += tree.bytes;
        Ok(())
    }

    /// Stores the directories of `--in` and `--here`, and the inputs of `--data`.
    async fn give_directories_and_data(&mut self) -> Result<JobFiles, SendError> {
        let work = self.work;
        let layout = &self.layout;
        let mut files = JobFiles { data: layout.downloads(), ..JobFiles::default() };
        self.inputs = JobInputs::default();

        for (index, input) in layout.trees.iter().chain(&layout.data).enumerate() {
            let path = if input.is_in_work_dir() { layout.there(&input.place) } else { path_bytes(&input.place) };
            let Ok(path) = String::from_utf8(path) else {
                let why = format!("the name of {} is not UTF-8 text", layout.shown(&input.place).display());
                return Err(SendError::CommandFails(why));
            };
            if let Err(why) = work.command.check_read(&input.source) {
                return Err(self.cannot_read(&input.source, &UnreadableFile::NotGranted(why)));
            }

            let stored = loop {
                match work.inputs.get(&work.place, input, work.turns.is_contended(&input.place)).await {
                    Ok(stored) => break stored,
                    Err(error) => wait_for_node(self.client, error).await?,
                }
            };

            let CommandFile { blob, bytes, .. } = stored.entry.clone();
            let is_tree = index < layout.trees.len();
            if is_tree {
                files.sent.push(SentFile { blob, tree_bytes: bytes, ..SentFile::directory(path.into_bytes()) });
                files.bytes += bytes.unwrap_or(0);
                self.inputs.trees.push(PlacedTree { place: input.place.clone(), stored });
            } else {
                // The blob is held for good: a file or a result with the same content must not release it.
                work.uploads.hold(&blob);
                if let Some(OutsidePath::Origin(origin)) = &input.outside {
                    files.data_origins.push(data_origin(&path, origin));
                }
                files.data.push(as_data(CommandFile { path, ..stored.entry.clone() }));
                self.inputs.data.push(stored);
            }
        }

        self.note_incomplete_directories();
        Ok(files)
    }

    /// Adds a notice for each directory in which the command sees only some of the local files.
    fn note_incomplete_directories(&mut self) {
        let layout = &self.layout;
        for dir in layout.incomplete_directories() {
            if self.inputs.has_directory(dir) || layout.is_data(dir) {
                continue;
            }

            let dir = layout.shown(dir);
            let advice = format!("to send all of it, add --in {}", shell_word(&dir.to_string_lossy()));
            let text =
                format!("in the directory {}, the command sees only files that it names; {advice}", dir.display());
            self.notices.push((NoticeKind::Differs, text));
        }
    }
}
