//! Describes the worker to the node, and keeps that request open: the node offers the task types only while it is.
//!
//! The request is HTTP/1.0, whose answer simply ends with the connection. That is all the HTTP that a worker needs.

use crate::WorkerError;
use crate::process::{DIRECTORY_VARIABLE, TASK_TYPE_VARIABLE};
use crate::system::{self, NodeSocket};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const WARM_DEFAULT: Duration = Duration::from_secs(600);
/// The pause between two attempts to reach a node that has stopped.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Limit on the part of an answer that is read.
const ANSWER_BYTES_MAX: u64 = 1 << 16;

/// The settings of a [`Worker`](crate::Worker), which describes them.
#[derive(Default)]
pub(crate) struct WorkerSettings {
    pub(crate) files: Vec<PathBuf>,
    pub(crate) writable: Vec<PathBuf>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) warm: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) fingerprint: Option<String>,
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Serialize)]
struct Offer {
    handlers: BTreeMap<String, OfferedHandler>,
}

#[derive(Clone, Serialize)]
struct OfferedHandler {
    command: Vec<String>,
    warm: String,
    software: Vec<PathBuf>,
    writable: Vec<PathBuf>,
    env: BTreeMap<String, String>,
    run_ms_max: Option<u128>,
    memory_bytes_max: Option<u64>,
    protocol: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    fingerprint: Option<String>,
}

impl Offer {
    fn new(task_types: &[String], settings: &WorkerSettings) -> Result<Self, WorkerError> {
        let program = std::env::current_exe().and_then(std::fs::canonicalize).map_err(WorkerError::Program)?;
        let directory = std::env::current_dir().map_err(WorkerError::Program)?;
        let words = std::iter::once(program.clone().into()).chain(std::env::args_os().skip(1));

        let mut handler = OfferedHandler {
            command: words.map(text_of).collect::<Result<_, _>>()?,
            warm: format!("{}s", settings.warm.unwrap_or(WARM_DEFAULT).as_secs_f64().ceil()),
            software: [vec![program], absolute_paths(&settings.files)?].concat(),
            writable: absolute_paths(&settings.writable)?,
            env: settings.env.clone(),
            run_ms_max: settings.timeout.map(|timeout| timeout.as_millis()),
            memory_bytes_max: settings.memory_bytes,
            protocol: 2,
            fingerprint: settings.fingerprint.clone(),
        };
        handler.env.insert(DIRECTORY_VARIABLE.to_owned(), text_of(directory.into())?);

        let mut handlers = BTreeMap::new();
        for task_type in task_types {
            handler.env.insert(TASK_TYPE_VARIABLE.to_owned(), task_type.clone());
            handlers.insert(task_type.clone(), handler.clone());
        }
        Ok(Self { handlers })
    }
}

fn text_of(word: OsString) -> Result<String, WorkerError> {
    word.into_string().map_err(|word| WorkerError::Program(io::Error::other(format!("{word:?} is not UTF-8"))))
}

fn absolute_paths(paths: &[PathBuf]) -> Result<Vec<PathBuf>, WorkerError> {
    let absolute = |path: &PathBuf| {
        let found = std::fs::metadata(path).and_then(|_| std::path::absolute(path));
        found.map_err(|source| WorkerError::Path { path: path.clone(), source })
    };
    paths.iter().map(absolute).collect()
}

/// Offers the task types, and again after each restart of the node. Only the first offer can fail.
pub(crate) fn hold(task_types: &[String], settings: &WorkerSettings) -> Result<Infallible, WorkerError> {
    let offer = Offer::new(task_types, settings)?;
    let data_dir = settings.data_dir.clone().unwrap_or_else(default_data_dir);

    let mut answer = open(&data_dir, &offer)?;
    eprintln!("offering {}; Ctrl-C stops", task_types.join(", "));
    loop {
        // The answer ends, with or without an error, when the node stops.
        let _ = io::copy(&mut answer, &mut io::sink());
        answer = reopen(&data_dir, &offer);
    }
}

/// The data directory that `rc-node` would use.
fn default_data_dir() -> PathBuf {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(named) = variable("RC_NODE_DATA_DIR") {
        return named;
    }
    let base = variable("XDG_DATA_HOME").filter(|base| base.is_absolute());
    base.unwrap_or_else(|| variable("HOME").unwrap_or_else(|| "~".into()).join(".local/share")).join("rc-node")
}

type OpenAnswer = BufReader<NodeSocket>;

fn reopen(data_dir: &Path, offer: &Offer) -> OpenAnswer {
    let mut last_refusal = String::new();
    loop {
        std::thread::sleep(RETRY_PAUSE);
        match open(data_dir, offer) {
            Ok(answer) => return answer,
            Err(WorkerError::Refused { code, message }) if code != "stopping" && message != last_refusal => {
                eprintln!("the node has restarted, and refuses this worker: {message}");
                last_refusal = message;
            }
            // The node is still away.
            Err(_) => {}
        }
    }
}

/// The body of a refusal.
#[derive(Deserialize)]
struct ApiProblem {
    code: String,
    detail: String,
}

fn open(data_dir: &Path, offer: &Offer) -> Result<OpenAnswer, WorkerError> {
    let no_node = |source| WorkerError::NoNode { data_dir: data_dir.to_owned(), source };
    let body = serde_json::to_string(offer).map_err(|error| WorkerError::Program(error.into()))?;
    let request = format!(
        "POST /v1/handlers HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );

    let mut answer = BufReader::new(system::connect(data_dir).map_err(no_node)?);
    answer.get_mut().write_all(request.as_bytes()).map_err(no_node)?;
    let Some(problem) = read_refusal(&mut answer).map_err(no_node)? else { return Ok(answer) };
    Err(WorkerError::Refused { code: problem.code, message: problem.detail })
}

/// Reads the status, and the whole answer if that is a refusal.
fn read_refusal(answer: &mut OpenAnswer) -> io::Result<Option<ApiProblem>> {
    let mut answer = answer.take(ANSWER_BYTES_MAX);
    let mut text = String::new();
    answer.read_line(&mut text)?;
    if text.split(' ').nth(1) == Some("200") {
        return Ok(None);
    }

    answer.read_to_string(&mut text)?;
    let (_, body) = text.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Some(serde_json::from_str(body)?))
}
