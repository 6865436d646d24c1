//! Takes this device out of its cluster.

use crate::args::LeaveArgs;
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use rc_node_base::text::strip_os_error_code;
use rc_node_device::identity::{self, LeaveError};
use rc_node_doctor::is_out;
use rc_node_model::api::{VolumeStatus, VolumeView};
use rc_node_model::reports::LeaveProgress;
use rc_node_model::routes::{CLUSTER, LEAVE, LeaveQuery, PEERS, SHUTDOWN, VOLUMES};
use std::path::Path;
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Time for the other devices to be found, if the node has just been started.
const FIND_TIME_MAX: Duration = Duration::from_secs(10);
/// Time for the node to stop.
const STOP_TIME_MAX: Duration = Duration::from_secs(90);

pub(crate) async fn leave(paths: &NodePaths, args: LeaveArgs) -> Result<u8, CliError> {
    if !identity::has_cluster(&paths.data_dir) {
        let why = format!("{} contains no cluster secret", paths.data_dir.display());
        return Err(CliError::new(
            ExitKind::Failed,
            "this device is in no cluster",
            why,
            "join one: rc-node join WORDS",
        ));
    }

    let mut session = NodeSession::daemon_or_embedded(paths, CommandPermission::NotNeeded).await?;
    let mut progress = ProgressReporter::stderr();
    let ready = prepare(&mut session, &args, &mut progress).await;
    if ready.is_ok() && !session.is_embedded() {
        session.client.call(SHUTDOWN.call()).await?;
    }

    session.close();
    let told = ready?;
    progress.tell("stopping the node", "");
    remove(&paths.data_dir).await?;
    progress.notice("this device has left its cluster; it can join another one: rc-node join WORDS");

    let files = paths.data_dir.join(identity::VOLUMES_DIR).join("files");
    if files.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        progress.notice(&format!("the files of volumes that no other device has taken stay in {}", files.display()));
    }

    if told.online == 0 && told.others > 0 {
        progress
            .notice("no other device was online to be told; if they still list this one, run `rc-node peers forget` on one of them");
    }
    Ok(ExitKind::Ok.code())
}

/// Waits until the other devices have everything.
async fn prepare(
    session: &mut NodeSession,
    args: &LeaveArgs,
    progress: &mut ProgressReporter,
) -> Result<LeaveProgress, CliError> {
    let removal = breakage::of_device(&session.client.call(CLUSTER.call()).await?.id);
    if args.force {
        breakage::tell(&mut session.client, &removal).await;
    } else {
        breakage::confirm(&mut session.client, &removal).await?;
    }

    let began = Instant::now();
    loop {
        let told = session.client.call(LEAVE.call().query(&LeaveQuery { force: args.force })).await?;
        let LeaveProgress { running, tasks_only_here, blobs_only_here, .. } = told;
        if told.is_ready() || told.has_begun && args.force {
            return Ok(told);
        }

        let volume = own_volume(session, &told).await;
        if let Some(why) = told.refused {
            let hint = match volume {
                Some(volume) if volume.status == VolumeStatus::Unavailable => {
                    "bring its directory back, or continue from a snapshot: rc-node volume move NAME DEVICE --force"
                }
                _ if blobs_only_here > 0 => {
                    "start another device; or save it with `rc-node volume get`, and remove it with `rc-node volume rm`"
                }
                _ => "make another device a full member: rc-node peers role DEVICE member --phrase",
            };
            return Err(CliError::new(ExitKind::Failed, "this device cannot leave now", why, hint));
        }

        let is_stuck = began.elapsed() > FIND_TIME_MAX && told.online == 0;
        if let Some(VolumeView { name, problem, .. }) = volume
            && told.has_begun
            && !is_stuck
        {
            let problem = problem.map(|problem| format!(": {problem}")).unwrap_or_default();
            progress.tell(&format!("handing the volume {name} over{problem}"), "");
        } else if told.has_begun && !is_stuck {
            match (running, tasks_only_here, blobs_only_here) {
                (0, 0, blobs) => progress.tell(&format!("copying files to other devices, {blobs} left"), ""),
                (0, tasks, _) => {
                    progress.tell(&format!("handing the records of {} over to other devices", tasks_of(tasks)), "")
                }
                (running, ..) => progress.tell(
                    &format!("waiting for {} to end here or to move; --force does not wait", tasks_of(running)),
                    "",
                ),
            }
        } else if told.others == 0 || is_stuck {
            if is_out(&session.client.call(PEERS.call()).await?) {
                let what = "this device does not belong to the cluster any more";
                let why = "it was revoked, so no other device takes over what it stores";
                return Err(CliError::new(ExitKind::Failed, what, why, "to delete it: rc-node leave --force"));
            }

            let who = match told.others {
                0 => "this device is the only one",
                _ => "no other device that stores tasks is online",
            };
            return Err(CliError::new(
                ExitKind::Failed,
                "no device can take over what this one stores",
                format!(
                    "{who}, and the records of {}, ended ones included, may be only here",
                    tasks_of(tasks_only_here)
                ),
                "start another device of the cluster, or leave and lose these records: rc-node leave --force",
            ));
        }

        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// A volume that is still on this device.
async fn own_volume(session: &mut NodeSession, told: &LeaveProgress) -> Option<VolumeView> {
    let volumes = if told.blobs_only_here > 0 { session.client.call(VOLUMES.call()).await.ok()? } else { Vec::new() };
    volumes.into_iter().find(|volume| volume.device_id == told.id.to_string())
}

fn tasks_of(count: usize) -> String {
    if count == 1 { "1 task".to_owned() } else { format!("{count} tasks") }
}

/// Removes the membership as soon as the node has stopped.
async fn remove(data_dir: &Path) -> Result<(), CliError> {
    let began = Instant::now();
    loop {
        match identity::leave(data_dir) {
            Ok(()) => return Ok(()),
            Err(LeaveError::InUse { .. }) if began.elapsed() < STOP_TIME_MAX => {
                tokio::time::sleep(LOOK_EVERY).await;
            }
            Err(error) => {
                let hint =
                    "the other devices have everything: run `rc-node leave --force` again, or delete the directory";
                return Err(CliError::new(
                    ExitKind::Failed,
                    "cannot remove the membership",
                    strip_os_error_code(&error),
                    hint,
                ));
            }
        }
    }
}
