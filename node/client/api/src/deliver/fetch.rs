//! Reads from a command's result which files it left, and fetches them. Fetching changes no file of the user: each result
//! becomes a *draft* under a temporary name. The first results are *single* files, and the others come in one archive.

use super::arrival::{FetchedContent, FetchedFile};
use super::draft::{DownloadWriter, FileAttributes, TempDownload};
use super::room::{ResultRoom, is_lack_of_room, with_room_hint};
use crate::LocalNode;
use crate::client::{TransferError, download};
use crate::describe::input::is_below;
use crate::error::FilesError;
use crate::notices::{NoticeKind, PendingNotice};
use crate::system;
use rc_node_base::archive::{self, ArchiveEntry};
use rc_node_base::durable;
use rc_node_base::file_details::{BytePath, FileDetails, MODE_BITS, from_nanoseconds};
use rc_node_base::locks::locked;
use rc_node_base::text::strip_os_error_code;
use rc_node_base::windows_names::check_name;
use rc_node_model::api::ResultView;
use rc_node_model::command::payload::CommandFile;
use rc_node_model::command::result::{ResultArchive, ResultFiles};
use rc_node_model::task_types::folder::repository_of;
use rc_node_undo::RunJournal;
use serde_json::value::RawValue;
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

/// Size of the buffer between fetching an archive and unpacking it.
const PIPE_BYTES: usize = 256 * 1024;
/// Writing a file up to this length takes less time than waking another thread.
const SHORT_BYTES_MAX: u64 = 64 * 1024;

/// The files that a command left, as its result lists them.
#[derive(Debug, Default)]
pub struct OutputFiles {
    listing: ResultFiles,
    /// A message for each result whose name this system does not allow.
    refusals: Mutex<Vec<String>>,
}

impl std::ops::Deref for OutputFiles {
    type Target = ResultFiles;

    fn deref(&self) -> &ResultFiles {
        &self.listing
    }
}

/// The decision about a file that a device returned.
#[derive(Debug)]
pub enum FileDestination {
    /// It is not wanted.
    Nowhere,
    /// It goes to this path.
    At(PathBuf),
    /// It goes to this path, which already has its content.
    Known(PathBuf),
}

/// Chooses the destination of a file. The arguments are its path on the device, and its hash unless it is in an archive.
type DestinationChooser<'a> = dyn FnMut(&Path, Option<&str>) -> Result<FileDestination, FilesError> + 'a;

/// The error for a file that nobody has asked for. A faulty or malicious device must not choose what is written here.
pub fn not_requested(name: &Path) -> FilesError {
    let why = format!("the device returned {name:?}, which was not requested");
    FilesError::failed("refused to save a file", why, "")
}

/// Converts a path from the other device, and checks that it lies below the work directory.
pub fn device_path(path: &BytePath) -> Result<PathBuf, FilesError> {
    let write_error = |error| FilesError::failed(format!("cannot write {path}"), strip_os_error_code(&error), "");
    check_name(&path.0).map_err(write_error)?;
    let path = PathBuf::from(system::file_name(path.0.clone()));
    if is_below(&path) { Ok(path) } else { Err(not_requested(&path)) }
}

/// Whether this system allows the name of a result. If not, adds a message to `refused`, and only that file is skipped.
fn is_allowed(name: &BytePath, refused: &mut Vec<String>) -> bool {
    let Err(why) = check_name(&name.0) else { return true };
    refused.push(format!("cannot write {:?}: {why}", name.to_string()));
    false
}

fn damaged(error: io::Error) -> FilesError {
    FilesError::failed("cannot fetch the files", strip_os_error_code(&error), "")
}

impl OutputFiles {
    /// Reads the list from a result.
    pub fn of(result: Option<&RawValue>) -> Self {
        let mut files = result.map(|result| ResultFiles::decode(result.get())).unwrap_or_default();
        let mut refused = Vec::new();
        if let Some(details) = &mut files.details {
            details.directories.retain(|dir| dir.path.as_ref().is_none_or(|path| is_allowed(path, &mut refused)));
            details.links.retain(|link| is_allowed(&link.path, &mut refused));
            // `arrival` looks up each file by binary search, because a sent directory may have thousands of them.
            details.replaced.sort_unstable();
        }
        Self { listing: files, refusals: refused.into() }
    }

    /// Whether the device has looked for files.
    pub const fn are_listed(&self) -> bool {
        self.listing.listed.is_some()
    }

    /// Describes the limit that has kept files from coming back, if any has.
    fn limit(&self) -> Option<&str> {
        let outdated = "the result has only the first files; run the command again";
        self.limit.as_deref().or(self.lacks_archive().then_some(outdated))
    }

