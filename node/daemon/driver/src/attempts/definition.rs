//! Finds the schedule or the service that a task belongs to.

use crate::tasks::system_tasks::SystemTasks;
use rc_node_model::catalog::{SCHEDULE_KEPT_AS, ScheduleKind};
use rc_node_model::job::JobRef;
use rc_node_model::serve::ServiceSpec;
use rc_node_model::stored_forms::DefinitionForm;
use rc_scheduler::service::{DEFINITION_TYPE, ReplicaId};
use rc_scheduler::{SchedulerView, TaskSpec};

/// The form of a task's definition; today's for a task that has none. The task cannot name its form itself, because that
/// would change its id.
pub(crate) fn form_of(spec: &TaskSpec, system_tasks: &SystemTasks, view: SchedulerView<'_>) -> DefinitionForm {
    let specs_of_type = |task_type| system_tasks.of_type(view, task_type).filter_map(|task| view.spec(task));

    if let Some(replica) = ReplicaId::of(spec) {
        let services = specs_of_type(DEFINITION_TYPE).filter_map(ServiceSpec::of);
        let mut versions =
            services.filter(|(name, service)| name == replica.service && service.revision == replica.revision);
        return versions
            .find(|(_, service)| !service.form.is_current())
            .map(|(_, service)| service.form)
            .unwrap_or_default();
    }

    let Some(schedule_id) = JobRef::of(spec).schedule() else { return DefinitionForm::default() };
    let newest_version = specs_of_type(SCHEDULE_KEPT_AS)
        .filter_map(ScheduleKind::stored_by)
        .filter(|schedule| schedule.id == schedule_id)
        .max_by_key(|schedule| schedule.begun_ms);
    newest_version.map(|schedule| schedule.form).unwrap_or_default()
}
