//! Flags take lists of devices, tags and sensors with commas between them, and a name may have a comma, too. This module
//! asks the node for the cluster's names and joins the parts of such a name again.

use crate::args::{BatchVerb, PeersVerb, SchedVerb, ScheduleVerb, TaskFlags};
use crate::command::CliVerb;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::names::rejoined;
use rc_node_model::routes::PEERS;

/// The flags of the tasks that a verb submits.
pub(crate) fn task_flags(verb: &mut CliVerb) -> Option<&mut TaskFlags> {
    Some(match verb {
        CliVerb::Submit(args) | CliVerb::Plan(args) => &mut args.task,
        CliVerb::Exec(args) => &mut args.task,
        CliVerb::Map(args) => &mut args.each.task,
        CliVerb::Watch(args) => &mut args.each.task,
        CliVerb::Batch(args) => match &mut args.verb {
            BatchVerb::Submit(args) => &mut args.task,
            _ => return None,
        },
        CliVerb::Schedule(args) => match &mut args.verb {
            ScheduleVerb::Add(args) => &mut args.task,
            _ => return None,
        },
        CliVerb::Serve(args) => &mut args.added()?.task,
        _ => return None,
    })
}

/// The lists of names in a verb's flags that have several parts.
pub(crate) fn of(verb: &mut CliVerb) -> Vec<&mut Vec<String>> {
    let mut lists = match verb {
        CliVerb::Sched(args) => match &mut args.verb {
            SchedVerb::Simulate(args) => vec![&mut args.without],
        },
        CliVerb::Peers(args) => match &mut args.verb {
            Some(PeersVerb::Certify { workers, without }) => vec![workers, without],
            Some(PeersVerb::Revoke { keep, .. }) => vec![keep],
            _ => Vec::new(),
        },
        other => task_flags(other).map(|task| task.requirements.name_lists()).unwrap_or_default(),
    };
    lists.retain(|list| list.len() > 1);
    lists
}

/// Joins the parts of known names. Without a node, only the names in this device's settings are known.
pub(crate) async fn rejoin(paths: &NodePaths, lists: Vec<&mut Vec<String>>) {
    let mut known = Vec::new();
    if let Ok(mut session) = NodeSession::daemon(paths).await {
        // The verb reports a node that does not answer.
        for peer in session.client.call(PEERS.call()).await.unwrap_or_default() {
            let others = [peer.distinct_name.into_iter().collect(), peer.tags, peer.sensors.unwrap_or_default()];
            known.extend(others.into_iter().flatten().chain([peer.name]));
        }
    } else if let Ok(own) = paths.settings(rc_node_config::SettingsLayer::default()).map(|settings| settings.node) {
        known.extend(own.tags.into_iter().chain(own.sensors).chain([own.name]));
    }
    let known: Vec<_> = known.iter().map(String::as_str).filter(|name| name.contains(',')).collect();
    for list in lists {
        *list = rejoined(list, &known);
    }
}
