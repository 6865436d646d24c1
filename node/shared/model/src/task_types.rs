//! Describes the built-in task types without their handlers, which other devices and builds of this program may lack. A
//! request is checked before any device is chosen.

pub mod cache;
pub mod checkpoint;
pub mod command;
pub mod connect;
pub mod data;
#[cfg(all(unix, feature = "files"))]
pub mod files;
pub mod folder;
pub mod handler_notes;
#[cfg(feature = "http")]
pub mod http;
pub mod places;
#[cfg(feature = "python")]
pub mod python;
mod secrets;
pub mod sleep;
pub mod volume;
#[cfg(feature = "wasm")]
pub mod wasm;

use crate::json::payload_fields::{PayloadCheck, PayloadFields};
use crate::task::quantity::QuantityKind::{self, Seconds, Switch};
use rc_scheduler::WhyNot;
use serde_json::Value;

/// The check of a handler that this program may have been built without.
macro_rules! if_built {
    ($with:meta, $check:expr) => {{
        #[cfg($with)]
        let check: Option<PayloadCheck> = Some($check);
        #[cfg(not($with))]
        let check: Option<PayloadCheck> = None;
        check
    }};
}

/// The built-in task types.
pub const BUILT_IN: &[TypeDescriptor] = &[
    TypeDescriptor { example: Some(("message", "hi")), ..TypeDescriptor::pure("echo") },
    TypeDescriptor {
        check: Some(sleep::CHECK),
        example: Some(("duration", "5")),
        quantities: &[("duration", Seconds)],
        ..TypeDescriptor::pure("sleep")
    },
    TypeDescriptor {
        check: Some(PayloadCheck { fields: |_| &[], read: |payload| PayloadFields::new(payload, &[]).map(drop) }),
        ..TypeDescriptor::pure("system_info")
    },
    TypeDescriptor {
        missing: missing(cfg!(feature = "python"), true),
        check: if_built!(feature = "python", python::CHECK),
        texts: &["expression"],
        line: &["expression"],
        example: Some(("expression", "2**32")),
        ..TypeDescriptor::pure("python_eval")
    },
    TypeDescriptor {
        missing: missing(cfg!(feature = "wasm"), true),
        check: if_built!(feature = "wasm", wasm::CHECK),
        texts: &["stdin"],
        text_lists: &["env"],
        quantities: &[("pure", Switch)],
        ..TypeDescriptor::pure("wasm")
    },
    TypeDescriptor {
        own_limits: false,
        check: Some(command::CHECK),
        texts: &["command", "checkpoint", "cwd", "snapshot", "stdin", "volume"],
        text_lists: &["argv", "connect", "env", "with"],
        line: &["command", "argv"],
        needs: PayloadNeeds::Program,
        quantities: &[
            ("timeout", Seconds),
            ("checkpoint_every", Seconds),
            ("failover", Seconds),
            ("portable", Switch),
            ("shell", Switch),
        ],
        ..TypeDescriptor::on_request("command")
    },
    TypeDescriptor {
        missing: missing(cfg!(feature = "files"), cfg!(unix)),
        check: if_built!(all(unix, feature = "files"), files::CHECK),
        texts: &["path", "content", "destination"],
        needs: PayloadNeeds::Files,
        runs_in_node: true,
        quantities: &[("recursive", Switch), ("overwrite", Switch)],
        ..TypeDescriptor::on_request("file_operation")
    },
    TypeDescriptor {
        missing: missing(cfg!(feature = "http"), true),
        check: if_built!(feature = "http", http::CHECK),
        texts: &["url"],
        text_lists: &["headers", "data"],
        example: Some(("url", "https://example.org/")),
        needs: PayloadNeeds::Host,
        runs_in_node: true,
        quantities: &[("timeout", Seconds)],
        ..TypeDescriptor::on_request("http_request")
    },
];

