//! The table of all settings, and a layer of them as they were typed: from flags, the environment or the file.

use super::daemon::DaemonConfig;
use super::defaults::{self, DEFAULTS, ShownDefault};
use super::http::{HttpSetting, PageReach};
use super::limits;
use super::node::{NodeConfig, tasks_default};
use super::values::{self, HandlerLayer, SettingsError};
use clap::Args;
use rc_node_base::suggest::nearest;
use rc_node_base::switch::{parse_switch, switch};
use rc_node_device::name::saved_name;
use rc_scheduler::QUEUE_MAX;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

/// Defines the settings. A row has the flag with its help, the key in the file with its type, the environment variable,
/// and the code that validates a value and stores it in a [`DaemonConfig`]. Rows are applied from top to bottom. In a
/// variable, a list is separated by commas, or by the character behind its name.
macro_rules! settings {
    ($(
        $(#[$($flag:tt)*])* $field:ident: $type:ty $(= $variable:literal $($separator:literal)?)?
        $(=> |$to:ident, $value:ident| $store:expr)?,
    )+) => {
        /// Settings from one source.
        #[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct SettingsLayer { $($(#[$($flag)*])* pub $field: Option<$type>,)+ }

        impl SettingsLayer {
            /// Merges two layers: settings of this one take precedence over those of `lower`.
            #[must_use]
            pub fn over(self, lower: Self) -> Self {
                Self { $($field: self.$field.or(lower.$field),)+ }
            }

            /// Replaces the defaults in `config` with the settings that this layer has.
            fn apply(&self, config: &mut DaemonConfig) -> Result<(), SettingsError> {
                $($(if let Some($value) = &self.$field {
                    let $to = &mut *config;
                    $store;
                })?)+
                Ok(())
            }
        }

        /// Reads the settings in the environment: `RC_NODE_NAME`, `RC_NODE_TAGS=a,b`, … Empty variables are ignored.
        ///
        /// # Errors
        /// A value is not UTF-8, or has the wrong type.
        pub fn read_env(get: &dyn Fn(&'static str) -> Option<OsString>) -> Result<SettingsLayer, EnvError> {
            Ok(SettingsLayer { $($field: settings!(@ get $($variable $($separator)?)?),)+ })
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
    name: String = "RC_NODE_NAME"
        => |to, text| to.node.name = values::name(text)?,

    /// The device's role: worker, compute, storage or mobile [default: mobile on Android, else worker]
    #[arg(long, value_name = "ROLE")]
    role: String = "RC_NODE_ROLE"
        => |to, text| {
            to.node.role = values::role(text)?;
            to.node.max_concurrent_tasks = tasks_default(to.node.role);
        },

    /// A tag that tasks can require; may be repeated, or separated by commas
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
    tags: Vec<String> = "RC_NODE_TAGS"
        => |to, texts| to.node.tags = values::words("tag", texts)?,

    /// A sensor of the device that is not detected automatically, e.g. gps on a phone; may be repeated, or separated
    /// by commas [env: RC_NODE_SENSOR]
    #[arg(long = "sensor", value_name = "NAME", value_delimiter = ',')]
    sensors: Vec<String> = "RC_NODE_SENSOR"
        => |to, texts| to.node.sensors = values::words("sensor", texts)?,

    /// The speed of the device's network link in Mbit/s; most Wi-Fi does not report it [default: what the link
    /// reports]
    #[arg(long, value_name = "N")]
    bandwidth: u32 = "RC_NODE_BANDWIDTH"
        => |to, mbps| to.node.bandwidth_mbps = Some(values::bandwidth(*mbps)?),

    /// The speed of the device's cores, where 100 is ordinary; faster devices get work first [default: measured]
    #[arg(long, value_name = "N")]
    speed: u32 = "RC_NODE_SPEED"
        => |to, percent| to.node.speed_percent = Some(values::count("speed", *percent, 10_000)?),

    /// Where to listen for other devices: a port, ADDR:PORT or a multiaddr; may be repeated [default: a free port,
    /// which later starts keep]
    #[arg(long, value_name = "ADDR", value_delimiter = ',')]
    listen: Vec<String> = "RC_NODE_LISTEN"
        => |to, texts| to.node.listen = values::multiaddrs("listen", texts)?,

    /// The address of another device, as its `status` shows it, or NAME:PORT; may be repeated
    #[arg(long = "peer", value_name = "ADDR", value_delimiter = ',')]
    peers: Vec<String> = "RC_NODE_PEERS"
        => |to, texts| to.node.peers = values::multiaddrs("peer", texts)?,

    /// Do not search for devices on the local network
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    no_mdns: bool = "RC_NODE_NO_MDNS"
        => |to, is_off| to.node.mdns = !is_off,

    /// Neither take secrets nor run the commands that use them
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    no_secrets: bool = "RC_NODE_NO_SECRETS"
        => |to, is_off| to.node.secrets = !is_off,

    /// Permissions for tasks, besides harmless computing, separated by commas: the task types command,
    /// file_operation and http_request, the permissions software, serve, network_access, read_files and write_files, and
    /// hardware: gpu, camera and other sensors
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow: Vec<String> = "RC_NODE_ALLOW"
        => |to, texts| to.node.allow.append(&mut values::words("allow", texts)?),

    /// A file or directory that tasks may access if --allow has read_files or write_files; may be repeated
    #[arg(long = "allowed-path", value_name = "PATH", value_delimiter = ',')]
    allowed_paths: Vec<String> = "RC_NODE_ALLOWED_PATHS"
        => |to, texts| to.node.allowed_paths = values::paths("allowed-path", texts)?,

    /// Keep a port open on this device that leads to a service: NAME for its port on 127.0.0.1, or NAME:ADDR:PORT; may be
    /// repeated
    #[arg(long, value_name = "NAME[:ADDR:PORT]", value_delimiter = ',')]
    forward: Vec<String> = "RC_NODE_FORWARD"
        => |to, texts| to.node.forward = values::forward(texts)?,

    /// A directory with software that every command may use, e.g. a virtual environment or ~/bin; may be repeated
    #[arg(long, value_name = "PATH", value_delimiter = ',')]
    software: Vec<String> = "RC_NODE_SOFTWARE"
        => |to, texts| to.node.software = values::paths("software", texts)?,

    /// A private file or directory that your jobs with `--with local` may read; may be repeated
    #[arg(long = "local-dir", value_name = "PATH", value_delimiter = ',')]
    // The command line reads this one for each job, so it is only checked here.
    local_dirs: Vec<String> = "RC_NODE_LOCAL_DIRS"
        => |_to, texts| values::local_dirs(texts)?,

    /// Maximum disk space for the software that tasks name with --with, e.g. 20GiB
    #[arg(long, value_name = "SIZE", shown_default = defaults::size(DEFAULTS.node.packages.bytes_max))]
    software_max_bytes: String = "RC_NODE_SOFTWARE_MAX_BYTES"
        => |to, text| to.node.packages.bytes_max = values::size("software-max-bytes", text, 0..=1 << 50)?,

    /// The program that downloads software for the cluster [default: micromamba in PATH]
    #[arg(long, value_name = "PATH")]
    micromamba: String = "RC_NODE_MICROMAMBA"
        => |to, text| to.node.packages.micromamba = values::paths("micromamba", std::slice::from_ref(text))?.pop(),

    /// Software that is installed on this device and may stand in for a package of --with, e.g. ffmpeg or pip:numpy; may
    /// be repeated, or separated by commas
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    provides: Vec<String> = "RC_NODE_PROVIDES"
        => |to, texts| to.node.packages.provides = values::words("provides", texts)?,

    /// Local addresses that http_request tasks and downloads of --data may access besides the Internet, e.g. 192.168.1.0/24:8080
    #[arg(long, value_name = "ADDR[/BITS][:PORT]", value_delimiter = ',')]
    http_allow: Vec<String> = "RC_NODE_HTTP_ALLOW"
        => |to, texts| to.node.http_allow = values::words("http-allow", texts)?,

    /// Address to test the Internet connection with, used only while a task requires Internet access: ADDR:PORT, or
    /// `off`; may be repeated
    #[arg(long, value_name = "ADDR:PORT|off", value_delimiter = ',', shown_default = defaults::internet_probe())]
    internet_probe: Vec<String> = "RC_NODE_INTERNET_PROBE"
        => |to, texts| to.node.internet_probe = values::internet_probe(texts)?,

    /// Send JSON to this URL for each task that has failed for good, and for other troubles; `rc-node notify add` sets a
    /// target for the whole cluster
    #[arg(long, value_name = "URL")]
    alert_webhook: String = "RC_NODE_ALERT_WEBHOOK"
        => |to, url| to.node.alert_webhook = Some(values::webhook(url)?),

    /// Neither store the addresses of `rc-node notify` on this device nor send to them
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    no_notify: bool = "RC_NODE_NO_NOTIFY"
        => |to, is_off| to.node.notify = !is_off,

    /// Maximum number of tasks at once
    #[arg(long, value_name = "N", shown_default = defaults::max_concurrent_tasks())]
    max_concurrent_tasks: u32 = "RC_NODE_MAX_CONCURRENT_TASKS"
        => |to, number| {
            to.node.max_concurrent_tasks = values::count("max-concurrent-tasks", *number, 1_024)?;
            to.node.is_task_limit_stated = true;
        },

    /// Stop every task after this long, whatever its own timeout is, e.g. 12h [default: never]
    #[arg(long, value_name = "DURATION")]
    max_task_time: String = "RC_NODE_MAX_TASK_TIME"
        => |to, text| to.node.max_task_time = Some(values::max_task_time(text)?),

    /// Maximum disk space for the files of a command, e.g. 20GiB
    #[arg(long, value_name = "SIZE", shown_default = defaults::max_task_disk())]
    max_task_disk: String = "RC_NODE_MAX_TASK_DISK"
        => |to, text| to.node.max_task_disk = Some(values::max_task_disk(text)?),

    /// How long to keep the work directory of a failed command
    #[arg(long, value_name = "DURATION", shown_default = defaults::duration(DEFAULTS.node.keep_failed_time))]
    keep_failed_time: String = "RC_NODE_KEEP_FAILED_TIME"
        => |to, text| to.node.keep_failed_time = values::keep_failed_time(text)?,

    /// Maximum disk space for the work directories of failed commands; 0 keeps none
    #[arg(long, value_name = "SIZE", shown_default = defaults::size(DEFAULTS.node.keep_failed_bytes))]
    keep_failed_bytes: String = "RC_NODE_KEEP_FAILED_BYTES"
        => |to, text| to.node.keep_failed_bytes = values::size("keep-failed-bytes", text, 0..=1 << 50)?,

    /// Maximum number of work directories of failed commands
    #[arg(long, value_name = "N", shown_default = DEFAULTS.node.keep_failed_dirs)]
    keep_failed_dirs: u32 = "RC_NODE_KEEP_FAILED_DIRS"
        => |to, count| to.node.keep_failed_dirs = values::count("keep-failed-dirs", *count, 10_000)? as usize,

    /// Set a limit of the owner policy, e.g. battery.min=30 or windows=22:00-07:00 (see `rc-node policy show`); may be
    /// repeated
    #[arg(long, value_name = "NAME=VALUE")]
    #[serde(skip)]
    policy: Vec<String> = "RC_NODE_POLICY" ';'
        => |to, texts| to.node.policy.get_or_insert_default().flags = values::policy_flags(texts)?,

    /// The owner policy in the file: `[policy]`.
    #[arg(skip)]
    #[serde(rename = "policy", deserialize_with = "limits::flat")]
    policy_file: BTreeMap<String, String>
        => |to, table| to.node.policy.get_or_insert_default().file = values::policy_file(table)?,

    /// Maximum disk space for large files (blobs), e.g. 20GiB
    #[arg(long, value_name = "SIZE", shown_default = "3/4 of the disk")]
    blobs_max_bytes: String = "RC_NODE_BLOBS_MAX_BYTES"
        => |to, text| to.node.blobs.bytes_max = values::blobs_max_bytes(text)?,

    /// How long to keep a blob that no task uses, e.g. 2h
    #[arg(long, value_name = "DURATION", shown_default = defaults::duration(DEFAULTS.node.blobs.grace))]
    blobs_grace: String = "RC_NODE_BLOBS_GRACE"
        => |to, text| to.node.blobs.grace = values::duration("blobs-grace", text)?,

    /// Maximum size of a payload or result as JSON; it must fit into memory
    #[arg(long, value_name = "SIZE", shown_default = defaults::size(DEFAULTS.node.blobs.payload_bytes_max))]
    payload_max_bytes: String = "RC_NODE_PAYLOAD_MAX_BYTES"
        => |to, text| to.node.blobs.payload_bytes_max = values::size("payload-max-bytes", text, 1 << 16..=1 << 30)?,

    /// How long to keep ended tasks that were submitted on this device; the time while its node is stopped does
    /// not count
    #[arg(long, value_name = "DURATION", shown_default = defaults::duration(DEFAULTS.node.retention))]
    retention: String = "RC_NODE_RETENTION"
        => |to, text| to.node.retention = values::retention(text)?,

    /// Keep at most this many ended tasks that this device accepted; the oldest are deleted first
    #[arg(long, value_name = "N", shown_default = DEFAULTS.node.keep_tasks)]
    keep_tasks: u32 = "RC_NODE_KEEP_TASKS"
        => |to, number| to.node.keep_tasks = values::count("keep-tasks", *number, 10_000_000)? as usize,

    /// Refuse new tasks when this device stores this many that have not ended, including those of other devices
    #[arg(long, value_name = "N", shown_default = DEFAULTS.node.queue_max)]
    queue_max: u32 = "RC_NODE_QUEUE_MAX"
        => |to, number| to.node.queue_max = values::count("queue-max", *number, QUEUE_MAX)? as usize,

    /// Address of the HTTP API for programs on this device, or `off`
    #[arg(long, value_name = "ADDR|off", shown_default = DEFAULTS.page.default_address())]
    // `SettingsLayer::resolve` reads this one, because it depends on `page`.
    http: String = "RC_NODE_HTTP",

    /// The browsers that may open the web page: those on this `device`, those in the network (`lan`), or none (`off`)
    #[arg(long, value_name = "device|lan|off", shown_default = DEFAULTS.page.word())]
    page: String = "RC_NODE_PAGE"
        => |to, text| to.page = PageReach::read(text).map_err(|why| SettingsError::new("page", text, why))?,

    /// Encrypt the HTTP port for browsers in the network: a certificate and its key, in one PEM file, or in two
    /// separated by a comma
    #[arg(long, value_name = "FILE", value_delimiter = ',', num_args = 1..=2)]
    page_cert: Vec<String> = "RC_NODE_PAGE_CERT"
        => |to, files| to.page_cert = files.iter().map(|file| PathBuf::from(file.trim())).collect(),

    /// Let programs on this device use the older HTTP routes, `/tasks`, without the token
    #[arg(long, num_args = 0, default_missing_value = "true", value_name = "BOOL")]
    #[serde(deserialize_with = "switch")]
    tasks_without_token: bool = "RC_NODE_TASKS_WITHOUT_TOKEN"
        => |to, is_on| to.tasks_without_token = *is_on,

    /// Log format: `text` for people, `json` for programs
    #[arg(long, value_name = "FORMAT", shown_default = DEFAULTS.log_format.word())]
    log_format: String = "RC_NODE_LOG_FORMAT"
        => |to, text| to.log_format = values::log_format(text)?,

    /// Send traces of tasks that this device accepted to this OpenTelemetry collector, e.g. http://192.168.1.5:4318
    /// [default: off]
    #[arg(long, value_name = "URL")]
    otlp: String = "RC_NODE_OTLP"
        => |to, url| to.node.otlp = Some(values::otlp(url)?),

    /// Task types that run a program of the owner; only in the file.
    #[arg(skip)]
    handlers: BTreeMap<String, HandlerLayer>
        => |to, table| (to.node.scripts, to.node.warm_scripts) = (values::scripts(table)?, values::warm_scripts(table)?),
}

impl SettingsLayer {
    /// Validates a merged layer and adds the defaults. `host_name` is the default for the device's name, unless its
    /// user has renamed it.
    pub fn resolve(mut self, data_dir: PathBuf, host_name: Option<String>) -> Result<DaemonConfig, SettingsError> {
        self.name.get_or_insert_with(|| saved_name(&data_dir).or(host_name).unwrap_or_else(|| "device".to_owned()));
        let mut config = DaemonConfig::new(NodeConfig::new(data_dir, ""));
        self.apply(&mut config)?;
        let http = self.http.as_deref();
        config.http = HttpSetting::read(http, config.page)
            .map_err(|why| SettingsError::new("http", http.unwrap_or_default(), why))?;
        config.node.policy.iter().try_for_each(values::check_policy)?;
        Ok(config)
    }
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
trait SettingValue: Sized {
    /// The error says what is wrong.
    fn read(text: &str, separator: char) -> Result<Self, &'static str>;
}

impl SettingValue for String {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        Ok(text.to_owned())
    }
}

impl SettingValue for Vec<String> {
    fn read(text: &str, separator: char) -> Result<Self, &'static str> {
        Ok(text.split(separator).map(|part| part.trim().to_owned()).collect())
    }
}

impl SettingValue for u32 {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        text.trim().parse().map_err(|_| "is not a whole number")
    }
}

impl SettingValue for bool {
    fn read(text: &str, _: char) -> Result<Self, &'static str> {
        parse_switch(text).map_err(|_| "is neither true nor false")
    }
}

fn variable<T: SettingValue>(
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
