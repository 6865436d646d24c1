//! `--in` and `--data` with `DEVICE:/path`: that device stores the file, and the one that runs the command gets it there.

use crate::args::ExecArgs;
use crate::error::CliError;
use crate::session::NodeSession;
use crate::submit::agent_task::{InputFlag, StoredPath, store};
use rc_node_client::describe::{DevicePath, as_data};
use rc_node_model::command::payload::{CommandFile, CommandPayload};

/// The inputs of a command that are files of other devices, each with its name for the command.
#[derive(Default)]
pub(super) struct GrantedInputs {
    named: Vec<(InputFlag, DevicePath, String)>,
    stored: Vec<StoredPath>,
}

impl GrantedInputs {
    /// Takes them out of the flags. Where the command has such a path, it gets the input's name instead.
    pub(super) fn take(args: &mut ExecArgs) -> Self {
        let mut named = Vec::new();
        for (flag, texts) in [(InputFlag::In, &mut args.files.ins), (InputFlag::Data, &mut args.files.data)] {
            texts.retain(|text| {
                DevicePath::parse_named(text).map(|(path, name)| named.push((flag, path, name))).is_none()
            });
        }
        for (_, path, name) in &named {
            args.argv.iter_mut().filter(|word| **word == path.to_string()).for_each(|word| *word = format!("./{name}"));
        }
        Self { named, stored: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.named.is_empty()
    }

    /// The lines of `--dry-run`.
    pub(super) fn describe(&self) -> String {
        let word = |flag: &InputFlag| if *flag == InputFlag::In { "in" } else { "data" };
        self.named.iter().map(|(flag, path, name)| format!("  {}: {name} (from {path})\n", word(flag))).collect()
    }

    pub(super) async fn store(&mut self, session: &mut NodeSession) -> Result<(), CliError> {
        for (flag, path, _) in &self.named {
            let mut stored = store(session, path, *flag).await;
            if let Err(error) = &mut stored
                && std::path::Path::new(&path.device).exists()
            {
                error.hint = format!("to put the file {} at that path, write --data ./{path}", path.device);
            }
            self.stored.push(stored?);
        }
        Ok(())
    }

    /// Adds those that are stored to a payload that has all others.
    pub(super) fn fill(&self, payload: &mut CommandPayload<'_>) {
        let top = payload.details().results_in.map(|dir| format!("{dir}/")).unwrap_or_default();
        for ((flag, _, name), (entry, own)) in self.named.iter().zip(self.stored.clone()) {
            let path = if name.starts_with('/') { name.clone() } else { format!("{top}{name}") };
            let entry = CommandFile { path, ..entry };
            if *flag == InputFlag::Data {
                let data = payload.data.clone().read().unwrap_or_default();
                payload.data.set(data.into_iter().chain([as_data(entry)]).collect());
                continue;
            }

            let (mut files, mut details) = (payload.files.clone().read().unwrap_or_default(), payload.details());
            details.files.resize(files.len(), Default::default());
            details.files.push(own);
            details.umask.get_or_insert_with(crate::system::umask);
            files.push(entry);
            payload.files.set(files);
            payload.set_details(&details);
        }
    }
}
