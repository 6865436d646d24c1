//! Says why a device cannot run a command with `--with local`. The scheduler sees only a missing permission, which no owner
//! can grant, so the cause is read from the device's record.

use rc_scheduler::{Capacity, DeviceId, ExplanationRow, PlacementRemedy, UnmetRequirement, shell_word};
use serde::{Deserialize, Serialize};

use super::{CodedReason, ReasonKind};
use crate::api::ExplainView;
use crate::capabilities::{LOCAL_VIEW_CAPABILITY, PRIVATE_FILES_CAPABILITY};
use crate::command::local_view::{ViewId, ViewRef, view_permission};
use crate::command::payload::CommandPayload;

/// The sandbox level that gives a command a root directory of its own.
const SANDBOX_LEVEL: u8 = 2;

/// The cause for which a device cannot use the software of a shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ViewObstacle {
    /// It does not run Linux.
    System,
    /// Its processor has another architecture.
    Architecture,
    /// Its rc-node is older than 0.7.0.
    Release,
    /// Its sandbox has a level below 2.
    Sandbox,
    /// Its kernel is older than 5.11, or its commands may not open `/dev/fuse`.
    Fuse,
    /// It is worker-only, and the task does not name it.
    Guest,
}

impl ViewObstacle {
    /// The cause in a few words. `actual` is the device's system, architecture or sandbox level.
    pub fn cause(self, actual: &str) -> String {
        let actual = actual.escape_debug();
        match self {
            Self::System => format!("its system is {actual}, not Linux"),
            Self::Architecture => format!("its processor has another architecture, {actual}"),
            Self::Release => "its rc-node is older than 0.7.0".to_owned(),
            Self::Sandbox => format!("its sandbox has level {actual}, not {SANDBOX_LEVEL}"),
            Self::Fuse => "it has no usable /dev/fuse, or its Linux is older than 5.11".to_owned(),
            Self::Guest => "it is worker-only".to_owned(),
        }
    }

    /// The way to let the device help.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::System | Self::Architecture => "to use it, name packages with --with instead",
            Self::Release => "upgrade it: `rc-node help upgrading`",
            Self::Sandbox => "`rc-node doctor` there says how to raise that",
            Self::Fuse => "there, run `sudo modprobe fuse; sudo chmod 666 /dev/fuse`, and `rc-node restart`",
            Self::Guest => "to let it read your software, name it with --only-devices",
        }
    }

    /// The first obstacle of a device that lacks these permissions, with the value for [`Self::cause`]. `None` if it only has
    /// to allow commands, as far as its record tells.
    fn of(device: &Capacity, arch: &str, missing: &[String]) -> Option<(Self, String)> {
        let lacks = |permission: &str| missing.iter().any(|name| name == permission);
        // Records have the names of `uname`, and views those of Rust.
        let device_arch = match device.arch.as_str() {
            "i686" => "x86",
            "armv6" | "armv7" => "arm",
            other => other,
        };

        Some(if !["", "linux"].contains(&device.platform.as_str()) {
            (Self::System, device.platform.clone())
        } else if !["", arch].contains(&device_arch) {
            (Self::Architecture, device.arch.clone())
        } else if lacks(LOCAL_VIEW_CAPABILITY) {
            (Self::Release, String::new())
        } else if lacks(&view_permission(arch)) && device.task_types.contains(CommandPayload::TASK_TYPE) {
            match device.sandbox_level {
                level @ ..SANDBOX_LEVEL => (Self::Sandbox, level.to_string()),
                _ => (Self::Fuse, String::new()),
            }
        } else if lacks(PRIVATE_FILES_CAPABILITY) {
            (Self::Guest, String::new())
        } else {
            return None;
        })
    }

    /// Replaces the permissions of a view that a row misses by their cause. `arch` is the view's architecture.
    pub fn attach(row: &mut ExplanationRow, device: &Capacity, arch: &str) {
        let of_view = [LOCAL_VIEW_CAPABILITY, PRIVATE_FILES_CAPABILITY, &view_permission(arch)].map(str::to_owned);
        let is_of_view = |unmet: &UnmetRequirement| match unmet {
            UnmetRequirement::Permissions { missing } => missing.iter().any(|name| of_view.contains(name)),
            _ => false,
        };
        let Some(at) = row.unmet.iter().position(is_of_view) else { return };
        let UnmetRequirement::Permissions { mut missing } = row.unmet.remove(at) else { return };
        row.remedies.remove(at);

        let obstacle = Self::of(device, arch, &missing);
        missing.retain(|name| !of_view.contains(name));
        if !missing.is_empty() {
            row.remedies.insert(at, PlacementRemedy::Owner(format!("--allow {} there", missing.join(","))));
            row.unmet.insert(at, UnmetRequirement::Permissions { missing });
        }

        let Some(noted @ (obstacle, _)) = &obstacle else { return };
        let remedy = match obstacle {
            Self::System | Self::Architecture => PlacementRemedy::Never,
            Self::Guest => PlacementRemedy::Ask(format!("--only-devices {}", shell_word(&row.name))),
            _ => PlacementRemedy::Owner(obstacle.advice().to_owned()),
        };
        // As with the notes about software, the text follows the permission that it explains.
        let missing = vec![LOCAL_VIEW_CAPABILITY.to_owned(), serde_json::json!(noted).to_string()];
        row.unmet.insert(at, UnmetRequirement::Permissions { missing });
        row.remedies.insert(at, remedy);
    }

    /// The obstacle that was [attached](Self::attach) to a verdict.
    pub(crate) fn attached(unmet: &UnmetRequirement) -> Option<(Self, String)> {
        let UnmetRequirement::Permissions { missing } = unmet else { return None };
        let [permission, noted] = &missing[..] else { return None };
        serde_json::from_str(noted).ok().filter(|_| permission == LOCAL_VIEW_CAPABILITY)
    }
}

