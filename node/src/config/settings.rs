//! The validated settings, converted from the merged layers.

use super::http::{Http, PageReach};
use super::layer::{HandlerLayer, Layer};
use super::node::{
    INTERNET_PROBE_DEFAULT, KEEP_TASKS_DEFAULT, OwnerSays, RETENTION_DEFAULT, ROLE_DEFAULT, tasks_default,
};
use super::telemetry::{BadCollector, Collector, LogFormat};
use crate::base::names::composed;
use crate::base::near::instead;
use crate::base::switch::is_off;
use crate::base::units::{self, UnitError, parse_duration, parse_size};
use crate::data::blobs::StoreLimits;
use crate::device::name::{read_name, saved_name};
use crate::device::policy::{Key, Limits, Rules};
use rc_scheduler::{QUEUE_MAX, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

const NAME_BYTES_MAX: usize = 64;
const LIST_MAX: usize = 64;
const PROBES_MAX: usize = 8;
const URL_BYTES_MAX: usize = 2_048;
const TASKS_MAX: u32 = 1_024;
const MBPS_MAX: u32 = 1_000_000;
/// The submitter needs time to read the result.
const RETENTION_MIN: Duration = Duration::from_secs(60);
const KEEP_MAX: u32 = 10_000_000;

/// The validated settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Directory with identity, data and socket.
    pub data_dir: PathBuf,
    /// The device's name in the cluster.
    pub name: String,
    /// The setting that the name comes from; `None` if there is none, so that `rc-node name` decides it.
    pub name_from: Option<String>,
    /// The device's role.
    pub role: Role,
    /// Tags that tasks can require.
    pub tags: BTreeSet<String>,
    /// Sensors in addition to those that are detected.
    pub sensors: BTreeSet<String>,
    /// The speed of the network link in Mbit/s, if the owner states it.
    pub bandwidth_mbps: Option<u32>,
    /// Listening addresses as multiaddr texts; empty leaves the choice to the network layer.
    pub listen: Vec<String>,
    /// Addresses of devices to connect to, as multiaddr texts.
    pub peers: Vec<String>,
    /// Whether to search for devices on the local network.
    pub mdns: bool,
    /// Additional task types and permissions that the owner allows.
    pub allow: BTreeSet<String>,
    /// Files and directories that tasks may access, as absolute paths.
    pub allowed_paths: Vec<PathBuf>,
    /// Software that every command may read.
    pub software: Vec<PathBuf>,
    /// Additional task types that are allowed only while the cluster has no other member.
    pub allow_alone: BTreeSet<String>,
    /// Local addresses that `http_request` tasks may access.
    pub http_allow: Vec<String>,
    /// Addresses to test the Internet connection with; empty turns the test off.
    pub internet_probe: Vec<SocketAddr>,
    /// URL for alerts about tasks that have finally failed.
    pub alert_webhook: Option<String>,
    /// Maximum number of tasks at once.
    pub max_concurrent_tasks: u32,
    /// Longest run of a task.
    pub max_task_time: Option<Duration>,
    /// Most disk space for the files of a command, in bytes.
    pub max_task_disk: Option<u64>,
    /// The owner policy from the file and the flags.
    pub policy: OwnerSays,
    /// Whether the owner policy applies. It does not for a temporary node that works only for the user who started it.
    pub policy_on: bool,
    /// Limits for blobs.
    pub blobs: StoreLimits,
    /// Time to keep ended tasks that this device accepted, counting only time in which it runs.
    pub retention: Duration,
    /// Number of them to keep.
    pub keep_tasks: u32,
    /// Maximum number of open tasks on this device.
    pub queue_max: u32,
    /// The HTTP port.
    pub http: Http,
    /// The browsers that may open the web page.
    pub page: PageReach,
    /// A certificate and its key for the HTTP port, in PEM files.
    pub page_cert: Vec<PathBuf>,
    /// Whether programs on this device may use the older HTTP routes without the token.
    pub tasks_without_token: bool,
    /// The log format.
    pub log_format: LogFormat,
    /// The collector for traces of tasks.
    pub otlp: Option<Collector>,
    /// Task types that run a program of the owner, with the program and its arguments.
    pub scripts: BTreeMap<String, Vec<String>>,
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name} {value:?}: {allowed}")]
pub struct SettingsError {
    /// The setting, by the name of its flag.
    pub name: &'static str,
    /// The value as typed.
    pub value: String,
    /// The accepted values.
    pub allowed: String,
}