/// A built-in task type.
pub struct TypeDescriptor {
    /// The name that tasks give as `task_type`.
    pub name: &'static str,
    /// Whether devices offer the type without `--allow`, because its tasks cannot access anything on the device.
    pub by_default: bool,
    /// Whether a second run could be noticed outside the task's result.
    pub side_effects: bool,
    /// Whether the handler enforces the limits of a task's sandbox on every device. If not, the device must be able to.
    pub(crate) own_limits: bool,
    /// Whether its work has no process of its own, so that limits of CPU and memory have no effect.
    pub runs_in_node: bool,
    /// Why this program cannot run the type, if it cannot.
    pub missing: Option<WhyNot>,
    /// `None` accepts any payload.
    pub(crate) check: Option<PayloadCheck>,
    /// Payload fields that hold one text.
    pub(crate) texts: &'static [&'static str],
    /// Payload fields that hold several strings, as a list or an object.
    pub(crate) text_lists: &'static [&'static str],
    /// Payload fields whose number or boolean may be written as text.
    pub(crate) quantities: &'static [(&'static str, QuantityKind)],
    /// Payload fields with the command line or expression by which people recognise a task; the first one counts.
    pub(crate) line: &'static [&'static str],
    /// A payload field and its value, for examples.
    pub example: Option<(&'static str, &'static str)>,
    /// Things that the payload names and a device may lack.
    pub needs: PayloadNeeds,
}

/// Something in a payload that a device may lack.
#[derive(Clone, Copy)]
pub enum PayloadNeeds {
    /// Nothing that is known before the task runs.
    Nothing,
    /// A program, the first word of `argv`.
    Program,
    /// A host, in `url`.
    Host,
    /// Files, in `path` and `destination`.
    Files,
}

impl TypeDescriptor {
    /// A type whose tasks can run anywhere and any number of times.
    const fn pure(name: &'static str) -> Self {
        Self {
            name,
            by_default: true,
            side_effects: false,
            own_limits: true,
            runs_in_node: false,
            missing: None,
            check: None,
            texts: &[],
            text_lists: &[],
            quantities: &[],
            line: &[],
            example: None,
            needs: PayloadNeeds::Nothing,
        }
    }

    /// A type whose tasks access the device or the network, so that its owner must allow it.
    const fn on_request(name: &'static str) -> Self {
        Self { by_default: false, side_effects: true, ..Self::pure(name) }
    }
}

/// Longest name of a task type, in bytes. Every device record carries these names.
pub(crate) const TYPE_NAME_BYTES_MAX: usize = 64;

/// Whether a task type can have this name.
pub fn is_type_name(name: &str) -> bool {
    let legal = |c: char| c.is_ascii_alphanumeric() || "_-.:".contains(c);
    (1..=TYPE_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(legal)
}

/// The built-in type of this name.
pub fn built_in(task_type: &str) -> Option<&'static TypeDescriptor> {
    BUILT_IN.iter().find(|known| known.name == task_type)
}

/// The built-in types that devices offer `by_default`, or those that their owners must allow.
pub fn offered(by_default: bool) -> impl Iterator<Item = &'static str> {
    BUILT_IN.iter().filter(move |known| known.by_default == by_default).map(|known| known.name)
}

/// Why this program cannot run a type: it was built without the handler, or the handler needs another system.
const fn missing(is_built: bool, is_possible: bool) -> Option<WhyNot> {
    match (is_built, is_possible) {
        (false, _) => Some(WhyNot::NotBuilt),
        (_, false) => Some(WhyNot::NotHere),
        _ => None,
    }
}

/// Fuzz target: reads JSON as a payload of every task type.
pub fn fuzz_payloads(bytes: &[u8]) {
    let Ok(payload) = serde_json::from_slice::<Value>(bytes) else { return };
    for check in BUILT_IN.iter().filter_map(|known| known.check) {
        drop((check.read)(&payload));
    }
}
