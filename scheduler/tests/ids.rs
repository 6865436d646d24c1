//! Ids, hashes and epochs: their text and their order.

use rc_scheduler::{BlobHash, Epoch, ParseHashError, ParseIdError, TaskId};

#[test]
fn text_form_round_trips_and_keeps_order() {
    let low = TaskId::new(1, &[0xff; 32]);
    let high = TaskId::new(2, &[0; 32]);
    assert!(low.to_string() < high.to_string());
    assert_eq!(high.to_string().parse(), Ok(high));
    assert_eq!(TaskId([0xff; 16]).to_string(), "7zzzzzzzzzzzzzzzzzzzzzzzzz");
}

#[test]
fn a_prefix_is_a_range_of_ids() {
    assert_eq!(TaskId::with_prefix(""), Some((TaskId([0; 16]), TaskId([0xff; 16]))));
    let id = TaskId([0x5a; 16]);
    let text = id.to_string();
    assert_eq!(TaskId::with_prefix(&text), Some((id, id)));
    let (first, last) = TaskId::with_prefix(&text[..5]).unwrap();
    assert!(first < id && id < last && first.to_string().starts_with(&text[..5]));
    assert!(last.to_string().starts_with(&text[..5]));
    for none in ["u", "8", "0000000000000000000000000000"] {
        assert_eq!(TaskId::with_prefix(none), None, "{none}");
    }
}

#[test]
fn invalid_ids_are_refused() {
    for bad in ["", "0", "8zzzzzzzzzzzzzzzzzzzzzzzzz", "0000000000000000000000000u", "00000000000000000000000000 "] {
        assert_eq!(bad.parse::<TaskId>(), Err(ParseIdError), "{bad:?}");
    }
}

#[test]
fn a_later_lease_has_a_greater_epoch() {
    assert!(Epoch::new(1, 0, 0xff_ffff) < Epoch::new(1, 1, 0));
    assert!(Epoch::new(1, 0xff, 0xff_ffff) < Epoch::new(2, 0, 0));
}

#[test]
fn a_hash_is_read_as_it_is_written() {
    let hash = BlobHash(core::array::from_fn(|n| n as u8 * 7));
    let text = hash.to_string();
    assert_eq!(text.len(), 64);
    assert_eq!(text.parse(), Ok(hash));
    for bad in ["", "00", &text[1..], &text.to_uppercase(), &text.replace('0', "g")] {
        assert_eq!(bad.parse::<BlobHash>(), Err(ParseHashError), "{bad:?}");
    }
}
