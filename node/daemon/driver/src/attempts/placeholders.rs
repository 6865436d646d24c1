//! Fills the placeholders in an attempt's payload with the results of the tasks it depends on, when it starts. A result
//! stored in a blob is read for that. A blob named in a result is passed on by its hash, and the record of the
//! dependent task keeps it.

use super::preparation::PayloadError;
use crate::submit::inline_files::store_inline_files;
use rc_node_base::text::mentions;
use rc_node_model::command::inline_files::{InlineFiles, OUTPUTS_FIELD};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::NOTICE_VARIABLE;
use rc_node_model::json::interpolate::{
    InterpolationError, fill, splits_quoted_result, used_names, with_protected_results,
};
use rc_node_model::json::number_literals::keep_spelling;
use rc_node_runner::passed_files::with_passed_files;
use rc_node_store::blobs::{BlobError, BlobRepository, BodyBlobs};
use rc_scheduler::{DeviceId, StartAttempt};
use serde_json::Value;
use std::collections::BTreeMap;

const QUOTES_NOTICE: &str = "rc-node: the quotes in a result are text; for them to group words, assign the result \
    to a variable between double quotes, and write eval \"COMMAND $VARIABLE\"\n";

/// The files inside the result of a command. The dependent task refers to them by their hashes, as it does
/// to all other files.
fn inline_outputs(body: &[u8]) -> Option<InlineFiles> {
    if !mentions(body, OUTPUTS_FIELD.as_bytes()) {
        return None;
    }
    let body: Value = serde_json::from_slice(body).ok()?;
    serde_json::from_value(body.get("result")?.get(OUTPUTS_FIELD)?.clone()).ok()
}

/// Returns the payload with its placeholders filled, or unchanged if the task uses no results.
pub(crate) async fn filled(
    blobs: &BlobRepository,
    start: &StartAttempt,
    payload: Vec<u8>,
    guest: Option<DeviceId>,
) -> Result<Vec<u8>, PayloadError> {
    if start.inputs.is_empty() {
        return Ok(payload);
    }

    let mut results = BTreeMap::new();
    for (name, (_, body)) in used_names(&start.spec).into_iter().zip(&start.inputs) {
        results.insert(name, read_result(blobs, body, guest).await?);
    }

    let task_type = &start.spec.task_type;
    let mut text =
        String::from_utf8(payload).map_err(|error| PayloadError::Fill(InterpolationError::Json(error.to_string())))?;

    // Results are put into a command's script so that the shell cannot run a part of them.
    if task_type == CommandPayload::TASK_TYPE {
        if splits_quoted_result(&text, &results) {
            let mut payload = CommandPayload::decode(text.as_bytes());
            payload.add_variable(NOTICE_VARIABLE, QUOTES_NOTICE.to_owned());
            text = payload.encode().get().to_owned();
        }
        text = with_protected_results(&text, &results).map_err(PayloadError::Unsafe)?.unwrap_or(text);
    }

    let bytes_max = usize::try_from(blobs.payload_bytes_max()).unwrap_or(usize::MAX);
    let filled = fill(&text, &results, bytes_max).map_err(PayloadError::Fill)?;
    let filled = keep_spelling(task_type, &filled).unwrap_or(filled);
    Ok(with_passed_files(task_type, &text, filled, &results).map_err(PayloadError::Fill)?.into_bytes())
}

/// Returns the whole result of a dependency, given the body in its record. Stores the result's inline files as blobs.
async fn read_result(blobs: &BlobRepository, body: &[u8], guest: Option<DeviceId>) -> Result<String, PayloadError> {
    let body = match BodyBlobs::of(body).body {
        Some(blob) => {
            if let Some(guest) = guest
                && !blobs.may_read_for(guest, blob.hash).await.map_err(BlobError::Io)?
            {
                return Err(PayloadError::Private);
            }
            blobs.load(blob, blobs.payload_bytes_max()).await?
        }
        None => body.to_vec(),
    };

    if let Some(files) = inline_outputs(&body) {
        store_inline_files(&files, blobs).await?;
        if let Some(guest) = guest {
            for (hash, _) in files.contents() {
                blobs.note_made_for(guest, hash);
            }
        }
    }

    Ok(String::from_utf8_lossy(&body).into_owned())
}
