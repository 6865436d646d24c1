//! Moves a volume to a device with the programs of its command, before that starts. The handover stops the attempt, and
//! the task follows its volume (rule 35a).

use std::collections::BTreeSet;

use rc_node_base::system::programs::is_program_name;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::TaskContext;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_tree::read_small_files;

use super::files::WorkDirSnapshot;
use super::kept_folder::KeptFolder;
use super::trees::TaskBlobs;
use crate::handlers::command::diagnosis::missing::{SCRIPTS_MAX, input_texts};
use crate::handlers::command::diagnosis::unequipped::DEPTH_MAX;
use crate::handlers::command::{CommandHandler, EnvironmentGuard};

/// The names in a command and its scripts. A kept folder is read from its blobs: once it is in the volume, it ties that to
/// the architecture of this device.
async fn needs_of(
    ctx: &TaskContext,
    argv: &[String],
    (inputs, folder): (&WorkDirSnapshot, Option<&KeptFolder>),
) -> ShellNeeds {
    let mut needs = ShellNeeds::of(argv);
    let mut read = BTreeSet::new();
    for _ in 0..DEPTH_MAX {
        let unread = &needs.scripts - &read;
        let mut texts = input_texts(inputs, &unread);
        if let Some(folder) = folder
            && !unread.is_empty()
        {
            let is_unread = |name: &[u8]| str::from_utf8(name).is_ok_and(|name| unread.contains(name));
            let is_script = |path: &[u8]| path.rsplit(|byte| *byte == b'/').next().is_some_and(is_unread);
            // The update of the folder reports a failure.
            let files = read_small_files(&TaskBlobs(ctx), folder.root, is_script, SCRIPTS_MAX).await;
            texts.extend(files.unwrap_or_default().into_iter().flat_map(String::from_utf8));
        }

        texts.iter().for_each(|text| needs.add_script(text));
        read.extend(unread);
    }
    needs
}

impl CommandHandler {
    /// Returns when the volume has left, or stays.
    pub(crate) async fn move_volume_to_programs(
        &self,
        ctx: &TaskContext,
        (command, environment): (&CheckedCommand, &EnvironmentGuard),
        files: (&WorkDirSnapshot, Option<&KeptFolder>),
    ) {
        let (Some(volumes), Some(name)) = (self.volumes.get(), &ctx.settings().scope.volume) else { return };
        let has_own_path = environment.system().is_some() || command.env.iter().any(|(name, _)| name == "PATH");
        let homes = &ctx.settings().reruns.other_homes;
        if has_own_path || homes.is_empty() || !command.may_move() {
            return;
        }

        let needs = needs_of(ctx, &command.argv, files).await;
        let is_of_device = |name: &&str| is_program_name(name) && !environment.has(name);
        // A program that may never be started must not move the volume of a command that works.
        let mut names = BTreeSet::from_iter(needs.certain());
        if !volumes.is_settled(name) {
            names.extend(needs.programs());
        }
        let names = Vec::from_iter(names.into_iter().filter(is_of_device));
        let own = Vec::from_iter(names.iter().copied().filter(|name| self.programs.has(name)));
        if own.len() < names.len() {
            let better = self.better_equipped(homes.clone(), &names, &own).await;
            volumes.move_to_any(name, &Vec::from_iter(better.into_iter().map(|(device, _)| device))).await;
        }
    }
}
