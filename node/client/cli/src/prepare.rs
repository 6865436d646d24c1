//! The second stage of a command: [supplies its programs](programs), and has the library send all else that it needs
//! before it is submitted.

pub(crate) mod kept_folder;
pub(crate) mod local_view;
mod named_programs;
pub(crate) mod private_variables;
pub(crate) mod programs;
mod python_imports;

use crate::client::ApiClient;
use crate::error::CliError;
use crate::progress::{ProgressReporter, transfers};
use rc_node_client::prepare::{InputStager, JobOutline, PreparedJob};
use rc_node_client::{ClientPolicy, LocalNode};

/// Before a longer upload, the software is resolved: a mistake in it must show at once.
const SLOW_UPLOAD_BYTES: u64 = 64 << 20;

/// A job that is about to be prepared on a terminal.
pub(crate) struct JobPreparation<'a> {
    pub(crate) policy: ClientPolicy,
    pub(crate) outline: JobOutline,
    /// The entries of `--with`.
    pub(crate) with: &'a [String],
    pub(crate) needs_gpu: bool,
    /// Whether an upload gets a progress bar.
    pub(crate) has_bars: bool,
}

impl JobPreparation<'_> {
    /// Sends the inputs. Also returns the id of the software's versions, if they were chosen now.
    pub(crate) async fn run(
        self,
        node: &LocalNode,
        client: &mut ApiClient,
        stager: &mut InputStager,
    ) -> Result<(PreparedJob, Option<String>), CliError> {
        stager.list(node)?;
        let bytes = stager.bytes();

        let mut versions = None;
        if self.policy.resolves_software_first || bytes > SLOW_UPLOAD_BYTES {
            versions = crate::software::resolve(client, self.with, self.needs_gpu).await?.map(|software| software.id);
        }

        let progress = ProgressReporter::stderr().with_bars(self.has_bars);
        let sending = rc_node_client::prepare::prepare(node, client, self.policy, self.outline, stager);
        Ok((transfers::storing(&progress, bytes, sending).await?, versions))
    }
}
