//! The owner's policy in answers, and changes to it in requests.

use super::body::parse_json;
use crate::request::number::InvalidRequest;
use crate::states::DeviceState;
use rc_node_base::timestamp::rfc3339;
use rc_node_base::units::parse_duration;
use rc_node_device::policy::{LimitKey, PolicyReport, PowerSource};
use rc_scheduler::TimeSpan;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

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

impl From<PolicyReport> for PolicyView {
    fn from(report: PolicyReport) -> Self {
        let (paused, draining) = (report.order.pause.is_some(), report.order.drain);
        let only_drains = draining && report.reasons.len() == 1;
        let state = match report.reasons.is_empty() {
            true => DeviceState::Working,
            false if only_drains => DeviceState::Draining,
            false => DeviceState::Paused,
        };
        let celsius = |milli: i32| f64::from(milli) / 1000.0;
        let percent = |permille: u32| f64::from(permille) / 10.0;
        let readings = report.readings;
        let battery = match readings.power {
            PowerSource::Battery(battery) => Some(battery),
            PowerSource::Mains => None,
        };
        let limits = report.limits.iter().map(|limit| LimitView {
            name: limit.key.word().to_owned(),
            value: limit.value.clone(),
            source: limit.source.word().to_owned(),
        });
        let reasons = report.reasons.iter();
        Self {
            state: state.word().to_owned(),
            reasons: reasons
                .map(|reason| ReasonView { by: reason.by.word().to_owned(), text: reason.text.clone() })
                .collect(),
            paused,
            paused_until: report.order.pause.and_then(|pause| pause.until_wall_ms).map(rfc3339),
            draining,
            limits: limits.collect(),
            readings: ReadingsView {
                battery: battery.is_some(),
                battery_level: battery.and_then(|battery| battery.level_percent),
                charging: battery.and_then(|battery| battery.charging),
                battery_full: battery.and_then(|battery| battery.full),
                battery_temperature_c: battery.and_then(|battery| battery.temperature_milli_c).map(celsius),
                temperature_c: readings.temperature_milli_c.map(celsius),
                cpu_usage: readings.cpu_permille.map(percent),
                memory_usage: readings.memory_permille.map(percent),
            },
        }
    }
}

/// Parses limits to set: `{"battery.min": 30, "windows": "22:00-07:00", "cpu.max": null}`. `null` removes a setting.
///
/// # Errors
/// Names the limit, and says what is accepted.
pub fn parse_limits(body: &[u8]) -> Result<BTreeMap<LimitKey, Option<String>>, InvalidRequest> {
    let object: BTreeMap<String, Value> = parse_json(body)?;
    if object.is_empty() {
        return Err(InvalidRequest::new("body", "name at least one limit, e.g. {\"battery.min\": 30}"));
    }
    let limit = |(name, value): (String, Value)| {
        let short = || name.chars().take(64).collect::<String>();
        let key = LimitKey::from_word(&name)
            .map_err(|_| InvalidRequest::new(short(), format!("is not a limit; {}", LimitKey::like(&short()))))?;
        let text = match value {
            Value::Null => None,
            Value::Bool(on) => Some(if on { "on" } else { "off" }.to_owned()),
            Value::Number(number) => Some(number.to_string()),
            Value::String(text) => Some(text),
            Value::Array(_) | Value::Object(_) => {
                return Err(InvalidRequest::new("body", format!("{name}: write a word, a number or null")));
            }
        };
        Ok((key, text))
    };
    object.into_iter().map(limit).collect()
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
    fn changes_are_read_or_refused_by_name() {
        let read = parse_limits(br#"{"battery.min": 30, "charge_only": true, "windows": "off", "cpu.max": null}"#);
        let text = |text: &str| Some(text.to_owned());
        let expected = [
            (LimitKey::BatteryMin, text("30")),
            (LimitKey::ChargeOnly, text("on")),
            (LimitKey::Windows, text("off")),
            (LimitKey::CpuMax, None),
        ];
        assert_eq!(read.unwrap(), expected.into());
        for (bad, names) in [
            (&b"[]"[..], "object"),
            (b"{}", "battery.min"),
            (br#"{"batery.min": 3}"#, "batery.min"),
            (br#"{"cpu.max": [1]}"#, "cpu.max"),
        ] {
            let error = parse_limits(bad).unwrap_err().to_string();
            assert!(error.contains(names), "{error}");
        }
    }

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
