//! The stored and published forms of services. Devices of other versions read them, too, so new fields must be optional.
//!
//! A service is an entry of the catalog with a finished `command` task in it. Each replica is that task under another
//! idempotency key, so every device that submits it makes the same task.

use crate::catalog::CatalogKind;
use crate::stored_forms::DefinitionForm;
use crate::task::metadata::TaskMetadata;
use crate::task::request::number::InvalidRequest;
use data_encoding::BASE64;
use rc_scheduler::service::{READY_WORDS, ReplicaId, ReplicaRange, ReplicaStage};
use rc_scheduler::{NewTask, TEXT_BYTES_MAX, TaskSpec, wire};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// The variable in a command's payload with its [`ServeOptions`] as JSON. The approval of secrets covers it there.
pub const OPTIONS_VARIABLE: &str = "RCNODE_SERVE";
/// The variable of an attempt with the key of its replica.
pub const REPLICA_VARIABLE: &str = "RC_REPLICA";
/// The entry of `enforces` of a device that can give a command a network of its own.
pub const OWN_NETWORK: &str = "own_network";
/// The permission by which an owner lets the device open the ports of published services.
pub const PUBLISH_PERMISSION: &str = "publish";
/// The longest time to stop that a service can set, in seconds.
pub const STOP_SECONDS_MAX: f64 = 600.0;
/// The label with the name of a replica's service.
pub const SERVICE_LABEL: &str = "service";
/// The state of a replica whose attempt has failed, until the next one begins.
pub const FAILED_STATE: &str = "failed";
/// Longest name of a service, in bytes: it is part of a key in device records.
const NAME_BYTES_MAX: usize = 128;

/// How the program of a replica is reached and watched.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServeOptions {
    /// The port on which it listens.
    pub port: Option<u16>,
    /// The path that answers with 2xx when it is ready.
    pub ready: Option<String>,
    /// Seconds without a connection after which it is stopped.
    pub idle: Option<f64>,
    /// Seconds within which it has to be ready.
    pub start_timeout: Option<f64>,
    /// Seconds between SIGTERM and SIGKILL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_timeout: Option<f64>,
    /// Hosts without a node reach the port at `NAME.local`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub publish: bool,
    /// The port at which they do, if it is another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish_port: Option<u16>,
    /// If its work directory is empty, it gets the directory and the `HOME` of its image.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub image_defaults: bool,
    /// Seconds for which another device must be better before a running replica moves there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub move_after: Option<f64>,
    /// A replica counts as busy as soon as the trend of its load predicts that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scale_ahead: bool,
}

impl ServeOptions {
    /// The options in the payload of a replica.
    pub fn of_payload(payload: &[u8]) -> Self {
        let payload: serde_json::Value = serde_json::from_slice(payload).unwrap_or_default();
        serde_json::from_str(payload["env"][OPTIONS_VARIABLE].as_str().unwrap_or_default()).unwrap_or_default()
    }

    /// The options among the variables of a replica's command.
    pub fn of_variables(variables: &[(String, String)]) -> Self {
        let variable = variables.iter().rfind(|(name, _)| name == OPTIONS_VARIABLE);
        variable.and_then(|(_, json)| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// The time that the program has to end.
    pub fn stop_timeout(&self) -> Duration {
        let seconds = self.stop_timeout.map(|seconds| seconds.min(STOP_SECONDS_MAX));
        seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).unwrap_or(Duration::from_secs(10))
    }

    /// The time without a connection after which the program is stopped.
    pub fn idle(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.idle?).ok()
    }

    /// The time within which the program has to be ready.
    pub fn start_timeout(&self) -> Duration {
        self.start_timeout.and_then(|time| Duration::try_from_secs_f64(time).ok()).unwrap_or(Duration::from_mins(10))
    }
}

/// Services, with the task of their replicas.
pub struct ServiceKind;

impl CatalogKind for ServiceKind {
    const TASK_TYPE: &'static str = rc_scheduler::service::DEFINITION_TYPE;
    const NOUN: &'static str = "service";
    const LIST_COMMAND: &'static str = "rc-node serve ls";
    type Metadata = ServiceSpec;
    type Payload = ReplicaTemplate;

    fn complete(metadata: &mut ServiceSpec, extra: TaskMetadata<'_>) {
        crate::stored_forms::read_service(metadata, extra);
    }

    fn take_setting(metadata: &mut ServiceSpec, from: &ServiceSpec) {
        metadata.replicas = from.replicas;
        metadata.replicas_max = from.replicas_max;
    }
}