    /// Names the files that no pattern matches, and says how to get them.
    pub fn leftovers(&self, view: &ResultView) -> Option<String> {
        let details = self.details.as_ref()?;
        // Only files in the command's home directory are named. Programs leave files in `/tmp` all the time.
        let outside = details.visible_outside().filter(|name| name.0.starts_with(b"~"));
        let names: Vec<_> = details.left.iter().chain(outside).map(ToString::to_string).collect();
        if names.is_empty() {
            return None;
        }

        let unnamed = details.left_count.saturating_sub(details.left.len());
        let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
        let rescue = self.rescue(&view.task_id);
        Some(format!("not fetched, because no --out matches: {}{more}{rescue}", names.join(", ")))
    }

    /// Names the directories of the folder of `--here` whose changes do not come back.
    pub fn withheld_notices(&self) -> impl Iterator<Item = PendingNotice> {
        self.withheld.iter().flatten().map(|dir| {
            let why = match repository_of(dir.as_ref()) {
                Some(_) => String::new(),
                None => format!(", because yours was left out; a line !{dir} in .rcignore sends and updates it"),
            };
            (NoticeKind::NotFetched, format!("the command's changes in {dir} do not come back{why}"))
        })
    }

    /// The end of a message about files that stayed on the device of this task, if the device keeps them.
    pub fn rescue(&self, task: &str) -> String {
        if self.is_kept { format!("; to get the files: rc-node workdir get {task}") } else { String::new() }
    }

    /// The reasons for which results that were asked for are missing.
    pub fn gaps(&self) -> impl Iterator<Item = String> {
        self.lost().map(String::as_str).chain(self.limit()).map(str::to_owned).chain(locked(&self.refusals).clone())
    }

    /// The total length of the files.
    pub fn bytes(&self) -> u64 {
        let of_single_files = self.single().iter().filter_map(|file| file.bytes);
        let of_archive = self.archive.as_ref().map(|archive| archive.bytes);
        of_single_files.chain(of_archive).fold(0, u64::saturating_add)
    }

    /// Asks `router` where a result goes. A name that this system does not allow goes nowhere, and is noted as refused.
    fn route(
        &self,
        router: &mut DestinationChooser<'_>,
        name: &BytePath,
        blob: Option<&str>,
    ) -> Result<FileDestination, FilesError> {
        let is_allowed = is_allowed(name, &mut locked(&self.refusals));
        if is_allowed { router(&device_path(name)?, blob) } else { Ok(FileDestination::Nowhere) }
    }

    /// Fetches the files that `router` asks for, and waits until their contents are on the disk.
    pub async fn fetch(
        &self,
        node: &LocalNode,
        router: &mut DestinationChooser<'_>,
    ) -> Result<Vec<FetchedFile>, FilesError> {
        let mut room = ResultRoom::new(node, self.bytes());
        let mut all = self.download(node, router, &mut room).await.map_err(with_room_hint)?;
        let holder = room.into_holder().map(Arc::new);
        all.iter_mut().for_each(|file| file.holder.clone_from(&holder));

        all.retain(|file| !file.is_query_trace());
        // The device sends this list, even an empty one, only for a command with `--here`.
        let has_folder = self.withheld.is_some();
        if has_folder {
            // The oldest result is written first. If the writing is interrupted, no result has then arrived before the
            // results that it was made from.
            all.sort_by_key(|file| file.device_date_ns);
        }

        let drafts: BTreeSet<_> =
            all.iter().filter_map(|file| Some(file.content.draft.as_ref()?.path.clone())).collect();
        if let Some(first) = all.first() {
            let synced = tokio::task::spawn_blocking(move || durable::sync_in_company(drafts)).await;
            synced
                .map_err(io::Error::other)
                .flatten()
                .map_err(|error| with_room_hint(FilesError::file("write", first.path.display(), &error)))?;
        }
        Ok(all)
    }

    /// On Windows, refuses a result whose path differs only in case from an earlier one.
    fn refuse_case_clash(
        &self,
        destination: FileDestination,
        uppercase_paths: &mut HashSet<String>,
    ) -> FileDestination {
        if cfg!(windows)
            && let FileDestination::At(path) | FileDestination::Known(path) = &destination
            && !uppercase_paths.insert(path.to_string_lossy().to_uppercase())
        {
            let why = "the name of another result differs only in case, which Windows takes for the same";
            locked(&self.refusals).push(format!("cannot write {}: {why}", path.display()));
            return FileDestination::Nowhere;
        }
        destination
    }

