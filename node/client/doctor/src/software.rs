//! Whether this device can get the software that tasks name. Says nothing in a cluster that allows none.

use crate::facts::DoctorInputs;
use crate::finding::{DoctorFinding, names};

const CHECK: &str = "software";

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let all = &facts.software.devices;
    let mut found = Vec::new();
    let Some(me) = facts.me() else { return found };
    if all.is_empty() {
        return found;
    }

    let Some(own) = all.iter().find(|device| device.device_id == me.id) else {
        let cause = "this device installs no software, so tasks with --with use other devices";
        let advice = "to let it, run: rc-node allow software";
        let runs_commands = me.task_types.iter().any(|offered| offered == "command");
        return Vec::from_iter(runs_commands.then(|| DoctorFinding::note(CHECK, cause, advice)));
    };

    if let Some(why) = own.cannot_download.as_ref()
        && all.iter().all(|it| it.cannot_download.is_some())
    {
        let cause = "no device that is online can download software; one with Internet access needs micromamba";
        found.push(DoctorFinding::note(CHECK, cause, format!("on this device, {why}")));
    }

    if !own.has_packages {
        let cause = format!("no conda packages exist for this device ({}), so it gets only wheels", own.platform);
        found.push(DoctorFinding::note(
            CHECK,
            cause,
            "install programs with its own package manager; `rc-node setup` offers them to the cluster",
        ));
    }

    for activity in facts.software.activities.iter().filter(|activity| activity.device == own.device) {
        let name = if activity.with.is_empty() { "software".to_owned() } else { activity.with.join(" ") };
        found.push(if activity.failed {
            let cause = format!("this device lacks {name}: {}", activity.text);
            DoctorFinding::note(CHECK, cause, "it tries again for the next task that no other device can run")
        } else {
            DoctorFinding::note(CHECK, format!("this device is getting {name}: {}", activity.text), "")
        });
    }
    found
}

/// Names the devices that commands with `--with local` leave out.
pub(crate) fn check_views(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let mut found = Vec::new();
    for group in facts.views.groups() {
        let who = names(group.iter().map(|device| device.name.as_str()));
        let cause = format!("--with local leaves out {who}: {}", group[0].cause);
        found.push(DoctorFinding::note("local", cause, group[0].obstacle.advice()));
    }
    found
}
