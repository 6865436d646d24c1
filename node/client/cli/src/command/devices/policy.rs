//! `policy`: controls when this device accepts work.
//!
//! Some limits form pairs, and the node adjusts one limit when a later setting contradicts it. The table would then show a
//! value that the owner has never set, with "default" as its source. So this verb names the limit that has caused the change.
//! If `battery.min` is 30, `policy set battery.resume=20` lowers it to 20, and its row says "follows battery.resume".

use crate::args::{PolicyArgs, PolicyVerb};
use crate::command::shared::membership::orders::{pause_body, say, say_what_ends, say_whether_it_works};
use crate::error::{CliError, ExitKind};
use crate::output::{ColourRole, DetailCard, FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_device::policy::{LimitKey, PolicyRules};
use rc_node_model::api::{LimitView, PeerView, PolicyView};
use rc_node_model::routes::{PAUSE, PEERS, POLICY, RESUME, SET_POLICY, SUSPEND};
use serde_json::{Map, Value};

pub(crate) async fn policy(paths: &NodePaths, args: PolicyArgs) -> Result<u8, CliError> {
    // Check the arguments before connecting to the node.
    let pauses = matches!(args.verb, PolicyVerb::Pause { .. });
    let (call, with_limits, output) = match args.verb {
        PolicyVerb::Show { output } => (POLICY.call(), true, output),
        PolicyVerb::Set { limits, output } => (SET_POLICY.call().body(limits_body(&limits)?), true, output),
        PolicyVerb::Pause { suspend, duration, output } => {
            let call = if suspend { SUSPEND.call() } else { PAUSE.call() };
            (call.body(pause_body(duration.as_deref())?), false, output)
        }
        PolicyVerb::Resume { output } => (RESUME.call(), false, output),
    };

    let mut session = NodeSession::daemon(paths).await?;
    let mut view = session.client.call(call).await?;
    let mut output = FormatPrinter::stdout(output.output);
    match output.format() {
        OutputFormat::Json | OutputFormat::Jsonl | OutputFormat::Id => output.one(&view)?,
        OutputFormat::Table | OutputFormat::Wide => {
            output.one(&view)?;
            if with_limits {
                output.text("\n")?;
                name_sources(&mut view.limits);
                output.list(&view.limits)?;
            }
        }
    }

    if !pauses {
        let peers = session.client.call(PEERS.call()).await?;
        let me = peers.iter().find(|peer| peer.me);
        say_what_ends(&view.reasons, me.map(PeerView::shown_name).unwrap_or_default());
        if me.is_some_and(PeerView::only_submits) {
            ProgressReporter::stderr()
                .notice("it gets no work, because it may only submit tasks: `rc-node doctor` says more");
        }
    }
    Ok(ExitKind::Ok.code())
}

fn limits_body(limits: &[String]) -> Result<Vec<u8>, CliError> {
    let mut body = Map::new();
    // Also accepts `NAME VALUE` as two words.
    let pairs: Vec<(&str, &str)> = match limits {
        [name, value] if !name.contains('=') => vec![(name, value)],
        limits => limits.iter().map(|text| name_and_value(text)).collect::<Result<_, _>>()?,
    };

    for (name, value) in pairs {
        let value = if value.eq_ignore_ascii_case("default") { Value::Null } else { Value::from(value) };
        body.insert(name.trim().to_owned(), value);
    }

    Ok(Value::Object(body).to_string().into_bytes())
}

fn name_and_value(text: &str) -> Result<(&str, &str), CliError> {
    text.split_once('=').ok_or_else(|| CliError::usage(format!("{text:?} is not NAME=VALUE"), "e.g. battery.min=30"))
}

impl DetailCard for PolicyView {
    fn id(&self) -> String {
        self.state.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let mut lines = vec![("status", StyledCell::new(say_whether_it_works(&self.reasons)))];
        lines.extend(self.reasons.iter().map(|reason| ("reason", StyledCell::new(say(reason)))));
        let readings = &self.readings;
        let number = |value: Option<f64>, unit: &str| match value {
            Some(value) => format!("{value:.0} {unit}"),
            None => "unknown".to_owned(),
        };

        if readings.battery {
            let charging = match (readings.charging, readings.battery_full) {
                (Some(true), Some(true)) => "on power, full",
                (Some(true), _) => "charging",
                (Some(false), _) => "not charging",
                (None, _) => "charging unknown",
            };
            let level = readings.battery_level.map_or_else(|| "unknown".to_owned(), |level| format!("{level} %"));
            let warm = readings.battery_temperature_c.map_or_else(String::new, |degrees| format!(", {degrees:.0} °C"));
            lines.push(("battery", StyledCell::new(format!("{level}, {charging}{warm}"))));
        }

        lines.push(("temperature", StyledCell::new(number(readings.temperature_c, "°C"))));
        lines.push(("CPU", StyledCell::new(number(readings.cpu_usage, "%"))));
        lines.push(("memory", StyledCell::new(number(readings.memory_usage, "%"))));
        lines
    }
}

/// If `battery.resume=20` has lowered `battery.min`, shows "follows battery.resume" as the source of that limit.
fn name_sources(limits: &mut [LimitView]) {
    const PAIRS: [(LimitKey, LimitKey); 4] = [
        (LimitKey::BatteryMin, LimitKey::BatteryResume),
        (LimitKey::BatteryResume, LimitKey::BatteryMin),
        (LimitKey::TempMax, LimitKey::TempResume),
        (LimitKey::TempResume, LimitKey::TempMax),
    ];

    let rank = |source: &str| ["default", "config file", "policy set", "flag"].iter().position(|word| *word == source);
    let all = limits.to_vec();
    for (own, other) in PAIRS {
        let Some(limit) = limits.iter_mut().find(|limit| limit.name == own.word()) else { continue };
        let Some(leader) = all.iter().find(|limit| limit.name == other.word()) else { continue };
        let is_adjusted = match limit.source.as_str() {
            "default" => limit.value != PolicyRules::new(false).get(own),
            _ => limit.value == leader.value,
        };
        if is_adjusted && rank(&limit.source) < rank(&leader.source) {
            limit.source = format!("follows {other}");
        }
    }
}

impl TableRow for LimitView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["LIMIT", "VALUE", "FROM"], &[]);
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let unit = LimitKey::from_word(&self.name).map_or("", LimitKey::unit);
        let off = self.value.parse::<u32>().is_err();
        let value = format!("{}{}", self.value, if off { "" } else { unit });
        vec![
            StyledCell::new(&self.name),
            StyledCell::new(value),
            StyledCell { text: self.source.clone(), paint: ColourRole::Dim },
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_limit_that_was_adjusted_names_the_one_that_it_follows() {
        let limit = |name: &str, value: &str, source: &str| LimitView {
            name: name.to_owned(),
            value: value.to_owned(),
            source: source.to_owned(),
        };
        let sources = |mut limits: Vec<LimitView>| {
            name_sources(&mut limits);
            limits.into_iter().map(|limit| limit.source).collect::<Vec<_>>()
        };
        let pair = |min: (&str, &str), resume: (&str, &str)| {
            sources(vec![limit("battery.min", min.0, min.1), limit("battery.resume", resume.0, resume.1)])
        };
        assert_eq!(pair(("20", "default"), ("20", "policy set")), ["follows battery.resume", "policy set"]);
        assert_eq!(pair(("20", "config file"), ("20", "policy set")), ["follows battery.resume", "policy set"]);
        assert_eq!(pair(("70", "flag"), ("70", "default")), ["flag", "follows battery.min"]);
        assert_eq!(pair(("40", "default"), ("50", "policy set")), ["default", "policy set"]);
        let temperature = sources(vec![limit("temp.max", "30", "flag"), limit("temp.resume", "26", "default")]);
        assert_eq!(temperature, ["flag", "follows temp.max"]);
    }

    #[test]
    fn limits_are_typed_as_pairs_or_as_two_words() {
        let read = |words: &[&str]| {
            let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
            limits_body(&words).map(|body| serde_json::from_slice::<Value>(&body).unwrap())
        };
        assert_eq!(
            read(&["battery.min=30", "cpu.max=default"]).unwrap(),
            json!({"battery.min": "30", "cpu.max": null})
        );
        assert_eq!(read(&["battery.min", "30"]).unwrap(), json!({"battery.min": "30"}));
        assert_eq!(read(&["windows=22:00-07:00, sat 00:00-24:00"]).unwrap()["windows"], "22:00-07:00, sat 00:00-24:00");
        assert!(read(&["battery.min"]).is_err() && read(&["a=1", "b"]).is_err());
        assert!(pause_body(Some("soon")).is_err() && pause_body(None).unwrap().is_empty());
    }
}
