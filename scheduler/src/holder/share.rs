//! Divides free places among claims: the most urgent first, and among equal ones the claimant with the fewest.
//! Independent of devices.
//!
//! Equally urgent claims are filled like vessels with water: each is raised to a common *level*, a number of places
//! that includes those it has, but gets no more than it needs.

use crate::task::Priority;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// A claim for room.
#[derive(Clone, Copy, Debug)]
pub(super) struct CapacityClaim<T> {
    /// The claimant.
    pub(super) who: T,
    /// The urgency.
    pub(super) priority: Priority,
    /// The number of places that the claimant has or was promised.
    pub(super) has: u32,
    /// How much more the claimant can use.
    pub(super) needs: u32,
}

/// The share of each claim. More urgent claims are served first; among equally urgent ones, the claimants that have
/// least.
pub(super) fn share_out<T: Copy + Ord>(mut free: u32, mut claims: Vec<CapacityClaim<T>>) -> Vec<(T, u32)> {
    claims.sort_by_key(|claim| (Reverse(claim.priority), claim.has, claim.who));
    let mut shares = Vec::with_capacity(claims.len());
    for equals in claims.chunk_by(|a, b| a.priority == b.priority) {
        let level = highest_level(free, equals);
        let first = shares.len();
        shares.extend(equals.iter().map(|claim| (claim.who, up_to(claim, level))));
        free -= shares[first..].iter().map(|(_, share)| share).sum::<u32>();
        // The remainder goes to the claimants that had least.
        for (claim, (_, share)) in equals.iter().zip(&mut shares[first..]) {
            if free > 0 && up_to(claim, level + 1) > *share {
                *share += 1;
                free -= 1;
            }
        }
    }
    shares
}

/// The number of places that a claim needs to reach this level.
fn up_to<T>(claim: &CapacityClaim<T>, level: u32) -> u32 {
    level.saturating_sub(claim.has).min(claim.needs)
}

/// The highest level to which `free` places can fill all claims, found by bisection.
fn highest_level<T>(free: u32, claims: &[CapacityClaim<T>]) -> u32 {
    let takes = |level| claims.iter().map(|claim| u64::from(up_to(claim, level))).sum::<u64>();
    let highest = claims.iter().map(|claim| claim.has).max().unwrap_or(0).saturating_add(free);
    let mut low = 0;
    let mut high = highest;
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        if takes(middle) <= u64::from(free) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(who: u8, priority: Priority, has: u32, needs: u32) -> CapacityClaim<u8> {
        CapacityClaim { who, priority, has, needs }
    }

    fn of(free: u32, claims: &[CapacityClaim<u8>]) -> Vec<u32> {
        let mut shares = share_out(free, claims.to_vec());
        shares.sort_unstable();
        shares.into_iter().map(|(_, share)| share).collect()
    }

    #[test]
    fn urgent_claims_are_served_first_and_equal_ones_evenly() {
        use Priority::{Normal, Urgent};
        assert_eq!(of(10, &[claim(1, Normal, 0, 100), claim(2, Normal, 0, 100)]), [5, 5]);
        assert_eq!(of(10, &[claim(1, Normal, 8, 100), claim(2, Normal, 0, 100)]), [1, 9]);
        assert_eq!(of(1, &[claim(1, Normal, 3, 100), claim(2, Normal, 2, 100)]), [0, 1]);
        assert_eq!(of(1, &[claim(1, Normal, 2, 100), claim(2, Normal, 2, 100)]), [1, 0]);
        assert_eq!(of(10, &[claim(1, Normal, 0, 3), claim(2, Normal, 0, 100)]), [3, 7]);
        assert_eq!(of(10, &[claim(1, Normal, 0, 100), claim(2, Urgent, 50, 8)]), [2, 8]);
        assert_eq!(of(10, &[claim(1, Normal, 0, 2), claim(2, Normal, 0, 2)]), [2, 2]);
        assert_eq!(of(0, &[claim(1, Normal, 0, 2)]), [0]);
        assert_eq!(of(7, &[]), [0; 0]);
    }
}