impl SettingsError {
    fn new(name: &'static str, value: &str, allowed: impl Into<String>) -> Self {
        Self { name, value: value.to_owned(), allowed: allowed.into() }
    }
}

impl Settings {
    /// Validates a merged layer. `host_name` is the default for the device's name, unless its user has renamed it.
    ///
    /// # Errors
    /// Names the setting and says what is accepted.
    pub fn resolve(layer: Layer, data_dir: PathBuf, host_name: Option<String>) -> Result<Self, SettingsError> {
        let role = role(layer.role.as_deref())?;
        let max_concurrent_tasks = layer.max_concurrent_tasks.unwrap_or_else(|| tasks_default(role));
        if !(1..=TASKS_MAX).contains(&max_concurrent_tasks) {
            let value = max_concurrent_tasks.to_string();
            let allowed = format!("must be 1 to {TASKS_MAX}");
            return Err(SettingsError::new("max-concurrent-tasks", &value, allowed));
        }
        let name = match layer.name {
            Some(name) => name,
            None => saved_name(&data_dir).or(host_name).unwrap_or_else(|| "device".to_owned()),
        };
        let name = read_name(&name).map_err(|error| SettingsError::new("name", &name, error.to_string()))?;
        let wrong = |name, value: Option<&str>| {
            let value = value.unwrap_or_default().to_owned();
            move |allowed: &'static str| SettingsError::new(name, &value, allowed)
        };
        let page = layer.page.as_deref();
        let page = PageReach::read(page).map_err(wrong("page", page))?;
        let http = layer.http.as_deref();
        let http = Http::read(http, page).map_err(wrong("http", http))?;
        Ok(Self {
            data_dir,
            name,
            name_from: None,
            role,
            tags: words("tag", layer.tags)?.into_iter().collect(),
            sensors: words("sensor", layer.sensors)?.into_iter().collect(),
            bandwidth_mbps: layer.bandwidth.map(bandwidth).transpose()?,
            listen: addresses("listen", layer.listen)?,
            peers: addresses("peer", layer.peers)?,
            mdns: !layer.no_mdns.unwrap_or(false),
            allow: words("allow", layer.allow)?.into_iter().collect(),
            allowed_paths: paths("allowed-path", layer.allowed_paths)?,
            software: paths("software", layer.software)?,
            allow_alone: BTreeSet::new(),
            http_allow: words("http-allow", layer.http_allow)?,
            internet_probe: internet_probe(layer.internet_probe)?,
            alert_webhook: layer.alert_webhook.map(webhook).transpose()?,
            max_concurrent_tasks,
            max_task_time: layer.max_task_time.as_deref().map(max_task_time).transpose()?,
            max_task_disk: layer.max_task_disk.as_deref().map(max_task_disk).transpose()?,
            blobs: blobs(
                layer.blobs_max_bytes.as_deref(),
                layer.blobs_grace.as_deref(),
                layer.payload_max_bytes.as_deref(),
            )?,
            retention: retention(layer.retention.as_deref())?,
            keep_tasks: keep_tasks(layer.keep_tasks)?,
            queue_max: queue_max(layer.queue_max)?,
            http,
            page,
            page_cert: layer.page_cert.unwrap_or_default().iter().map(|file| PathBuf::from(file.trim())).collect(),
            policy: policy(layer.policy_file, layer.policy)?,
            policy_on: true,
            tasks_without_token: layer.tasks_without_token.unwrap_or(false),
            log_format: log_format(layer.log_format.as_deref())?,
            otlp: otlp(layer.otlp.as_deref())?,
            scripts: scripts(layer.handlers)?,
        })
    }
}

