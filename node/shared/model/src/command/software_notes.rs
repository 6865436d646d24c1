//! The words by which tasks and device records speak of software: the permission that stands for installed versions,
//! and the notes in which a device says how far it is with them.

use crate::reasons::ReasonKind;
use rc_scheduler::{Blocked, Capacity, ExplanationRow, TEXT_BYTES_MAX, TaskSpec, UnmetRequirement};

/// The permission that stands for the versions with this id, and the name of a device's note about them.
#[must_use]
pub fn software_permission(id: &str) -> String {
    format!("{}{id}", Capacity::SOFTWARE_PREFIX)
}

/// The id of the versions that a task runs with.
#[must_use]
pub fn software_of(spec: &TaskSpec) -> Option<&str> {
    spec.required_permissions.iter().find_map(|name| name.strip_prefix(Capacity::SOFTWARE_PREFIX))
}

/// The reason why a task waits, if some devices lack only its software: one that is getting it, or else why none can.
#[must_use]
pub fn software_wait(rows: &[ExplanationRow]) -> Option<ReasonKind> {
    let is_busy = |unmet: &&UnmetRequirement| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    let waiting = rows.iter().filter_map(|row| {
        let mut unmet = row.unmet.iter().filter(|unmet| !is_busy(unmet));
        let only = unmet.next().filter(|first| first.awaited_software().is_some() && unmet.next().is_none())?;
        Some((if row.name.is_empty() { row.device.to_string() } else { row.name.clone() }, SoftwareNote::of(only)))
    });

    let (device, note) = waiting.min_by_key(|(_, note)| match note {
        Some(SoftwareNote::Preparing(_)) => 0,
        None => 1,
        Some(SoftwareNote::Failed(_)) => 2,
        Some(SoftwareNote::Lacks(_)) => 3,
    })?;

    Some(match note {
        Some(SoftwareNote::Preparing(step)) => ReasonKind::PreparingSoftware { device, step },
        None => ReasonKind::PreparingSoftware { device, step: "able to install the software".to_owned() },
        Some(SoftwareNote::Failed(message) | SoftwareNote::Lacks(message)) => {
            ReasonKind::SoftwareUnavailable { device, message }
        }
    })
}

/// The state of software that a device does not have.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SoftwareNote {
    /// It is working on it: "installing the software".
    Preparing(String),
    /// It has failed for this reason, and may try again later.
    Failed(String),
    /// It can never have it, unless its owner does what the text says.
    Lacks(String),
}

impl SoftwareNote {
    /// The text for a device's record. The middle of a long one is left out: a tool's last words name the cause.
    #[must_use]
    pub fn encode(&self) -> String {
        let text = match self {
            Self::Preparing(step) => format!("{} {step}", Capacity::INSTALLING_NOTE),
            Self::Failed(why) => format!("failed {why}"),
            Self::Lacks(why) => format!("lacks {why}"),
        };
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        if text.len() <= TEXT_BYTES_MAX {
            return text;
        }
        let half = (TEXT_BYTES_MAX - '…'.len_utf8()) / 2;
        let head = text.floor_char_boundary(half);
        let tail = text.ceil_char_boundary(text.len() - half);
        format!("{}…{}", &text[..head], &text[tail..])
    }

    /// Reads a note of any device.
    #[must_use]
    pub fn decode(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once(' ')?;
        let rest = rest.replace(char::is_control, " ");
        match kind {
            Capacity::INSTALLING_NOTE => Some(Self::Preparing(rest)),
            "failed" => Some(Self::Failed(rest)),
            "lacks" => Some(Self::Lacks(rest)),
            _ => None,
        }
    }

    /// Adds a device's note to the verdict that it has not installed the software; [`Self::of`] reads it from there.
    pub fn attach(unmet: &mut UnmetRequirement, device: &Capacity) {
        let note = unmet.awaited_software().and_then(|permission| device.notes.get(permission)).cloned();
        if let UnmetRequirement::Permissions { missing } = unmet {
            missing.extend(note);
        }
    }

    /// The note that was attached to a verdict.
    #[must_use]
    pub fn of(unmet: &UnmetRequirement) -> Option<Self> {
        let UnmetRequirement::Permissions { missing } = unmet else { return None };
        unmet.awaited_software().and_then(|_| Self::decode(missing.get(1)?))
    }

    /// Whether the device has given up, for now or for good.
    #[must_use]
    pub const fn has_given_up(&self) -> bool {
        !matches!(self, Self::Preparing(_))
    }

    /// The reason why a device with this note, or without one, cannot run the task yet.
    pub(crate) fn reason(note: Option<Self>) -> ReasonKind {
        match note {
            None => ReasonKind::SoftwareNotInstalled,
            Some(Self::Preparing(step)) => ReasonKind::InstallingSoftware { step },
            Some(Self::Failed(message) | Self::Lacks(message)) => ReasonKind::LacksSoftware { message },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_note_keeps_its_beginning_and_its_end() {
        let note = SoftwareNote::Failed(format!("the script failed:\n{}\u{1b} no such file", "ü".repeat(400))).encode();
        assert!(note.len() <= TEXT_BYTES_MAX, "other devices would refuse the whole record");
        let device = Capacity { notes: [(software_permission("1"), note)].into(), ..Capacity::default() };
        let mut unmet = UnmetRequirement::Permissions { missing: vec![software_permission("1")] };
        assert_eq!(SoftwareNote::of(&unmet), None);
        SoftwareNote::attach(&mut unmet, &device);
        let Some(SoftwareNote::Failed(why)) = SoftwareNote::of(&unmet) else { panic!("{unmet:?}") };
        assert!(why.starts_with("the script failed: ü") && why.ends_with("ü  no such file"), "{why}");
    }
}
