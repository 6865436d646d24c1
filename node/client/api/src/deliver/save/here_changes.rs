//! The changes that only a command with `--here` makes on this device: dates, removals, and lines that several have added.

use super::{FileSaver, SaveTarget};
use crate::client::ApiClient;
use crate::deliver::{FetchedFile, OutputFiles, OverwriteBasis, RemovedPaths, device_path, is_database_part};
use crate::deliver::{FileVerdict, InputState};
use crate::describe::SentFile;
use crate::error::FilesError;
use crate::notices::NoticeKind;
use crate::prepare::LastVisit;
use crate::system::hash_of;
use rc_node_base::file_details::{BytePath, to_nanoseconds};
use rc_node_model::api::{ResultView, TaskDetail};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::routes::{NOT_LIVE, RESULT, TASK};
use rc_node_model::task_metadata::TaskMetadata;
use rc_node_model::task_types::folder::repository_of;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The files that a step of a flow with `--here` has got from earlier steps.
pub(super) async fn passed_files(client: &mut ApiClient, task: &TaskDetail) -> Result<Vec<SentFile>, FilesError> {
    let payload = CommandPayload::decode(task.payload.as_ref().map_or("", |json| json.get()).as_bytes());
    let entries: Vec<serde_json::Value> = payload.files.read_as().unwrap_or_default();
    let placeholders: String = entries.iter().filter_map(|entry| entry.as_str()).collect();
    if payload.here.is_unset() || placeholders.is_empty() {
        return Ok(Vec::new());
    }

    let mut all = Vec::new();
    for id in &task.after {
        let extra = client.call(TASK.of(id).query(&NOT_LIVE)).await?.extra;
        let name = extra.and_then(|json| TaskMetadata::decode(json.get().as_bytes()).name.read());
        if name.is_some_and(|name| placeholders.contains(&format!("tasks.{name}.result.files}}"))) {
            let left = OutputFiles::of(client.call(RESULT.of(id)).await?.result.as_deref());
            all.extend(left.single().iter().map(|file| SentFile {
                blob: file.blob.clone(),
                tree_bytes: None,
                ..SentFile::directory(file.path.clone().into_bytes())
            }));
        }
    }
    Ok(all)
}

