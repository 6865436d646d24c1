//! Validates the values of settings as they were typed. Knows neither their sources nor their defaults.

use super::node::PolicySources;
use super::telemetry::{BadCollector, CollectorAddress, LogFormat};
use rc_node_base::names::composed;
use rc_node_base::suggest::did_you_mean;
use rc_node_base::switch::is_off;
use rc_node_base::units::{UnitError, parse_duration, parse_size, show_size};
use rc_node_device::name::read_name;
use rc_node_device::policy::{LimitKey, LimitStrings, PolicyRules, RulesError};
use rc_node_model::serve::ForwardRule;
use rc_p2p::Multiaddr;
use rc_scheduler::Role;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

const NAME_BYTES_MAX: usize = 64;
const LIST_MAX: usize = 64;
const PROBES_MAX: usize = 8;
const URL_BYTES_MAX: usize = 2_048;
const MBPS_MAX: u32 = 1_000_000;
/// The submitter needs time to read the result.
const RETENTION_MIN: Duration = Duration::from_secs(60);
/// A smaller store is a size whose unit is missing.
const BLOBS_BYTES_MIN: u64 = 64 << 10;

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
    pub(super) fn new(name: &'static str, value: &str, allowed: impl Into<String>) -> Self {
        Self { name, value: value.to_owned(), allowed: allowed.into() }
    }
}

/// A task type declared in the file: `[handlers.NAME]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "[handlers.NAME] with command = [\"PROGRAM\", \"ARGUMENT\"]")]
pub struct HandlerLayer {
    /// The program and its arguments; each task runs one process, unless `warm` is set.
    pub command: Vec<String>,
    /// The time for which an idle process stays, e.g. `5m`. It then reads one task from each line.
    pub warm: Option<String>,
}

/// A number from 1 to `max`.
pub(super) fn count(setting: &'static str, number: u32, max: u32) -> Result<u32, SettingsError> {
    let error = || SettingsError::new(setting, &number.to_string(), format!("must be 1 to {max}"));
    (1..=max).contains(&number).then_some(number).ok_or_else(error)
}

pub(super) fn duration(setting: &'static str, text: &str) -> Result<Duration, SettingsError> {
    quantity(setting, text, parse_duration)
}

pub(super) fn size(setting: &'static str, text: &str, range: RangeInclusive<u64>) -> Result<u64, SettingsError> {
    Some(quantity(setting, text, parse_size)?).filter(|size| range.contains(size)).ok_or_else(|| {
        let from = show_size(*range.start());
        let to = show_size(*range.end());
        SettingsError::new(setting, text, format!("a size from {from} to {to}, e.g. 512MiB"))
    })
}

/// Parses a duration or a size.
fn quantity<T>(name: &'static str, text: &str, parse: fn(&str) -> Result<T, UnitError>) -> Result<T, SettingsError> {
    // The error of a setting repeats its value already.
    let why = |error: UnitError| error.to_string().replacen(&format!("{text:?} "), "", 1);
    parse(text).map_err(|error| SettingsError::new(name, text, why(error)))
}

fn at_most(setting: &'static str, entries: usize, max: usize) -> Result<(), SettingsError> {
    let error = || SettingsError::new(setting, &entries.to_string(), format!("at most {max} are allowed"));
    (entries <= max).then_some(()).ok_or_else(error)
}

/// A list of short names.
pub(super) fn words<C: FromIterator<String>>(setting: &'static str, texts: &[String]) -> Result<C, SettingsError> {
    at_most(setting, texts.len(), LIST_MAX)?;
    texts.iter().map(|text| word(setting, text)).collect()
}

fn word(setting: &'static str, text: &str) -> Result<String, SettingsError> {
    let text = composed(text.trim());
    if text.is_empty() || text.len() > NAME_BYTES_MAX || text.chars().any(char::is_control) {
        let allowed = format!("1 to {NAME_BYTES_MAX} bytes (é has two, 字 three) without control characters");
        return Err(SettingsError::new(setting, &text, allowed));
    }
    Ok(text)
}

