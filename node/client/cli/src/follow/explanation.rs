//! Puts the placement of a task into words, with the changes that would let it run.

use super::task::{is_end, waits_for_device};
use crate::error::CliError;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, columns, short_id, shown_lines};
use crate::session::{NodeSession, next};
use rc_node_model::api::{ExplainRowView, ExplainView, OpenAttempt, WouldRunView};
use rc_node_model::reasons::{ReasonKind, optional_words, words_or};
use rc_node_model::routes::EXPLAIN;
use rc_scheduler::{Reason, Status};
use std::collections::BTreeMap;
use std::io::Write;

/// The remedy for a device on which nothing is in the way.
const NOW: &str = "now";

/// Advice for a task that no device can run now: what would make it run, for each device.
pub(crate) async fn advice(session: &mut NodeSession, id: &str) -> String {
    /// Most devices that are listed.
    const SHOWN: usize = 5;
    let other = next("rc-node peers -o wide", "shows what the devices offer");
    // Without an explanation, only the advice is less precise.
    let Ok(view) = session.client.call(EXPLAIN.of(id)).await else { return other };
    let style = OutputStyle::of_stdout();
    let mut devices = BTreeMap::<_, Vec<_>>::new();
    for (row, way) in view
        .rows
        .iter()
        .filter_map(|row| Some((row, what_to_type(row.would_run.as_ref()?, software_failure(row), &style)?)))
        .take(SHOWN)
    {
        devices.entry(way).or_default().push(row.device.as_str());
    }
    if devices.is_empty() {
        let lacks_software = view.rows.iter().any(|row| software_failure(row).is_some());
        return if lacks_software {
            next(&format!("rc-node explain {}", short_id(id)), "shows the reason of each device")
        } else {
            other
        };
    }

    let ways = Vec::from_iter(devices.iter().map(|(way, names)| format!("on {}: {way}", names.join(", "))));
    format!("any of these would let it run\n{}", ways.join("\n"))
}

/// The words of a device that cannot get the task's software.
fn software_failure(row: &ExplainRowView) -> Option<&str> {
    let cause = row.causes.iter().find(|cause| matches!(cause.kind(), ReasonKind::LacksSoftware { .. }))?;
    Some(cause.text())
}

/// Like [`how`], with commands in place of events to wait for; `None` if there is nothing to type.
fn what_to_type(would: &WouldRunView, software_failure: Option<&str>, style: &OutputStyle) -> Option<String> {
    let mut would = would.clone();
    let mut steps = Vec::new();
    would.when.clear();
    for remedy in std::mem::take(&mut would.remedies) {
        match remedy.kind() {
            ReasonKind::WhenOnline | ReasonKind::WhenRestarted => steps.push("after `rc-node start` there"),
            ReasonKind::WhenPolicyAllows => steps.push("within the limits that `rc-node policy show` lists there"),
            ReasonKind::WhenDiskIsHealthy => steps.push("with a working disk; see `rc-node doctor` there"),
            // These pass by themselves.
            ReasonKind::WhenInstalled
            | ReasonKind::WhenStateChanges
            | ReasonKind::WhenQueueHasRoom
            | ReasonKind::WhenSlotIsFree
            | ReasonKind::WhenVolumeIsFree
            | ReasonKind::WhenLessBusy => {}
            _ => would.remedies.push(remedy),
        }
    }
    if let Some(message) = software_failure {
        // The device's advice follows its reason. Without any, no other step would help.
        let (_, advice) = message.split_once("; ")?;
        if !advice.contains('`') && !advice.contains("run: ") {
            return None;
        }
        steps.push(advice.trim_start_matches("on that device, "));
    }

    let others = Some(how(&would, style)?).filter(|words| words != NOW);
    if steps.is_empty() {
        return others;
    }
    let others = others.as_deref().map(|words| words.trim_start_matches("now, "));
    Some(Vec::from_iter(others.into_iter().chain(steps)).join(", and "))
}

/// Prints an explanation as text and a table.
pub(crate) fn print<W: Write>(output: &mut FormatPrinter<W>, view: &ExplainView) -> Result<(), CliError> {
    output.prose(&shown_lines(&head(view)), 2)?;
    if view.rows.is_empty() {
        return Ok(());
    }

    output.list(&view.rows)?;
    let wide = output.format() == OutputFormat::Wide;
    let style = OutputStyle::of_stdout();
    if !has_ended(view) && (wide || view.chosen.is_none() || waits(view)) {
        let what = if view.chosen.is_some() { "What would let it run elsewhere" } else { "What would make it run" };
        output.prose(&would_run(what, &view.rows, &style), 4)?;
    }

    if wide {
        output.prose(
            &format!("\nview hash {} (devices that show the same one have the same information)\n", view.view_hash),
            2,
        )?;
    }
    Ok(())
}

