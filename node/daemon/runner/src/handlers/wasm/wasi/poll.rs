//! Implements `poll_oneoff`: sleeps, and reports the standard streams as always ready.

use std::time::{Duration, Instant};

use super::guest::GuestMemory;
use super::{FAULT, INVAL, WasiClock, WasiContext};

/// Most subscriptions of one call.
const SUBSCRIPTIONS_MAX: u32 = 64;
const SUBSCRIPTION_BYTES: u32 = 48;
const EVENT_BYTES: u32 = 32;

/// Before a sleep of at least this length, output is sent to live readers.
const LONG_SLEEP_NANOS: u64 = 20_000_000;

/// The call succeeded.
pub(super) struct PollCompleted;

/// Why the call failed.
pub(super) enum PollFailure {
    Errno(i32),
    TimeUp,
}

impl From<i32> for PollFailure {
    fn from(errno: i32) -> Self {
        Self::Errno(errno)
    }
}

/// A subscription to a clock or a stream.
struct PollSubscription {
    userdata: u64,
    kind: u8,
    /// Time until the event; 0 for a stream.
    nanos: u64,
}

pub(super) fn poll(
    guest: &mut GuestMemory<'_>,
    wasi: &mut WasiContext,
    list: u32,
    events: u32,
    n: u32,
    out: u32,
) -> Result<PollCompleted, PollFailure> {
    if n == 0 || n > SUBSCRIPTIONS_MAX {
        return Err(INVAL.into());
    }

    let subscriptions: Vec<_> = (0..n).map(|index| read(guest, wasi, list, index)).collect::<Result<_, _>>()?;
    let nanos = subscriptions.iter().map(|subscription| subscription.nanos).min().unwrap_or(0);
    // Checked before the sleep, so that a call with an invalid pointer fails at once.
    guest.slice_mut(events, n * EVENT_BYTES)?;
    if nanos >= LONG_SLEEP_NANOS {
        wasi.send_live_now();
    }

    sleep(wasi, nanos)?;
    let mut count = 0;
    for subscription in subscriptions.iter().filter(|subscription| subscription.nanos <= nanos) {
        let event = guest.slice_mut(events + count * EVENT_BYTES, EVENT_BYTES)?;
        event.fill(0);
        event[..8].copy_from_slice(&subscription.userdata.to_le_bytes());
        event[10] = subscription.kind;
        count += 1;
    }

    guest.put_u32(out, count)?;
    Ok(PollCompleted)
}

fn read(guest: &GuestMemory<'_>, wasi: &mut WasiContext, list: u32, index: u32) -> Result<PollSubscription, i32> {
    /// Flag: the time is a point in time instead of a duration.
    const ABSOLUTE: u16 = 1;
    let at = list.checked_add(index * SUBSCRIPTION_BYTES).ok_or(FAULT)?;
    let field = |offset: u32| at.checked_add(offset).ok_or(FAULT);
    let userdata = guest.u64(at)?;
    let kind = guest.u8(field(8)?)?;

    let nanos = match kind {
        0 => {
            let clock = guest.u32(field(16)?)?;
            let time = guest.u64(field(24)?)?;
            let flags = guest.u16(field(40)?)?;
            if flags & ABSOLUTE == 0 { time } else { time.saturating_sub(wasi.now(clock)) }
        }
        1 | 2 => 0,
        _ => return Err(INVAL),
    };
    Ok(PollSubscription { userdata, kind, nanos })
}

fn sleep(wasi: &mut WasiContext, nanos: u64) -> Result<(), PollFailure> {
    match &mut wasi.clock {
        WasiClock::Counted(now) => *now = now.saturating_add(nanos),
        WasiClock::Real(_) => {
            let left = wasi.deadline.saturating_duration_since(Instant::now());
            let wanted = Duration::from_nanos(nanos);
            std::thread::sleep(wanted.min(left));
            if wanted >= left {
                return Err(PollFailure::TimeUp);
            }
        }
    }
    Ok(())
}