pub(super) fn paths(setting: &'static str, texts: &[String]) -> Result<Vec<PathBuf>, SettingsError> {
    at_most(setting, texts.len(), LIST_MAX)?;
    let path = |text: &String| {
        // A shell expands only the first one of a list, and the file has none.
        let home = text.trim().strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
        let path = home.unwrap_or_else(|| PathBuf::from(text.trim()));
        let wrong = || SettingsError::new(setting, text, "write an absolute path other than `/`");
        (path.is_absolute() && path.parent().is_some()).then_some(path).ok_or_else(wrong)
    };
    texts.iter().map(path).collect()
}

/// Reads the entries of the setting `local_dirs`, which may begin with `~/`.
pub fn local_dirs(texts: &[String]) -> Result<Vec<PathBuf>, SettingsError> {
    paths("local_dirs", texts)
}

/// Reads the addresses of `listen` or `peer`: `ADDR:PORT`, a multiaddr, for `peer` also `NAME:PORT`, and for `listen` a
/// port, which stands for all IPv4 and IPv6 addresses.
pub fn multiaddrs(setting: &'static str, texts: &[String]) -> Result<Vec<Multiaddr>, SettingsError> {
    at_most(setting, texts.len(), LIST_MAX)?;
    let is_listen = setting == "listen";
    let allowed = if is_listen {
        "write a port, an IP address and a port, e.g. 192.168.1.7:4001, or a multiaddr"
    } else {
        "write a host and a port, e.g. 192.168.1.7:4001, [fd00::7]:4001 or nas.local:4001, or a multiaddr"
    };

    let mut all = Vec::new();
    for text in texts.iter().map(|text| text.trim()) {
        let spelt = match text.parse::<u16>() {
            Ok(port) if is_listen => vec![format!("/ip4/0.0.0.0/tcp/{port}"), format!("/ip6/::/tcp/{port}")],
            _ if text.starts_with('/') && text.len() <= 512 => vec![text.to_owned()],
            _ => vec![spell_address(text, is_listen).ok_or_else(|| SettingsError::new(setting, text, allowed))?],
        };
        for address in spelt {
            let address = address.parse::<Multiaddr>();
            let address = address.map_err(|error| SettingsError::new(setting, text, error.to_string()))?;
            if !all.contains(&address) {
                all.push(address);
            }
        }
    }
    Ok(all)
}

/// `HOST:PORT` as a multiaddr. A listener takes neither a name nor an interface.
fn spell_address(text: &str, is_listen: bool) -> Option<String> {
    if let (Ok(address), false) = (text.parse::<SocketAddr>(), text.contains('%')) {
        let family = if address.is_ipv4() { "ip4" } else { "ip6" };
        return Some(format!("/{family}/{}/tcp/{}", address.ip(), address.port()));
    }

    let (host, port) = text.rsplit_once(':')?;
    if is_listen {
        return None;
    }

    let port = port.parse::<std::num::NonZeroU16>().ok()?;
    let is_label = |label: &str| {
        (1..64).contains(&label.len()) && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    if let Some((ip, zone)) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')?.split_once('%')) {
        let ip = ip.parse::<std::net::Ipv6Addr>().ok()?;
        if !zone.split('.').all(is_label) {
            return None;
        }
        return Some(format!("/ip6zone/{zone}/ip6/{ip}/tcp/{port}"));
    }

    let name = host.strip_suffix('.').unwrap_or(host);
    // A number at the end is a mistyped IP address.
    let is_number = name.rsplit('.').next()?.chars().all(|c| c.is_ascii_digit());
    (name.len() <= 253 && name.split('.').all(is_label) && !is_number).then(|| format!("/dns/{host}/tcp/{port}"))
}