/// Parses the owner policy. Checks each limit on its own, and then all together.
fn policy(file: Option<BTreeMap<String, String>>, flags: Option<Vec<String>>) -> Result<OwnerSays, SettingsError> {
    let read = |setting: &'static str, name: &str, value: &str| -> Result<(Key, String), SettingsError> {
        let error = |error: crate::device::policy::RulesError| {
            SettingsError::new(setting, &format!("{name}={value}"), error.to_string())
        };
        let key = Key::from_word(name.trim()).map_err(error)?;
        Rules::new(false).with(&[(key, value.to_owned())].into()).map_err(error)?;
        Ok((key, value.trim().to_owned()))
    };
    let file: Result<Limits, _> =
        file.unwrap_or_default().iter().map(|(name, value)| read("[policy]", name, value)).collect();
    let flag = |text: &String| {
        let (name, value) = text
            .split_once('=')
            .ok_or_else(|| SettingsError::new("policy", text, "write NAME=VALUE, e.g. battery.min=30"))?;
        read("policy", name, value)
    };
    let flags: Result<Limits, _> = flags.unwrap_or_default().iter().map(flag).collect();
    let says = OwnerSays { file: file?, flags: flags? };
    let together = Rules::new(false).with(&says.file).and_then(|rules| rules.with(&says.flags));
    together.map_err(|error| {
        let all: Vec<_> = says.file.iter().chain(&says.flags).map(|(key, value)| format!("{key}={value}")).collect();
        SettingsError::new("policy", &all.join(" "), error.to_string())
    })?;
    Ok(says)
}

fn otlp(text: Option<&str>) -> Result<Option<Collector>, SettingsError> {
    let read =
        |text: &str| text.parse().map_err(|error: BadCollector| SettingsError::new("otlp", text, error.to_string()));
    text.map(read).transpose()
}

fn scripts(handlers: Option<BTreeMap<String, HandlerLayer>>) -> Result<BTreeMap<String, Vec<String>>, SettingsError> {
    let handlers = handlers.unwrap_or_default();
    if handlers.len() > LIST_MAX {
        return Err(SettingsError::new(
            "handlers",
            &handlers.len().to_string(),
            format!("at most {LIST_MAX} are allowed"),
        ));
    }
    let script = |(name, handler): (String, HandlerLayer)| {
        let command = handler.command;
        if command.len() > LIST_MAX {
            let allowed = format!("`command` has {} words; the limit is {LIST_MAX}", command.len());
            return Err(SettingsError::new("handlers", &name, allowed));
        }
        let usable = command.first().is_some_and(|program| !program.is_empty())
            && command.iter().all(|word| !word.contains('\0'));
        let wrong = || SettingsError::new("handlers", &name, "write [handlers.NAME] command = [\"PROGRAM\", \"ARG\"]");
        if usable { Ok((name, command)) } else { Err(wrong()) }
    };
    handlers.into_iter().map(script).collect()
}

fn retention(text: Option<&str>) -> Result<Duration, SettingsError> {
    let Some(text) = text else { return Ok(RETENTION_DEFAULT) };
    let parsed = quantity("retention", text, parse_duration)?;
    let short = || SettingsError::new("retention", text, "write 1m to 365d with the unit, e.g. 48h");
    (parsed >= RETENTION_MIN).then_some(parsed).ok_or_else(short)
}

/// Parses a duration or a size.
fn quantity<T>(name: &'static str, text: &str, parse: fn(&str) -> Result<T, UnitError>) -> Result<T, SettingsError> {
    // The error of a setting repeats its value already.
    let why = |error: UnitError| error.to_string().replacen(&format!("{text:?} "), "", 1);
    parse(text).map_err(|error| SettingsError::new(name, text, why(error)))
}

fn max_task_time(text: &str) -> Result<Duration, SettingsError> {
    let wrong =
        || SettingsError::new("max-task-time", text, "write a duration of at least a second with its unit, e.g. 12h");
    // `12` is more likely to mean hours than seconds.
    let has_unit = text.trim_end().ends_with(|c: char| c.is_ascii_alphabetic());
    Some(quantity("max-task-time", text, parse_duration)?)
        .filter(|time| has_unit && *time >= Duration::from_secs(1))
        .ok_or_else(wrong)
}

