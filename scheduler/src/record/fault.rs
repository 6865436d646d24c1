//! Marks the outcome of a failed attempt. A mark says one of three things:
//!
//! - The task may run again, for a given cause (rule 24c).
//! - No retry can help, because the task exceeded one of its own limits (rule 24d).
//! - The task's data is on a device that is offline (rule 31g).
//!
//! The mark is the last field of the outcome's body. Versions that do not know it store the body, pass it on, and treat
//! the failure by its class alone. The fields before the mark add details for the versions that know them.

use super::{AttemptOutcome, ClosedFact, Fact, FactRecord, LeaseEnd};
use crate::id::DeviceId;
use crate::reservation::leading_number;
use crate::task::RerunCause;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// How a device failed a task that may succeed elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeviceFault {
    /// The device lacks something that the task needs, such as the program or a permission.
    Unable,
    /// The device's system ended the attempt, for example to free memory.
    Killed,
}

impl DeviceFault {
    const ALL: [Self; 2] = [Self::Unable, Self::Killed];

    const fn mark(self) -> &'static [u8] {
        match self {
            Self::Unable => b"\"device_fault\":\"unable\"}",
            Self::Killed => b"\"device_fault\":\"killed\"}",
        }
    }
}

impl RerunCause {
    /// Whether this cause counts towards the crash limit.
    pub(crate) const fn is_kill(self) -> bool {
        matches!(self, Self::Kill | Self::SuspectedKill | Self::OutOfMemory | Self::SuspectedMemory)
    }

    /// The fault that is stored beside the cause, for a version that does not know the cause. It gives a task to the same device again only
    /// after a kill. A fallback has to run on the same device, and a suspended command may, so both are shown as a kill.
    #[must_use]
    pub const fn fault(self) -> DeviceFault {
        if self.is_kill() || matches!(self, Self::Fallback | Self::Suspension) {
            DeviceFault::Killed
        } else {
            DeviceFault::Unable
        }
    }
}

/// A holder's reason for running a task again.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RerunMark {
    /// The cause.
    pub cause: RerunCause,
    /// The devices that should get the task; empty if the holder knows none that would do better.
    pub devices: Vec<DeviceId>,
}

impl RerunMark {
    /// A mark that prefers these devices.
    #[must_use]
    pub const fn new(cause: RerunCause, devices: Vec<DeviceId>) -> Self {
        Self { cause, devices }
    }

    /// Whether `device` is among the devices that should get the task.
    pub(crate) fn names(&self, device: DeviceId) -> bool {
        self.devices.contains(&device)
    }
}

impl From<RerunCause> for RerunMark {
    fn from(cause: RerunCause) -> Self {
        Self::new(cause, Vec::new())
    }
}

impl From<DeviceFault> for RerunMark {
    fn from(fault: DeviceFault) -> Self {
        match fault {
            DeviceFault::Unable => RerunCause::NotStarted.into(),
            DeviceFault::Killed => RerunCause::Kill.into(),
        }
    }
}

/// The mark of a task that exceeded one of its own limits.
const OWN_LIMIT: &[u8] = b"\"own_limit\":true}";
/// The name of the field that lists devices in one string, separated by commas.
const DATA_ON: &str = "\"data_on\":";
/// The name of the field before the mark of a kill, with the bytes that the task needs.
const MEMORY_NEED: &str = "\"memory_need\":";
/// The name of the field with the cause and the devices of a [`RerunMark`], separated by commas. It precedes
/// [`MEMORY_NEED`] and the mark of the fault.
const RERUN: &str = "\"rerun\":";

/// The fields that precede the mark of a [`DeviceFault`].
struct FaultDetails<'a> {
    /// The value of [`RERUN`].
    rerun: Option<&'a str>,
    /// The value of [`MEMORY_NEED`], bytes.
    memory_need: Option<u64>,
}

/// The value of the last of these fields, if it has this name and is a string.
fn last_string<'a>(fields: &'a [u8], name: &str) -> Option<&'a str> {
    let fields = fields.strip_suffix(b"\"")?;
    let quote = fields.iter().rposition(|byte| *byte == b'"')?;
    if !fields[..quote].ends_with(name.as_bytes()) {
        return None;
    }
    core::str::from_utf8(&fields[quote + 1..]).ok()
}

