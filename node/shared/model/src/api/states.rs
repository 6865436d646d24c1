//! Reads the states in answers as the enums that they were written from. The fields are strings, because programs rely on
//! that and because a later version may know further words; for such a word the accessor returns `None`.

use super::batch::BatchTaskView;
use super::cluster::PeerView;
use super::event::EventView;
use super::flow::FlowTaskView;
use super::outcome::{ErrorView, ResultView};
use super::policy::PolicyView;
use super::schedule::ScheduleRunView;
use super::task::{AcceptedView, AttemptView, CancelledView, TaskDetail, TaskView};
use super::why::{DecidedView, ExplainedView};
use crate::member_role::MembershipRole;
use crate::states::{DeviceState, OpenAttempt, SkippedRun};
use rc_scheduler::{ErrorClass, Reason, Status};

/// Gives each view a method with the name of the field.
macro_rules! accessors {
    ($($about:literal $field:ident: $state:ident for $($view:ident),+;)+) => {$($(
        impl $view {
            #[doc = $about]
            #[must_use]
            pub fn $field(&self) -> Option<$state> {
                $state::from_word(self.$field.word()?)
            }
        }
    )+)+};
}

accessors! {
    "The task's status; `None` if this version does not know it."
    status: Status for AcceptedView, BatchTaskView, CancelledView, EventView, ExplainedView, FlowTaskView,
        ResultView, ScheduleRunView, TaskDetail, TaskView;
    "Why the task waits; `None` if it does not, or if this version does not know the reason."
    reason: Reason for AcceptedView, ExplainedView, FlowTaskView, ResultView, TaskDetail, TaskView;
    "The class of the error; `None` if this version does not know it."
    class: ErrorClass for ErrorView;
    "The device's state; `None` if this version does not know it."
    state: DeviceState for PeerView, PolicyView;
    "The state of the attempt; `None` if its end is recorded."
    outcome: OpenAttempt for AttemptView, DecidedView;
}

/// A field that holds a word, or may.
trait WordField {
    fn word(&self) -> Option<&str>;
}

impl WordField for String {
    fn word(&self) -> Option<&str> {
        Some(self)
    }
}

impl WordField for Option<String> {
    fn word(&self) -> Option<&str> {
        self.as_deref()
    }
}

impl ScheduleRunView {
    /// Why the due time has no run; `None` if it has one.
    #[must_use]
    pub fn skipped(&self) -> Option<SkippedRun> {
        SkippedRun::from_word(&self.status)
    }
}

/// The `membership` of a device that has no role, because no member certifies it.
const AWAITS_APPROVAL: &str = "waiting";

impl PeerView {
    /// The device's role in a certified cluster; `None` if it has none, or if this version does not know it.
    #[must_use]
    pub fn membership_role(&self) -> Option<MembershipRole> {
        MembershipRole::from_word(self.membership.word()?)
    }

    /// Whether the device belongs to a certified cluster only once a member approves it.
    #[must_use]
    pub fn awaits_approval(&self) -> bool {
        self.membership.word() == Some(AWAITS_APPROVAL)
    }

    /// Sets the device's role in a certified cluster; without one, it awaits approval.
    #[doc(hidden)]
    pub fn set_membership(&mut self, role: Option<MembershipRole>) {
        self.membership = Some(role.map_or(AWAITS_APPROVAL, MembershipRole::word).to_owned());
    }

    /// Whether the device answers.
    #[must_use]
    pub fn answers(&self) -> bool {
        DeviceState::answers(&self.state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_word_of_a_later_version_is_kept_and_reads_as_none() {
        let view = |status: &str| {
            serde_json::from_value::<CancelledView>(json!({ "task_id": "t", "status": status })).unwrap()
        };
        for status in Status::ALL {
            assert_eq!(view(status.word()).status(), Some(*status));
        }
        let later = view("hibernating");
        assert_eq!((later.status(), later.status.as_str()), (None, "hibernating"));
    }
}
