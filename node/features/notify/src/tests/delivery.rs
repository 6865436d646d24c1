//! Each beginning and end is told once, whichever device is off and however long the target is away.

use super::cluster::{SimulatedDevice, URL, pass, report};
use std::collections::BTreeSet;
use std::time::Duration;

const NONE: [&str; 0] = [];

#[tokio::test(start_paused = true)]
async fn a_trouble_that_all_devices_see_is_told_once_and_an_idle_cluster_is_silent() {
    let cluster = SimulatedDevice::cluster(5).await;
    for _ in 0..2 {
        (0..5).for_each(|device| cluster.at(device).notifier().raise("k", report("bad")));
        assert_eq!(cluster.titles().await, ["bad"]);
        cluster.at(3).notifier().raise("k", report("bad"));
        (2..5).for_each(|device| cluster.at(device).notifier().end("k", "good"));
        assert_eq!(cluster.titles().await, ["good"]);
    }
    let streams = cluster.world().streams;
    pass(100_000).await;
    assert_eq!(cluster.world().streams, streams);
}

#[tokio::test(start_paused = true)]
async fn messages_wait_for_hours_and_outlive_the_devices_that_added_the_target_and_saw_the_trouble() {
    let cluster = SimulatedDevice::cluster(3).await;
    cluster.world().without_internet.extend(0..4);
    cluster.kill();
    cluster.at(1).notifier().raise("k", report("bad"));
    pass(60).await;
    cluster.at(1).notifier().end("k", "good");
    pass(60).await;
    cluster.at(1).kill();
    pass(6 * 3600).await;
    assert!(cluster.world().attempts < 100, "the pauses grow");
    let listed = cluster.at(2).list().await;
    assert_eq!((listed[0].waiting, listed[0].error.as_deref()), (1, Some("cannot connect")));
    // The only device that reaches the target joins after all that.
    cluster.at(4).start();
    assert_eq!(cluster.at(2).titles().await, ["bad", "good"]);
    assert_eq!(cluster.at(2).list().await[0].error, None);
    cluster.world().without_internet.clear();
    (0..2).for_each(|device| cluster.at(device).start());
    assert_eq!(cluster.titles().await, NONE, "devices that return repeat nothing");
}

#[tokio::test(start_paused = true)]
async fn a_message_is_sent_again_if_its_sender_dies_before_the_answer() {
    let cluster = SimulatedDevice::cluster(3).await;
    cluster.at(2).notifier().raise("k", report("bad"));
    pass(2).await;
    assert_eq!(cluster.world().taken[0].0, 0, "the device that added the target is first");
    cluster.kill();
    pass(60).await;
    let ids: Vec<_> = cluster.world().taken.iter().map(|(_, message)| message["id"].clone()).collect();
    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
}

#[tokio::test(start_paused = true)]
async fn nobody_waits_for_a_device_that_was_built_without_http() {
    let cluster = SimulatedDevice::default();
    cluster.world().without_http.insert(0);
    (0..2).for_each(|device| cluster.at(device).start());
    cluster.add(URL, "hook").await.unwrap();
    cluster.notifier().raise("k", report("bad"));
    assert_eq!(cluster.titles().await, ["bad"]);
}

#[tokio::test(start_paused = true)]
async fn a_device_that_missed_earlier_troubles_raises_a_new_one() {
    let cluster = SimulatedDevice::cluster(2).await;
    cluster.at(1).kill();
    cluster.notifier().raise("k", report("first"));
    cluster.notifier().end("k", "good");
    assert_eq!(cluster.titles().await, ["first", "good"]);
    let ended_ms = cluster.notifier().state().ledger.troubles.get("k").unwrap().seen_ms;
    cluster.at(1).start();
    let begin = |trouble: &mut crate::trouble::Trouble| trouble.begin(ended_ms + 1, report("second"));
    cluster.at(1).notifier().change(|state| state.ledger.change_trouble("k", begin));
    assert_eq!(cluster.titles().await, ["second"]);
}

#[tokio::test(start_paused = true)]
async fn whatever_happens_every_trouble_is_told_and_only_a_death_repeats_a_message() {
    for seed in 1..=60_u64 {
        let (cluster, mut random, mut kills) = (SimulatedDevice::cluster(4).await, seed, 0);
        let mut next = |below: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (random >> 33) % below
        };
        let mut raised = BTreeSet::new();
        for _ in 0..20 {
            let (number, key) = (u8::try_from(next(4)).unwrap(), format!("k{}", next(4)));
            let device = cluster.at(number);
            match next(6) {
                _ if !device.is_running() => device.start(),
                0 if seed % 2 == 0 => (kills, ()) = (kills + 1, device.kill()),
                1 => _ = cluster.world().without_internet.insert(number),
                2 => _ = cluster.world().without_internet.remove(&number),
                _ if raised.insert(key.clone()) => device.notifier().raise(&key, report(&key)),
                _ => device.notifier().end(&key, &format!("{key} over")),
            }
            if device.is_running() {
                device.notifier().save(&device).await.unwrap();
            }
            tokio::time::sleep(Duration::from_millis(1 << next(14))).await;
        }
        cluster.world().without_internet.clear();
        (0..4).map(|device| cluster.at(device)).filter(|device| !device.is_running()).for_each(|device| device.start());
        pass(10).await;
        raised.iter().for_each(|key| cluster.notifier().end(key, &format!("{key} over")));
        let titles = cluster.titles().await;
        let expected: BTreeSet<_> = raised.iter().flat_map(|key| [key.clone(), format!("{key} over")]).collect();
        assert_eq!(BTreeSet::from_iter(titles.clone()), expected, "seed {seed}");
        assert!(titles.len() <= expected.len() * (1 + kills), "seed {seed}: {titles:?}");
        (0..4).for_each(|device| cluster.at(device).kill());
    }
}