/// Whether the task was submitted and does not run yet.
fn waits(view: &ExplainView) -> bool {
    view.task.task_id.is_some() && waits_for_device(view.task.status())
}

/// Whether nothing more will happen to the task unless somebody retries it.
fn has_ended(view: &ExplainView) -> bool {
    view.task.task_id.is_some() && is_end(view.task.status())
}

/// The text above the table: the task's state and the best device now.
fn head(view: &ExplainView) -> String {
    let task = &view.task;
    let mut lines = Vec::new();
    let ended = has_ended(view);
    match &task.task_id {
        Some(id) => {
            let is = match task.status() {
                Some(Status::Timeout) => "timed out".to_owned(),
                Some(Status::Completed | Status::Failed) => task.status.clone(),
                Some(Status::Cancelled) => "was cancelled".to_owned(),
                _ => format!("is {}", task.status),
            };

            let mut line = format!("{id} ({}) {is}", task.task_type);
            let error = task.error.as_ref().map(|error| format!("{}: {}", error.class, error.message));
            let reason = optional_words(task.cause.as_ref(), task.detail.as_ref().or(task.reason.as_ref()));
            if let Some(why) = error.as_deref().or(reason) {
                line.push_str(&format!(": {why}"));
            }

            if let Some(cause) = task.cause.as_ref().filter(|cause| cause.suspension().is_some()) {
                line = format!("{id} ({}) is {}", task.task_type, cause.text());
            }
            lines.push(line);
        }
        None if task.error.is_some() => {
            let error = task.error.iter().map(|error| format!("{}: {}", error.class, error.message));
            return format!("This {} task would fail: {}\n", task.task_type, error.collect::<String>());
        }
        None => lines.extend(match (&view.chosen, optional_words(task.cause.as_ref(), task.detail.as_ref())) {
            (Some(_), Some(first)) if task.reason() == Some(Reason::WaitingDependency) => {
                Some(format!("This {} task first {first}", task.task_type))
            }
            (Some(_), _) => None,
            (None, Some(why)) => Some(format!("This {} task would wait: {why}", task.task_type)),
            (None, None) => Some(format!("This {} task would wait", task.task_type)),
        }),
    }

    if let Some(who) = task.submitter.as_ref()
        && task.status() == Some(Status::Queued)
    {
        lines.push(format!("It is queued for submitter {who}; at equal priority, submitters take turns"));
    }

    if let Some(at) = &task.not_before {
        lines.push(format!("The next attempt starts after {at}"));
    }

    if let Some(place) = &view.placement {
        let device = &place.device;
        let by = &place.guardian;
        let mut line =
            format!("Attempt {} went to {device}, chosen by {by} with a score of {:.3}", place.attempt, place.score);
        // The first line says more about an attempt that has not ended.
        if !OpenAttempt::goes_on(&place.outcome) {
            line.push_str(&format!("; outcome: {}", words_or(place.cause.as_ref(), &place.outcome)));
        }
        lines.push(line);
    }

    let fit = view.rows.iter().filter(|row| row.unmet.is_empty()).count();
    let place = match (&view.chosen, &view.runner_up) {
        (Some(device), Some(next)) => Some(format!("{device}, with {next} as second choice")),
        (Some(device), None) if fit > 1 => Some(format!("{device}, the only suitable device with a free slot")),
        (Some(device), None) => Some(format!("{device}, the only suitable device")),
        (None, _) => None,
    };

    lines.push(match place {
        Some(place) if task.task_id.is_none() && lines.is_empty() => {
            format!("This {} task would go to {place}:", task.task_type)
        }
        Some(place) if task.task_id.is_none() => format!("Then it would go to {place}:"),
        Some(place) if ended || view.placement.is_some() => format!("If submitted now, it would go to {place}:"),
        Some(place) if task.reason() == Some(Reason::WaitingDependency) => format!("Then it would go to {place}:"),
        Some(place) => format!("Now it would go to {place}:"),
        None if ended && fit > 0 => {
            "If submitted now, it would wait, because all suitable devices are busy:".to_owned()
        }
        None if ended => "If submitted now, it would wait, because no device is suitable:".to_owned(),
        None if fit > 0 => "All suitable devices are busy now:".to_owned(),
        None => "No device is suitable now:".to_owned(),
    });
    lines.join("\n") + "\n\n"
}

/// Lists what would make the task run on each device that is not suitable now.
fn would_run(what: &str, rows: &[ExplainRowView], style: &OutputStyle) -> String {
    let mut lines = Vec::new();
    for row in rows {
        let Some(would) = &row.would_run else { continue };
        let way =
            if style.columns.is_some() { what_to_type(would, software_failure(row), style) } else { how(would, style) };
        lines.extend(way.map(|way| (&row.device, way)));
    }
    if lines.is_empty() {
        return String::new();
    }
    let width = lines.iter().map(|(device, _)| columns(device)).max().unwrap_or(0);
    let pad = |device: &str| " ".repeat(width - columns(device));
    let lines = lines.iter().map(|(device, how)| format!("  on {device}{}  {how}\n", pad(device)));
    format!("\n{what}:\n{}", lines.collect::<String>())
}

