//! Keeps numbers of a YAML or TOML file, and of `--set`, as they are written, although the flow travels as JSON, which
//! has no `007` and no `0x1F`, and whose numbers devices write in their own way. Such a number becomes text where a task
//! needs text, and stays a number where it is used as one.

use super::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, FlowFormat};
use crate::json::number_literals::holds_text;
use crate::json::placeholder::{StringPart, parts};
use crate::task_types::built_in;
use rc_node_base::names::composed;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};

/// Variables whose value is used as a whole, with its type.
#[derive(Default)]
struct TypedVariables {
    /// Used where only a number will do, for example as the seconds of `sleep`.
    numbers: BTreeSet<String>,
    /// Used where any value will do.
    any: BTreeSet<String>,
    /// Used as text, or as a part of one.
    texts: BTreeSet<String>,
}

impl TypedVariables {
    /// Turns the value of a variable into text where its spelling matters. `all`: all its numbers are text, unless they are
    /// used as numbers.
    fn keep(&self, name: &str, value: &mut DocumentNode, all: bool) {
        if self.numbers.contains(name) {
            return;
        }
        if !self.any.contains(name) {
            to_text(value, all);
        } else if self.texts.contains(name) {
            // Where any value will do, so does the text.
            to_text(value, false);
        } else {
            codes_to_text(value);
        }
    }
}

/// Fields of a task that hold text only, so that numbers in them are words.
const WORDS: [&str; 5] = ["name", "labels", "submitter", "idempotency_key", "after"];

/// Reads a flow, with the spelling of its numbers kept.
///
/// # Errors
/// As for [`DocumentNode::read`].
pub fn read(format: FlowFormat, text: &str) -> Result<DocumentNode, FlowFileError> {
    // Programs write JSON, and mean a number by `1e+16`.
    Ok(keep(DocumentNode::read(format, text)?, format != FlowFormat::Json).0)
}

/// The values of variables as somebody typed them for this flow, with the spelling of their numbers kept.
#[must_use]
pub fn kept_set(root: &DocumentNode, mut set: BTreeMap<String, DocumentNode>) -> BTreeMap<String, DocumentNode> {
    let (_, typed) = keep(root.clone(), true);
    set.iter_mut().for_each(|(name, value)| typed.keep(name, value, true));
    set
}

/// Also returns the variables that are used with their type. `by_hand`: a person wrote the numbers.
fn keep(mut root: DocumentNode, by_hand: bool) -> (DocumentNode, TypedVariables) {
    let default_type = root.get("defaults").and_then(|defaults| type_of(defaults)).map(str::to_owned);
    let mut typed = TypedVariables::default();
    for field in fields_of(&mut root) {
        match field.name.as_str() {
            "name" | "description" | "chains" => to_words(&mut field.value),
            "defaults" => keep_task(&mut field.value, None, by_hand, &mut typed),
            "tasks" => {
                let tasks: Vec<&mut DocumentNode> = match &mut field.value.kind {
                    DocumentValue::Map(tasks) => tasks.iter_mut().map(|task| &mut task.value).collect(),
                    DocumentValue::List(tasks) => tasks.iter_mut().collect(),
                    _ => Vec::new(),
                };
                tasks.into_iter().for_each(|task| keep_task(task, default_type.as_deref(), by_hand, &mut typed));
            }
            _ => {}
        }
    }

    for field in fields_of(&mut root).iter_mut().filter(|field| field.name == "variables") {
        for variable in fields_of(&mut field.value) {
            typed.keep(&composed(&variable.name), &mut variable.value, by_hand);
        }
    }
    (root, typed)
}

fn fields_of(node: &mut DocumentNode) -> &mut [DocumentField] {
    match &mut node.kind {
        DocumentValue::Map(fields) => fields,
        _ => &mut [],
    }
}

fn type_of(task: &DocumentNode) -> Option<&str> {
    match &task.get("task_type")?.kind {
        DocumentValue::Text(text) => Some(text),
        _ => None,
    }
}