pub(super) fn forward(texts: &[String]) -> Result<Vec<ForwardRule>, SettingsError> {
    texts
        .iter()
        .map(|text| text.trim().parse().map_err(|why: String| SettingsError::new("forward", text, why)))
        .collect()
}

pub(super) fn name(text: &str) -> Result<String, SettingsError> {
    read_name(text).map_err(|error| SettingsError::new("name", text, error.to_string()))
}

pub(super) fn role(text: &str) -> Result<Role, SettingsError> {
    Role::from_word(&text.trim().to_ascii_lowercase()).ok_or_else(|| {
        let words: Vec<_> = Role::ALL.iter().map(|role| role.word()).collect();
        SettingsError::new("role", text, did_you_mean(text, &words))
    })
}

pub(super) fn bandwidth(mbps: u32) -> Result<u32, SettingsError> {
    let error = || SettingsError::new("bandwidth", &mbps.to_string(), format!("must be 1 to {MBPS_MAX} (Mbit/s)"));
    (1..=MBPS_MAX).contains(&mbps).then_some(mbps).ok_or_else(error)
}

pub(super) fn internet_probe(texts: &[String]) -> Result<Vec<SocketAddr>, SettingsError> {
    if texts.len() == 1 && is_off(&texts[0]) {
        return Ok(Vec::new());
    }
    at_most("internet-probe", texts.len(), PROBES_MAX)?;
    let wrong = |text: &str| SettingsError::new("internet-probe", text, "write ADDR:PORT, e.g. 1.1.1.1:443, or off");
    texts.iter().map(|text| text.trim().parse().map_err(|_| wrong(text))).collect()
}

pub(super) fn webhook(url: &str) -> Result<String, SettingsError> {
    if url.len() > URL_BYTES_MAX {
        let allowed = format!("has {} bytes; the limit is {URL_BYTES_MAX}", url.len());
        return Err(SettingsError::new("alert-webhook", url, allowed));
    }
    let known = url.starts_with("http://") || url.starts_with("https://");
    let wrong = || SettingsError::new("alert-webhook", url, "write a URL that starts with http:// or https://");
    if known { Ok(url.to_owned()) } else { Err(wrong()) }
}

pub(super) fn max_task_time(text: &str) -> Result<Duration, SettingsError> {
    let wrong =
        || SettingsError::new("max-task-time", text, "write a duration of at least a second with its unit, e.g. 12h");
    // `12` is more likely to mean hours than seconds.
    let has_unit = text.trim_end().ends_with(|c: char| c.is_ascii_alphabetic());
    Some(quantity("max-task-time", text, parse_duration)?)
        .filter(|time| has_unit && *time >= Duration::from_secs(1))
        .ok_or_else(wrong)
}

pub(super) fn max_task_disk(text: &str) -> Result<u64, SettingsError> {
    let wrong = || SettingsError::new("max-task-disk", text, "write a size of at least 1MB, e.g. 20GiB");
    Some(quantity("max-task-disk", text, parse_size)?).filter(|bytes| *bytes >= 1_000_000).ok_or_else(wrong)
}

pub(super) fn keep_failed_time(text: &str) -> Result<Duration, SettingsError> {
    let allowed = "write 1s to 365d with the unit, e.g. 48h; `--keep-failed-bytes 0` keeps nothing";
    let time = max_task_time(text).ok().filter(|time| time.as_secs() <= 365 * 86_400);
    time.ok_or_else(|| SettingsError::new("keep-failed-time", text, allowed))
}

pub(super) fn blobs_max_bytes(text: &str) -> Result<u64, SettingsError> {
    let bytes = size("blobs-max-bytes", text, 0..=1 << 50)?;
    if (1..BLOBS_BYTES_MIN).contains(&bytes) {
        return Err(SettingsError::new("blobs-max-bytes", text, "is too small for any file; write e.g. 20GiB"));
    }
    Ok(bytes)
}