    /// Makes the blob of a single file the draft for `path`.
    async fn download_one(&self, node: &LocalNode, blob: &str, path: &Path) -> Result<TempDownload, FilesError> {
        match self.inline.get(blob) {
            Some(content) => TempDownload::write(path, &content),
            None => TempDownload::fetch(path, async |sink| download(&node.socket, blob, sink).await).await,
        }
    }

    async fn download(
        &self,
        node: &LocalNode,
        router: &mut DestinationChooser<'_>,
        room: &mut ResultRoom<'_>,
    ) -> Result<Vec<FetchedFile>, FilesError> {
        let mut all = Vec::new();
        let mut uppercase_paths = HashSet::new();
        let router = &mut |name: &Path, blob: Option<&str>| {
            Ok(self.refuse_case_clash(router(name, blob)?, &mut uppercase_paths))
        };

        for (at, CommandFile { path: name, blob, executable, bytes, .. }) in self.single().iter().enumerate() {
            let name = BytePath(name.clone().into_bytes());
            let bytes = bytes.unwrap_or(0);
            let destination = self.route(router, &name, Some(blob))?;
            if !matches!(destination, FileDestination::At(_)) {
                room.skip(bytes);
            }

            let (path, draft) = match destination {
                FileDestination::Nowhere => continue,
                FileDestination::Known(path) => (path, None),
                FileDestination::At(path) => {
                    let _claim = room.claim(&path, bytes).await;
                    let draft = loop {
                        match self.download_one(node, blob, &path).await {
                            // Another process has taken the room meanwhile.
                            Err(error) if is_lack_of_room(&error) && room.evict(&path, bytes).await => {}
                            draft => break draft?,
                        }
                    };
                    (path, Some(draft))
                }
            };

            let details = self.details.as_ref().and_then(|details| details.files.get(at)).cloned().unwrap_or_default();
            let content = FetchedContent { blob: blob.clone(), draft };
            all.push(self.arrival(name, path, content, *executable == Some(true), &details));
        }

        let Some(ResultArchive { blob, .. }) = &self.archive else { return Ok(all) };
        let (mut sink, source) = tokio::io::duplex(PIPE_BYTES);
        // Each side drops its end when it is done, so that the other one notices.
        let fetch = async move { download(&node.socket, blob, &mut sink).await };
        match tokio::join!(fetch, self.unpack(source, router, room, &mut all)) {
            // The node's error explains why the archive ended early.
            (Err(TransferError::Node(error)), _) => Err(error.into()),
            (_, unpacked) => unpacked.map(|()| all),
        }
    }

    async fn unpack(
        &self,
        mut source: impl AsyncRead + Unpin,
        router: &mut DestinationChooser<'_>,
        room: &mut ResultRoom<'_>,
        all: &mut Vec<FetchedFile>,
    ) -> Result<(), FilesError> {
        while let Some(ArchiveEntry { path: name, bytes, mode, modified_ns }) =
            ArchiveEntry::read(&mut source).await.map_err(damaged)?
        {
            let name = BytePath(name);
            let mut content = (&mut source).take(bytes);
            if let FileDestination::At(path) | FileDestination::Known(path) = self.route(router, &name, None)? {
                let _claim = room.claim(&path, bytes).await;
                let content = unpack_one(&mut content, &path).await?;
                let details =
                    FileDetails { mode: Some(mode), modified_ns: Some(modified_ns), ..FileDetails::default() };
                all.push(self.arrival(name, path, content, mode & 0o100 != 0, &details));
            } else {
                room.skip(bytes);
                tokio::io::copy(&mut content, &mut tokio::io::sink()).await.map_err(damaged)?;
            }
            archive::skip_padding(&mut source, bytes).await.map_err(damaged)?;
        }

        // The rest is empty, and the node waits until it is read.
        tokio::io::copy(&mut source, &mut tokio::io::sink()).await.map(drop).map_err(damaged)
    }

    /// Describes a fetched file with all that the device has reported about it.
    fn arrival(
        &self,
        name: BytePath,
        path: PathBuf,
        content: FetchedContent,
        executable: bool,
        file: &FileDetails,
    ) -> FetchedFile {
        let usual = if executable { 0o777 } else { 0o666 };
        let details = self.details.as_ref();
        FetchedFile {
            path,
            content,
            // An archive always has modes, but they are the command's only if the result has details.
            device_mode: details.and(file.mode).map(|mode| mode & MODE_BITS),
            device_date_ns: file.modified_ns,
            attributes: self.attributes(file, usual),
            is_unchanged: details.is_some_and(|details| details.unchanged.contains(&name)),
            is_replaced: details.is_some_and(|details| details.replaced.binary_search(&name).is_ok()),
            name,
            holder: None,
        }
    }

