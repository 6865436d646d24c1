//! Collects all that needs attention. `rc_node_model::health` judges everything but tasks.

mod causes;
mod dismissal;
mod maps;
mod tasks;

use crate::devices::DeviceOperations;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::task_output::output_tail;
use crate::schedules::ScheduleOperations;
use crate::services::ServiceOperations;
use crate::stores::StoreOperations;
use crate::volumes::VolumeOperations;
use futures_util::future::join_all;
use rc_node_base::suggest::did_you_mean;
use rc_node_model::api::{InvalidRequest, TroubleKind, TroubleSeverity, TroubleTopic, TroubleView};
use rc_node_model::health;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::StoresQuery;
use rc_node_model::routes::TroublesQuery;
use std::time::Duration;

/// The output may be on a device that does not answer.
const OUTPUT_TIME_MAX: Duration = Duration::from_secs(1);

fn read_topic(word: &str) -> Result<TroubleTopic, InvalidRequest> {
    TroubleTopic::ALL.iter().copied().find(|topic| topic.word() == word).ok_or_else(|| {
        let words: Vec<_> = TroubleTopic::ALL.iter().map(|topic| topic.word()).collect();
        InvalidRequest::new("topics", format!("{word:?} is unknown; {}", did_you_mean(word, &words)))
    })
}

/// A check that fails must not pass for "all right".
fn unchecked(topic: TroubleTopic, problem: &ApiProblem) -> Option<TroubleView> {
    // A guest may not ask for notifications, and a node may lack a part.
    let is_meant = problem.code != ApiProblem::may_not_notify().code
        && ErrorCode::from_word(&problem.code) != Some(ErrorCode::NoRoute);
    let trouble = health::trouble(TroubleKind::Unchecked, TroubleSeverity::Note, topic.word());
    let title = format!("the {} could not be checked", topic.word());
    is_meant.then(|| trouble.saying(title, &problem.detail, "try again; the node's log may say more"))
}

/// Lists and dismisses the problems that need attention.
pub struct HealthOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> HealthOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> HealthOperations<'_, N> {
    /// The troubles of the topics in a list with commas, or of all; the worst first.
    pub async fn list_troubles(&self, query: &TroublesQuery) -> Result<Vec<TroubleView>, ApiProblem> {
        let named = query
            .topics
            .as_ref()
            .map(|list| list.split(',').map(read_topic).collect::<Result<Vec<_>, _>>())
            .transpose()?;
        let topics = TroubleTopic::ALL.iter().filter(|topic| named.as_ref().is_none_or(|named| named.contains(topic)));

        let mut all = join_all(topics.map(|topic| self.check(*topic))).await.concat();
        if query.grouped == Some(true) {
            all = causes::fold(self.cluster, all).await;
        }
        join_all(all.iter_mut().map(|trouble| self.add_output(trouble))).await;
        all.sort_by_key(|trouble| (trouble.severity, trouble.effects.is_empty()));
        Ok(all)
    }

    /// An exit code says little, so a failure gets the program's own words.
    async fn add_output(&self, trouble: &mut TroubleView) {
        if matches!(trouble.kind, TroubleKind::TaskFailed | TroubleKind::RunFailed | TroubleKind::ServiceFailing)
            && let Some(Ok(task)) = trouble.task_id.as_ref().map(|task| task.parse())
            && let Ok(tail) = tokio::time::timeout(OUTPUT_TIME_MAX, output_tail(self.cluster, task)).await
        {
            trouble.output = Some(tail.lines()).filter(|lines| !lines.is_empty());
        }
    }

    async fn check(&self, topic: TroubleTopic) -> Vec<TroubleView> {
        let found = self.troubles_of(topic).await;
        let mut found = found.unwrap_or_else(|problem| Vec::from_iter(unchecked(topic, &problem)));
        found.iter_mut().for_each(|trouble| trouble.topic = topic);
        found
    }

    async fn troubles_of(&self, topic: TroubleTopic) -> Result<Vec<TroubleView>, ApiProblem> {
        Ok(match topic {
            TroubleTopic::Schedules => {
                let of = |schedule: &_| [health::of_schedule(schedule), health::of_outdated_schedule(schedule)];
                ScheduleOperations::new(self.cluster).list_schedules().await?.iter().flat_map(of).flatten().collect()
            }
            TroubleTopic::Services => {
                let checks = [health::of_service, health::of_service_files, health::of_outdated_service];
                let of = |service: &_| checks.map(|check| check(service));
                ServiceOperations::new(self.cluster).list_services().await?.iter().flat_map(of).flatten().collect()
            }
            TroubleTopic::Volumes => {
                VolumeOperations::new(self.cluster).known_volumes().await.iter().flat_map(health::of_volume).collect()
            }
            TroubleTopic::Tasks => tasks::troubles(self.cluster).await?,
            TroubleTopic::Stores => {
                let stores = StoreOperations::new(self.cluster).list_stores(StoresQuery { limit: Some(0) }).await?;
                stores.devices.iter().filter_map(health::of_store).collect()
            }
            TroubleTopic::Notifications => {
                let node = self.cluster.notifying_node()?;
                let targets = node.notifier().list_targets(node, &self.cluster.names().await).await?;
                targets.iter().filter_map(health::of_target).collect()
            }
            _ => DeviceOperations::new(self.cluster).list_peers().await?.iter().flat_map(health::of_device).collect(),
        })
    }
}
