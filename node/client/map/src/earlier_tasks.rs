//! Lets an agent that is started again take over the tasks of its earlier attempt, so that no long command runs twice.
//! An agent is a task that runs a `map` on the device that has the files.

use crate::client::ApiClient;
use rc_node_client::ShortHash;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_scheduler::Status;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::cell::RefCell;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};

/// The tasks of a job, in a file with the hash of a payload and an id on each line. Only an agent has one.
#[derive(Debug, Default)]
pub struct EarlierTasks {
    file: RefCell<Option<File>>,
    by_payload: RefCell<HashMap<ShortHash, String>>,
}

#[derive(Deserialize)]
struct RequestPayload<'a> {
    #[serde(borrow)]
    payload: &'a RawValue,
}

/// Identifies the command together with all its files.
fn payload_hash(request: &[u8]) -> Option<ShortHash> {
    Some(ShortHash::of(serde_json::from_slice::<RequestPayload<'_>>(request).ok()?.payload.get().as_bytes()))
}

impl EarlierTasks {
    /// Reads the tasks of the earlier attempt from `file`, and appends the new tasks to it from now on.
    pub fn load(&self, file: File) -> io::Result<()> {
        let mut by_payload = HashMap::new();
        // A power cut may have damaged the end.
        for line in BufReader::new(&file).lines().map_while(Result::ok) {
            if let Some((hash, task)) = line.split_once(' ')
                && let Ok(hash) = ShortHash::try_from(hash.to_owned())
            {
                by_payload.insert(hash, task.to_owned());
            }
        }
        self.by_payload.replace(by_payload);

        // Ends a line that was cut off, so that it does not spoil the next one.
        (&file).write_all(b"\n")?;
        self.file.replace(Some(file));
        Ok(())
    }

    /// Takes out the earlier task with the same payload as `request`. Returns its id if it has completed, or still may.
    pub(crate) async fn take(&self, client: &mut ApiClient, request: &[u8]) -> Option<String> {
        if self.by_payload.borrow().is_empty() {
            return None;
        }

        let task = self.by_payload.borrow_mut().remove(&payload_hash(request)?)?;
        let status = client.call(TASK.of(&task).query(&NOT_LIVE)).await.ok()?.status()?;
        let may_still_complete = !status.is_terminal() && status != Status::Cancelling;
        (status == Status::Completed || may_still_complete).then_some(task)
    }

    pub(crate) fn add(&self, request: &[u8], task: &str) {
        if let Some(file) = &mut *self.file.borrow_mut()
            && let Some(hash) = payload_hash(request)
        {
            // Without the line, the command only runs again.
            drop(file.write_all(format!("{} {task}\n", String::from(hash)).as_bytes()));
        }
    }
}
