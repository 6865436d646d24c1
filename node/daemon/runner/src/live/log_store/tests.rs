//! The limits of a book, and the wait for readers.

use super::*;

fn key(n: u64) -> AttemptKey {
    (TaskId(u128::from(n).to_be_bytes()), Epoch(1))
}

fn book(attempt_bytes: usize, bytes: usize, attempts: usize) -> LiveLogStore {
    LiveLogStore { bounds: LiveLogLimits { attempt_bytes, bytes, attempts }, ..LiveLogStore::default() }
}

#[test]
fn copies_and_ended_attempts_are_dropped_before_running_ones() {
    let mut book = book(1 << 20, 64 << 10, 100);
    for n in 0..4 {
        book.begin(key(n), None);
        assert_eq!(book.write(key(n), OutputStream::Stdout, &[b'x'; 5 << 10]), (vec![], true));
        book.copy_to(key(n), &[DeviceId([9; 16])]);
        assert_eq!(book.write(key(n), OutputStream::Stdout, &[b'x'; 5 << 10]), (vec![DeviceId([9; 16])], false));
    }
    book.end(key(1), true);
    book.take(key(7), OutputChunk { at: 0, stream: OutputStream::Stdout, offset: 0, bytes: vec![1; 8 << 10] });
    // Exceeds the limit: first the ended attempt is dropped, then the copy, then half of the largest journal.
    book.write(key(0), OutputStream::Stdout, &[b'y'; 16 << 10]);
    assert!(book.read(key(1), 0, 1).is_none() && book.read(key(7), 0, 1).is_some());
    book.write(key(0), OutputStream::Stdout, &[b'y'; 10 << 10]);
    assert!(book.read(key(7), 0, 1).is_none());
    book.write(key(0), OutputStream::Stdout, &[b'y'; 16 << 10]);
    assert!(book.cost <= 64 << 10);
    let read = book.read(key(0), 0, usize::MAX).unwrap();
    assert!(read.pieces[0].at > 0 && read.end == 52 << 10, "{}", read.pieces[0].at);
    assert_eq!(book.read(key(2), 0, usize::MAX).unwrap().pieces[0].at, 0);
    assert_eq!(book.attempts.values().map(|attempt| attempt.journal.cost()).sum::<usize>(), book.cost);
}

#[test]
fn a_device_that_was_out_of_reach_gets_everything_again() {
    let (lost, other) = (DeviceId([8; 16]), DeviceId([9; 16]));
    let mut book = LiveLogStore::default();
    book.begin(key(0), None);
    book.copy_to(key(0), &[lost, other]);
    book.set_sent(key(0), lost, 5);
    book.set_sent(key(0), other, 6);
    book.forget_sent(lost);
    assert_eq!((book.sent(key(0), lost), book.sent(key(0), other)), (Some(0), Some(6)));
}

