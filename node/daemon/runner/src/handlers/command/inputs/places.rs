//! Puts the data, the secrets and the granted paths of a command at the absolute paths that it names, and data also at
//! the absolute path that it has on the user's device. The command sees each of them anyway, and the sandbox only shows it a
//! second time.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rc_node_base::file_details::is_system_path;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::places::split_granted;
use rc_node_sandbox::{NESTED_WORK, PlacedPath, SandboxTier, can_place};

use super::data::TaskData;
use super::files::{WorkDirSnapshot, not_copied};
use super::folder_copy::with_open_top;
use crate::handlers::command::{CommandHandler, system};

/// The value of a secret, with the absolute path of its file.
pub(crate) type PlacedSecret = (PathBuf, Vec<u8>);

impl WorkDirSnapshot {
    /// Writes the values beside the work directory, where no search for results finds them.
    pub(crate) fn add_placed_secrets(mut self, secrets: Vec<PlacedSecret>) -> Result<Self, TaskError> {
        for (number, (place, value)) in secrets.into_iter().enumerate() {
            if !self.dirs.is_nested() {
                return Err(TaskError::invalid(
                    "a secret at an absolute path needs a newer rc-node where it is submitted",
                ));
            }

            let name = format!("secret-{number}");
            with_open_top(&self.dirs, || self.write_secret(&self.dirs.top.join(&name), &value)).map_err(not_copied)?;
            self.placed_secrets.push(PlacedPath::new(Path::new(NESTED_WORK).join(name), place, false));
        }
        Ok(self)
    }

    fn write_secret(&self, path: &Path, value: &[u8]) -> io::Result<()> {
        system::create_private(path)?.write_all(value)?;
        system::hand_over(path, self.user)
    }
}

impl CommandHandler {
    /// The places for the sandbox. `permitted` is the task whose permissions count, and `granted` are its paths.
    pub(crate) fn places(
        &self,
        permitted: &TaskContext,
        granted: &[PathBuf],
        inputs: &WorkDirSnapshot,
        data: &TaskData,
    ) -> Result<Vec<PlacedPath>, TaskError> {
        let mut places = [data.places(&self.shelter), inputs.placed_secrets.clone()].concat();
        for (source, place) in permitted.limits().sandbox.allowed_paths.iter().map(|entry| split_granted(entry)) {
            let real = source.canonicalize().ok().filter(|real| granted.contains(real));
            if let Some((real, place)) = real.zip(place).filter(|(real, place)| real != place) {
                places.push(PlacedPath::new(self.shelter.read_seen(&real), place.to_owned(), real.is_dir()));
            }
        }

        let mut taken = Vec::from_iter(granted.iter().cloned().chain(inputs.mounted_alias().map(|(_, path)| path)));
        let is_mounted = self.shelter.tier() == SandboxTier::Namespaces;
        if let Some(refused) = places.iter().find(|place| !is_mounted || !can_place(&place.path, &taken)) {
            return Err(TaskError::invalid(format!(
                "cannot put anything at {}: that needs sandbox level 2, and a path apart from /dev, /proc, the directory of \
                 --here and those of --allowed-path",
                refused.path.display()
            )));
        }

        let is_system_dir = |path: &Path| (path.starts_with("/etc") || is_system_path(path)) && path.is_dir();
        if let Some(refused) = places.iter().find(|place| !place.is_dir && is_system_dir(&place.path)) {
            let path = refused.path.display();
            return Err(TaskError::invalid(format!(
                "cannot put a file at {path}, which is a directory; write {path}/NAME"
            )));
        }

        // A path that the command has not asked for must hide nothing.
        taken.extend(places.iter().map(|place| place.path.clone()));
        taken.extend(inputs.data_mounts.iter().map(|(_, path)| path.clone()).filter(|path| path.has_root()));
        taken.extend(self.software.present());
        for origin in data.origins(&self.shelter) {
            #[cfg(target_os = "linux")]
            if self.was_hindered_by(permitted, &origin.path) {
                continue;
            }
            if is_mounted && can_place(&origin.path, &taken) {
                taken.push(origin.path.clone());
                places.push(origin);
            }
        }

        let witnesses = inputs.witnesses.iter().flat_map(|witnesses| witnesses.places(&self.shelter));
        places.extend(witnesses.filter(|place| is_mounted && can_place(&place.path, &taken)));

        places.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(places)
    }
}
