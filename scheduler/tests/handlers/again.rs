//! Tests retries: a task that ended without a result is retried at a device that knows its end (rule 10).

use super::blame::leased_away;
use super::*;

#[test]
fn a_device_that_knows_no_end_asks_the_others() {
    for has_ended in [false, true] {
        let mut core = Core::with_peer();
        let (task, _) = leased_away(&mut core);
        let effects = core.effects(SchedulerInput::Command { id: 7, command: UserCommand::Reopen(task) });
        let asked = effects.iter().find_map(|effect| match effect {
            Effect::Send { message: PeerMessage::Query(query), .. } => Some(query.id),
            _ => None,
        });
        let (round, term, by) = (0, 1, device(PEER));
        let end = [
            Fact::Settled(SettledFact { round, term, by, by_inc: INC, verdict: TaskVerdict::Cancelled }),
            Fact::Committed(CommittedFact { round, term, by, disks: 2 }),
        ];
        let facts = if has_ended { end.map(|fact| (task, fact)).into() } else { Vec::new() };
        let id = asked.expect("a question");
        let said = core.says(PeerMessage::Reply(QueryReply { id, facts, more: false }));
        let answer = if has_ended { "reply pending" } else { "reply Refused(NotFailed" };
        assert!(said[0].starts_with(answer), "{said:?}");
    }
}
