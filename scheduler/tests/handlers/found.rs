//! Tests what a device reports of tasks that it has no replica of (rule 17).

use super::*;

/// The tasks with which `asker` answers a command, after it has asked `peer`.
fn ask(asker: &mut Core, peer: &mut Core, command: UserCommand) -> Vec<FoundTask> {
    let asks = asker.effects(SchedulerInput::Command { id: 7, command });
    let query = asks.into_iter().find_map(|effect| match effect {
        Effect::Send { message: message @ PeerMessage::Query(_), .. } => Some(message),
        _ => None,
    });
    let answers = peer.effects(SchedulerInput::Message { from: device(PEER), message: query.expect("a question") });
    let told = answers.into_iter().filter_map(|effect| match effect {
        Effect::Send { message, .. } => Some(asker.effects(SchedulerInput::Message { from: device(PEER), message })),
        _ => None,
    });
    let found = told.flatten().find_map(|effect| match effect {
        Effect::Reply { reply: CommandReply::Found(found), .. } => Some(vec![found]),
        Effect::Reply { reply: CommandReply::Tasks { tasks, .. }, .. } => Some(tasks),
        _ => None,
    });
    found.expect("an answer")
}

#[test]
fn a_full_list_has_room_for_newer_tasks_of_other_devices() {
    let (mut asker, mut peer) = (Core::of(3), Core::with_peer());
    asker.meets_peer();
    let tasks = vec![NewTask::new(echo(), b"{}".as_slice().into()); 1_000];
    asker.effects(SchedulerInput::Command { id: 1, command: UserCommand::Submit { tasks, disks: None } });
    peer.now.wall_ms += 1;
    peer.submit(echo());
    let listed = ask(&mut asker, &mut peer, UserCommand::List { limit: 1_000, which: Vec::new() });
    assert_eq!((listed.len(), listed[0].task), (1_000, peer.task()));
}

#[test]
fn a_device_without_a_replica_learns_the_progress_from_the_holder() {
    let mut holder = Core::with_peer();
    holder.submit(echo());
    holder.persisted();
    let (task, epoch) = holder.core.view().running().next().expect("it runs");
    holder.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started });
    holder.does(SchedulerInput::Attempt {
        task,
        epoch,
        event: AttemptEvent::Progress { percent: Some(40), text: "half".to_owned() },
    });

    for command in [UserCommand::Read(task), UserCommand::List { limit: 9, which: Vec::new() }] {
        let mut asker = Core::of(3);
        asker.meets_peer();
        let found = ask(&mut asker, &mut holder, command).pop();
        let live = found.and_then(|found| found.live).expect("what its holder said");
        assert_eq!((live.epoch, live.percent, live.text.as_str()), (epoch, Some(40), "half"));
        assert!(live.started_wall_ms.is_some());
    }
}
