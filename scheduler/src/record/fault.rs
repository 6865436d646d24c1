//! Marks failures that are the device's fault and not the task's (rule 24c), those that no retry can mend, because the
//! task exceeded a limit of its own (rule 24d), and attempts whose data is on a device that is away (rule 31g).
//!
//! The mark is the last field of the outcome's body. Versions without it store the body, pass it on, and treat the
//! failure by its class alone.

use super::AttemptOutcome;
use crate::id::DeviceId;
use crate::reservation::leading_number;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

/// How a device failed a task that may succeed elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeviceFault {
    /// It lacks something that the task needs, such as the program or a permission. Nothing of the task has run.
    Unable,
    /// Its system ended the attempt, for example to free memory.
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

const OWN_LIMIT: &[u8] = b"\"own_limit\":true}";
/// The name of the field that lists devices in one string, separated by commas.
const DATA_ON: &str = "\"data_on\":";

/// The name of the field before the mark of a kill, with the bytes that the task needs.
const MEMORY_NEED: &str = "\"memory_need\":";

impl AttemptOutcome {
    /// The beginning of the error of an attempt that its device had too little memory for (rule 24g).
    #[doc(hidden)]
    pub const OUT_OF_MEMORY: &'static str = "the command ran out of memory";

    /// Whether the driver says that memory was short.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        self.error.as_ref().is_some_and(|(_, message)| message.starts_with(Self::OUT_OF_MEMORY))
            && self.device_fault() == Some(DeviceFault::Killed)
    }

    /// The memory that the task needs, in the judgement of the holder on which it has run out of it.
    pub(crate) fn memory_need(&self) -> Option<u64> {
        let fields = self.body.strip_suffix(DeviceFault::Killed.mark()).filter(|_| self.is_out_of_memory())?;
        let (name, value) = fields.split_at(fields.iter().rposition(|byte| *byte == b':')? + 1);
        name.ends_with(MEMORY_NEED.as_bytes()).then(|| leading_number(value))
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
        let fault = DeviceFault::ALL.into_iter().find(|fault| self.body.ends_with(fault.mark()));
        fault.filter(|_| !self.is_ok())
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

    /// The same failure, marked as one that no retry can mend.
    #[must_use]
    pub fn with_own_limit(self) -> Self {
        if self.is_over_own_limit() { self } else { self.marked(OWN_LIMIT) }
    }

    /// Whether the attempt did not start because its data may be on a device that is away. This is no failure.
    #[must_use]
    pub fn waits_for_data(&self) -> bool {
        self.data_on().next().is_some()
    }

    /// The devices that may have the data for which the task waits.
    pub fn data_on(&self) -> impl Iterator<Item = DeviceId> {
        let list = self.body.strip_suffix(b"\"}").filter(|_| !self.is_ok()).and_then(|body| {
            let quote = body.iter().rposition(|byte| *byte == b'"')?;
            body[..quote].ends_with(DATA_ON.as_bytes()).then(|| core::str::from_utf8(&body[quote + 1..]).ok())?
        });
        list.unwrap_or_default().split(',').filter_map(|device| device.parse().ok())
    }

    /// The same failure, marked as a wait for data that one of these devices may have.
    #[must_use]
    pub fn with_data_on(self, devices: &[DeviceId]) -> Self {
        let list: Vec<_> = devices.iter().map(ToString::to_string).collect();
        self.marked(format!("{DATA_ON}\"{}\"}}", list.join(",")).as_bytes())
    }

    /// Whether the outcome says something about run times and about the speed of its device.
    pub(crate) fn is_measurement(&self) -> bool {
        self.device_fault().is_none() && !self.waits_for_data()
    }

    /// The same outcome without its body, but with its mark.
    pub(crate) fn without_body(&self) -> Self {
        let short = Self { error: self.error.clone(), body: b"{}".as_slice().into(), ..*self };
        match self.device_fault() {
            Some(fault) => self.memory_need().into_iter().fold(short.with_device_fault(fault), Self::with_memory_need),
            None if self.is_over_own_limit() => short.with_own_limit(),
            None if self.waits_for_data() => short.with_data_on(&self.data_on().collect::<Vec<_>>()),
            None => short,
        }
    }

    fn marked(self, mark: &[u8]) -> Self {
        // Any other body is empty.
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
