//! Evaluates one Python expression in the interpreter. Only this file uses the crate `monty`, whose interface changes
//! between releases.

use std::borrow::Cow;
use std::io;
use std::time::{Duration, Instant};

use monty::MontyRun;
use monty_types::unstable::{self, MontyNode, NodeId};
use monty_types::{
    CompileOptions, DateTimeSource, ExcType, MontyException, MontyObject, ObjectRef, OsPolicy, PrintWriter,
    PrintWriterCallback, ProcessTime, ResourceLimits, ResourceTracker, SleepMode,
};
use serde_json::{Map, Number, Value};

use super::message::{EvalFailure, EvalValue};

/// Largest result, in bytes of memory or text. Results are copied to several devices.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Deepest nesting of a result in JSON. The JSON parser that reads the result stops at 128.
const RESULT_DEPTH_MAX: usize = 100;

/// Longest error text, bytes.
const ERROR_BYTES_MAX: usize = 16 * 1024;

/// Added to errors that CPython may not have raised.
const SUBSET_NOTE: &str =
    "\n(python_eval runs a subset of Python; a `command` task can run a whole one where it is installed)";

/// Built-in functions of CPython that this interpreter lacks.
const MISSING_BUILTINS: [&str; 8] =
    ["__import__", "breakpoint", "callable", "compile", "globals", "input", "super", "memoryview"];

/// The escape of half a character, which the parser replaces by U+FFFD without a word.
fn half_a_character(code: &str) -> Option<&str> {
    let mut next = 0;
    code.match_indices('\\').find_map(|(at, _)| {
        // The second of two backslashes begins no escape.
        if at < next {
            return None;
        }
        next = at + 2;
        let end = match code.as_bytes().get(at + 1)? {
            b'u' => next + 4,
            b'U' => next + 8,
            _ => return None,
        };
        let number = u32::from_str_radix(code.get(next..end)?, 16);
        matches!(number, Ok(0xd800..=0xdfff)).then(|| &code[at..end])
    })
}

/// Limits of one evaluation.
#[derive(Debug, Clone, Copy)]
pub(super) struct EvalLimits {
    pub(super) time: Duration,
    /// Largest single value, bytes.
    pub(super) memory_bytes: usize,
}

/// Sends printed text to the node.
pub(super) type SendPart = fn(Vec<u8>) -> io::Result<()>;

/// Number of lines that are sent immediately, one by one. After that, text is sent at most once per [`SEND_INTERVAL`].
const LINES_AT_ONCE: u32 = 32;
const SEND_INTERVAL: Duration = Duration::from_millis(25);

/// Collects printed text up to a cap, and sends it to the node while the expression runs. The reply carries all of the
/// text, including what was not sent.
pub(super) struct PrintCollector {
    pub(super) text: String,
    pub(super) more: bool,
    bytes_max: usize,
    sent: usize,
    at_once: u32,
    last: Instant,
    send_part: SendPart,
}

impl PrintCollector {
    pub(super) fn new(bytes_max: usize, send_part: SendPart) -> Self {
        let text = String::new();
        let last = Instant::now();
        Self { text, more: false, bytes_max, sent: 0, at_once: LINES_AT_ONCE, last, send_part }
    }

    /// Sends new text if it is due. `line` says whether it ends a line.
    fn send(&mut self, line: bool) {
        if self.sent == self.text.len() {
            return;
        }
        // An unfinished line is only sent after the interval.
        let due = || self.last.elapsed() >= SEND_INTERVAL;
        if line && self.at_once > 0 {
            self.at_once -= 1;
        } else if !due() {
            return;
        }
        // An error means that the node is gone or will kill this worker; the reply will fail too.
        let _ = (self.send_part)(self.text.as_bytes()[self.sent..].to_vec());
        self.sent = self.text.len();
        self.last = Instant::now();
    }

    fn push(&mut self, text: &str) {
        let room = self.bytes_max.saturating_sub(self.text.len());
        let kept = text.floor_char_boundary(room);
        self.text.push_str(&text[..kept]);
        self.more |= kept < text.len();
    }
}

impl PrintWriterCallback for PrintCollector {
    fn stdout_write(&mut self, output: Cow<'_, str>) -> Result<(), MontyException> {
        self.push(&output);
        self.send(output.ends_with('\n'));
        Ok(())
    }

    fn stdout_push(&mut self, end: char) -> Result<(), MontyException> {
        self.push(end.encode_utf8(&mut [0; 4]));
        self.send(end == '\n');
        Ok(())
    }
}