fn max_task_disk(text: &str) -> Result<u64, SettingsError> {
    let wrong = || SettingsError::new("max-task-disk", text, "write a size of at least 1MB, e.g. 20GiB");
    Some(quantity("max-task-disk", text, parse_size)?).filter(|bytes| *bytes >= 1_000_000).ok_or_else(wrong)
}

fn bandwidth(mbps: u32) -> Result<u32, SettingsError> {
    let error = || SettingsError::new("bandwidth", &mbps.to_string(), format!("must be 1 to {MBPS_MAX} (Mbit/s)"));
    (1..=MBPS_MAX).contains(&mbps).then_some(mbps).ok_or_else(error)
}

fn keep_tasks(number: Option<u32>) -> Result<u32, SettingsError> {
    let number = number.unwrap_or(KEEP_TASKS_DEFAULT);
    let fits = (1..=KEEP_MAX).contains(&number);
    let error = || SettingsError::new("keep-tasks", &number.to_string(), format!("must be 1 to {KEEP_MAX}"));
    fits.then_some(number).ok_or_else(error)
}

fn queue_max(number: Option<u32>) -> Result<u32, SettingsError> {
    let number = number.unwrap_or(QUEUE_MAX);
    let fits = (1..=QUEUE_MAX).contains(&number);
    let error = || SettingsError::new("queue-max", &number.to_string(), format!("must be 1 to {QUEUE_MAX}"));
    fits.then_some(number).ok_or_else(error)
}

fn role(text: Option<&str>) -> Result<Role, SettingsError> {
    let Some(text) = text else { return Ok(ROLE_DEFAULT) };
    Role::from_word(&text.trim().to_ascii_lowercase()).ok_or_else(|| {
        let words: Vec<_> = Role::ALL.iter().map(|role| role.word()).collect();
        SettingsError::new("role", text, instead(text, &words))
    })
}

fn word(setting: &'static str, text: &str) -> Result<String, SettingsError> {
    let text = composed(text.trim());
    if text.is_empty() || text.len() > NAME_BYTES_MAX || text.chars().any(char::is_control) {
        let allowed = format!("1 to {NAME_BYTES_MAX} bytes (é has two, 字 three) without control characters");
        return Err(SettingsError::new(setting, &text, allowed));
    }
    Ok(text)
}

fn words(setting: &'static str, texts: Option<Vec<String>>) -> Result<Vec<String>, SettingsError> {
    let texts = texts.unwrap_or_default();
    if texts.len() > LIST_MAX {
        let allowed = format!("at most {LIST_MAX} are allowed");
        return Err(SettingsError::new(setting, &texts.len().to_string(), allowed));
    }
    texts.iter().map(|text| word(setting, text)).collect()
}

/// Converts to multiaddr texts, the only format that the network layer reads.
pub(crate) fn addresses(setting: &'static str, texts: Option<Vec<String>>) -> Result<Vec<String>, SettingsError> {
    let texts = texts.unwrap_or_default();
    let allowed = "write an IP address and a port, e.g. 192.168.1.7:4001, or a multiaddr; names are not looked up";
    let read = |text: &String| -> Result<String, SettingsError> {
        let text = text.trim();
        if text.starts_with('/') && text.len() <= 512 {
            return Ok(text.to_owned());
        }
        if setting == "listen"
            && let Ok(port) = text.parse::<u16>()
        {
            return Ok(format!("/ip4/0.0.0.0/tcp/{port}"));
        }
        let address: SocketAddr = text.parse().map_err(|_| SettingsError::new(setting, text, allowed))?;
        let family = if address.is_ipv4() { "ip4" } else { "ip6" };
        Ok(format!("/{family}/{}/tcp/{}", address.ip(), address.port()))
    };
    if texts.len() > LIST_MAX {
        let allowed = format!("at most {LIST_MAX} are allowed");
        return Err(SettingsError::new(setting, &texts.len().to_string(), allowed));
    }
    texts.iter().map(read).collect()
}

