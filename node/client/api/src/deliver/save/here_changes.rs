//! The parts of saving that mainly a command with `--here` needs: dates, removals, and the check that keeps a confined
//! client, which is an AI assistant, inside its folder. The *folder* is the directory of `--here`.

use super::{FileSaver, MissingChange, SaveTarget};
use crate::client::ApiClient;
use crate::deliver::{
    FetchedFile, InputState, OutputFiles, RemovalOutcome, RemovalRecord, RemovedPaths, device_path, removal_notice,
};
use crate::describe::{NO_HASH, SentFile};
use crate::error::FilesError;
use crate::notices::NoticeKind;
use crate::prepare::LastVisit;
use rc_node_base::file_details::{BytePath, to_nanoseconds};
use rc_node_model::api::{ResultView, TaskDetail};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{NOT_LIVE, RESULT, TASK};
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_model::task_types::folder::repository_of;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The files that a step of a flow with `--here` has received from earlier steps.
pub(super) async fn passed_files(client: &mut ApiClient, task: &TaskDetail) -> Result<Vec<SentFile>, FilesError> {
    let payload = CommandPayload::decode(task.payload.as_ref().map_or("", |json| json.get()).as_bytes());
    let entries: Vec<serde_json::Value> = payload.files.read_as().unwrap_or_default();
    // An entry that is a string can be a placeholder for the files of an earlier step: `{{tasks.NAME.result.files}}`.
    let placeholders: String = entries.iter().filter_map(|entry| entry.as_str()).collect();
    if payload.here.is_unset() || placeholders.is_empty() {
        return Ok(Vec::new());
    }

    let mut all = Vec::new();
    for id in &task.after {
        let extra = client.call(TASK.of(id).query(&NOT_LIVE)).await?.extra;
        let name = extra.and_then(|json| TaskMetadata::decode(json.get().as_bytes()).name.read());
        let is_passed = name.is_some_and(|name| placeholders.contains(&format!("tasks.{name}.result.files}}")));
        if !is_passed {
            continue;
        }

        let left = OutputFiles::of(client.call(RESULT.of(id)).await?.result.as_deref());
        // `SentFile::directory` only supplies the name and empty details; `tree_bytes: None` makes it a plain file.
        all.extend(left.single().iter().map(|file| SentFile {
            blob: file.blob.clone(),
            tree_bytes: None,
            ..SentFile::directory(file.path.clone().into_bytes())
        }));
    }
    Ok(all)
}

impl FileSaver<'_> {
    /// Gives the results their dates. For the next command in this folder, also remembers which device has run this one,
    /// and how far the clock of that device is behind (its lag).
    pub(super) fn date(
        &self,
        results: &mut [FetchedFile],
        left: &OutputFiles,
        view: &ResultView,
        dir: &SaveTarget<'_>,
    ) {
        let device = view.device_id.clone().unwrap_or_default();
        let mut lag = dir.hints.lag.clone().filter(|lag| lag.device == device);
        let inputs = if results.is_empty() {
            InputState::AsSent
        } else {
            *self.inputs.get_or_init(|| dir.input_state(self.node, self.spec()))
        };
        let behind = inputs.date_results(results, |results| {
            if dir.is_folder { left.date(results, dir.time.clone(), lag.as_ref()) } else { None }
        });

        // The lag was measured against the end of the command, and only a process that has waited knows that time.
        if let Some(behind) = behind
            && self.awaited.is_some()
        {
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

    /// For results that go to a folder other than the current directory. Its path must have no links.
    #[must_use]
    pub fn in_folder(self, dir: &Path) -> Self {
        self.writer.journal().header.folder = BytePath::of(dir);
        self
    }

    /// For a confined client, refuses a path that a link leads out of the directory, or into the node's data.
    pub(super) fn check_inside(&self, dir: &SaveTarget<'_>, name: &Path) -> Result<(), FilesError> {
        if !self.policy.is_confined {
            return Ok(());
        }

        let path = dir.path_of(name);
        let existing = path.ancestors().find(|above| above.symlink_metadata().is_ok()).unwrap_or(&path);
        let is_inside = existing.canonicalize().is_ok_and(|real| {
            real.strip_prefix(dir.dir).is_ok_and(|below| repository_of(below).is_none())
                && !self.node.data_dir.canonicalize().is_ok_and(|data| real.starts_with(data))
        });
        if is_inside {
            return Ok(());
        }
        Err(FilesError::failed(format!("refused to write {}", path.display()), "it leads out of the directory", ""))
    }

    /// The local paths that the command has removed, with their names on the device.
    pub(super) fn removed(
        &self,
        left: &OutputFiles,
        dir: &SaveTarget<'_>,
    ) -> Result<BTreeMap<PathBuf, BytePath>, FilesError> {
        let mut all = BTreeMap::new();
        let names = match &left.details {
            Some(details) if dir.is_folder => &details.removed[..],
            _ => &[],
        };
        for name in names {
            let on_device = device_path(name)?;
            // A path that was not requested, or lies outside the directory of the results, is skipped silently.
            if let Ok(path) = self.destination(dir, &on_device)
                && on_device.starts_with(&dir.results_in)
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

    /// Removes a path that was sent as `sent`. `is_complete`: all results of the command are written.
    pub(super) fn remove(
        &self,
        all: &RemovedPaths,
        path: &Path,
        sent: Option<&SentFile>,
        is_complete: bool,
    ) -> Result<(), MissingChange> {
        let record = RemovalRecord {
            sent: sent.map(|sent| sent.blob.as_str()),
            is_directory: sent.is_some_and(|sent| sent.tree_bytes.is_some() || sent.blob == NO_HASH),
            has_changed: false,
        };
        let removed = self.writer.remove(all, path, record, is_complete);

        match removed.map_err(|error| FilesError::file("remove", path.display(), &error))? {
            RemovalOutcome::NoFile | RemovalOutcome::Removed(None) => {}
            RemovalOutcome::Removed(Some(kept)) => {
                self.tell(NoticeKind::BackedUp, removal_notice(path, &kept));
                self.state.borrow_mut().unsynced.push(kept);
            }
            RemovalOutcome::Refused(why) if why.fails(self.policy) => {
                return Err(MissingChange::NotRemoved { path: path.to_owned(), why });
            }
            RemovalOutcome::Refused(why) => self.tell(NoticeKind::NotRemoved, why.notice(path)),
        }
        Ok(())
    }
}