fn keep_task(task: &mut DocumentNode, default_type: Option<&str>, by_hand: bool, typed: &mut TypedVariables) {
    let task_type = type_of(task).or(default_type).unwrap_or_default().to_owned();
    fields_of(task).iter_mut().filter(|field| is_word(&field.name)).for_each(|field| to_words(&mut field.value));
    let takes_anything = built_in(&task_type).is_none_or(|known| known.name == MESSAGE.0);
    let mut own = TypedVariables::default();
    for field in fields_of(task).iter_mut().filter(|field| field.name != "each" && !is_word(&field.name)) {
        if field.name == "metadata" {
            codes_to_text(&mut field.value);
        }

        if field.name != "payload" || !matches!(field.value.kind, DocumentValue::Map(_)) {
            let is_any = field.name == "payload" && takes_anything;
            find_typed(&field.value, if is_any { &mut own.any } else { &mut own.numbers });
            find_parts(&field.value, &mut own.texts);
            continue;
        }

        for part in fields_of(&mut field.value) {
            find_parts(&part.value, &mut own.texts);
            if holds_text(&task_type, &part.name) {
                to_text(&mut part.value, true);
                find_typed(&part.value, &mut own.texts);
            } else if (task_type.as_str(), part.name.as_str()) == MESSAGE {
                if matches!(part.value.kind, DocumentValue::Written(Value::Number(_), _)) {
                    to_text(&mut part.value, by_hand);
                }
            } else if takes_anything {
                codes_to_text(&mut part.value);
                find_typed(&part.value, &mut own.any);
            } else {
                find_typed(&part.value, &mut own.numbers);
            }
        }
    }

    // The items of `each` are used in the same ways as the variable that stands for one of them.
    if let Some(each) = fields_of(task).iter_mut().find(|field| field.name == "each") {
        own.keep("item", &mut each.value, by_hand);
        for found in [&mut own.numbers, &mut own.any, &mut own.texts] {
            if found.contains("item") {
                find_typed(&each.value, found);
            }
        }
    }

    for found in [&mut own.numbers, &mut own.any, &mut own.texts] {
        found.remove("item");
    }

    typed.numbers.append(&mut own.numbers);
    typed.any.append(&mut own.any);
    typed.texts.append(&mut own.texts);
}

/// Collects the variables that are part of a longer string.
fn find_parts(node: &DocumentNode, found: &mut BTreeSet<String>) {
    match &node.kind {
        DocumentValue::Text(text) => {
            let parts = parts(text).unwrap_or_default();
            let names = parts.iter().filter_map(|part| match part {
                StringPart::Variable(name) if parts.len() > 1 => Some(name.clone()),
                _ => None,
            });
            found.extend(names);
        }
        DocumentValue::List(items) => items.iter().for_each(|item| find_parts(item, found)),
        DocumentValue::Map(fields) => fields.iter().for_each(|field| find_parts(&field.value, found)),
        DocumentValue::Scalar(_) | DocumentValue::Written(..) => {}
    }
}

/// Collects the variables that are the whole of a string.
fn find_typed(node: &DocumentNode, found: &mut BTreeSet<String>) {
    match &node.kind {
        DocumentValue::Text(text) => {
            // Errors are reported when the flow is planned.
            if let Ok([StringPart::Variable(name)]) = parts(text).as_deref() {
                found.insert(name.clone());
            }
        }
        DocumentValue::List(items) => items.iter().for_each(|item| find_typed(item, found)),
        DocumentValue::Map(fields) => fields.iter().for_each(|field| find_typed(&field.value, found)),
        DocumentValue::Scalar(_) | DocumentValue::Written(..) => {}
    }
}

