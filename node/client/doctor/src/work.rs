//! Whether this device accepts work, and what limits the work that it gets.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_node_model::task::limits;
use rc_scheduler::{Blocked, shell_word};

/// The strongest level of the sandbox.
const LEVEL_MAX: u8 = 2;

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let mut found: Vec<_> = blocked(facts).collect();
    found.extend([role(facts), commands(facts), control_groups(facts), damage(facts)].into_iter().flatten());
    found
}

/// Each reason why it accepts no work.
fn blocked(facts: &DoctorInputs) -> impl Iterator<Item = DoctorFinding> {
    facts.me().into_iter().flat_map(|me| {
        me.blocked.iter().map(|by| {
            let why = me.blocked_why.get(by).map_or_else(String::new, |why| match by == Blocked::Paused.word() {
                // The detail of a pause is its end.
                true => format!(" {why}"),
                false => format!(": {why}"),
            });

            let name = shell_word(me.shown_name());
            let (check, cause, advice) = match Blocked::from_word(by) {
                Some(Blocked::Paused) => {
                    ("paused", "it is paused", "to end the pause, run `rc-node policy resume`".to_owned())
                }
                Some(Blocked::Draining) if me.blocked_why.get(by).is_some_and(|why| why == rc_scheduler::STOPPING) => {
                    let advice = "it waits for its running tasks; to interrupt them, run `rc-node restart --now`";
                    ("draining", "it is draining", advice.to_owned())
                }
                Some(Blocked::Draining) => {
                    ("draining", "it is draining", format!("to end that, run `rc-node peers undrain {name}`"))
                }
                Some(Blocked::Policy) => {
                    let advice =
                        "`rc-node policy show` lists the limits of its owner, and `rc-node policy set` changes them";
                    ("policy", "its owner's limits", advice.to_owned())
                }
                Some(Blocked::Storage) => {
                    ("storage", "its disk accepts no new records", "free some space, and check the disk".to_owned())
                }
                Some(Blocked::Busy) => {
                    ("overload", "it is overloaded", "it accepts work again when its CPU is less busy".to_owned())
                }
                None => ("blocked", by.as_str(), String::new()),
            };
            DoctorFinding::problem(check, format!("this device accepts no work: {cause}{why}"), advice)
        })
    })
}

/// Its role in a certified cluster lets it run tasks.
fn role(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let me = facts.me()?;
    me.only_submits().then(|| {
        let name = shell_word(me.shown_name());
        let advice = format!(
            "to let it run tasks, run `rc-node peers role {name} worker` on a device whose CLUSTER ROLE is member"
        );
        DoctorFinding::problem("role", "this device gets no work: its role in the cluster is submit-only", advice)
    })
}

/// Commands run here, and how well they are isolated.
fn commands(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let Some(level) = facts.status.sandbox_level else {
        let offers = facts.me().is_some_and(|me| me.task_types.iter().any(|offered| offered == "command"));
        return (!offers).then(|| {
            let cause = "this device runs no commands, so `exec` and `map` use other devices";
            DoctorFinding::note("commands", cause, "to change that, run: rc-node allow command")
        });
    };
    (level < LEVEL_MAX).then(|| {
        let why = facts.status.sandbox_lacks.join("; ");
        let why = if why.is_empty() { why } else { format!(": {why}") };
        let cause =
            format!("the sandbox reaches level {level} of {LEVEL_MAX}, so tasks that need more go elsewhere{why}");
        let advice = facts.status.sandbox_advice.clone();
        DoctorFinding::note(
            "sandbox",
            cause,
            advice.unwrap_or_else(|| "`rc-node help sandbox` explains the levels".into()),
        )
    })
}

/// A sandbox that could use control groups has them.
fn control_groups(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let limits_cpu = facts.me()?.enforces.iter().any(|limit| limit == limits::CPU);
    (facts.status.sandbox_level? > 0 && !limits_cpu).then(|| {
        let cause = "the node has no control group for CPU time, so commands with --cpu-limit go to other devices";
        let advice = "systemd gives one to a service of the system: `sudo rc-node service install`";
        DoctorFinding::note("control_groups", cause, advice)
    })
}

fn damage(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let found = &facts.status.storage_found;
    (!found.is_empty()).then(|| {
        let cause = format!("at its last start, the node found damage on its disk: {}", found.join("; "));
        DoctorFinding::note(
            "damage",
            cause,
            "the undamaged data is still used, and other devices have copies; if it happens again, replace the disk",
        )
    })
}
