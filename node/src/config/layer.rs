//! One layer of settings as they were typed, from flags, the environment or the file. Everything is optional and not
//! yet validated.

use super::limits;
use crate::base::near::nearest;
use crate::base::switch::{parse_switch, switch};
use clap::Args;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ffi::OsString;

/// Defines the settings. A row has the flag with its help, the type, and the environment variable. There, a list is
/// separated by commas, or by the character behind the variable.
macro_rules! settings {
    ($($(#[$($flag:tt)*])* $field:ident: $type:ty $(= $variable:literal $($separator:literal)?)?,)+) => {
        /// Settings from one source.
        #[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct Layer { $($(#[$($flag)*])* pub $field: Option<$type>,)+ }

        impl Layer {
            /// Merges two layers: settings of this one take precedence over those of `lower`.
            #[must_use]
            pub fn over(self, lower: Self) -> Self {
                Self { $($field: self.$field.or(lower.$field),)+ }
            }
        }

        /// Reads the settings in the environment: `RC_NODE_NAME`, `RC_NODE_TAGS=a,b`, … Empty variables are ignored.
        ///
        /// # Errors
        /// A value is not UTF-8, or has the wrong type.
        pub fn read_env(get: &dyn Fn(&'static str) -> Option<OsString>) -> Result<Layer, EnvError> {
            Ok(Layer { $($field: settings!(@ get $($variable $($separator)?)?),)+ })
        }

        /// The variables of all settings.
        const VARIABLES: &[&str] = &[$($($variable,)?)+];
    };
    (@ $get:ident) => { None };
    (@ $get:ident $variable:literal) => { variable($get, $variable, ',')? };
    (@ $get:ident $variable:literal $separator:literal) => { variable($get, $variable, $separator)? };
}

settings! {
    /// The device's name in the cluster [default: its host name]
    #[arg(long, value_name = "NAME")]
    name: String = "RC_NODE_NAME",
    /// The device's role: worker, compute, storage or mobile [default: mobile on Android, else worker]
    #[arg(long, value_name = "ROLE")]
    role: String = "RC_NODE_ROLE",
    /// A tag that tasks can require; may be repeated, or separated by commas
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
    tags: Vec<String> = "RC_NODE_TAGS",
    /// A sensor of the device that is not detected automatically, e.g. gps on a phone; may be repeated, or separated
    /// by commas [env: RC_NODE_SENSOR]
    #[arg(long = "sensor", value_name = "NAME", value_delimiter = ',')]
    sensors: Vec<String> = "RC_NODE_SENSOR",
    /// The speed of the device's network link in Mbit/s; most Wi-Fi does not report it [default: what the link
    /// reports]
    #[arg(long, value_name = "N")]
    bandwidth: u32 = "RC_NODE_BANDWIDTH",
    /// Where to listen for other devices: a port, ADDR:PORT or a multiaddr; may be repeated [default: a free port, which later starts keep]
    #[arg(long, value_name = "ADDR", value_delimiter = ',')]
    listen: Vec<String> = "RC_NODE_LISTEN",
    /// The address of another device, as its `status` shows it; may be repeated
    #[arg(long = "peer", value_name = "ADDR", value_delimiter = ',')]
    peers: Vec<String> = "RC_NODE_PEERS",
    /// Do not search for devices on the local network
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    no_mdns: bool = "RC_NODE_NO_MDNS",
    /// Permissions for tasks, besides harmless computing, separated by commas: the task types command,
    /// file_operation and http_request, and the permissions network_access, read_files and write_files
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow: Vec<String> = "RC_NODE_ALLOW",
    /// A file or directory that tasks may access if --allow has read_files or write_files; may be repeated
    #[arg(long = "allowed-path", value_name = "PATH", value_delimiter = ',')]
    allowed_paths: Vec<String> = "RC_NODE_ALLOWED_PATHS",
    /// A directory with software that every command may use, e.g. a virtual environment or ~/bin; may be repeated
    #[arg(long, value_name = "PATH", value_delimiter = ',')]
    software: Vec<String> = "RC_NODE_SOFTWARE",
    /// Local addresses that http_request tasks may access besides the Internet, e.g. 192.168.1.0/24:8080
    #[arg(long, value_name = "ADDR[/BITS][:PORT]", value_delimiter = ',')]
    http_allow: Vec<String> = "RC_NODE_HTTP_ALLOW",
    /// Address to test the Internet connection with, used only while a task requires Internet access: ADDR:PORT, or
    /// `off`; may be repeated [default: 1.1.1.1:443, 9.9.9.9:443, …]
    #[arg(long, value_name = "ADDR:PORT|off", value_delimiter = ',')]
    internet_probe: Vec<String> = "RC_NODE_INTERNET_PROBE",
    /// Send an alert as JSON to this URL when a task has failed and will not be retried
    #[arg(long, value_name = "URL")]
    alert_webhook: String = "RC_NODE_ALERT_WEBHOOK",
    /// Maximum number of tasks at once [default: 5; mobile 2]
    #[arg(long, value_name = "N")]
    max_concurrent_tasks: u32 = "RC_NODE_MAX_CONCURRENT_TASKS",
    /// Stop every task after this long, whatever its own timeout is, e.g. 12h [default: never]
    #[arg(long, value_name = "DURATION")]
    max_task_time: String = "RC_NODE_MAX_TASK_TIME",
    /// Maximum disk space for the files of a command, e.g. 20GiB [default: all free space except 1GiB]
    #[arg(long, value_name = "SIZE")]
    max_task_disk: String = "RC_NODE_MAX_TASK_DISK",
    /// Set a limit of the owner policy, e.g. battery.min=30 or windows=22:00-07:00 (see `rc-node policy show`); may be
    /// repeated
    #[arg(long, value_name = "NAME=VALUE")]
    #[serde(skip)]
    policy: Vec<String> = "RC_NODE_POLICY" ';',
    /// The owner policy in the file: `[policy]`.
    #[arg(skip)]
    #[serde(rename = "policy", deserialize_with = "limits::flat")]
    policy_file: BTreeMap<String, String>,
    /// Maximum disk space for large files (blobs), e.g. 20GiB [default: 10GiB]
    #[arg(long, value_name = "SIZE")]
    blobs_max_bytes: String = "RC_NODE_BLOBS_MAX_BYTES",
    /// How long to keep a blob that no task uses, e.g. 2h [default: 24h]
    #[arg(long, value_name = "DURATION")]
    blobs_grace: String = "RC_NODE_BLOBS_GRACE",
    /// Maximum size of a payload or result as JSON; it must fit into memory [default: 64MiB]
    #[arg(long, value_name = "SIZE")]
    payload_max_bytes: String = "RC_NODE_PAYLOAD_MAX_BYTES",
    /// How long to keep ended tasks that were submitted on this device; the time while its node is stopped does not count
    /// [default: 168h]
    #[arg(long, value_name = "DURATION")]
    retention: String = "RC_NODE_RETENTION",
    /// Keep at most this many ended tasks that this device accepted; the oldest are deleted first [default:
    /// 100000]
    #[arg(long, value_name = "N")]
    keep_tasks: u32 = "RC_NODE_KEEP_TASKS",
    /// Refuse new tasks when this device stores this many that have not ended, including those of other devices
    /// [default: 1000000]
    #[arg(long, value_name = "N")]
    queue_max: u32 = "RC_NODE_QUEUE_MAX",
    /// Address of the HTTP API for programs on this device, or `off` [default: 127.0.0.1:8081]
    #[arg(long, value_name = "ADDR|off")]
    http: String = "RC_NODE_HTTP",
    /// The browsers that may open the web page: those on this `device`, those in the network (`lan`), or none (`off`)
    /// [default: device]
    #[arg(long, value_name = "device|lan|off")]
    page: String = "RC_NODE_PAGE",
    /// Encrypt the HTTP port for browsers in the network: a certificate and its key, in one PEM file, or in two separated by a comma
    #[arg(long, value_name = "FILE", value_delimiter = ',', num_args = 1..=2)]
    page_cert: Vec<String> = "RC_NODE_PAGE_CERT",
    /// Let programs on this device use the older HTTP routes, `/tasks`, without the token
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    tasks_without_token: bool = "RC_NODE_TASKS_WITHOUT_TOKEN",
    /// Log format: `text` for people, `json` for programs [default: text]
    #[arg(long, value_name = "FORMAT")]
    log_format: String = "RC_NODE_LOG_FORMAT",
    /// Send traces of tasks that this device accepted to this OpenTelemetry collector, e.g. http://192.168.1.5:4318
    /// [default: off]
    #[arg(long, value_name = "URL")]
    otlp: String = "RC_NODE_OTLP",
    /// Task types that run a program of the owner; only in the file.
    #[arg(skip)]
    handlers: BTreeMap<String, HandlerLayer>,
}

/// A task type declared in the file: `[handlers.NAME]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "[handlers.NAME] with command = [\"PROGRAM\", \"ARGUMENT\"]")]
pub struct HandlerLayer {
    /// The program and its arguments; each task runs one process.
    pub command: Vec<String>,
}

/// An invalid environment variable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}={value:?}: {why}")]
pub struct EnvError {
    name: &'static str,
    value: OsString,
    why: &'static str,
}

/// A type of settings, as environment variables have it.
trait Value: Sized {
    /// The error says what is wrong.
    fn read(text: &str, separator: char) -> Result<Self, &'static str>;
}

impl Value for String {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        Ok(text.to_owned())
    }
}

impl Value for Vec<String> {
    fn read(text: &str, separator: char) -> Result<Self, &'static str> {
        Ok(text.split(separator).map(|part| part.trim().to_owned()).collect())
    }
}

impl Value for u32 {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        text.trim().parse().map_err(|_| "is not a whole number")
    }
}