#[test]
fn each_attempt_and_their_number_are_bounded() {
    let mut book = book(4 << 10, 1 << 20, 8);
    book.begin(key(0), None);
    for _ in 0..100 {
        book.write(key(0), OutputStream::Stderr, &[b'x'; 1000]);
    }
    assert!(book.cost <= 4 << 10);
    for n in 1..100 {
        book.take(key(n), OutputChunk { at: 0, stream: OutputStream::Stdout, offset: 0, bytes: vec![1] });
    }
    assert_eq!(book.attempts.len(), 8);
    assert!(book.read(key(0), 0, 1).is_some() && book.read(key(99), 0, 1).is_some());
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_slows_the_output_down_unless_it_stalls() {
    let mut book = book(4 << 10, 1 << 20, 8);
    book.begin(key(0), None);
    book.reader_at(key(0), 1, 0);
    book.write(key(0), OutputStream::Stdout, &[b'x'; 1 << 10]);
    assert!(book.keeps_up(key(0)));
    book.write(key(0), OutputStream::Stdout, &[b'x'; 1 << 10]);
    assert!(!book.keeps_up(key(0)));
    book.reader_at(key(0), 1, 500);
    assert!(book.keeps_up(key(0)));
    book.write(key(0), OutputStream::Stdout, &[b'x'; 1 << 10]);
    assert!(!book.keeps_up(key(0)));
    tokio::time::advance(Duration::from_millis(2001)).await;
    assert!(book.keeps_up(key(0)));
    book.reader_at(key(0), 1, 600);
    assert!(!book.keeps_up(key(0)));
    book.reader_left(key(0), 1);
    assert!(book.keeps_up(key(0)));
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_had_nothing_to_read_has_not_stalled() {
    let mut book = book(4 << 10, 1 << 20, 8);
    book.begin(key(0), None);
    book.reader_at(key(0), 1, 0);
    tokio::time::advance(Duration::from_secs(60)).await;
    book.write(key(0), OutputStream::Stdout, &[b'x'; 3 << 10]);
    assert!(!book.keeps_up(key(0)));
}

#[tokio::test(start_paused = true)]
async fn output_waits_for_an_announced_reader_but_not_for_ever() {
    let mut book = book(4 << 10, 1 << 20, 8);
    for n in 0..2 {
        book.begin(key(n), Some(Duration::from_secs(30)));
        // The rest of a command's pipes comes without waiting.
        book.write(key(n), OutputStream::Stdout, &[b'x'; 10 << 10]);
    }
    tokio::time::advance(Duration::from_secs(29)).await;
    assert!(!book.keeps_up(key(0)) && !book.keeps_up(key(1)));
    assert_eq!(book.read(key(0), 0, 1).unwrap().pieces[0].at, 0);
    book.reader_at(key(0), 1, 10 << 10);
    assert!(book.keeps_up(key(0)));
    tokio::time::advance(Duration::from_secs(2)).await;
    assert!(book.keeps_up(key(1)));
}

#[tokio::test(start_paused = true)]
async fn an_announced_reader_is_expected_back_also_under_a_later_lease() {
    let mut book = book(4 << 10, 1 << 20, 8);
    book.begin(key(0), Some(Duration::from_secs(30)));
    book.write(key(0), OutputStream::Stdout, &[b'x'; 9 << 10]);
    book.reader_at(key(0), 1, 9 << 10);
    book.write(key(0), OutputStream::Stdout, &[b'x'; 3 << 10]);
    book.reader_left(key(0), 1);
    assert!(!book.keeps_up(key(0)));
    assert_eq!(book.read(key(0), 0, 1).unwrap().pieces[0].at, 0, "what was sent may not have arrived");
    book.reader_at(key(0), 2, 0);
    book.rename(key(0), key(1));
    assert!(!book.keeps_up(key(1)));
    book.reader_at(key(1), 3, 12 << 10);
    assert!(book.keeps_up(key(1)));
}

#[tokio::test(start_paused = true)]
async fn short_writes_to_both_streams_wait_before_any_is_dropped() {
    let mut book = book(4 << 10, 1 << 20, 8);
    book.begin(key(0), None);
    book.reader_at(key(0), 1, 0);
    while book.keeps_up(key(0)) {
        book.write(key(0), OutputStream::Stdout, b"o");
        book.write(key(0), OutputStream::Stderr, b"e");
    }
    assert_eq!(book.read(key(0), 0, 1).unwrap().pieces[0].at, 0);
}

#[test]
fn an_attempt_without_output_leaves_nothing_and_notifies_its_followers() {
    let mut book = LiveLogStore::default();
    book.begin(key(0), None);
    let signal = book.signal(key(0)).unwrap();
    assert!(book.end(key(0), true).is_empty());
    assert!(signal.has_changed().is_err() && book.attempts.is_empty());
    // This device cannot write into the journal of another device's attempt.
    book.take(key(1), OutputChunk { at: 0, stream: OutputStream::Stdout, offset: 0, bytes: vec![1] });
    assert_eq!(book.write(key(1), OutputStream::Stdout, b"mine"), (vec![], false));
    assert_eq!(book.read(key(1), 0, 10).unwrap().end, 1);
}
