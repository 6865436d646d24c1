//! The owner's policy in answers, and changes to it in requests.

use super::body::parse_json;
use crate::task::request::number::InvalidRequest;
use rc_node_base::units::parse_duration;
use rc_scheduler::TimeSpan;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The policy of this device.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct PolicyView {
    /// `working paused draining`.
    pub state: String,
    /// Why it accepts no work; empty if it does.
    pub reasons: Vec<ReasonView>,
    /// Whether the owner paused it.
    pub paused: bool,
    /// The end of the pause; `null` means until resumed.
    pub paused_until: Option<String>,
    /// Whether it is draining.
    pub draining: bool,
    /// All limits.
    pub limits: Vec<LimitView>,
    /// The sensor readings that the limits are compared with.
    pub readings: ReadingsView,
}

/// One reason why a device accepts no work.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReasonView {
    /// `paused draining policy storage`.
    pub by: String,
    /// The reason as text.
    pub text: String,
}

/// A limit of the policy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LimitView {
    /// `battery.min`, …
    pub name: String,
    /// The value as text; `off` if the limit is not in effect.
    pub value: String,
    /// Where the value comes from: `default`, `config file`, `policy set` or `flag`.
    pub source: String,
}

/// Sensor readings; `null` means unknown.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names are those of a device, with the unit last")]
pub struct ReadingsView {
    /// Whether the device has a battery, as far as is known.
    pub battery: bool,
    pub battery_level: Option<u8>,
    pub charging: Option<bool>,
    pub battery_full: Option<bool>,
    pub battery_temperature_c: Option<f64>,
    pub temperature_c: Option<f64>,
    pub cpu_usage: Option<f64>,
    pub memory_usage: Option<f64>,
}

/// A request to pause a device.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PauseRequest {
    /// `30m`, or a number of seconds; without it, the pause lasts until resumed.
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DurationRequest>"))]
    #[cfg_attr(test, schemars(extend("exclusiveMinimum" = 0, "maximum" = crate::conventions::SECONDS_MAX)))]
    pub duration: Option<Value>,
}

/// Parses the body of a [`PauseRequest`], which may be empty.
///
/// # Errors
/// The duration is invalid or zero.
pub fn parse_pause(body: &[u8]) -> Result<Option<TimeSpan>, InvalidRequest> {
    let body = match body.trim_ascii() {
        b"" => PauseRequest::default(),
        text => parse_json(text)?,
    };
    let text = match body.duration {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text,
        Some(value) => value.to_string(),
    };
    let duration = parse_duration(&text).map_err(|error| InvalidRequest::new("duration", error.to_string()))?;
    if duration.is_zero() {
        return Err(InvalidRequest::new("duration", "must be longer than zero"));
    }
    Ok(Some(TimeSpan::from_ms(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_has_a_length_or_no_end() {
        let span = |text: &[u8]| parse_pause(text).map_err(|error| error.to_string());
        assert_eq!(span(b""), Ok(None));
        assert_eq!(span(b"{}"), Ok(None));
        assert_eq!(span(br#"{"duration": "30m"}"#), Ok(Some(TimeSpan::from_secs(1800))));
        assert_eq!(span(br#"{"duration": 90}"#), Ok(Some(TimeSpan::from_secs(90))));
        for bad in [&br#"{"duration": "soon"}"#[..], br#"{"duration": 0}"#, br#"{"time": 1}"#, b"x"] {
            assert!(span(bad).is_err(), "{}", String::from_utf8_lossy(bad));
        }
    }
}