impl Value for bool {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        parse_switch(text).map_err(|_| "is neither true nor false")
    }
}

fn variable<T: Value>(
    get: &dyn Fn(&'static str) -> Option<OsString>,
    name: &'static str,
    separator: char,
) -> Result<Option<T>, EnvError> {
    let Some(value) = get(name).filter(|value| !value.is_empty()) else { return Ok(None) };
    let read = value.to_str().ok_or("is not UTF-8").and_then(|text| T::read(text, separator));
    read.map(Some).map_err(|why| EnvError { name, value, why })
}

/// The beginning of the names of all variables.
const PREFIX: &str = "RC_NODE_";
/// Variables that are not settings of a node: where it keeps its files, what it logs, and made-up sensors for tests.
const OTHER_VARIABLES: [&str; 4] = ["RC_NODE_DATA_DIR", "RC_NODE_CONFIG", "RC_NODE_LOG", "RC_NODE_SENSORS"];

/// Says which of these environment variables look like settings but are none, with a suggestion for typing errors.
#[must_use]
pub fn unknown_variables(set: impl Iterator<Item = OsString>) -> Vec<String> {
    let known = [VARIABLES, &OTHER_VARIABLES].concat();
    let unknown = set.filter_map(|name| name.into_string().ok());
    let unknown = unknown.filter(|name| name.starts_with(PREFIX) && !known.contains(&name.as_str()));
    // Only what differs between the variables tells them apart.
    let own = |name: &'static str| name.trim_start_matches(PREFIX);
    let say = |name: String| match nearest(name.trim_start_matches(PREFIX), known.iter().copied().map(own)) {
        Some(meant) => format!("the variable {name} is unknown and has no effect; did you mean {PREFIX}{meant}?"),
        None => format!("the variable {name} is unknown and has no effect"),
    };
    unknown.map(say).collect()
}