/// Evaluates one expression, or statements of which the last is an expression.
pub(super) fn evaluate(
    expression: &str,
    limits: EvalLimits,
    printed: &mut PrintCollector,
) -> Result<EvalValue, (EvalFailure, String)> {
    if let Some(half) = half_a_character(expression) {
        let text = format!("UnicodeError: `{half}` is half a character, which is not supported; write the whole one");
        return Err((EvalFailure::Raised, format!("{text}{SUBSET_NOTE}")));
    }

    // Trims a single line, because leading spaces would be an indentation error.
    let code = if expression.contains('\n') { expression.to_owned() } else { expression.trim().to_owned() };
    let begin = Instant::now();
    // This only limits single values, before they are computed. Counting all memory would need the engine's own
    // allocator in the whole node, so the process limit covers the rest.
    let bounds = ResourceLimits::default().max_feed_duration(limits.time).max_memory(limits.memory_bytes);
    let tracker = ResourceTracker::new(bounds);
    let value = MontyRun::new(code, "<expression>", Vec::new(), CompileOptions::default())
        .and_then(|program| {
            program.with_os_policy(os_policy()).run(Vec::new(), tracker, PrintWriter::Callback(printed))
        })
        .map_err(|error| failure(&error, begin.elapsed() >= limits.time))?;
    if unshared_bytes(&value) > RESULT_BYTES_MAX {
        return Err(too_large());
    }

    match json(value.as_ref(), 0) {
        Some(result) => Ok(EvalValue { result, repr: None }),
        None => {
            let repr = match unstable::root_node(&value) {
                MontyNode::Repr(repr) => repr.clone(),
                _ => value.py_repr(),
            };
            if repr.len() > RESULT_BYTES_MAX {
                return Err(too_large());
            }
            Ok(EvalValue { result: Value::Null, repr: Some(repr) })
        }
    }
}

/// Makes clocks and sleeps raise an error. By default, the interpreter would give UTC as the local time, cut a sleep to ten
/// seconds, and report no CPU time.
fn os_policy() -> OsPolicy {
    OsPolicy {
        datetime: DateTimeSource::CallHost,
        sleep: SleepMode::CallHost,
        process_time: ProcessTime::Elapsed,
        ..OsPolicy::default()
    }
}

/// The memory of a value if it had a copy of a part wherever it refers to one, as its JSON and its text have.
fn unshared_bytes(value: &MontyObject) -> usize {
    let (graph, root) = unstable::graph_parts(value);
    // Each node comes after its children.
    let mut sizes = Vec::<usize>::with_capacity(graph.len());
    for node in graph.nodes() {
        let mut size = node.decoded_size();
        node.for_each_child(|child| size = size.saturating_add(sizes[child.index()] - size_of::<NodeId>()));
        sizes.push(size);
    }
    sizes[root.index()]
}

fn too_large() -> (EvalFailure, String) {
    (EvalFailure::TooLarge, format!("the result is larger than {RESULT_BYTES_MAX} bytes"))
}

fn failure(error: &MontyException, time_is_up: bool) -> (EvalFailure, String) {
    let text = error.to_string();
    let kind = match error.exc_type() {
        // Code can raise these exceptions itself, so the type alone does not prove that a limit was exceeded.
        ExcType::TimeoutError if time_is_up => EvalFailure::TimeUp,
        ExcType::MemoryError if text.contains("memory limit exceeded") => EvalFailure::OutOfMemory,
        ExcType::MemoryError => EvalFailure::TooLarge,
        _ => EvalFailure::Raised,
    };
    let text = text.trim_end();
    // Keeps the end of a long traceback, which says the most.
    let from = text.ceil_char_boundary(text.len().saturating_sub(ERROR_BYTES_MAX));
    let note = if may_be_missing(error.exc_type(), text) { SUBSET_NOTE } else { "" };
    (kind, format!("{}{note}", &text[from..]))
}

/// Whether the error may come from a missing feature of this interpreter, which looks like an error in the code.
fn may_be_missing(raised: ExcType, text: &str) -> bool {
    let last = text.lines().next_back().unwrap_or(text);
    match raised {
        ExcType::ModuleNotFoundError | ExcType::NotImplementedError | ExcType::AttributeError => true,
        ExcType::NameError => MISSING_BUILTINS.iter().any(|name| last.contains(&format!("'{name}'"))),
        ExcType::TypeError => last.contains("unsupported operand") || last.contains("cannot convert"),
        _ => false,
    }
}

/// The value as `json.dumps` would write it. `None` if that would fail, give invalid JSON (NaN, infinity) or lose
/// precision (integers beyond 64 bits).
fn json(value: ObjectRef<'_>, depth: usize) -> Option<Value> {
    if depth > RESULT_DEPTH_MAX {
        return None;
    }

    Some(match unstable::node(value) {
        MontyNode::None => Value::Null,
        MontyNode::Bool(b) => Value::Bool(*b),
        MontyNode::Int(n) => Value::from(*n),
        MontyNode::BigInt(n) => Value::from(n.to_string().parse::<u64>().ok()?),
        MontyNode::Float(x) => Value::Number(Number::from_f64(*x)?),
        MontyNode::String(s) => Value::String(s.clone()),
        MontyNode::List(_) | MontyNode::Tuple(_) | MontyNode::NamedTuple { .. } => {
            value.items()?.into_iter().map(|item| json(item, depth + 1)).collect::<Option<_>>()?
        }
        MontyNode::Dict(_) => {
            let mut map = Map::new();
            for (k, v) in value.pairs()? {
                // Two keys with the same text would lose one entry.
                if map.insert(key(k)?, json(v, depth + 1)?).is_some() {
                    return None;
                }
            }
            Value::Object(map)
        }
        _ => return None,
    })
}

/// A dictionary's key as `json.dumps` writes it.
fn key(value: ObjectRef<'_>) -> Option<String> {
    Some(match unstable::node(value) {
        MontyNode::String(s) => s.clone(),
        MontyNode::Int(n) => n.to_string(),
        MontyNode::BigInt(n) => n.to_string(),
        MontyNode::Float(_) => value.py_repr(),
        MontyNode::Bool(b) => b.to_string(),
        MontyNode::None => "null".to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
