//! Answers a request for a directory that this device has.

use crate::kept::{KeptDirs, KeptEntry};
use crate::walk::{WalkEntry, walk};
use crate::wire::{ANSWER, WorkDirPart, WorkDirRefusal, WorkDirRequest};
use rc_node_base::archive::{self, ArchiveEntry};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::file_details::MODE_BITS;
use rc_node_base::text::strip_os_error_code;
use rc_node_model::api::{WorkDirView, WorkFileView};
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{FrameFormat, within};
use rustix::fs::FileType;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// Most memory for a list, in bytes, and the part of it that each entry takes besides its paths.
const LIST_BYTES_MAX: usize = 8 << 20;
const ENTRY_BYTES: usize = 100;
const CHUNK_BYTES: usize = 60 * 1024;
/// Longest wait for a reader, who may be looking at a pager.
const READER_PAUSE_MAX: Duration = Duration::from_secs(3600);

pub(crate) async fn answer(
    kept: (KeptDirs, KeptEntry),
    request: WorkDirRequest,
    stream: &mut Box<dyn PeerStream>,
) -> io::Result<()> {
    let asked = (kept.clone(), request.clone());
    let view = spawn_blocking(move || describe(&asked.0, &asked.1)).await?;
    within(READER_PAUSE_MAX, ANSWER.write(stream, &serde_json::to_vec(&view)?)).await?;
    if view.is_err() || matches!(request.part, WorkDirPart::List(_)) {
        return Ok(());
    }

    let part = request.part;
    let (sender, mut files) = mpsc::channel(1);
    let walked = spawn_blocking(move || {
        walk_kept(&kept, &request, &mut |entry| match entry.kind() {
            FileType::RegularFile => sender.blocking_send((header(entry), entry.open()?)).map_err(io::Error::other),
            _ => Ok(()),
        })
    });

    let (mut writer, mut reader) = tokio::io::duplex(CHUNK_BYTES);
    let pack = async move {
        while let Some((header, file)) = files.recv().await {
            let mut file = BufReader::with_capacity(CHUNK_BYTES, tokio::fs::File::from_std(file));
            match part {
                WorkDirPart::Archive => header.write(file, &mut writer).await?,
                _ => drop(tokio::io::copy_buf(&mut file, &mut writer).await?),
            }
        }
        walked.await??;
        if part == WorkDirPart::Archive { archive::finish(&mut writer).await } else { Ok(()) }
    };

    let send = async {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let length @ 1.. = reader.read(&mut chunk).await? {
            within(READER_PAUSE_MAX, FrameFormat::Short.write(stream, &chunk[..length])).await?;
        }
        Ok(())
    };

    tokio::try_join!(pack, send)?;
    within(READER_PAUSE_MAX, FrameFormat::Short.write(stream, &[])).await
}

/// Fails if the directory is removed meanwhile, because entries may be missing then.
fn walk_kept(
    (dirs, kept): &(KeptDirs, KeptEntry),
    request: &WorkDirRequest,
    visit: &mut dyn FnMut(&WalkEntry<'_>) -> io::Result<()>,
) -> io::Result<()> {
    walk(&dirs.path(kept), Path::new(&request.path), visit)?;
    if dirs.find(request.task) == Some(*kept) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
}

fn header(entry: &WalkEntry<'_>) -> ArchiveEntry {
    let modified_ns = i128::from(entry.about.st_mtime) * 1_000_000_000 + i128::from(entry.about.st_mtime_nsec);
    ArchiveEntry {
        path: entry.path.as_os_str().as_bytes().to_vec(),
        bytes: entry.bytes(),
        mode: u32::try_from(i128::from(entry.about.st_mode)).unwrap_or(0) & MODE_BITS,
        modified_ns: modified_ns.try_into().unwrap_or(0),
    }
}

fn describe(kept: &(KeptDirs, KeptEntry), request: &WorkDirRequest) -> Result<WorkDirView, WorkDirRefusal> {
    let kept_until = rfc3339(kept.0.until_ms(&kept.1));
    let dropped_files = kept.1.dropped;
    let mut view = WorkDirView { kept_until, dropped_files, ..WorkDirView::default() };
    let limit = if let WorkDirPart::List(limit) = request.part { limit } else { 0 };
    let mut first = None;
    let mut list_bytes = 0;

    let walked = walk_kept(kept, request, &mut |entry| {
        let (kind, is_file) = match entry.kind() {
            FileType::RegularFile => ("file", true),
            FileType::Directory => ("directory", false),
            FileType::Symlink => ("link", false),
            _ => ("special", false),
        };

        first.get_or_insert((kind, is_file));
        let bytes = if is_file { entry.bytes() } else { 0 };
        view.bytes = view.bytes.saturating_add(bytes);
        view.file_count += u64::from(is_file);
        view.special_count += u64::from(!is_file && entry.kind() != FileType::Directory);
        if view.files.len() as u64 >= limit || list_bytes > LIST_BYTES_MAX {
            view.more += 1;
            return Ok(());
        }

        let ArchiveEntry { mode, modified_ns, .. } = header(entry);
        let target = (entry.kind() == FileType::Symlink).then(|| entry.target()).flatten();
        let path = entry.path.to_string_lossy().into_owned();
        let modified_at = rfc3339((modified_ns / 1_000_000).try_into().unwrap_or(0));
        list_bytes += ENTRY_BYTES + path.len() + target.as_ref().map_or(0, String::len);
        view.files.push(WorkFileView { path, kind: kind.to_owned(), bytes, mode, modified_at, target });
        Ok(())
    });

    match (walked, first) {
        (Err(error), _) if error.kind() == io::ErrorKind::NotFound => Err(WorkDirRefusal::NotKept),
        (Err(error), _) => Err(WorkDirRefusal::Failed(strip_os_error_code(&error))),
        (Ok(()), None) => Err(WorkDirRefusal::NoSuchPath(dropped_files)),
        (Ok(()), _) if request.part == WorkDirPart::File && request.path.is_empty() => {
            Err(WorkDirRefusal::NotAFile("directory".to_owned()))
        }
        (Ok(()), Some((kind, false))) if request.part == WorkDirPart::File => {
            Err(WorkDirRefusal::NotAFile(kind.to_owned()))
        }
        (Ok(()), Some(_)) => Ok(view),
    }
}
