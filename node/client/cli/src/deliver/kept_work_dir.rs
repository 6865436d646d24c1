//! Tells the user of the work directory that a device keeps after a command has failed.

use crate::client::ApiClient;
use crate::output::OutputStyle;
use rc_node_base::units::show_size;
use rc_node_model::api::{ResultView, WorkDirView};
use rc_node_model::command::result::KEPT_FIELD;
use rc_node_model::routes::{WORK_DIR, WorkDirQuery};
use std::time::Duration;

/// Longest wait of `show` for the device that has the directory.
const SHOW_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) fn files(count: u64) -> String {
    format!("{count} file{}", if count == 1 { "" } else { "s" })
}

/// The command that lists the files of a task, if its result says that they were kept.
pub(crate) fn listing(view: &ResultView) -> Option<String> {
    let result: serde_json::Value = serde_json::from_str(view.result.as_ref()?.get()).ok()?;
    (result[KEPT_FIELD] == true && !view.are_files_removed()).then(|| format!("rc-node workdir ls {}", view.task_id))
}

/// A sentence about the work directory of a task, if a device has it now.
pub(crate) async fn summary(client: &mut ApiClient, id: &str) -> Option<String> {
    let call = client.call(WORK_DIR.of(id).query(&WorkDirQuery { limit: Some(0), ..WorkDirQuery::default() }));
    let WorkDirView { device, kept_until, file_count, bytes, .. } =
        tokio::time::timeout(SHOW_TIME_MAX, call).await.ok()?.ok()?;
    let (until, size) = (OutputStyle::of_stdout().clock(&kept_until), show_size(bytes));
    Some(format!(
        "\n{device} keeps the work directory ({}, {size}) until {until}: rc-node workdir ls {id}\n",
        files(file_count)
    ))
}