#[tokio::test(start_paused = true)]
async fn a_storm_is_a_dozen_messages_and_then_summaries() {
    let cluster = SimulatedDevice::cluster(2).await;
    for number in 0..300 {
        cluster.notifier().raise(&format!("k{number}"), report("bad"));
        pass(if number < 20 { 10 } else { 0 }).await;
    }
    // Virtual time does not move the wall clock, so the pause before the summary is not over.
    assert_eq!(cluster.titles().await, ["bad"; 12]);
    assert_eq!(cluster.notifier().dropped(), 300 - 12 - 256);
    cluster
        .notifier()
        .change(|state| state.ledger.change_log("hook", |log| log.sent_ms.iter_mut().for_each(|ms| *ms -= 120_000)));
    assert_eq!(cluster.titles().await, ["256 more notifications"]);
    assert_eq!(cluster.list().await[0].waiting, 0);
}

#[tokio::test(start_paused = true)]
async fn neither_a_refused_message_nor_a_broken_target_holds_up_the_others() {
    let cluster = SimulatedDevice::cluster(2).await;
    cluster.add("https://hooks.example/wrong", "typo").await.unwrap();
    cluster.world().refused_word = Some("poison");
    cluster.notifier().raise("a", report("poison"));
    cluster.notifier().raise("b", report("bad"));
    assert_eq!(cluster.titles().await, ["bad"]);
    cluster.notifier().remove_target(&cluster, &cluster, "hook").await.unwrap();
    cluster.world().refused_word = None;
    let error = cluster.at(1).list().await.remove(0).error.unwrap();
    assert_eq!(error, "the server answered with status 404; check the address and its token");
    cluster.at(1).add("https://hooks.example/right", "typo").await.unwrap();
    assert_eq!(cluster.titles().await, ["poison", "bad"], "the corrected target gets what it has missed");
}

#[tokio::test(start_paused = true)]
async fn a_new_target_learns_only_of_the_troubles_that_last() {
    let cluster = SimulatedDevice::cluster(2).await;
    cluster.notifier().raise("over", report("earlier"));
    cluster.notifier().end("over", "good");
    cluster.notifier().raise("open", report("lasting"));
    cluster.titles().await;
    cluster.at(1).add("https://hooks.example/second", "second").await.unwrap();
    assert_eq!(cluster.titles().await, ["lasting"]);
}

#[tokio::test(start_paused = true)]
async fn a_removed_address_leaves_every_disk_and_a_guest_neither_gets_nor_adds_one() {
    let cluster = SimulatedDevice::cluster(2).await;
    cluster.world().guests.insert(2);
    cluster.at(2).start();
    assert_eq!(cluster.at(2).add("https://guest.example/", "own").await.unwrap().stored_on, Some(1));
    pass(1_000).await;
    assert!(!cluster.at(2).disk().contains(URL) && cluster.at(1).disk().contains(URL));
    assert_eq!(cluster.list().await.len(), 1);
    cluster.at(1).kill();
    cluster.notifier().remove_target(&cluster, &cluster, "hook").await.unwrap();
    cluster.at(1).start();
    cluster.at(1).notifier().raise("k", report("bad"));
    assert_eq!(cluster.titles().await, NONE);
    assert!(!cluster.disk().contains(URL) && !cluster.at(1).disk().contains(URL));
}

#[tokio::test(start_paused = true)]
async fn a_device_whose_owner_declines_later_deletes_the_addresses() {
    let cluster = SimulatedDevice::cluster(1).await;
    assert!(cluster.disk().contains(URL));
    cluster.notifier().forget_targets();
    pass(1).await;
    assert!(!cluster.disk().contains(URL));
}

#[tokio::test(start_paused = true)]
async fn a_webhook_that_is_set_on_several_devices_is_told_once_and_stays_on_them() {
    let cluster = SimulatedDevice::default();
    cluster.world().webhooks.extend([1, 2]);
    (0..3).for_each(|device| cluster.at(device).start());
    (1..3).for_each(|device| cluster.at(device).notifier().raise("k", report("bad")));
    assert_eq!(cluster.titles().await, ["bad"]);
    assert!((0..3).all(|device| !cluster.at(device).disk().contains(URL)));
}

#[tokio::test(start_paused = true)]
async fn a_wrong_target_is_refused_without_repeating_its_address() {
    let cluster = SimulatedDevice::cluster(1).await;
    let long = format!("https://a.example/secret{}", "x".repeat(2_048));
    for (url, name, why) in [
        ("ntfy.sh/secret", "a", "must begin with http://"),
        ("https://a.example/secret\nX: 1", "a", "line break"),
        ("https://a.example:99999/secret", "a", "invalid port"),
        ("https://api.telegram.org/botsecret/sendMessage", "a", "chat_id"),
        ("https://ntfy.sh/?auth=secret", "a", "topic"),
        (&long[..], "a", "the limit is 2048"),
        ("https://a.example/", "https://a.example/secret", "letters, digits"),
        ("https://a.example/", "--alert-webhook", "begin with a letter"),
        (URL, "other", "the target hook already"),
    ] {
        let detail = cluster.add(url, name).await.unwrap_err().detail;
        assert!(detail.contains(why) && !detail.contains("secret"), "{url}: {detail}");
    }
    for number in 1..=16 {
        let added = cluster.add(&format!("https://a.example/{number}"), &format!("t{number}")).await;
        assert_eq!(added.is_ok(), number < 16);
    }
}
