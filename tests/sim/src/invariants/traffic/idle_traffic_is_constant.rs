//! An idle cluster sends the same small amount every minute, however many tasks it remembers.

use crate::invariants::CheckResult;
use crate::world::{RunStats, SimWorld};

/// Compares the counts at three equally spaced moments of idleness.
pub fn check(world: &SimWorld, counts: [RunStats; 3]) -> CheckResult {
    let pairs = (world.n() * (world.n() - 1)) as u64;
    let frames = [counts[1].frames - counts[0].frames, counts[2].frames - counts[1].frames];
    let bytes = [counts[1].bytes - counts[0].bytes, counts[2].bytes - counts[1].bytes];
    let slack = 20 + frames[0] / 10;
    if frames[0].abs_diff(frames[1]) > slack {
        return Err(format!("messages in two equal idle periods: {frames:?}"));
    }
    if bytes[0].abs_diff(bytes[1]) > 2_000 + bytes[0] / 10 {
        return Err(format!("bytes in two equal idle periods: {bytes:?}"));
    }
    // Two beats per second in each direction, and occasional digests.
    if frames[1] > pairs * 60 * 3 + 60 {
        return Err(format!("{} messages in an idle minute between {} devices", frames[1], world.n()));
    }
    if counts[2].entries != counts[0].entries {
        return Err(format!("{} entries written to disk while idle", counts[2].entries - counts[0].entries));
    }
    Ok(())
}
