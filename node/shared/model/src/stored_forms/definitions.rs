//! The entries of the catalog: schedules, services and templates.

use crate::catalog::{SCHEDULE_KEPT_AS, ScheduleSpec, has_stamps};
use crate::flow::plan::GivenValues;
use crate::serve::{ServeOptions, ServiceSpec};
use crate::task::metadata::TaskMetadata;
use rc_scheduler::TaskId;
use rc_scheduler::catalog::EntryStamps;
use rc_scheduler::service::DEFINITION_TYPE;
use serde::{Deserialize, Serialize};

/// Tells a user how the commands of an [outdated](DefinitionForm::is_outdated) definition have changed.
pub const OUTDATED_DEFINITION: &str = "a release before 0.3.0 has stored it; its commands now reserve the memory that they \
    require, and a result of another task is never run as part of a script";

/// The marks after the time zone of a schedule, by which releases up to 0.7.0 kept it from their predecessors.
const ZONE_MARKS: [&str; 6] =
    [" (with data)", MARK_OF_0_3, " (needs 0.4.0)", " (needs 0.5.0)", " (needs 0.6.0)", " (needs 0.7.0)"];
const MARK_OF_0_3: &str = " (needs 0.3.0)";

/// The rules by which a schedule or a service was defined. The default is today's form; the *early* form is that of the
/// releases before 0.3.0.
///
/// A version that only pauses, scales or restarts a definition keeps its form, in the field `before_0_3`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DefinitionForm {
    is_early: bool,
}

impl DefinitionForm {
    /// Whether it is today's form, which is not stored.
    pub const fn is_current(&self) -> bool {
        !self.is_early
    }

    /// Whether its commands run in another way than when it was defined; see [`OUTDATED_DEFINITION`].
    pub const fn is_outdated(self) -> bool {
        self.is_early
    }

    /// The meaning of the values of `each` and `set` in its flow. These values are part of the stored definition, and
    /// quoting them would change the payloads of its runs.
    pub const fn given_values(self) -> GivenValues {
        if self.is_early { GivenValues::Script } else { GivenValues::Words }
    }

    /// Whether `checkpoint` names a directory, whatever its ending.
    pub const fn has_only_directory_checkpoints(self) -> bool {
        self.is_early
    }

    /// Whether the work directory of its commands is their `HOME` and `TMPDIR`, too.
    pub const fn has_single_directory(self) -> bool {
        self.is_early
    }

    /// All releases since 0.3.0 write stamps.
    fn of_version(self, extra: TaskMetadata<'_>) -> Self {
        Self { is_early: self.is_early || !has_stamps(extra) }
    }
}

/// Completes a schedule that was parsed from the metadata in `extra`.
pub(crate) fn read_schedule(schedule: &mut ScheduleSpec, extra: TaskMetadata<'_>) {
    // When 0.2.0 pauses a schedule of 0.3.0, it drops the stamps, but keeps the mark.
    let is_of_0_3 = schedule.zone.ends_with(MARK_OF_0_3);
    schedule.form = if is_of_0_3 { DefinitionForm::default() } else { schedule.form.of_version(extra) };

    if let Some(zone) = ZONE_MARKS.iter().find_map(|mark| schedule.zone.strip_suffix(mark)) {
        schedule.zone.truncate(zone.len());
    }
}

/// Completes a service that was parsed from the metadata in `extra`.
pub(crate) fn read_service(service: &mut ServiceSpec, extra: TaskMetadata<'_>) {
    service.form = service.form.of_version(extra);
}

/// The stamps of a version that a release before 0.3.0 has stored.
pub(crate) fn implied_stamps(task: TaskId, task_type: &str, extra: &[u8]) -> Option<EntryStamps> {
    let metadata = TaskMetadata::decode(extra).metadata;
    let (defined, set) = match task_type {
        SCHEDULE_KEPT_AS => metadata.read_as().map(|it: ScheduleSpec| (it.begun_ms, it.after_ms))?,
        DEFINITION_TYPE => metadata.read_as().map(|it: ServiceSpec| (it.revision, it.version))?,
        _ => (task.wall_ms(), 0),
    };
    Some(EntryStamps { defined, revision: defined, set })
}

/// The options that a request for a service would have had in the release of its `stored` revision, if they differ from
/// the `requested` ones. Releases before 0.6.0 have no `image_defaults`.
pub fn options_of_earlier_revision(requested: &ServeOptions, stored: &ServeOptions) -> Option<ServeOptions> {
    let differs = requested.image_defaults && !stored.image_defaults;
    differs.then(|| ServeOptions { image_defaults: false, ..requested.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{CatalogKind, ScheduleKind, version_of};
    use crate::serve::ServiceKind;
    use rc_scheduler::TaskSpec;

    const STAMPS: &str = r#""labels":{"stamps":"1 2 3"},"#;

    fn stored(labels: &str, metadata: &str) -> TaskSpec {
        let extra = format!(r#"{{"name":"a",{labels}"metadata":{{{metadata}}}}}"#);
        TaskSpec { extra: extra.into_bytes().into(), ..TaskSpec::default() }
    }

    fn schedule(labels: &str, rest: &str) -> TaskSpec {
        let common =
            r#""after_ms":20,"begun_ms":10,"id":"0a","missed":"once","overlap":"skip","what":"ls","when":"every 1h""#;
        stored(labels, &format!("{common},{rest}"))
    }

    #[test]
    fn a_schedule_is_read_without_its_mark_and_keeps_its_form_when_it_is_stored_again() {
        for (labels, rest, is_early) in [
            ("", r#""zone":"UTC""#, true),
            ("", r#""zone":"UTC (with data)""#, true),
            (STAMPS, r#""zone":"UTC","before_0_3":true"#, true),
            ("", r#""zone":"UTC (needs 0.3.0)""#, false),
            (STAMPS, r#""zone":"UTC (needs 0.3.0)","before_0_3":true"#, false),
            (STAMPS, r#""zone":"UTC (with data)""#, false),
            (STAMPS, r#""zone":"UTC (needs 0.7.0)""#, false),
        ] {
            let read = ScheduleKind::metadata_of(&schedule(labels, rest)).unwrap();
            assert_eq!((read.zone.as_str(), read.form.is_early), ("UTC", is_early), "{labels}{rest}");

            // 0.7.0 reads this field.
            assert_eq!(serde_json::json!(read).get("before_0_3"), is_early.then_some(&true.into()), "{labels}{rest}");
        }
    }

    #[test]
    fn the_schedule_of_a_later_release_is_left_to_others() {
        let read = ScheduleKind::metadata_of(&schedule(STAMPS, r#""zone":"UTC (needs 99.0.0)""#)).unwrap();
        assert!(read.due_times().is_err());
    }

    #[test]
    fn a_service_without_stamps_is_early_and_is_ordered_by_its_own_numbers() {
        let metadata = r#""options":{},"replicas":1,"revision":10,"version":20,"what":"ls""#;
        let is_early = |labels| ServiceKind::metadata_of(&stored(labels, metadata)).unwrap().form.is_early;
        assert_eq!(["", STAMPS].map(is_early), [true, false]);

        let (_, version) = version_of(TaskId::default(), DEFINITION_TYPE, &stored("", metadata).extra).unwrap();
        assert_eq!(version.stamps, EntryStamps { defined: 10, revision: 10, set: 20 });
    }
}