/// A device that could run a command, but not with `--with local`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeftOutDevice {
    /// Its name.
    pub name: String,
    /// The reason.
    pub obstacle: ViewObstacle,
    /// The reason in words.
    pub cause: String,
}

/// The online devices that run commands, by whether they can use the software of this device.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ViewSurvey {
    /// The names of those that can.
    pub able: Vec<String>,
    /// The others.
    pub left_out: Vec<LeftOutDevice>,
}

impl ViewSurvey {
    /// The request for a task whose plan on the device `me` has the answer.
    pub fn request(me: DeviceId, only_devices: &[String], exclude_devices: &[String]) -> Vec<u8> {
        let view = ViewRef::new(me, ViewId([0; 16]));
        let request = serde_json::json!({
            "task_type": CommandPayload::TASK_TYPE,
            "payload": {"argv": ["true"], "with": [view.to_string()]},
            "requirements": {"only_devices": only_devices, "exclude_devices": exclude_devices},
        });
        request.to_string().into_bytes()
    }

    /// Reads that plan.
    pub fn of(plan: &ExplainView) -> Self {
        use ReasonKind::{Excluded, NeverSeen, NotIncluded, Offline, SubmitOnly};
        use ReasonKind::{TypeNotAllowed, TypeNotBuilt, TypeNotPossible, TypeUnknown};

        let mut survey = Self::default();
        for row in &plan.rows {
            let kinds = || row.causes.iter().map(CodedReason::kind);
            let is_absent =
                kinds().any(|kind| matches!(kind, Offline | NeverSeen | SubmitOnly | Excluded | NotIncluded));
            let runs_no_commands = kinds().any(|kind| {
                matches!(
                    kind,
                    TypeNotAllowed { .. } | TypeNotBuilt { .. } | TypeNotPossible { .. } | TypeUnknown { .. }
                )
            });
            if is_absent || runs_no_commands {
                continue;
            }

            let name = row.device.clone();
            match kinds().find(|kind| matches!(kind, ReasonKind::UnfitForLocal { .. })) {
                Some(ReasonKind::UnfitForLocal { obstacle, actual }) => {
                    survey.left_out.push(LeftOutDevice { name, obstacle: *obstacle, cause: obstacle.cause(actual) });
                }
                _ => survey.able.push(name),
            }
        }
        survey.left_out.sort_by(|one, other| (&one.cause, &one.name).cmp(&(&other.cause, &other.name)));
        survey
    }

    /// The left-out devices in groups with the same cause.
    pub fn groups(&self) -> impl Iterator<Item = &[LeftOutDevice]> {
        self.left_out.chunk_by(|one, other| one.cause == other.cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{DeviceRecord, PlacementCandidate, TaskId, TaskSpec, WhyNot, explain};

    const PERMISSIONS: [&str; 3] = ["local_view", "local_view:x86_64", "private_files"];

    /// The causes and the remedies for an able PC after a change.
    fn explained(change: fn(&mut Capacity)) -> String {
        let mut record = DeviceRecord::default();
        let device = &mut record.capacity;
        device.name = "nas".to_owned();
        device.platform = "linux".to_owned();
        device.arch = "x86_64".to_owned();
        device.sandbox_level = 2;
        device.max_concurrent_tasks = 1;
        device.task_types = ["command".to_owned()].into();
        device.permissions = PERMISSIONS.map(String::from).into();
        change(device);

        let required_permissions = PERMISSIONS.map(String::from).into();
        let spec = TaskSpec { task_type: "command".to_owned(), required_permissions, ..TaskSpec::idempotent() };
        let mut row = explain(TaskId::default(), &spec, [PlacementCandidate::new(&record)], &[].into()).remove(0);
        ViewObstacle::attach(&mut row, &record.capacity, "x86_64");

        let reasons = row.unmet.iter().map(CodedReason::from).chain(CodedReason::remedies(&row));
        let words = Vec::from_iter(reasons.map(|reason| reason.text().to_owned())).join(" | ");
        let texts = format!("{words} {:?} {:?}", row.remedies, super::super::nearest_words(&[row.clone()]));
        assert!(!texts.contains("local_view") && !texts.contains("private_files"), "{texts}");
        words
    }

    fn unable(device: &mut Capacity) -> &mut Capacity {
        device.permissions.remove(PERMISSIONS[1]);
        device
    }

    #[test]
    fn each_obstacle_has_its_cause_and_its_remedy() {
        type DeviceChange = fn(&mut Capacity);
        let table: [(DeviceChange, &str, &str); 7] = [
            (|it| unable(it).platform = "android".to_owned(), "system is android", "with --with instead)"),
            (|it| unable(it).arch = "aarch64".to_owned(), "architecture, aarch64", "with --with instead)"),
            (|it| it.permissions.clear(), "older than 0.7.0", "| once it runs a newer rc-node"),
            (|it| unable(it).sandbox_level = 1, "level 1, not 2", "| once it can use --with local"),
            (|it| _ = unable(it), "no usable /dev/fuse", "| once it can use --with local"),
            (|it| _ = it.permissions.remove(PERMISSIONS[2]), "is worker-only", "| with --only-devices nas"),
            (
                |it| {
                    unable(it).task_types.clear();
                    it.lacks.insert("command".to_owned(), WhyNot::NotAllowed);
                },
                "is not allowed by the device's owner | after",
                "`rc-node allow command` there",
            ),
        ];
        for (change, cause, ending) in table {
            let words = explained(change);
            assert!(words.contains(cause) && words.ends_with(ending), "{words}");
        }
        assert_eq!(explained(|_| {}), "");
    }
}
