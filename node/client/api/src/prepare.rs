//! Prepares the inputs of a job, which is the second stage of a command and runs once for each job.
//!
//! Lists and stores the inputs, chooses the device that the job's folder prefers, and tells the node the programs of the
//! user's shell. Small inputs travel inside the task, all others as blobs.

mod here_summary;
mod inline;
mod last_visit;
pub mod local_view;
mod preview;
mod stager;

pub(crate) use here_summary::first_of;
pub use here_summary::{below_home, folder_links, folder_origin, folder_summary};
pub use inline::read_inline;
pub(crate) use last_visit::LastVisit;
pub use last_visit::{add_folder_hints, preferred_platform};
pub use preview::describe_input;
pub(crate) use stager::InputKey;
pub use stager::{InlineShare, InputStager, STDIN};

use crate::client::ApiClient;
use crate::deliver::{JobReceipt, WaitingResults};
use crate::describe::CommandSpec;
use crate::{ClientPolicy, FilesError, InlineScope, LocalNode};
use rc_node_base::system::programs::{programs_in, version_of};
use rc_node_model::api::ResultView;
use rc_node_model::command::inline_files::InlineRoom;
use rc_node_model::command::result::ResultOutput;
use rc_node_model::routes::{INLINE_ROOM, SHELL_PROGRAMS, ShellPrograms};
use rc_scheduler::{RerunCause, RunSandboxes, Status, TaskTraits, may_rerun};

/// Whether a command that has failed for lack of a program may be submitted again, with that program added.
pub fn may_start_again_with_program(traits: &TaskTraits) -> bool {
    !traits.has_outside_effects() && may_rerun(traits, RerunCause::MissingProgram, RunSandboxes::NEITHER).is_ok()
}

/// Whether a command has failed, or has succeeded with empty files and without a program that it has tried to start.
pub fn may_have_missed_program(view: &ResultView) -> bool {
    let output = || serde_json::from_str::<ResultOutput>(view.result.as_ref()?.get()).ok();
    match view.status() {
        Some(Status::Completed) => output().is_some_and(|output| output.missing.is_some()),
        status => status == Some(Status::Failed),
    }
}

/// The facts about the commands of a job that its preparation depends on.
#[derive(Clone, Copy, Debug)]
pub struct JobOutline {
    /// It has an idempotency key, so its request must be the same each time.
    pub is_keyed: bool,
    /// It has `--here`.
    pub has_folder: bool,
    /// It asks for files.
    pub has_results: bool,
    /// How the inputs share the room for files inside a task.
    pub share: InlineShare,
    /// The part of that room that standard input takes if it travels as text.
    pub text_bytes: u64,
}

impl JobOutline {
    /// The outline of a job whose commands all have this spec.
    pub const fn of(spec: &CommandSpec, is_keyed: bool) -> Self {
        Self {
            is_keyed,
            has_folder: spec.folder.is_some(),
            has_results: !spec.outs.is_empty(),
            share: InlineShare::OneCommand,
            text_bytes: spec.text_bytes(),
        }
    }
}

/// A job whose inputs are stored in the node.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct PreparedJob {
    /// Small files come back inside the result.
    pub has_inline_results: bool,
    outline: JobOutline,
    /// Results stay in the cluster until the user fetches them.
    leaves_results: bool,
}

impl PreparedJob {
    /// Records a job or a single task that the node has accepted, if its results are fetched later. Its receipt will
    /// tell which results have arrived, and `jobs` reminds the user of the others.
    pub fn note_submission(&self, node: &LocalNode, id: &str) {
        if !self.leaves_results {
            return;
        }
        // A job with an idempotency key may be an old one, whose results may have arrived already.
        if self.outline.has_folder && !self.outline.is_keyed {
            JobReceipt::note_submission(node, id);
        }
        if self.outline.has_results {
            WaitingResults::add(node, id, self.outline.has_folder);
        }
    }

    /// Records that the user no longer waits for a task, so that its results are fetched later.
    pub fn note_detachment(&self, node: &LocalNode, id: &str) {
        if !self.leaves_results {
            Self { leaves_results: true, ..*self }.note_submission(node, id);
        }
    }
}

/// Sends everything that the commands of a job need before they are submitted. `client` must be the client that will
/// submit them.
pub async fn prepare(
    node: &LocalNode,
    client: &mut ApiClient,
    policy: ClientPolicy,
    outline: JobOutline,
    stager: &mut InputStager,
) -> Result<PreparedJob, FilesError> {
    stager.list(node)?;

    let takes_results = policy.inline == InlineScope::InputsAndResults;
    let wants_results = takes_results && outline.has_results;
    let mut has_inline_results = false;
    if policy.inline != InlineScope::Nothing && !outline.is_keyed && (wants_results || !stager.is_empty()) {
        let mut room = inline_room(client).await;
        has_inline_results = wants_results && room.bytes > 0;
        client.set_takes_inline(takes_results);
        room.bytes = room.bytes.saturating_sub(outline.text_bytes);
        stager.read_small(room, outline.share)?;
    }

    if policy.returns_to_device {
        stager.return_folder(node, client).await;
    }
    if !policy.is_confined {
        send_shell_programs(node).await;
    }
    stager.upload(node).await?;
    Ok(PreparedJob { has_inline_results, outline, leaves_results: policy.leaves_results })
}

/// Asks the node how much of a command's files may travel inside its task. A problem shows
/// at the next request.
pub async fn inline_room(client: &mut ApiClient) -> InlineRoom {
    client.call(INLINE_ROOM.call()).await.unwrap_or_default()
}

/// Tells the node which programs this shell has, so that a device notices when a command starts one that it lacks.
async fn send_shell_programs(node: &LocalNode) {
    let dirs = Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    let call = |names| {
        let programs = ShellPrograms { version: version_of(&dirs), names };
        SHELL_PROGRAMS.call().body(serde_json::to_vec(&programs).unwrap_or_default())
    };

    // The first request has only the version of the list. The names follow if the node does not know that version.
    // A problem shows at the next request.
    let mut client = ApiClient::new(&node.socket);
    if client.call(call(None)).await.is_ok_and(|is_known| !is_known) {
        drop(client.call(call(Some(programs_in(&dirs)))).await);
    }
}