/// Turns numbers and booleans with a spelling of their own into text: `all` of them, or those that JSON cannot hold.
fn to_text(node: &mut DocumentNode, all: bool) {
    match &mut node.kind {
        DocumentValue::Written(_, text) if all || !is_json(text) => {
            node.kind = DocumentValue::Text(std::mem::take(text))
        }
        DocumentValue::List(items) => items.iter_mut().for_each(|item| to_text(item, all)),
        DocumentValue::Map(fields) => fields.iter_mut().for_each(|field| to_text(&mut field.value, all)),
        _ => {}
    }
}

/// Turns codes into text where any value will do: the postcode `01234` and the phone number `+4930123` are no numbers.
fn codes_to_text(node: &mut DocumentNode) {
    match &mut node.kind {
        DocumentValue::Written(Value::Number(_), text) if is_code(text) => {
            node.kind = DocumentValue::Text(std::mem::take(text))
        }
        DocumentValue::List(items) => items.iter_mut().for_each(codes_to_text),
        DocumentValue::Map(fields) => fields.iter_mut().for_each(|field| codes_to_text(&mut field.value)),
        _ => {}
    }
}

fn is_code(text: &str) -> bool {
    /// Shortest phone number in digits; `+1.5` and `+10` are numbers.
    const PHONE_DIGITS: usize = 4;
    let rest = text.strip_prefix('-').unwrap_or(text).strip_prefix('0');
    let phone = text.strip_prefix('+').filter(|digits| digits.len() >= PHONE_DIGITS);
    phone.is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
        || rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// Whether a field of a task holds text only.
pub(super) fn is_word(field: &str) -> bool {
    WORDS.contains(&field)
}

/// Turns all numbers and booleans into text.
pub(super) fn to_words(node: &mut DocumentNode) {
    match &mut node.kind {
        DocumentValue::Scalar(value @ (Value::Number(_) | Value::Bool(_))) => {
            node.kind = DocumentValue::Text(value.to_string())
        }
        DocumentValue::Written(_, text) => node.kind = DocumentValue::Text(std::mem::take(text)),
        DocumentValue::List(items) => items.iter_mut().for_each(to_words),
        DocumentValue::Map(fields) => fields.iter_mut().for_each(|field| to_words(&mut field.value)),
        DocumentValue::Scalar(_) | DocumentValue::Text(_) => {}
    }
}

/// The field whose value `echo` returns as it was written. Programs write exponents in many ways and mean numbers.
const MESSAGE: (&str, &str) = ("echo", "message");

/// Keeps a message such as `3.10` of an `echo` task as it is written.
pub(super) fn keep_message(task: &mut DocumentNode) {
    if type_of(task) != Some(MESSAGE.0) {
        return;
    }
    let payload = fields_of(task).iter_mut().filter(|field| field.name == "payload");
    for message in payload.flat_map(|field| fields_of(&mut field.value)).filter(|field| field.name == MESSAGE.1) {
        if let DocumentValue::Written(Value::Number(_), text) = &mut message.value.kind
            && !text.contains(['e', 'E'])
        {
            message.value.kind = DocumentValue::Text(std::mem::take(text));
        }
    }
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::plan::set_of;

    /// The flow as it travels.
    fn sent(text: &str) -> String {
        serde_json::to_string(&read(FlowFormat::Yaml, text).unwrap()).unwrap()
    }

    #[test]
    fn numbers_become_text_only_where_text_is_needed() {
        let argv = "tasks: {a: {task_type: command, payload: {argv: [x, 007, 3.10, 1e3, 0x1F, True], timeout: 007}}}";
        assert!(sent(argv).contains(r#""argv":["x","007","3.10","1e3","0x1F","True"],"timeout":7"#), "{}", sent(argv));

        let text = "variables: {n: 007, m: 010, all: [01, 02]}\ndefaults: {task_type: command}\ntasks:\n  a:\n    \
                    each: \"{{all}}\"\n    payload: {argv: [\"{{n}}\", \"x{{m}}\", \"{{item}}\"]}\n";
        assert!(sent(text).contains(r#""variables":{"n":"007","m":"010","all":["01","02"]}"#), "{}", sent(text));

        let words = "name: 2024\ntasks: {a: {task_type: echo, labels: {v: 3.10}, payload: {message: 007}}}";
        assert!(sent(words).starts_with(r#"{"name":"2024","#) && sent(words).ends_with(r#"{"message":"007"}}}}"#));

        let typed = "variables: {n: .5, m: 010}\ntasks:\n  a: {task_type: sleep, payload: {duration: \"{{n}}\"}}\n  \
                     b: {task_type: sleep, each: [01, 02], payload: {duration: \"{{item}}\"}}\n";
        assert!(sent(typed).contains(r#""variables":{"n":0.5,"m":"010"}"#), "{}", sent(typed));
        assert!(sent(typed).contains(r#""each":[1,2]"#), "{}", sent(typed));
    }

    #[test]
    fn codes_stay_text_where_any_value_will_do() {
        let text = "variables: {z: 01234, n: 5}\ntasks:\n  a: {task_type: deploy, payload: {zip: 01234, phone: +4930, \
                    commit: 1234e56, n: -7, x: 0x1F, v: \"{{z}}\", w: \"{{n}}\"}, metadata: {zip: 007}}\n";
        let sent = sent(text);
        assert!(sent.contains(r#""variables":{"z":"01234","n":5}"#), "{sent}");
        assert!(sent.contains(r#"{"zip":"01234","phone":"+4930","commit":1234e56,"n":-7,"x":31,"#), "{sent}");
        assert!(sent.contains(r#""metadata":{"zip":"007"}"#), "{sent}");
        let order = "tasks: {007: {task_type: echo}, b: {task_type: echo, after: [007]}}\nchains: [007, b]";
        assert!(self::sent(order).contains(r#""after":["007"]"#) && self::sent(order).contains(r#"["007","b"]"#));
    }

    #[test]
    fn another_use_of_a_variable_does_not_change_it_in_a_command() {
        let text = "variables: {mode: 0x1F, n: 1_000, z: 007, x: +1}\ntasks:\n  \
                    a: {task_type: command, payload: {argv: [\"{{mode}}\", \"{{n}}\", \"{{z}}\"]}}\n  \
                    b: {task_type: echo, payload: {mode: \"{{mode}}\", n: \"{{n}}\", x: \"{{x}}\"}}\n  \
                    c: {task_type: echo, payload: \"{{z}}\"}\n";
        let sent = sent(text);
        assert!(sent.contains(r#""variables":{"mode":"0x1F","n":"1_000","z":"007","x":1}"#), "{sent}");
    }

    #[test]
    fn what_is_typed_for_a_text_keeps_its_spelling() {
        let text = "tasks:\n  a: {task_type: echo, payload: {message: \"{{commit}}\"}}\n  \
                    b: {task_type: sleep, payload: {duration: \"{{pause}}\"}}\n";
        let pairs = [("commit", "1234e56"), ("pause", "1e0")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        for format in [FlowFormat::Yaml, FlowFormat::Json] {
            // A template is stored as JSON.
            let root = read(FlowFormat::Yaml, text).unwrap();
            let text = if format == FlowFormat::Json { serde_json::to_string(&root).unwrap() } else { text.to_owned() };
            let set = kept_set(&read(format, &text).unwrap(), set_of(&pairs));
            assert_eq!(serde_json::to_string(&set).unwrap(), r#"{"commit":"1234e56","pause":1e0}"#);
        }
        let written = "tasks: {a: {task_type: echo, payload: {message: 1234e56}}}";
        assert!(sent(written).contains(r#"{"message":"1234e56"}"#), "{}", sent(written));
        let program = r#"{"tasks": {"a": {"task_type": "echo", "payload": {"message": 1e+16}}}}"#;
        let root = read(FlowFormat::Json, program).unwrap();
        assert!(serde_json::to_string(&root).unwrap().contains(r#"{"message":1e+16}"#), "a program's number");
    }
}