impl FileSaver<'_> {
    /// Gives the results their dates, and remembers the folder's device with its clock.
    pub(super) fn date(
        &self,
        results: &mut [FetchedFile],
        left: &OutputFiles,
        view: &ResultView,
        dir: &SaveTarget<'_>,
    ) {
        let device = view.device_id.clone().unwrap_or_default();
        let mut lag = dir.hints.lag.clone().filter(|lag| lag.device == device);
        let has_edit = !results.is_empty() && *self.has_edit.get_or_init(|| dir.has_edit(self.node, self.spec()));
        let inputs = if has_edit { InputState::EditedSince(dir.time.start) } else { InputState::AsSent };
        let behind = inputs.date_results(results, |results| {
            if dir.is_folder { left.date(results, dir.time.clone(), lag.as_ref()) } else { None }
        });

        // Only the process that has waited knows when the command ended.
        if let Some(behind) = behind.filter(|_| self.own.is_some()) {
            let lag = lag.get_or_insert_default();
            if lag.behind_ns == 0 {
                lag.since_ns = to_nanoseconds(dir.time.start).unwrap_or(0);
            }
            lag.device.clone_from(&device);
            lag.behind_ns = behind;
        }
        if let Some(folder) = &dir.hints.returns_as {
            LastVisit { device, lag: lag.filter(|lag| lag.behind_ns > 0) }.write(self.node, folder);
        }
    }

    /// Whether another command has written a version that this one has not got as `sent`. Forgets one that it has got.
    pub(super) fn is_changed_by_another(&self, path: &Path, sent: Option<&SentFile>) -> bool {
        let files = &mut self.state.borrow_mut().files;
        if files.get(path) == sent.map(|sent| &sent.blob) {
            files.remove(path);
        }
        files.contains_key(path)
    }

    /// Writes nothing to which a link leads out of the directory, and nothing into the node's data. The path of the
    /// directory must have no links.
    #[must_use]
    pub fn confined(mut self, dir: &Path) -> Self {
        self.writer.journal().header.folder = BytePath::of(dir);
        self.is_confined = true;
        self
    }

    pub(super) fn check_inside(&self, dir: &SaveTarget<'_>, name: &Path) -> Result<(), FilesError> {
        if !self.is_confined {
            return Ok(());
        }

        let path = dir.path_of(name);
        let existing = path.ancestors().find(|above| above.symlink_metadata().is_ok()).unwrap_or(&path);
        let is_inside = existing.canonicalize().is_ok_and(|real| {
            real.strip_prefix(dir.dir).is_ok_and(|below| repository_of(below).is_none())
                && !self.node.data_dir.canonicalize().is_ok_and(|data| real.starts_with(data))
        });
        let why = "it leads out of the folder";
        if is_inside {
            Ok(())
        } else {
            Err(FilesError::failed(format!("refused to write {}", path.display()), why, ""))
        }
    }

    /// The paths here that the command has removed, with their names on the device.
    pub(super) fn removed(
        &self,
        left: &OutputFiles,
        dir: &SaveTarget<'_>,
    ) -> Result<BTreeMap<PathBuf, BytePath>, FilesError> {
        let mut all = BTreeMap::new();
        for name in left.details.iter().filter(|_| dir.is_folder).flat_map(|details| &details.removed) {
            let there = device_path(name)?;
            if let Ok(path) = self.destination(dir, &there)
                && there.starts_with(&dir.results_in)
                && !is_database_part(&path)
            {
                all.insert(path, name.clone());
            }
        }

        if self.is_dir_implied
            && let Some(folder) = dir.other_folder()
            && all.keys().any(|path| path.symlink_metadata().is_ok())
        {
            let text = format!("nothing was removed here, because the job has run in {}", folder.display());
            self.tell(NoticeKind::NotRemoved, text);
            all.clear();
        }
        Ok(all)
    }

    /// Removes a path that went along as `sent`, or says why it stays.
    pub(super) fn remove(
        &self,
        all: &RemovedPaths,
        path: &Path,
        sent: Option<&SentFile>,
        is_complete: bool,
    ) -> Result<(), String> {
        let Ok(metadata) = path.symlink_metadata() else { return Ok(()) };
        let stays = |why| format!("the command has removed {}, which stays here: {why}", path.display());
        let unremoved = |error| FilesError::file("remove", path.display(), &error).to_string();
        let sent = sent.ok_or_else(|| stays("the version that was sent is not known"))?;

        if metadata.is_dir() {
            if all.remove_directory(&mut self.writer.journal(), path).is_err() {
                self.tell(NoticeKind::NotRemoved, stays("it has files that the command has not seen"));
            }
        } else if !(metadata.is_symlink() || metadata.is_file() && hash_of(path).map_err(unremoved)? == sent.blob) {
            return if all.is_cache(path) { Ok(()) } else { Err(stays("it was changed after it was sent")) };
        } else if let Some(kept) = self.writer.remove(all, path, &sent.blob, is_complete).map_err(unremoved)? {
            self.tell(NoticeKind::BackedUp, format!("removed {}, and kept it as {}", path.display(), kept.display()));
            self.state.borrow_mut().unsynced.push(kept);
        }
        Ok(())
    }

    /// Adds a command's lines to a file that another command has changed already.
    pub(super) fn append(&self, lines: FetchedFile) -> Result<(), String> {
        let path = lines.path.clone();
        self.writer.put(lines, OverwriteBasis::Appended, FileVerdict::Write).map_err(|error| error.to_string())?;
        if self.state.borrow().files.contains_key(&path) {
            self.tell(
                NoticeKind::Differs,
                format!("{} has the lines that several commands have added", path.display()),
            );
        }
        self.state.borrow_mut().extended.insert(path.clone());
        self.state.borrow_mut().unsynced.push(path);
        Ok(())
    }
}