    /// The mode and the date that a new file would have got here. `usual` is the mode that programs ask for.
    fn attributes(&self, file: &FileDetails, usual: u32) -> FileAttributes {
        let umask = system::umask();
        let Some(details) = &self.details else { return FileAttributes { mode: Some(usual & !umask), modified: None } };

        let mode = match file.mode.map(|mode| mode & MODE_BITS) {
            // The command had the local umask, so its mode is right as it is.
            Some(mode) if details.umask == umask => mode,
            // The mode is not the default under the device's umask, so the command has chosen it.
            Some(mode) if mode != usual & !details.umask => mode & !umask,
            _ => usual & !umask,
        };
        let modified = file.modified_ns.and_then(|date| details.chosen_date(date)).map(from_nanoseconds);
        FileAttributes { mode: Some(mode), modified }
    }

    /// The directories that the command has made or changed, the deepest first, by their paths on the device.
    pub fn directories(&self) -> Result<Vec<(PathBuf, FileAttributes)>, FilesError> {
        let mut all = Vec::new();
        for dir in self.details.iter().flat_map(|details| &details.directories) {
            let path = device_path(&dir.path.clone().unwrap_or_default())?;
            all.push((path, self.attributes(dir, 0o777)));
        }
        Ok(all)
    }
}

/// A directory that a command has made or changed.
#[derive(Debug)]
pub struct ArrivedDirectory {
    /// Its local path.
    pub path: PathBuf,
    /// `None` if it existed locally before, and the command has not seen it.
    attributes: Option<FileAttributes>,
}

impl ArrivedDirectory {
    /// Decides which attributes the directory gets. Call it before the files are written.
    pub fn new(path: PathBuf, mut attributes: FileAttributes, is_seen: bool) -> Self {
        if let Some(above) = path.ancestors().find(|above| above.exists()).filter(|above| *above != path) {
            attributes.mode = attributes.mode.map(|mode| super::rights::new_mode(above, mode));
        }

        let gets_attributes = is_seen || !path.exists();
        Self { path, attributes: gets_attributes.then_some(attributes) }
    }

    /// Creates the directory and sets its attributes. Call it after the files are written, because writing them changes
    /// the directory's date, and its mode may forbid writing.
    pub fn make(&self, journal: &mut RunJournal) -> Result<(), FilesError> {
        let create_error = |error| FilesError::file("create", self.path.display(), &error);
        journal.create_dirs(&self.path).map_err(create_error)?;

        // The directory keeps its set-group-ID and sticky bits. A shared folder passes its group on by the former.
        let special_bits = self.path.metadata().ok().and_then(|metadata| system::mode(&metadata)).unwrap_or(0) & 0o3000;
        let Some(given) = self.attributes else { return Ok(()) };
        let attributes = FileAttributes { mode: given.mode.map(|mode| mode | special_bits), ..given };
        attributes.apply_undoably(journal, &self.path).map_err(create_error)
    }
}

/// Makes a file in an archive the draft for `path`.
async fn unpack_one(
    content: &mut tokio::io::Take<impl AsyncRead + Unpin>,
    path: &Path,
) -> Result<FetchedContent, FilesError> {
    let mut hasher = blake3::Hasher::new();
    let draft = if content.limit() <= SHORT_BYTES_MAX {
        let mut bytes = vec![0; content.limit() as usize];
        content.read_exact(&mut bytes).await.map_err(damaged)?;
        hasher.update(&bytes);
        TempDownload::write(path, &bytes)?
    } else {
        let fill =
            async |sink: &mut DownloadWriter| copy(content, sink, &mut hasher).await.map_err(TransferError::Local);
        TempDownload::fetch(path, fill).await?
    };
    Ok(FetchedContent { blob: hasher.finalize().to_hex().to_string(), draft: Some(draft) })
}

/// Copies all of a file in an archive.
async fn copy(
    content: &mut tokio::io::Take<impl AsyncRead + Unpin>,
    sink: &mut DownloadWriter,
    hasher: &mut blake3::Hasher,
) -> io::Result<()> {
    let mut part = vec![0; usize::try_from(content.limit()).unwrap_or(usize::MAX).min(PIPE_BYTES)];
    while content.limit() > 0 {
        let length @ 1.. = content.read(&mut part).await? else { return Err(io::ErrorKind::UnexpectedEof.into()) };
        hasher.update(&part[..length]);
        sink.write_all(&part[..length]).await?;
    }
    Ok(())
}