/// Describes one remedy, e.g. `now, with --memory 3`; `None` if nothing helps.
fn how(would: &WouldRunView, style: &OutputStyle) -> Option<String> {
    if would.never {
        return None;
    }

    let sooner = would.sooner.as_ref().map_or_else(String::new, |command| format!(" or after `{command}`"));
    // A device that went offline while it was paused does not tell when that was over.
    let until = would.at.iter().filter(|at| !style.is_past(at));
    let mut parts: Vec<_> = until.map(|at| format!("at {}{sooner}", style.clock(at))).collect();
    let mut with = Vec::new();
    let mut without = Vec::new();

    for remedy in &would.remedies {
        match remedy.kind() {
            ReasonKind::WithFlag { flag } => with.push(crate::spelling::taught_flags(flag)),
            ReasonKind::WithoutFlag { .. } => without.push(crate::spelling::taught_flags(remedy.text())),
            _ => parts.push(remedy.text().to_owned()),
        }
    }

    if would.remedies.is_empty() {
        // Some remedies have no code, such as waiting for software that a device has failed to install.
        parts.extend(would.when.iter().map(|what| format!("when {what}")).chain(would.owner.iter().cloned()));
        without.clone_from(&would.flags);
    }

    let is_now = parts.is_empty();
    if is_now {
        parts.push(NOW.to_owned());
    }

    let with = (!with.is_empty()).then(|| ReasonKind::WithFlag { flag: with.join(" ") }.words());
    let flags: Vec<_> = with.into_iter().chain(without).collect();
    let parts = parts.join(" and ");
    let flags = flags.join(" and ");
    Some(match (flags.is_empty(), is_now) {
        (true, _) => parts,
        (false, true) => format!("now, {flags}"),
        // The flags are the task's, and the owner may have to set others.
        (false, false) => format!("{flags}, {parts}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedies_are_short_sentences() {
        let style = OutputStyle::of_stdout();
        let say = |remedies: &[ReasonKind]| {
            let remedies = remedies.iter().cloned().map(Into::into).collect();
            how(&WouldRunView { remedies, ..WouldRunView::default() }, &style).unwrap()
        };
        let with = |flag: &str| ReasonKind::WithFlag { flag: flag.to_owned() };
        let without = || ReasonKind::WithoutFlag { flag: "--gpu".to_owned() };
        let allow = || ReasonKind::OnceAllowed { allow: vec!["command".to_owned()] };
        assert_eq!(say(&[with("--memory 3")]), "now, with --memory 3");
        assert_eq!(say(&[without()]), "now, without --gpu");
        let once = "after `rc-node allow command` there";
        assert_eq!(say(&[allow()]), once);
        let flags = "with --min-cpu-cores 2 --memory 3 and without --gpu";
        assert_eq!(
            say(&[ReasonKind::WhenOnline, allow(), with("--min-cpu-cores 2"), without(), with("--memory 3")]),
            format!("{flags}, when it is online again and {once}")
        );
        assert_eq!(how(&WouldRunView { never: true, ..WouldRunView::default() }, &style), None);
    }

    #[test]
    fn remedies_without_codes_are_shown_as_they_are() {
        let would =
            r#"{"flags": ["--min-cpu-cores 2"], "when": ["it is heard again"], "owner": ["--allow wasm there"]}"#;
        assert_eq!(
            how(&serde_json::from_str(would).unwrap(), &OutputStyle::of_stdout()).unwrap(),
            "--min-cpu-cores 2, when it is heard again and --allow wasm there"
        );
    }

    #[test]
    fn advice_is_something_to_type() {
        let say = |remedies: &[ReasonKind], failure| {
            let remedies = remedies.iter().cloned().map(Into::into).collect();
            let would = WouldRunView { remedies, when: vec!["it has the software".to_owned()], ..Default::default() };
            what_to_type(&would, failure, &OutputStyle::of_stdout())
        };
        let allow = [ReasonKind::WhenInstalled, ReasonKind::OnceAllowed { allow: vec!["command".to_owned()] }];
        let offline = [ReasonKind::WhenOnline, ReasonKind::WithoutFlag { flag: "--gpu".to_owned() }];

        assert_eq!(
            say(&[], Some("no jq for Android; on that device, run: pkg install jq")).unwrap(),
            "run: pkg install jq"
        );
        assert_eq!(say(&allow, None).unwrap(), "after `rc-node allow command` there");
        assert_eq!(say(&offline, None).unwrap(), "without --gpu, and after `rc-node start` there");
        assert_eq!(say(&allow, Some("no jq=9 for Android; it has version 1.7")), None);
        assert_eq!(say(&[ReasonKind::WhenInstalled], None), None);
    }
}
