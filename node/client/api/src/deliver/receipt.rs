//! Remembers which results of a job have arrived in the current directory, so that fetching them again neither replaces
//! the user's edits nor adds lines twice.
//!
//! A receipt is a file with one event on each line. It is not synced: without it, an edited result still gets a backup.

use super::plan::EarlierDelivery;
use crate::LocalNode;
use rc_node_base::file_details::BytePath;
use rc_node_model::api::ResultView;
use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const DIR: &str = "receipts";
/// The lifetime of a receipt, which is longer than the cluster usually keeps results.
const RETENTION: Duration = Duration::from_hours(90 * 24);

/// The deliveries of one job to the current directory. Holds a lock, so that two deliveries do not both add a line.
#[derive(Debug)]
pub(crate) struct JobReceipt {
    path: PathBuf,
    file: File,
    lines: HashSet<String>,
    /// The receipt had events when it was opened, so an attempt that it does not list has not arrived.
    has_history: bool,
}

fn event(word: &str, view: &ResultView) -> String {
    format!("{word} {} {}", view.task_id, view.epoch.unwrap_or(0))
}

fn file_event(view: &ResultView, name: &BytePath) -> String {
    format!("{} {}", event("file", view), &blake3::hash(&name.0).to_hex()[..32])
}

impl JobReceipt {
    /// Begins the receipt of a new job or single task.
    pub(crate) fn note_submission(node: &LocalNode, job: &str) {
        // This line lets the first delivery know that it is the first. If it cannot be written, that delivery plays safe,
        // and appends lines only to a file that it has made itself.
        drop(Self::open(node, job).and_then(|mut receipt| receipt.add("submitted".to_owned())));
    }

    /// Opens and locks the receipt. Waits while another process delivers the same job.
    pub(super) fn open(node: &LocalNode, job: &str) -> io::Result<Self> {
        let here = Path::new(".").canonicalize().unwrap_or_default();
        let name = blake3::hash(&[job.as_bytes(), here.as_os_str().as_encoded_bytes()].concat());
        let path = node.data_dir.join(DIR).join(&name.to_hex()[..32]);

        Self::prepare_directory(&path)?;
        let file = File::options().create(true).read(true).append(true).open(&path)?;
        file.lock()?;

        let lines: HashSet<_> = io::read_to_string(&file)?.lines().map(str::to_owned).collect();
        Ok(Self { path, file, has_history: !lines.is_empty(), lines })
    }

    /// Whether the results of this attempt were delivered to the directory before.
    pub(super) fn earlier(&self, view: &ResultView) -> EarlierDelivery {
        if self.lines.contains(&event("complete", view)) {
            EarlierDelivery::Complete
        } else if self.has_history && !self.lines.contains(&event("begun", view)) {
            EarlierDelivery::Never
        } else {
            EarlierDelivery::Unknown
        }
    }

    /// Records that a delivery begins. Call it before the first file changes.
    pub(super) fn note_beginning(&mut self, view: &ResultView) {
        if self.add(event("begun", view)).is_err() {
            // Without this line, the receipt would tell the next delivery that nothing has arrived.
            drop(fs::remove_file(&self.path));
        }
    }

    pub(super) fn note_completion(&mut self, view: &ResultView) {
        // If this fails, the next delivery counts this one as unknown.
        drop(self.add(event("complete", view)));
    }

    /// Records the results that an incomplete delivery has written.
    pub(super) fn note_files(&mut self, view: &ResultView, names: &[BytePath]) {
        drop(names.iter().try_for_each(|name| self.add(file_event(view, name))));
    }

    pub(super) fn has_file(&self, view: &ResultView, name: &BytePath) -> bool {
        self.lines.contains(&file_event(view, name))
    }

    fn add(&mut self, line: String) -> io::Result<()> {
        if !self.lines.contains(&line) {
            self.file.write_all(format!("{line}\n").as_bytes())?;
            self.lines.insert(line);
        }
        Ok(())
    }

    /// Creates the directory of the receipts. For one receipt in 256, also removes the expired ones.
    fn prepare_directory(path: &Path) -> io::Result<()> {
        let dir = path.with_file_name("");
        fs::create_dir_all(&dir)?;
        // The name is a hash in hex, so one in 256 has this ending.
        if !path.to_string_lossy().ends_with("00") {
            return Ok(());
        }

        for file in dir.read_dir()?.flatten() {
            let written = file.metadata().and_then(|metadata| metadata.modified());
            if written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > RETENTION)) {
                drop(fs::remove_file(file.path()));
            }
        }
        Ok(())
    }
}
