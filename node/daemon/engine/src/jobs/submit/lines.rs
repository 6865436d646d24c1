//! Reads a batch that comes as JSON lines, so that no side holds all of it in memory: a line with the batch's name and
//! description, then a line for each task.

use super::accept::accept_batch;
use super::submission::BatchTaskCounter;
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::jobs::large::LargeBatchWriter;
use crate::jobs::large::parts::PART_BYTES;
use crate::operations::ClusterOperations;
use crate::submit::SubmitOptions;
use crate::submit::TaskSubmitter;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use rc_node_base::blocking::compute;
use rc_node_base::clock;
use rc_node_base::units::show_size;
use rc_node_model::api::{
    BATCH_BYTES_MAX, BatchAccepted, BatchHead, InvalidRequest, LARGE_BATCH_TASKS_MAX, TASKS_PER_REQUEST_MAX,
    TaskRequest, parse_line,
};
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::request::links::TaskLinker;
use serde::Deserialize;

/// Longest part of a line besides the payload, bytes.
const REST_BYTES_MAX: usize = 1 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeadLine {
    name: Option<String>,
    description: Option<String>,
}

/// The bytes of a batch, in pieces of any length.
pub type LineStream = dyn Stream<Item = Result<Bytes, ApiProblem>> + Send + Unpin;

/// Splits a body into lines, and parses them as tasks.
struct TaskLines<'a> {
    body: &'a mut LineStream,
    /// The bytes that have arrived, and how many of them were used.
    buffer: (Vec<u8>, usize),
    payload_bytes_max: u64,
    bytes: usize,
    tasks: usize,
    linker: TaskLinker,
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// Submits the batch whose JSON lines arrive in `body`. After an error, the rest of `body` is unread.
    pub async fn submit_batch_lines(
        &self,
        body: &mut LineStream,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        let (buffer, linker) = Default::default();
        let mut lines =
            TaskLines { body, buffer, payload_bytes_max: self.cluster.payload_bytes_max(), bytes: 0, tasks: 0, linker };
        accept_lines(self.cluster, &mut lines, options).await
    }
}

async fn accept_lines<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    lines: &mut TaskLines<'_>,
    options: &SubmitOptions<'_>,
) -> Result<BatchAccepted, ApiProblem> {
    let why =
        |error: InvalidRequest| format!("must begin with a line such as {{}} or {{\"name\": \"sweep\"}}: {error}");
    let head: HeadLine = parse_line(&lines.next().await?.unwrap_or_default())
        .map_err(|error| InvalidRequest::new("body", why(error)))?;
    let head = BatchHead::new(head.name, head.description, false)?;
    let mut requests = lines.next_lot().await?;
    let mut next = lines.next_lot().await?;
    if requests.is_empty() {
        return Err(InvalidRequest::new("tasks", "has no tasks").into());
    }
    if next.is_empty() {
        return accept_batch(cluster, requests, head, options, &InvalidRequest::of_tasks).await;
    }

    requests[0].set_head(head.clone());
    clock::confirmed().await;
    let mut writer = LargeBatchWriter::new(cluster, head, options, &InvalidRequest::of_tasks)?;
    let mut numbering = BatchTaskCounter::default();
    while !requests.is_empty() {
        for request in &mut requests {
            let index = numbering.tasks as usize;
            if request.each_device.is_some() {
                return Err(InvalidRequest::new("each_device", "cannot be set in a batch this large")
                    .of_tasks(index)
                    .into());
            }
            numbering.add(request, options.key).map_err(|error| error.of_tasks(index))?;
        }

        TaskSubmitter::new(cluster).hide_inputs(&mut requests, &|tasks| tasks).await?;
        writer.add(requests).await?;
        requests = if next.is_empty() { lines.next_lot().await? } else { std::mem::take(&mut next) };
    }

    writer.submit(false).await
}

impl TaskLines<'_> {
    /// The next line that is not blank.
    async fn next(&mut self) -> Result<Option<Vec<u8>>, ApiProblem> {
        let mut searched = 0;
        loop {
            let (buffer, used) = &mut self.buffer;
            if let Some(at) = memchr::memchr(b'\n', &buffer[*used + searched..]) {
                let line = &buffer[*used..*used + searched + at];
                *used = *used + searched + at + 1;
                searched = 0;
                let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii();
                if !line.is_empty() {
                    return Ok(Some(line.to_vec()));
                }
                continue;
            }

            buffer.drain(..std::mem::take(used));
            searched = buffer.len();
            match self.body.next().await {
                _ if searched.saturating_sub(REST_BYTES_MAX) as u64 > self.payload_bytes_max => {
                    let limit = show_size(self.payload_bytes_max);
                    let why = format!("has too long a line; the limit for a payload is {limit} (--payload-max-bytes)");
                    return Err(InvalidRequest::too_large("body", why).into());
                }
                Some(data) => buffer.extend_from_slice(&data?),
                None if buffer.is_empty() => return Ok(None),
                None => buffer.push(b'\n'),
            }

            self.bytes += buffer.len() - searched;
            if self.bytes > BATCH_BYTES_MAX {
                let why = format!("is longer than {}", show_size(BATCH_BYTES_MAX as u64));
                return Err(InvalidRequest::too_large("body", why).into());
            }
        }
    }

    /// The next tasks, as many as fit into a part; none at the end.
    async fn next_lot(&mut self) -> Result<Vec<TaskRequest>, ApiProblem> {
        let mut lines = Vec::new();
        let mut bytes = 0;
        while lines.len() < TASKS_PER_REQUEST_MAX
            && bytes < PART_BYTES
            && let Some(line) = self.next().await?
        {
            bytes += line.len();
            lines.push(line);
        }

        let first = self.tasks;
        self.tasks += lines.len();
        if self.tasks > LARGE_BATCH_TASKS_MAX {
            return Err(InvalidRequest::new(
                "tasks",
                format!("has more than {LARGE_BATCH_TASKS_MAX} entries, the limit"),
            )
            .into());
        }

        compute(bytes, || {
            let parse = |(index, line): (usize, &Vec<u8>)| parse_line(line).map_err(|error| error.of_tasks(index));
            let mut requests: Vec<_> = (first..).zip(&lines).map(parse).collect::<Result<_, _>>()?;
            self.linker.link(&mut requests, &InvalidRequest::of_tasks)?;
            Ok(requests)
        })
    }
}
