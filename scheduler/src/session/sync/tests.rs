//! Tests of rounds of questions, which need no more than the peers.

use super::*;

#[test]
fn a_device_is_dead_only_when_nobody_hears_it_any_more() {
    let [me, witness, lost] = [1, 2, 3].map(|id| DeviceId([id; 16]));
    let (env, mut agenda, mut peers) =
        (LocalContext::of_test(me, MonoTime(100_000_000)), PendingWork::default(), PeerSessions::new(me));
    for (device, life) in [(witness, PeerLiveness::Up), (lost, PeerLiveness::Lost { proven: false, confirmed: false })]
    {
        let mut peer = PeerSession::new(env.now());
        (peer.life, peer.session) = (life, life == PeerLiveness::Up);
        peers.by_id.insert(device, peer);
    }
    let answer = |round, heard: &[DeviceId]| SyncReply { round, heard: heard.to_vec(), term: (0, witness) };
    let life = |peers: &PeerSessions| peers.get(lost).unwrap().life;

    peers.begin_round(&env, &mut agenda);
    assert!(!peers.take_answer(&env, &mut agenda, witness, answer(0, &[])), "it answers an earlier question");
    assert!(!peers.has_all_answers() && !peers.is_synced());
    assert!(peers.take_answer(&env, &mut agenda, witness, answer(1, &[lost])));
    assert!(peers.has_all_answers());
    peers.end_round(&env, &mut agenda);
    assert_eq!((peers.is_synced(), life(&peers)), (true, PeerLiveness::Vetoed { by: witness, proven: false }));

    // The question is repeated, and the answer has changed: that takes a whole round to confirm.
    peers.round_due(&env, &mut agenda);
    assert!(peers.is_synced(), "meanwhile this device acts");
    assert!(peers.take_answer(&env, &mut agenda, witness, answer(2, &[])) && peers.has_all_answers());
    peers.end_recheck(&env, &mut agenda);
    assert_eq!((peers.is_synced(), life(&peers)), (false, PeerLiveness::Lost { proven: false, confirmed: false }));
    assert!(peers.take_answer(&env, &mut agenda, witness, answer(3, &[])) && peers.has_all_answers());
    peers.end_round(&env, &mut agenda);
    assert_eq!((peers.is_synced(), life(&peers)), (true, PeerLiveness::Lost { proven: false, confirmed: true }));
}
