//! One device has a bad link, and no other one waits for it. All times are simulated.

use super::shaped::{Health, ShapedLan, ShapedLink};
use super::{Fault, data, device, put, stores};
use crate::blobs::TaskBlobs;
use rc_scheduler::TaskId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const WIFI: u64 = 5_000_000;
const TROUBLES: [fn(&mut ShapedLink); 3] =
    [|link| link.health = Health::Frozen, |link| link.rate = Some(12_500), |link| link.delay = Duration::from_secs(4)];

#[tokio::test(start_paused = true)]
async fn a_fetch_leaves_a_slow_source_at_any_moment() {
    for (case, trouble) in TROUBLES.into_iter().enumerate() {
        for after_ms in [0, 300] {
            let lan = ShapedLan::new(&[WIFI; 3]);
            let blob = lan.put(0, WIFI, 0).await;
            lan.put(1, WIFI, 0).await;
            let begins = async {
                sleep(Duration::from_millis(after_ms)).await;
                lan.link(0, trouble);
            };
            let ((), seconds) = tokio::join!(begins, lan.fetch([2], blob));
            assert!(seconds < 8.0, "trouble {case} after {after_ms} ms: {seconds} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_input_comes_from_its_acceptor_while_other_fetches_hang() {
    let lan = ShapedLan::new(&[12_500, WIFI, WIFI]);
    for seed in 0..8 {
        let (blob, store) = (lan.put(0, 150_000, seed).await, lan.stores[2].clone());
        tokio::spawn(async move { store.ensure(blob.hash, None).await });
    }
    sleep(Duration::from_secs(1)).await;

    let input = lan.put(1, 150_000, 8).await;
    lan.stores[2].refer(TaskId([1; 16]), TaskBlobs { acceptor: Some(device(1)), ..TaskBlobs::naming(&[input]) });
    let seconds = lan.fetch([2], input).await;
    assert!(seconds < 0.2, "{seconds} s");
}

#[tokio::test(start_paused = true)]
async fn a_copy_goes_to_another_device_and_the_next_one_at_once() {
    for (case, trouble) in TROUBLES.into_iter().enumerate() {
        let lan = ShapedLan::new(&[WIFI; 3]);
        lan.link(1, trouble);
        for (seed, limit) in [(0, 3.0), (1, 0.5)] {
            let (blob, began) = (lan.put(0, 1_000_000, seed).await, Instant::now());
            let holders = lan.stores[0].replicate(&[blob], 1, &[device(1)], Duration::from_secs(60)).await;
            assert_eq!(holders, [device(2)].into());
            assert!(began.elapsed().as_secs_f64() < limit, "trouble {case}: {:?}", began.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_whose_own_link_is_slow_sends_about_one_copy() {
    let lan = ShapedLan::new(&[50_000, WIFI, WIFI, WIFI]);
    let mut blobs = Vec::new();
    for seed in 0..20 {
        blobs.push(lan.put(0, 200_000, seed).await);
    }
    assert_eq!(lan.stores[0].replicate(&blobs, 1, &[], Duration::from_secs(60)).await.len(), 1);
    assert!(lan.copies(4_000_000)[0] < 1.15, "{:?}", lan.copies(4_000_000));
}

#[tokio::test(start_paused = true)]
async fn a_delivery_outlasts_a_dropout_but_not_a_loss() {
    let (lan, [worker, home], _dir) = stores();
    let blob = put(&worker, &data(150_000, 0)).await;
    lan.leave(1);
    worker.deliver(&[blob], device(1)).await;
    assert_eq!(home.here(&blob.hash), None);

    let comes_back = async {
        sleep(Duration::from_secs(30)).await;
        lan.0.lock().unwrap().insert(device(1), (home.clone(), Fault::None));
    };
    let blobs = [blob];
    tokio::join!(worker.deliver(&blobs, device(1)), comes_back);
    assert_eq!(home.here(&blob.hash), Some(blob));
}
