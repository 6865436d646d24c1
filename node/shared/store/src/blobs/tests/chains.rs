//! Several devices fetch one blob or list on simulated links. All times are simulated.

use super::device;
use super::shaped::{Health, ShapedLan};
use crate::blobs::GROUP_BYTES;
use rc_scheduler::BlobRef;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const MIB: u64 = 1 << 20;
const GROUP: u64 = GROUP_BYTES as u64;
const MBIT: u64 = 125_000;
const CABLE: u64 = 100 * MIB;

fn most(copies: &[f64]) -> f64 {
    copies.iter().copied().fold(0.0, f64::max)
}

/// The lengths of the members of a directory of about 8 MiB.
fn directory() -> impl Iterator<Item = u64> {
    (0..24).map(|n| [1_000, 900_000, 200_000, 300_000][n % 4])
}

/// Stores a directory, or a blob of this length. Returns it with all its bytes.
async fn put_either(lan: &ShapedLan, n: usize, is_list: bool, bytes: u64) -> (BlobRef, u64) {
    if is_list { lan.put_list(n, directory()).await } else { (lan.put(n, bytes, 0).await, bytes) }
}

#[tokio::test(start_paused = true)]
async fn seven_devices_form_a_chain_and_end_soon_after_the_first() {
    for (rate, source) in [(8 * MIB, 0), (2 * MIB, 7), (0, 3)] {
        let lan = ShapedLan::new(&[rate; 8]);
        let blob = lan.put(source, 12 * MIB, 0).await;
        let seconds = lan.fetch(0..8, blob).await;
        let copies = lan.copies(blob.bytes);
        assert!(most(&copies) < if rate == 2 * MIB { 2.5 } else { 1.05 }, "{rate}: {copies:?}");
        assert!(copies.iter().sum::<f64>() < 7.1, "{rate}: no group comes twice: {copies:?}");
        assert!(rate == 0 || seconds < 1.6 * blob.bytes as f64 / rate as f64, "{rate}: {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn devices_that_come_one_after_the_other_share_the_sending() {
    let lan = ShapedLan::new(&[CABLE; 6]);
    let blob = lan.put(0, MIB, 0).await;
    for n in 1..6 {
        lan.fetch([n], blob).await;
    }
    assert!(most(&lan.copies(blob.bytes)) < 1.01, "{:?}", lan.copies(blob.bytes));
}

#[tokio::test(start_paused = true)]
async fn a_blob_or_list_crosses_a_slow_link_once() {
    for case in 0..12 {
        let (is_list, laptop, order) = (case % 2 == 1, case / 2 % 2 * 3, case / 4);
        let mut lan = ShapedLan::new(&[CABLE; 4]);
        lan.link(laptop, |link| link.rate = Some(3 * MBIT));
        let (blob, bytes) = put_either(&lan, laptop, is_list, 5 * MIB).await;
        let (mut seconds, mut forgotten) = (0.0, 0.0);
        if order > 0 {
            seconds += lan.fetch([1], blob).await;
        }
        if order == 2 {
            // The laptop cannot refer to anybody, and the others have measured nothing.
            forgotten = lan.copies(bytes)[laptop];
            lan.restart(laptop, 1 << 30);
        }
        seconds += lan.fetch(0..4, blob).await;
        let copies = forgotten + lan.copies(bytes)[laptop];
        assert!(copies < if order == 2 { 1.15 } else { 1.01 }, "{case}: {copies}");
        assert!(seconds < 1.25 * bytes as f64 / (3 * MBIT) as f64, "{case}: {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn seven_devices_form_one_chain_for_a_list() {
    for rate in [8 * MIB, 0] {
        let lan = ShapedLan::new(&[rate; 8]);
        let (list, bytes) = lan.put_list(5, directory()).await;
        lan.fetch(0..8, list).await;
        let copies = lan.copies(bytes);
        assert!(most(&copies) < 2.5 && copies.iter().sum::<f64>() < 7.1, "{rate}: {copies:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn short_blobs_and_members_cost_one_stream_each() {
    let lan = ShapedLan::new(&[CABLE; 5]);
    lan.link(1, |link| link.delay = Duration::from_millis(20));
    let short = lan.put(0, GROUP, 0).await;
    lan.fetch([2], short).await;
    let began = Instant::now();
    lan.stores[1].ensure(short.hash, Some(short.bytes)).await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(100), "two round trips: {:?}", began.elapsed());
    assert_eq!(lan.link(1, |link| link.opened), 1);
    let (list, _) = lan.put_list(4, directory()).await;
    lan.fetch([3], list).await;
    assert_eq!(lan.link(3, |link| link.opened), 4 + 24, "only the list is searched for");
}

#[tokio::test(start_paused = true)]
async fn a_slow_device_does_not_hold_up_those_that_come_after_it() {
    for rate in [3 * MBIT, 50_000] {
        let lan = ShapedLan::new(&[CABLE, rate, CABLE, CABLE]);
        let blob = lan.put(0, 8 * MIB, 0).await;
        let others = async {
            sleep(Duration::from_millis(10)).await;
            lan.fetch([2, 3], blob).await
        };
        let (_, seconds) = tokio::join!(lan.fetch([1], blob), others);
        let copies = lan.copies(blob.bytes);
        assert!(seconds < 3.0 + 2.0 * GROUP as f64 / rate as f64, "{rate}: {seconds} s");
        assert!(copies[1] < 0.15 && copies[0] < 2.1, "{rate}: {copies:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_closes_around_a_device_that_fails() {
    for fault in [Some(Health::Dead), Some(Health::Frozen), Some(Health::Lying), None] {
        for is_list in [false, true] {
            let lan = ShapedLan::new(&[20 * MBIT, CABLE, CABLE, CABLE, CABLE]);
            let (blob, bytes) = put_either(&lan, 0, is_list, 6 * MIB).await;
            // The first device of the chain fails, or its fetch is cancelled.
            let failing = async {
                let fetch = lan.stores[1].ensure_with_members(blob.hash, None);
                let fail = async {
                    sleep(Duration::from_secs(1)).await;
                    lan.link(1, |link| link.health = fault.unwrap_or_default());
                    sleep(Duration::from_secs(if fault.is_some() { 10 } else { 0 })).await;
                };
                tokio::select! { () = fail => {}, _ = fetch => {} }
            };
            let others = async {
                sleep(Duration::from_millis(300)).await;
                lan.fetch(2..5, blob).await
            };
            let ((), seconds) = tokio::join!(failing, others);
            let copies = lan.copies(bytes);
            assert!(seconds < if fault == Some(Health::Frozen) { 60.0 } else { 12.0 }, "{fault:?}: {seconds} s");
            // A device that lies goes on fetching its own copy.
            assert!(copies[0] < if fault == Some(Health::Lying) { 2.3 } else { 1.5 }, "{fault:?}: {copies:?}");
            assert!((2..5).all(|n| lan.stores[n].stats().bytes_in == bytes), "{fault:?}: no group is written twice");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_without_room_does_not_split_the_chain() {
    let mut lan = ShapedLan::new(&[3 * MBIT, CABLE, CABLE, CABLE]);
    lan.restart(1, MIB);
    let blob = lan.put(0, 3 * MIB, 0).await;
    let (full, _) = tokio::join!(lan.stores[1].ensure(blob.hash, None), lan.fetch([2, 3], blob));
    assert!(full.unwrap_err().is_full());
    assert!(lan.copies(blob.bytes)[0] < 1.01, "{:?}", lan.copies(blob.bytes));
}

#[tokio::test(start_paused = true)]
async fn devices_with_parts_of_a_lost_blob_give_up_and_later_go_on_in_any_order() {
    let mut lan = ShapedLan::new(&[CABLE, CABLE, CABLE, 20 * MBIT]);
    let blob = lan.put(3, 8 * MIB, 0).await;
    drop(timeout(Duration::from_secs(1), lan.fetch([0], blob)).await);
    let fetch = |n: usize| lan.stores[n].ensure_for_task(blob.hash, None);
    let die = async {
        sleep(Duration::from_millis(500)).await;
        lan.link(3, |link| link.health = Health::Dead);
    };
    let (first, second, ()) =
        timeout(Duration::from_secs(30), async { tokio::join!(fetch(1), fetch(2), die) }).await.unwrap();
    assert_eq!(first.unwrap_err().lacking, [0, 2].map(device).into(), "only the dead device may have it");
    assert_eq!(second.unwrap_err().lacking, [0, 1].map(device).into());

    // The device that has most does not know it yet, and is referred to those that have less.
    let before: Vec<_> = lan.stores.iter().map(|store| store.stats().bytes_in).collect();
    assert!(before[0] > before[1] && before[2] > 0, "{before:?}");
    (0..4).for_each(|n| lan.restart(n, 1 << 30));
    lan.link(3, |link| link.health = Health::Sound);
    let late = async {
        sleep(Duration::from_millis(50)).await;
        lan.fetch([0], blob).await
    };
    let (seconds, _) = tokio::join!(lan.fetch([1, 2], blob), late);
    assert!(seconds < 10.0, "{seconds} s");
    assert!((0..3).all(|n| before[n] + lan.stores[n].stats().bytes_in == blob.bytes));
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_comes_from_a_third_device_is_awaited_however_slow() {
    let lan = ShapedLan::new(&[CABLE, CABLE, 50_000]);
    let blob = lan.put(0, 5 * MIB, 0).await;
    lan.fetch([1], blob).await;
    // The asking device is too busy to be the source.
    let serving = &lan.stores[0].inner().serving;
    let _busy = serving.acquire_many(serving.available_permits() as u32).await.unwrap();
    assert_eq!(lan.stores[0].replicate_to(&[blob], &[device(2)], Duration::from_secs(7)).await, [device(2)].into());
}

#[tokio::test(start_paused = true)]
async fn a_source_of_50_kb_per_second_serves_many_without_a_timeout() {
    let lan = ShapedLan::new(&[50_000, CABLE, CABLE, CABLE, CABLE, CABLE]);
    let mut blobs = Vec::new();
    for seed in 0..4 {
        blobs.push(lan.put(0, 3 * GROUP, seed).await);
    }
    futures_util::future::join_all(blobs.iter().map(|blob| lan.fetch(1..6, *blob))).await;
    assert!(lan.copies(12 * GROUP)[0] < 1.01, "{:?}", lan.copies(12 * GROUP));
}

#[tokio::test(start_paused = true)]
async fn a_late_link_stays_full_with_a_short_queue_and_is_measured() {
    for (mbit, is_list) in [(20, false), (20, true), (2, false), (100, false)] {
        let (lan, rate) = (ShapedLan::new(&[mbit * MBIT, 0]), (mbit * MBIT) as f64);
        lan.link(0, |link| link.delay = Duration::from_millis(20));
        let (blob, bytes) = put_either(&lan, 0, is_list, 16 * MIB).await;
        assert_eq!(lan.stores[1].receive_rate(), None);
        let watch = async {
            sleep(Duration::from_secs(1)).await;
            lan.stores.iter().map(|store| store.transfers()[0]).collect::<Vec<_>>()
        };
        let (seconds, transfers) = tokio::join!(lan.fetch([1], blob), watch);
        assert!(bytes as f64 / seconds > 0.85 * rate, "{mbit}: {seconds} s");
        let measured = lan.stores[1].receive_rate().unwrap() as f64;
        assert!((0.8..1.1).contains(&(measured / rate)), "{mbit}: {measured}");
        assert_eq!((transfers[0].to, transfers[1].to), (Some(device(1)), None));
        assert!(is_list || transfers[0].bytes_done - transfers[1].bytes_done <= (rate / 4.0) as u64 + 2 * GROUP);
        assert_eq!(lan.stores[1].transfers(), []);
    }
}