fn internet_probe(texts: Option<Vec<String>>) -> Result<Vec<SocketAddr>, SettingsError> {
    let Some(texts) = texts else { return Ok(INTERNET_PROBE_DEFAULT.to_vec()) };
    if texts.len() == 1 && is_off(&texts[0]) {
        return Ok(Vec::new());
    }
    let wrong = |text: &str| SettingsError::new("internet-probe", text, "write ADDR:PORT, e.g. 1.1.1.1:443, or off");
    if texts.len() > PROBES_MAX {
        let allowed = format!("at most {PROBES_MAX} are allowed");
        return Err(SettingsError::new("internet-probe", &texts.len().to_string(), allowed));
    }
    texts.iter().map(|text| text.trim().parse().map_err(|_| wrong(text))).collect()
}

fn webhook(url: String) -> Result<String, SettingsError> {
    if url.len() > URL_BYTES_MAX {
        let allowed = format!("has {} bytes; the limit is {URL_BYTES_MAX}", url.len());
        return Err(SettingsError::new("alert-webhook", &url, allowed));
    }
    let known = url.starts_with("http://") || url.starts_with("https://");
    let wrong = || SettingsError::new("alert-webhook", &url, "write a URL that starts with http:// or https://");
    if known { Ok(url) } else { Err(wrong()) }
}

/// A smaller store is a size whose unit is missing.
const BLOBS_BYTES_MIN: u64 = 64 << 10;

fn blobs(bytes: Option<&str>, grace: Option<&str>, payload: Option<&str>) -> Result<StoreLimits, SettingsError> {
    let default = StoreLimits::default();
    let size = |setting, text: Option<&str>, default, range: RangeInclusive<u64>| match text {
        None => Ok(default),
        Some(text) => Some(quantity(setting, text, parse_size)?).filter(|size| range.contains(size)).ok_or_else(|| {
            let (from, to) = (units::show_size(*range.start()), units::show_size(*range.end()));
            SettingsError::new(setting, text, format!("a size from {from} to {to}, e.g. 512MiB"))
        }),
    };
    let long = |text: &str| quantity("blobs-grace", text, parse_duration);
    let bytes_max = size("blobs-max-bytes", bytes, default.bytes_max, 0..=1 << 50)?;
    if (1..BLOBS_BYTES_MIN).contains(&bytes_max) {
        let text = bytes.unwrap_or_default();
        return Err(SettingsError::new("blobs-max-bytes", text, "is too small for any file; write e.g. 20GiB"));
    }
    Ok(StoreLimits {
        bytes_max,
        grace: grace.map_or(Ok(default.grace), long)?,
        payload_bytes_max: size("payload-max-bytes", payload, default.payload_bytes_max, 1 << 16..=1 << 30)?,
    })
}

fn paths(setting: &'static str, texts: Option<Vec<String>>) -> Result<Vec<PathBuf>, SettingsError> {
    let texts = texts.unwrap_or_default();
    if texts.len() > LIST_MAX {
        return Err(SettingsError::new(setting, &texts.len().to_string(), format!("at most {LIST_MAX} are allowed")));
    }
    let path = |text: &String| {
        // A shell expands only the first one of a list, and the file has none.
        let home = text.trim().strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
        let path = home.unwrap_or_else(|| PathBuf::from(text.trim()));
        let wrong = || SettingsError::new(setting, text, "write an absolute path other than `/`");
        (path.is_absolute() && path.parent().is_some()).then_some(path).ok_or_else(wrong)
    };
    texts.iter().map(path).collect()
}

fn log_format(text: Option<&str>) -> Result<LogFormat, SettingsError> {
    match text.map(|text| text.trim().to_ascii_lowercase()).as_deref() {
        None | Some("text") => Ok(LogFormat::Text),
        Some("json") => Ok(LogFormat::Json),
        Some(other) => Err(SettingsError::new("log-format", other, instead(other, &["text", "json"]))),
    }
}