/// Joins `first` and the devices with commas.
fn comma_separated(first: Option<&str>, devices: &[DeviceId]) -> String {
    let mut words = Vec::from_iter(first.map(str::to_string));
    words.extend(devices.iter().map(ToString::to_string));
    words.join(",")
}

impl FactRecord {
    /// Whether the normal form may have dropped the ends of earlier attempts (rule 9).
    pub(crate) fn may_lack_ends(&self) -> bool {
        self.facts().filter(|fact| matches!(fact, Fact::Closed(_))).count() >= super::keep::CLOSED
    }

    /// The failed attempts since the task was submitted or retried, each with its device.
    pub fn failures(&self) -> impl Iterator<Item = (DeviceId, &AttemptOutcome)> {
        self.facts().filter_map(|fact| match fact {
            Fact::Closed(ClosedFact { epoch, by, close: LeaseEnd::Finished(outcome), .. }) => {
                (!outcome.is_ok() && *epoch > self.resolve().floor).then_some((*by, outcome))
            }
            _ => None,
        })
    }
}

impl AttemptOutcome {
    /// The start of the error message if the device had too little memory for the attempt (rule 24g).
    #[doc(hidden)]
    pub const OUT_OF_MEMORY: &'static str = "the command ran out of memory";

    /// Reads the fields before the mark of `fault`. The body must end with that mark.
    fn fault_details(&self, fault: DeviceFault) -> FaultDetails<'_> {
        let fields = &self.body[..self.body.len() - fault.mark().len()];

        // The body is searched from its end, without a JSON parser. The fields end with
        // `"rerun":"…","memory_need":123,`, of which either may be missing.
        let last_value_start = fields.iter().rposition(|byte| *byte == b':').map_or(0, |colon| colon + 1);
        let (before_last_value, last_value) = fields.split_at(last_value_start);
        let (earlier_fields, memory_need) = match before_last_value.strip_suffix(MEMORY_NEED.as_bytes()) {
            Some(earlier_fields) => (earlier_fields, Some(leading_number(last_value))),
            None => (fields, None),
        };

