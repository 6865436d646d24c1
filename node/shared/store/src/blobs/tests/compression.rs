//! Blobs that compress or resemble a stored one, on simulated links.

use super::shaped::ShapedLan;
use super::{device, put};
use crate::blobs::encode_list;
use std::time::Duration;

const SLOW: u64 = 50_000;

/// Two devices, which may know that the other one compresses.
fn pair(rate: u64, compresses: bool) -> ShapedLan {
    let lan = ShapedLan::new(&[rate, rate]);
    (0..2).for_each(|n| lan.stores[usize::from(n)].set_compresses(device(1 - n), compresses));
    lan
}

fn log() -> Vec<u8> {
    (0..70_000)
        .flat_map(|n| format!("GET /shop/item/{} HTTP/1.1 200 Mozilla/5.0 (X11; Linux)\n", n % 977).into_bytes())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn text_shrinks_only_on_a_slow_link_between_versions_that_know_it() {
    for (rate, compresses, sent) in [(SLOW, true, 0.01..0.3), (SLOW, false, 1.0..1.01), (0, true, 0.85..1.01)] {
        let lan = pair(rate, compresses);
        let blob = put(&lan.stores[0], &log()).await;
        lan.fetch([1], blob).await;
        assert!(sent.contains(&lan.copies(blob.bytes)[0]), "{rate} {compresses}: {:?}", lan.copies(blob.bytes));
        assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == log());
    }
}

#[tokio::test(start_paused = true)]
async fn a_compressed_transfer_continues_with_an_older_version() {
    let mut lan = pair(SLOW, true);
    let blob = put(&lan.stores[0], &log()).await;
    tokio::time::timeout(Duration::from_secs(8), lan.fetch([1], blob)).await.unwrap_err();
    lan.restart(1, 1 << 30);
    assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == log());
    assert!((1..blob.bytes * 3 / 4).contains(&lan.stores[1].bytes_in()));
}

#[tokio::test(start_paused = true)]
async fn the_estimate_covers_the_members_of_a_list() {
    let lan = pair(SLOW, true);
    let store = &lan.stores[0];
    let text = put(store, &log()).await;
    let photo = lan.put(0, 2 * text.bytes, 0).await;
    let list = put(store, &encode_list(&[text, photo])).await;

    assert_eq!(store.compressed_bytes(photo.hash).await, None);
    assert!(store.compressed_bytes(text.hash).await.unwrap() < text.bytes / 4);
    assert!((photo.bytes..photo.bytes + text.bytes / 4).contains(&store.compressed_bytes(list.hash).await.unwrap()));
    store.set_compresses(device(1), false);
    assert_eq!(store.compressed_bytes(text.hash).await, None);
}

#[tokio::test(start_paused = true)]
async fn only_the_changed_groups_of_a_new_version_travel() {
    let lan = pair(0, false);
    let mut content = log();
    put(&lan.stores[1], &content).await;
    content[0] ^= 1;
    content[2_000_000] ^= 1;
    content.extend(b"a new row");

    let blob = put(&lan.stores[0], &content).await;
    lan.fetch([1], blob).await;
    assert!((0.1..0.2).contains(&lan.copies(blob.bytes)[0]), "{:?}", lan.copies(blob.bytes));
    assert!(lan.stores[1].load(blob, u64::MAX).await.unwrap() == content);
}