/// A service without its task.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServiceSpec {
    /// Orders the versions that have no stamps. Every device requires the field, so new versions have it, too.
    pub version: u64,
    /// When its replicas were last changed, in milliseconds since 1970; scaling does not change them.
    pub revision: u64,
    /// The number of replicas.
    pub replicas: u32,
    /// The number up to which the load adds replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas_max: Option<u32>,
    /// The command, for people.
    pub what: String,
    /// See [`ServeOptions`].
    pub options: ServeOptions,
    /// The revision whose author waited for it at a terminal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched: Option<u64>,
    /// The rules by which it was defined.
    #[serde(rename = "before_0_3", default, skip_serializing_if = "DefinitionForm::is_current")]
    pub form: DefinitionForm,
}

impl ServiceSpec {
    /// The numbers of replicas that it allows.
    pub fn range(&self) -> ReplicaRange {
        let quiet_ms = self.options.idle().unwrap_or(Duration::from_mins(5)).as_millis() as u64;
        ReplicaRange { min: self.replicas as usize, max: self.replicas_max.unwrap_or(self.replicas) as usize, quiet_ms }
    }

    /// The name and the metadata of the service that a task stores.
    pub fn of(spec: &TaskSpec) -> Option<(String, Self)> {
        let extra = (spec.task_type == ServiceKind::TASK_TYPE).then(|| TaskMetadata::of(spec))?;
        Some((extra.name.read()?, ServiceKind::metadata_of(spec)?))
    }
}

/// The task of each replica, without its key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplicaTemplate {
    /// The encoded specification, in base64.
    spec: String,
    payload: Box<RawValue>,
}

impl PartialEq for ReplicaTemplate {
    fn eq(&self, other: &Self) -> bool {
        self.spec == other.spec && self.payload.get() == other.payload.get()
    }
}

impl ReplicaTemplate {
    /// Stores a task.
    pub fn new(task: &NewTask) -> Result<Self, InvalidRequest> {
        let payload =
            serde_json::from_slice(&task.payload).map_err(|error| InvalidRequest::new("task", error.to_string()));
        Ok(Self { spec: BASE64.encode(&wire::encode_spec(&task.spec)), payload: payload? })
    }

    /// The specification; `None` if it is damaged.
    pub fn spec(&self) -> Option<TaskSpec> {
        wire::decode_spec(&BASE64.decode(self.spec.as_bytes()).ok()?).ok()
    }

    /// The task of one replica.
    pub fn task(&self, id: ReplicaId<'_>) -> Option<NewTask> {
        let spec = TaskSpec { idempotency_key: Some(id.to_string()), ..self.spec()? };
        Some(NewTask::new(spec, self.payload.get().as_bytes().into()))
    }
}

/// The state of a replica on its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaPhase {
    /// Its program is not ready yet.
    Starting,
    /// Its program takes connections.
    Ready,
    /// Its program starts for the next connection.
    Idle,
    /// Its program has failed the last check.
    Unhealthy,
    /// Its program has ended, and starts again.
    Restarting,
    /// It only serves its open connections.
    Stopping,
}

impl ReplicaPhase {
    const ALL: [Self; 6] = [Self::Starting, Self::Ready, Self::Idle, Self::Unhealthy, Self::Restarting, Self::Stopping];

    /// The word in records and answers.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Ready => READY_WORDS[0],
            Self::Idle => READY_WORDS[1],
            Self::Unhealthy => "unhealthy",
            Self::Restarting => "restarting",
            Self::Stopping => "stopping",
        }
    }

    /// The state with this word.
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|phase| phase.word() == word)
    }

    /// Whether new connections go to the replica.
    pub const fn takes_connections(self) -> bool {
        matches!(self, Self::Ready | Self::Idle)
    }
}

/// The beginning of the name of a second note about a replica, with a file that it has written outside of a volume.
pub const UNSAVED_NOTE_PREFIX: &str = "unsaved/";

/// The start of the key of a note that tells of the restarts of a replica's program.
pub const RESTARTS_NOTE_PREFIX: &str = "restarts/";

/// The beginning of the name of a note that says how the last program of a service was killed on the device.
pub const KILLED_NOTE_PREFIX: &str = "killed/";

/// The beginning of the name of a note that says when and why a replica of a service has last moved away from the device.
pub const MOVED_NOTE_PREFIX: &str = "moved/";

/// The beginning of the name of a note with a device's [`PublicationState`] for a service.
pub const PUBLISHED_NOTE_PREFIX: &str = "published/";
/// The same for the IP address of the device that answers for the name.
pub const ADDRESS_NOTE_PREFIX: &str = "address/";

/// The part of one device in publishing a service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PublicationState {
    /// Its port is open, so it could answer for the name.
    Open,
    /// It answers for the name.
    Answers,
    /// It should answer, but another host has the name.
    NameTaken,
    /// It cannot, for this cause.
    Failed(String),
}