        let rerun = earlier_fields.strip_suffix(b",").and_then(|fields| last_string(fields, RERUN));
        FaultDetails { rerun, memory_need }
    }

    /// The holder's reason for running the task again. A cause that only a later version knows is replaced by the
    /// default cause of the fault.
    #[doc(hidden)]
    #[must_use]
    pub fn rerun_mark(&self) -> Option<RerunMark> {
        let fault = self.device_fault()?;
        let mut words = self.fault_details(fault).rerun.unwrap_or_default().split(',');
        let named_cause = words.next().and_then(RerunCause::from_word).filter(|cause| cause.fault() == fault);

        let lacked_memory = self.error.as_ref().is_some_and(|(_, message)| message.starts_with(Self::OUT_OF_MEMORY));
        let cause = named_cause.unwrap_or(match fault {
            DeviceFault::Killed if lacked_memory => RerunCause::OutOfMemory,
            _ => RerunMark::from(fault).cause,
        });

        Some(RerunMark::new(cause, words.filter_map(|device| device.parse().ok()).collect()))
    }

    /// The same failure, with a reason for running the task again.
    #[doc(hidden)]
    #[must_use]
    pub fn with_rerun_mark(self, RerunMark { cause, devices }: &RerunMark) -> Self {
        match cause {
            // A failure that is marked already keeps its mark.
            _ if self.device_fault().is_some() => self,
            // These causes need no field: `rerun_mark` derives them from the fault and the error message.
            RerunCause::NotStarted | RerunCause::Kill | RerunCause::OutOfMemory => self.marked(cause.fault().mark()),
            _ => {
                let rerun_field = format!("{RERUN}\"{}\"}}", comma_separated(Some(cause.word()), devices));
                self.marked(rerun_field.as_bytes()).marked(cause.fault().mark())
            }
        }
    }

    /// The cause in the outcome's [`RerunMark`].
    #[doc(hidden)]
    #[must_use]
    pub fn cause(&self) -> Option<RerunCause> {
        Some(self.rerun_mark()?.cause)
    }

    /// Whether any part of the task has run.
    #[doc(hidden)]
    #[must_use]
    pub fn has_started(&self) -> bool {
        !matches!(self.cause(), Some(RerunCause::NotStarted | RerunCause::PassedOn | RerunCause::AwaitsProgram))
            && !self.waits_for_data()
    }

    /// Whether the driver says that memory was short.
    #[doc(hidden)]
    #[must_use]
    pub fn is_out_of_memory(&self) -> bool {
        matches!(self.cause(), Some(RerunCause::OutOfMemory | RerunCause::SuspectedMemory))
    }

    /// The bytes of memory that the task needs, as estimated by the holder on which it ran out of memory.
    pub(crate) fn memory_need(&self) -> Option<u64> {
        if self.is_out_of_memory() { self.fault_details(DeviceFault::Killed).memory_need } else { None }
    }

    /// The same kill, with the memory that the task needs.
    pub(crate) fn with_memory_need(self, bytes: u64) -> Self {
        let mark = DeviceFault::Killed.mark();
        let Some(fields) = self.body.strip_suffix(mark) else { return self };
        Self { body: [fields, format!("{MEMORY_NEED}{bytes},").as_bytes(), mark].concat().into(), ..self }
    }

    /// Whether the device failed the task, and how.
    #[must_use]
    pub fn device_fault(&self) -> Option<DeviceFault> {
        if self.is_ok() {
            return None;
        }
        DeviceFault::ALL.into_iter().find(|fault| self.body.ends_with(fault.mark()))
    }

    /// The same failure, marked as the device's fault.
    #[must_use]
    pub fn with_device_fault(self, fault: DeviceFault) -> Self {
        if self.device_fault().is_some() { self } else { self.marked(fault.mark()) }
    }

    /// Whether the task failed because it exceeded a limit that it asked for, which it would do everywhere.
    #[must_use]
    pub fn is_over_own_limit(&self) -> bool {
        !self.is_ok() && self.body.ends_with(OWN_LIMIT)
    }

    /// The same failure, marked as one that no retry can fix.
    #[must_use]
    pub fn with_own_limit(self) -> Self {
        if self.is_over_own_limit() { self } else { self.marked(OWN_LIMIT) }
    }

    /// Whether the attempt did not start because its data may be on a device that is offline. This does not count
    /// as a failure.
    #[must_use]
    pub fn waits_for_data(&self) -> bool {
        self.data_on().next().is_some()
    }

    /// The devices that may have the data for which the task waits.
    pub fn data_on(&self) -> impl Iterator<Item = DeviceId> {
        let fields = if self.is_ok() { None } else { self.body.strip_suffix(b"}") };
        let list = fields.and_then(|fields| last_string(fields, DATA_ON));
        list.unwrap_or_default().split(',').filter_map(|device| device.parse().ok())
    }

    /// The same failure, marked as a wait for data that one of these devices may have.
    #[must_use]
    pub fn with_data_on(self, devices: &[DeviceId]) -> Self {
        self.marked(format!("{DATA_ON}\"{}\"}}", comma_separated(None, devices)).as_bytes())
    }

    /// Whether the outcome says something about run times and about the speed of its device.
    pub(crate) fn is_measurement(&self) -> bool {
        self.device_fault().is_none() && !self.waits_for_data()
    }

    /// The same outcome without its body, but with its mark.
    pub(crate) fn without_body(&self) -> Self {
        let short = Self { error: self.error.clone(), body: b"{}".as_slice().into(), ..*self };
        match self.rerun_mark() {
            Some(mark) => {
                let short = short.with_rerun_mark(&mark);
                match self.memory_need() {
                    Some(bytes) => short.with_memory_need(bytes),
                    None => short,
                }
            }
            None if self.is_over_own_limit() => short.with_own_limit(),
            None if self.waits_for_data() => short.with_data_on(&self.data_on().collect::<Vec<_>>()),
            None => short,
        }
    }

    /// The same outcome, with a further field before its mark. `field` includes the closing brace.
    #[doc(hidden)]
    #[must_use]
    pub fn with_field(self, field: &[u8]) -> Self {
        let mark = self.mark();
        let extended = self.without_mark().marked(field);
        if mark.is_empty() { extended } else { extended.marked(&mark) }
    }

    /// The same outcome without its mark.
    pub(crate) fn without_mark(self) -> Self {
        let mark = self.mark();
        let Some(fields) = self.body.strip_suffix(mark.as_slice()).filter(|_| !mark.is_empty()) else { return self };
        let fields = fields.strip_suffix(b",").unwrap_or(fields);
        Self { body: [fields, b"}"].concat().into(), ..self }
    }

    /// The fields of the mark, with the closing brace; empty if there is no mark.
    fn mark(&self) -> Vec<u8> {
        match self.without_body().body.as_slice() {
            b"{}" => Vec::new(),
            object => object[1..].to_vec(),
        }
    }

    /// Appends a last field to the body. `mark` includes the closing brace.
    fn marked(self, mark: &[u8]) -> Self {
        // The field is spliced in before the closing brace. A body without one counts as an empty object.
        let object = self.body.strip_suffix(b"}").unwrap_or(b"{");
        let mut body = Vec::with_capacity(object.len() + 1 + mark.len());
        body.extend_from_slice(object);
        if object != b"{" {
            body.push(b',');
        }
        body.extend_from_slice(mark);
        Self { body: body.into(), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::ErrorClass;
    use crate::time::TimeSpan;

    #[test]
    fn a_mark_becomes_the_last_field_of_the_body() {
        let failed = |body: &str| AttemptOutcome {
            error: Some((ErrorClass::Task, "no".into())),
            body: body.as_bytes().into(),
            started_wall_ms: 0,
            finished_wall_ms: 0,
            run: TimeSpan::ZERO,
        };
        for (body, marked) in [
            ("", "{\"device_fault\":\"killed\"}"),
            ("{}", "{\"device_fault\":\"killed\"}"),
            ("{\"result\":{}}", "{\"result\":{},\"device_fault\":\"killed\"}"),
        ] {
            assert_eq!(failed(body).device_fault(), None);
            let outcome = failed(body).with_device_fault(DeviceFault::Killed);
            assert_eq!((&*outcome.body, outcome.device_fault()), (marked.as_bytes(), Some(DeviceFault::Killed)));
            assert_eq!(outcome.clone().with_device_fault(DeviceFault::Unable), outcome, "the first mark stays");
            assert_eq!(AttemptOutcome { error: None, ..outcome }.device_fault(), None, "a success is nobody's fault");
        }
        let away = [DeviceId([1; 16]), DeviceId([2; 16])];
        for cause in [RerunCause::Placeholder, RerunCause::Fallback, RerunCause::SuspectedMemory] {
            let mark = RerunMark::new(cause, away.into());
            let outcome = failed("{\"result\":1}").with_rerun_mark(&mark).with_memory_need(7);
            assert_eq!(
                outcome.device_fault(),
                Some(cause.fault()),
                "a version without this cause reads only the fault"
            );
            assert_eq!([outcome.rerun_mark(), outcome.without_body().rerun_mark()], [Some(mark.clone()), Some(mark)]);
            assert_eq!(outcome.without_body().memory_need(), (cause == RerunCause::SuspectedMemory).then_some(7));
        }
        for mark in [RerunCause::Kill, RerunCause::Placeholder].map(RerunMark::from) {
            let marked = |body| failed(body).with_rerun_mark(&mark);
            assert_eq!(marked("{\"a\":1}").with_field(b"\"b\":2}"), marked("{\"a\":1,\"b\":2}"));
            assert_eq!(marked("{}").without_mark(), failed("{}"));
        }
        let unknown = failed("{\"rerun\":\"later\"}").with_device_fault(DeviceFault::Unable);
        assert_eq!(unknown.cause(), Some(RerunCause::NotStarted));
        let waits = failed("{\"result\":null}").with_data_on(&away);
        assert!(waits.data_on().eq(away) && waits.without_body().data_on().eq(away));
        let quoted = core::str::from_utf8(&waits.body).unwrap();
        assert!(!failed(&format!("{{\"result\":{quoted}}}")).waits_for_data(), "a task's own result is no mark");
        let limited = failed("{\"result\":{}}").with_own_limit();
        assert_eq!(&*limited.body, b"{\"result\":{},\"own_limit\":true}");
        assert!(limited.is_over_own_limit() && limited.device_fault().is_none());
        assert_eq!(limited.clone().with_own_limit(), limited);
        let short = limited.clone().without_body();
        assert!(short.is_over_own_limit() && short.body.len() < limited.body.len());
        assert!(!failed("{}").is_over_own_limit() && !AttemptOutcome { error: None, ..limited }.is_over_own_limit());
    }
}