pub(super) fn retention(text: &str) -> Result<Duration, SettingsError> {
    let short = || SettingsError::new("retention", text, "write 1m to 365d with the unit, e.g. 48h");
    Some(duration("retention", text)?).filter(|time| *time >= RETENTION_MIN).ok_or_else(short)
}

pub(super) fn log_format(text: &str) -> Result<LogFormat, SettingsError> {
    let text = text.trim().to_ascii_lowercase();
    let all = [LogFormat::Text, LogFormat::Json];
    let unknown = || SettingsError::new("log-format", &text, did_you_mean(&text, &all.map(LogFormat::word)));
    all.into_iter().find(|format| format.word() == text).ok_or_else(unknown)
}

pub(super) fn otlp(text: &str) -> Result<CollectorAddress, SettingsError> {
    text.parse().map_err(|error: BadCollector| SettingsError::new("otlp", text, error.to_string()))
}

/// The limits of `--policy`, each checked on its own.
pub(super) fn policy_flags(texts: &[String]) -> Result<LimitStrings, SettingsError> {
    let flag = |text: &String| {
        let wrong = || SettingsError::new("policy", text, "write NAME=VALUE, e.g. battery.min=30");
        let (name, value) = text.split_once('=').ok_or_else(wrong)?;
        limit("policy", name, value)
    };
    texts.iter().map(flag).collect()
}

/// The limits of `[policy]`, each checked on its own.
pub(super) fn policy_file(table: &BTreeMap<String, String>) -> Result<LimitStrings, SettingsError> {
    table.iter().map(|(name, value)| limit("[policy]", name, value)).collect()
}

fn limit(setting: &'static str, name: &str, value: &str) -> Result<(LimitKey, String), SettingsError> {
    let error = |error: RulesError| SettingsError::new(setting, &format!("{name}={value}"), error.to_string());
    let key = LimitKey::from_word(name.trim()).map_err(error)?;
    PolicyRules::new(false).with(&[(key, value.to_owned())].into()).map_err(error)?;
    Ok((key, value.trim().to_owned()))
}

/// Checks that the limits of the owner policy fit together.
pub(super) fn check_policy(says: &PolicySources) -> Result<(), SettingsError> {
    let together = PolicyRules::new(false).with(&says.file).and_then(|rules| rules.with(&says.flags));
    together.map(drop).map_err(|error| {
        let all: Vec<_> = says.file.iter().chain(&says.flags).map(|(key, value)| format!("{key}={value}")).collect();
        SettingsError::new("policy", &all.join(" "), error.to_string())
    })
}

pub(super) fn scripts(
    handlers: &BTreeMap<String, HandlerLayer>,
) -> Result<BTreeMap<String, Vec<String>>, SettingsError> {
    at_most("handlers", handlers.len(), LIST_MAX)?;
    let script = |(name, HandlerLayer { command, .. }): (&String, &HandlerLayer)| {
        if command.len() > LIST_MAX {
            let allowed = format!("`command` has {} words; the limit is {LIST_MAX}", command.len());
            return Err(SettingsError::new("handlers", name, allowed));
        }
        let usable = command.first().is_some_and(|program| !program.is_empty())
            && command.iter().all(|word| !word.contains('\0'));
        let wrong = || SettingsError::new("handlers", name, "write [handlers.NAME] command = [\"PROGRAM\", \"ARG\"]");
        if usable { Ok((name.clone(), command.clone())) } else { Err(wrong()) }
    };
    handlers.iter().map(script).collect()
}

pub(super) fn warm_scripts(
    handlers: &BTreeMap<String, HandlerLayer>,
) -> Result<BTreeMap<String, Duration>, SettingsError> {
    let time = |(name, text): (&String, &String)| match rc_node_model::task::warm::parse_idle_time(text) {
        Ok(time) => Ok((name.clone(), time)),
        Err(why) => Err(SettingsError::new("handlers", name, format!("`warm` {why}"))),
    };
    handlers.iter().filter_map(|(name, handler)| Some((name, handler.warm.as_ref()?))).map(time).collect()
}