impl PublicationState {
    /// The text in the record.
    pub fn encode(&self) -> String {
        match self {
            Self::Open => "open".to_owned(),
            Self::Answers => "answers".to_owned(),
            Self::NameTaken => "taken".to_owned(),
            Self::Failed(cause) => cause[..cause.floor_char_boundary(TEXT_BYTES_MAX)].to_owned(),
        }
    }

    /// The state of a device for a service.
    pub fn of(has: &rc_scheduler::Capacity, service: &str) -> Option<Self> {
        let text = has.notes.get(&format!("{PUBLISHED_NOTE_PREFIX}{service}"))?;
        let known = [Self::Open, Self::Answers, Self::NameTaken].into_iter().find(|state| state.encode() == *text);
        Some(known.unwrap_or_else(|| Self::Failed(text.clone())))
    }
}

/// The permission of the devices that have a replica of a service.
pub fn replica_permission(service: &str) -> String {
    format!("{}{}", rc_scheduler::service::BESIDE_PREFIX, rc_node_base::names::composed(service))
}

/// The host name of a published service.
pub fn published_host(service: &str) -> String {
    format!("{}.local", service.to_lowercase())
}

/// The note about a replica in the record of its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaNote<'a> {
    /// Its state.
    pub phase: ReplicaPhase,
    /// The id of its task.
    pub task: &'a str,
    /// The stage of its program.
    pub stage: ReplicaStage,
    /// Words for people, if its program keeps ending.
    pub crash_loop: Option<&'a str>,
}

impl<'a> ReplicaNote<'a> {
    /// The text in the record.
    pub fn encode(self) -> String {
        let words = [self.phase.word(), self.task, self.stage.word()];
        let mut text = Vec::from_iter(words.into_iter().chain(self.crash_loop)).join(" ");
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text
    }

    /// Reads that text.
    pub fn decode(text: &'a str) -> Option<Self> {
        let mut words = text.splitn(4, ' ');
        let word = words.next()?;
        let task = words.next()?;
        Some(Self {
            phase: ReplicaPhase::from_word(word)?,
            task,
            stage: ReplicaStage::of_note(text),
            crash_loop: words.nth(1),
        })
    }
}

/// Checks the name of a service, and returns it in its one Unicode form. The error is a sentence without its subject.
pub fn checked_name(name: &str) -> Result<String, String> {
    match rc_node_base::names::checked(name, "_-.")? {
        name if name.starts_with(['.', '-']) => Err("must begin with a letter or a digit".to_owned()),
        name if name.len() > NAME_BYTES_MAX => Err(format!("has {} bytes; the limit is {NAME_BYTES_MAX}", name.len())),
        name => Ok(name),
    }
}

/// Reads `ADDR:PORT`, or a `PORT` on the loopback.
pub fn listen_address(text: &str) -> Result<SocketAddr, String> {
    let port = text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>();
    let address = port.map(|port| (Ipv4Addr::LOCALHOST, port).into()).or_else(|_| text.parse());
    address.map_err(|_| "is neither a port nor an address with a port, such as 0.0.0.0:8080".to_owned())
}

/// A port of this device that always leads to a service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForwardRule {
    /// The name of the service.
    pub service: String,
    /// The address to listen on; by default the service's port on the loopback.
    pub listen: Option<SocketAddr>,
}

impl std::str::FromStr for ForwardRule {
    type Err = String;

    /// Reads `NAME`, `NAME:PORT` or `NAME:ADDR:PORT`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (name, listen) = text.split_once(':').map_or((text, None), |(name, listen)| (name, Some(listen)));
        let service = checked_name(name).map_err(|why| format!("the name of the service {why}"))?;
        let listen = listen.map(|listen| listen_address(listen).map_err(|why| format!("{listen:?} {why}")));
        Ok(Self { service, listen: listen.transpose()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_names_a_service_and_perhaps_an_address() {
        let listen = |text: &str| text.parse::<ForwardRule>().map(|rule| rule.listen.map(|at| at.to_string()));
        assert_eq!(listen("web"), Ok(None));
        for (text, address) in [("a:81", "127.0.0.1:81"), ("a:0.0.0.0:81", "0.0.0.0:81"), ("a:[::1]:81", "[::1]:81")] {
            assert_eq!(listen(text), Ok(Some(address.to_owned())));
        }
        for text in ["", ":81", "a/b", "a:", "a:65536", "a:0.0.0.0", "..", "a:nas:81"] {
            assert!(listen(text).is_err(), "{text}");
        }
    }
}
