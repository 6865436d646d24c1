//! Prints services, and the output of their replicas.

use crate::client::ApiClient;
use crate::command::shared::stored::rollout::devices;
use crate::error::{CliError, ExitKind};
use crate::follow::logs::{self, PrintedLog, TaskLogFormat};
use crate::output::{ColourRole, DetailCard, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::units::show_duration;
use rc_node_model::api::{ReplicaView, ServiceStatus, ServiceView};
use rc_node_model::routes::{LogsQuery, SERVICE};
use std::collections::BTreeSet;
use std::time::Duration;

/// Pause between two looks for new replicas.
const PAUSE: Duration = Duration::from_secs(2);

/// Prints the output of one replica. Returns its task, or the reason to stop printing.
async fn log_of(mut client: ApiClient, task: String, follow: bool) -> Result<String, CliError> {
    let mut seen = PrintedLog::default();
    logs::print(
        &mut client,
        &task,
        LogsQuery { follow },
        TaskLogFormat::Streams,
        &mut seen,
        ProgressReporter::stderr(),
    )
    .await?;
    seen.written().await;
    seen.broken.map_or(Ok(task), Err)
}

pub(super) async fn logs(client: &mut ApiClient, service: &str, follow: bool) -> Result<u8, CliError> {
    let mut followed = BTreeSet::new();
    let mut printing = FuturesUnordered::new();
    let printed = async {
        loop {
            let view = client.call_through_restart(SERVICE.of(service)).await?;
            for ReplicaView { task_id, device, .. } in
                view.tasks.iter().filter(|it| followed.insert(it.task_id.clone()))
            {
                if let Some(device) = device.as_ref()
                    && view.tasks.len() > 1
                    && !follow
                {
                    ProgressReporter::stderr().notice(&format!("rc-node: the replica on {device}:"));
                }
                let log = log_of(client.another(), task_id.clone(), follow);
                if follow { printing.push(log) } else { drop(log.await?) }
            }

            if !follow {
                return Ok::<_, CliError>(());
            }

            tokio::select! {
                Some(ended) = printing.next() => drop(followed.remove(&ended?)),
                () = tokio::time::sleep(PAUSE) => {}
            }
        }
    };

    printed.await.or_else(|error| if error.exit == ExitKind::Ok { Ok(()) } else { Err(error) })?;
    Ok(ExitKind::Ok.code())
}

fn wanted(view: &ServiceView) -> String {
    view.replicas_max.map_or(view.replicas.to_string(), |most| format!("{}-{most}", view.replicas))
}

fn status(view: &ServiceView) -> StyledCell {
    let cell = StyledCell::new(serde_json::json!(view.status).as_str().unwrap_or_default());
    let is_bad = matches!(view.status, ServiceStatus::Failing | ServiceStatus::Waiting);
    if is_bad { StyledCell { paint: ColourRole::Bad, ..cell } } else { cell }
}

impl TableRow for ServiceView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["SERVICE", "STATUS", "READY", "PORT", "DEVICES", "COMMAND"], &["REVISION"]);
    const FIT: TableFit = TableFit { spare: &["COMMAND"], clipped: &["DEVICES", "COMMAND"] };
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(&self.name),
            status(self),
            StyledCell::new(format!("{}/{}", self.ready_replicas, wanted(self))),
            StyledCell::some(self.port.map(|port| port.to_string())),
            StyledCell::new(devices(self)),
            StyledCell::new(&self.command),
            StyledCell::new(rfc3339(self.revision)),
        ]
    }
}

impl DetailCard for ServiceView {
    fn id(&self) -> String {
        self.name.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let idle = self.idle.and_then(|idle| Duration::try_from_secs_f64(idle).ok()).map(show_duration);
        let mut lines = vec![
            ("service", StyledCell::new(&self.name)),
            ("status", status(self)),
            ("ready", StyledCell::new(format!("{} of {}", self.ready_replicas, wanted(self)))),
            ("command", StyledCell::new(&self.command)),
            ("port", StyledCell::some(self.port.map(|port| port.to_string()))),
            ("check", StyledCell::some(self.ready.as_ref())),
            ("idle after", StyledCell::some(idle)),
            ("revision", StyledCell::new(rfc3339(self.revision))),
        ];

        let published = self.host.iter().zip(&self.published_by);
        lines.extend(published.map(|(host, device)| ("published", StyledCell::new(format!("as {host}, by {device}")))));
        let address = self.published_address.iter().zip(self.publish_port.or(self.port));
        lines.extend(address.map(|(address, port)| ("address", StyledCell::new(format!("{address}:{port}")))));
        lines.extend(self.moves.iter().map(|words| ("moved", StyledCell::new(words))));
        lines.extend(self.withdrawn.iter().chain(&self.warnings).map(|why| ("note", StyledCell::new(why))));

        let unsaved = rc_node_model::health::of_service_files(self);
        lines.extend(unsaved.map(|it| ("note", StyledCell::new(format!("{}; {}", it.cause, it.advice)))));
        lines.extend(self.tasks.iter().map(|ReplicaView { task_id, revision, state, device, detail, .. }| {
            let device = device.as_ref().map(|device| format!(" on {device}")).unwrap_or_default();
            let earlier = if *revision == self.revision { "" } else { " (earlier revision)" };
            let detail = detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
            ("replica", StyledCell::new(format!("{task_id} {state}{device}{earlier}{detail}")))
        }));

        lines.extend(self.tasks.iter().filter_map(|replica| {
            let text = format!("on {} {}", replica.device.as_ref()?, replica.restarts.as_ref()?);
            Some(("restarted", StyledCell::new(text)))
        }));
        lines
    }
}
