//! Converts between the policy and its types in the API.

use super::{LimitKey, PolicyError, PolicyReport, PowerSource};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_model::api::{InvalidRequest, LimitView, PolicyView, ReadingsView, ReasonView, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::states::DeviceState;
use serde_json::Value;
use std::collections::BTreeMap;

impl From<PolicyReport> for PolicyView {
    fn from(report: PolicyReport) -> Self {
        let paused = report.order.pause.is_some();
        let draining = report.order.drain;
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

impl From<PolicyError> for ApiProblem {
    fn from(error: PolicyError) -> Self {
        let text = error.to_string();
        match error {
            PolicyError::Rules(_) => Self::new(ErrorCode::Policy, text).hint("`rc-node policy show` lists the limits"),
            PolicyError::Fixed(_) => {
                Self::new(ErrorCode::Policy, text).hint("start the node without that flag or variable")
            }
            PolicyError::Store(_) => Self::new(ErrorCode::Storage, text).hint("free some space; nothing was changed"),
            PolicyError::Stopping => Self::new(ErrorCode::Stopping, text).hint("restart the node"),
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
}
