//! The remarks about a command that has ended, for every client: the attempts that have also run it but whose results are
//! not used, its suspensions, and the likely cause of a failure.

use super::GivenFlags;
use super::stayed::ignored_hint;
use rc_node_model::api::ResultView;
use rc_node_model::command::result::HINT_FIELD;
use rc_node_model::reasons::{PastSuspension, Repetition};
use rc_scheduler::Status;
use std::fmt;
use std::path::{Path, PathBuf};

/// Something that the user should know about a command, beyond its output and its files.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CommandRemark {
    /// It has also run in an attempt that does not count.
    Repeated(Repetition),
    /// It was suspended.
    Suspended(PastSuspension),
    /// The likely cause of its failure, with advice.
    Hint(String),
}

impl fmt::Display for CommandRemark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Repeated(repetition) => write!(f, "rc-node: {}", repetition.words()),
            Self::Suspended(suspension) => write!(f, "rc-node: the command {}", suspension.words()),
            Self::Hint(text) => write!(f, "rc-node: {text}"),
        }
    }
}

/// A client's record of the files that were sent with a command.
pub trait SentInputs {
    /// The flags that a hint must not advise again.
    fn flags(&self) -> GivenFlags;
    /// Whether a path from the current directory is an input or a result.
    fn knows(&self, path: &Path) -> bool;
    /// The paths that the directories of `--in` have left out.
    fn ignored(&self) -> Vec<&PathBuf>;
}

/// The remarks that need only a command's result.
pub fn remarks(view: &ResultView) -> Vec<CommandRemark> {
    interruptions(view).chain(device_hint(view).map(CommandRemark::Hint)).collect()
}

/// The suspensions of a command, and its attempts that do not count.
pub fn interruptions(view: &ResultView) -> impl Iterator<Item = CommandRemark> {
    let suspensions = PastSuspension::listed(view.cause.as_ref()).iter().cloned().map(CommandRemark::Suspended);
    suspensions.chain(Repetition::listed(view.cause.as_ref()).iter().cloned().map(CommandRemark::Repeated))
}

/// The best hint for a command that has failed with these outputs. Pass the most informative output first.
pub fn failure_hint(view: &ResultView, outputs: &[&[u8]], sent: &dyn SentInputs) -> Option<CommandRemark> {
    if view.status() == Some(Status::Completed) {
        return None;
    }

    let of_output = outputs.iter().find_map(|output| sent.flags().hint(output, |path| sent.knows(path)));
    let hint = of_output.or_else(|| device_hint(view)).or_else(|| ignored_hint(sent.ignored().into_iter()));
    hint.map(CommandRemark::Hint)
}

/// The cause that the device has recognised, such as its sandbox.
fn device_hint(view: &ResultView) -> Option<String> {
    let result: serde_json::Value = serde_json::from_str(view.result.as_ref()?.get()).ok()?;
    result[HINT_FIELD].as_str().map(str::to_owned)
}
