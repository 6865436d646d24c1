//! Gives the request handlers the operations of each feature.

use crate::state::AppState;
use rc_node_engine::devices::DeviceOperations;
use rc_node_engine::examine::ExamineOperations;
use rc_node_engine::forecast::ForecastOperations;
use rc_node_engine::handle::NodeApi;
use rc_node_engine::health::HealthOperations;
use rc_node_engine::jobs::JobOperations;
use rc_node_engine::membership::MembershipOperations;
use rc_node_engine::schedules::ScheduleOperations;
use rc_node_engine::secrets::SecretOperations;
use rc_node_engine::services::ServiceOperations;
use rc_node_engine::software::SoftwareOperations;
use rc_node_engine::stores::StoreOperations;
use rc_node_engine::submit::TaskSubmitter;
use rc_node_engine::volumes::VolumeOperations;

impl<N: NodeApi> AppState<N> {
    pub(crate) fn devices(&self) -> DeviceOperations<'_, N> {
        DeviceOperations::new(self)
    }

    pub(crate) fn examine(&self) -> ExamineOperations<'_, N> {
        ExamineOperations::new(self)
    }

    pub(crate) fn forecast(&self) -> ForecastOperations<'_, N> {
        ForecastOperations::new(self)
    }

    pub(crate) fn health(&self) -> HealthOperations<'_, N> {
        HealthOperations::new(self)
    }

    pub(crate) fn membership(&self) -> MembershipOperations<'_, N> {
        MembershipOperations::new(self)
    }

    pub(crate) fn schedules(&self) -> ScheduleOperations<'_, N> {
        ScheduleOperations::new(self)
    }

    pub(crate) fn secrets(&self) -> SecretOperations<'_, N> {
        SecretOperations::new(self)
    }

    pub(crate) fn services(&self) -> ServiceOperations<'_, N> {
        ServiceOperations::new(self)
    }

    pub(crate) fn software(&self) -> SoftwareOperations<'_, N> {
        SoftwareOperations::new(self)
    }

    pub(crate) fn stores(&self) -> StoreOperations<'_, N> {
        StoreOperations::new(self)
    }

    pub(crate) fn volumes(&self) -> VolumeOperations<'_, N> {
        VolumeOperations::new(self)
    }

    pub(crate) fn submitter(&self) -> TaskSubmitter<'_, N> {
        TaskSubmitter::new(self)
    }

    pub(crate) fn jobs(&self) -> JobOperations<'_, N> {
        JobOperations::new(self)
    }
}
