//! Blobs that compress or resemble a stored one, on simulated links.

use super::shaped::ShapedLan;
use super::{data, put};
use crate::blobs::encode_list;
use std::time::Duration;

const SLOW: u64 = 50_000;

fn pair(rate: u64) -> ShapedLan {
    ShapedLan::new(&[rate, rate])
}

fn log() -> Vec<u8> {
    (0..70_000)
        .flat_map(|n| format!("GET /shop/item/{} HTTP/1.1 200 Mozilla/5.0 (X11; Linux)\n", n % 977).into_bytes())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn text_shrinks_only_on_a_slow_link() {
    for (rate, sent) in [(SLOW, 0.01..0.3), (0, 0.85..1.01)] {
        let lan = pair(rate);
        let blob = put(&lan.stores[0], &log()).await;
        lan.fetch([1], blob).await;
        assert!(sent.contains(&lan.copies(blob.bytes)[0]), "{rate}: {:?}", lan.copies(blob.bytes));
        assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == log());
    }
}

#[tokio::test(start_paused = true)]
async fn a_compressed_transfer_continues_after_a_restart() {
    let mut lan = pair(SLOW);
    let blob = put(&lan.stores[0], &log()).await;
    tokio::time::timeout(Duration::from_secs(8), lan.fetch([1], blob)).await.unwrap_err();
    lan.restart(1, 1 << 30);
    assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == log());
    assert!((1..blob.bytes * 3 / 4).contains(&lan.stores[1].bytes_in()));
}

#[tokio::test(start_paused = true)]
async fn the_estimate_covers_the_members_of_a_list() {
    let lan = pair(SLOW);
    let store = &lan.stores[0];
    let text = put(store, &log()).await;
    let photo = lan.put(0, 2 * text.bytes, 0).await;
    let list = put(store, &encode_list(&[text, photo])).await;

    assert_eq!(store.compressed_bytes(photo.hash).await, None);
    assert!(store.compressed_bytes(text.hash).await.unwrap() < text.bytes / 4);
    assert!((photo.bytes..photo.bytes + text.bytes / 4).contains(&store.compressed_bytes(list.hash).await.unwrap()));
}

#[tokio::test(start_paused = true)]
async fn only_the_changed_groups_of_a_new_version_travel() {
    let lan = pair(0);
    let mut content = data(log().len(), 0);
    put(&lan.stores[1], &content).await;
    content[0] ^= 1;
    content[2_000_000] ^= 1;
    content.extend(b"a new row");

    let blob = put(&lan.stores[0], &content).await;
    lan.fetch([1], blob).await;
    assert!((0.1..0.2).contains(&lan.copies(blob.bytes)[0]), "{:?}", lan.copies(blob.bytes));
    assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == content);
}
