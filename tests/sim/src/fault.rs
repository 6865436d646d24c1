//! Faults and their schedules, which are drawn from the seed for each class.

pub mod absurd;
mod cuts;
mod members;
mod revocations;

use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::rng::SimRng;
use serde::{Deserialize, Serialize};

/// A fault, or its end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum InjectedFault {
    /// Cuts the direction from one device to another. Counted: as many `Mend` end it.
    Cut(usize, usize),
    /// Ends one `Cut`.
    Mend(usize, usize),
    /// Closes the link between two devices on both sides; both may dial again.
    Close(usize, usize),
    /// `SIGKILL` after this many more effects: the kernel closes the links.
    Kill(usize, u32),
    /// Power loss after this many more effects: silence.
    PowerOff(usize, u32),
    /// The device meets this fate after this many more effects, and recovers this much later.
    Meet(usize, u32, MidStepFault, TrueMicros),
    /// The device starts (again).
    Boot(usize),
    /// The device is lost for good, with its disk.
    Destroy(usize),
    /// Core and attempts stop.
    Suspend(usize),
    /// The core stops.
    Freeze(usize),
    /// The attempts stop.
    Stall(usize),
    /// The suspended device continues.
    Wake(usize),
    /// Disk flushes take up to this long from now on.
    Disk(usize, TrueMicros),
    /// The disk starts or stops to refuse writes.
    Full(usize, bool),
    /// The wall clock shows this many milliseconds since 1970.
    Wall(usize, u64),
    /// This direction takes up to this long from now on.
    Latency(usize, usize, TrueMicros),
    /// This many frames in a million are lost, and a quarter as many arrive twice.
    FrameLoss(u32),
    /// This many gossiped records in a million are lost.
    GossipLoss(u32),
    /// Old gossip is repeated.
    GossipReplay(usize),
    /// Attempts hang.
    Hang(bool),
    /// The owner reclaims the device; the flag: at once, else after running attempts have ended.
    Pause(usize, bool),
    /// Heat, battery, charger or hours forbid all work. Hours say when they will allow it again.
    Rest(usize, Option<TrueMicros>),
    /// Ends a pause or a rest.
    Resume(usize),
    /// The device has this many bytes of free memory from now on.
    FreeMemory(usize, u64),
    /// The owner sets the limit of tasks.
    Slots(usize, u32),
    /// The device switches to battery or to mains power.
    Battery(usize, bool),
    /// The CPU load is measured as this from now on, caused by other programs, parts per million; zero: random
    /// again.
    Load(usize, u32),
    /// One measurement finds its own attempts using this much of the CPU.
    Work(usize, u32),
    /// The process is killed and its attempts keep running.
    Orphan(usize),
    /// Saves an image of the disk.
    Snapshot(usize),
    /// The device dies and its disk is restored from the saved image; the flag: the boot counter as well.
    Rollback(usize, bool),
    /// The second host gets a copy of the first one's disk, including the key, and starts.
    Copy(usize, usize),
    /// The first device receives an absurd message from the second; the number selects it.
    Absurd(usize, usize, u8),
    /// The first device signs that the second one belongs to the certified cluster; one that is new joins.
    Certify(usize, usize),
    /// The first device revokes the second one; the flag: devices that this one had let in stay.
    Revoke(usize, usize, bool),
    /// The recovery phrase is typed on the first device: the second one is out, and those that it has revoked are back.
    LastWord(usize, usize),
    /// The device is stolen: it ignores its revocation, and signs whatever it likes.
    Steal(usize),
    /// One device learns of a member with these properties.
    Member {
        /// The device that learns it.
        at: usize,
        /// The member.
        of: usize,
        /// It hosts replicas.
        hosts_replicas: bool,
        /// It has left.
        retired: bool,
        /// It was removed.
        revoked: bool,
    },
}

/// A fault of a device between two of its effects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum MidStepFault {
    /// `SIGKILL`: the kernel closes the links.
    Kill,
    /// No power: silence.
    PowerOff,
    /// Core and attempts stop.
    Suspend,
    /// The core stops.
    Freeze,
    /// The attempts stop.
    Stall,
}

impl MidStepFault {
    /// All fates.
    pub const ALL: [Self; 5] = [Self::Kill, Self::PowerOff, Self::Suspend, Self::Freeze, Self::Stall];
}

/// A fault and its time.
pub type TimedFault = (TrueMicros, InjectedFault);

/// When the devices have settled and work begins.
pub const CALM_BEFORE: TrueMicros = 4 * SECOND;

/// Draws the faults of a class for `n` devices up to `end`.
#[must_use]
pub fn schedule(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng) -> Vec<TimedFault> {
    let mut out = Vec::new();
    if class == FaultClass::Mixed {
        for _ in 0..rng.between(2, 6) {
            let class = rng.pick(FaultClass::OF_SEEDS);
            if !matches!(
                class,
                FaultClass::Mixed
                    | FaultClass::DiskDeath
                    | FaultClass::Rollback
                    | FaultClass::Leave
                    | FaultClass::DuplicateIdentity
            ) {
                draw(class, n, end, rng, &mut out);
            }
        }
    } else {
        draw(class, n, end, rng, &mut out);
    }
    out.sort_by_key(|(at, _)| *at);
    out
}

fn draw(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng, out: &mut Vec<TimedFault>) {
    let moment = |rng: &mut SimRng| rng.between(CALM_BEFORE, end);
    match class {
        FaultClass::None
        | FaultClass::WallClock
        | FaultClass::Drift
        | FaultClass::Join
        | FaultClass::Mixed
        | FaultClass::StaleFrames
        | FaultClass::QueueFull
        | FaultClass::Clients
        | FaultClass::Spurious => {}
        FaultClass::Absurd => {
            for _ in 0..rng.between(1, 12) {
                let (a, b) = two(n, rng);
                out.push((moment(rng), InjectedFault::Absurd(a, b, rng.index(absurd::KINDS) as u8)));
            }
        }
        FaultClass::Bridge | FaultClass::Ring | FaultClass::TakeoverCut | FaultClass::SplitRestart => {
            cuts::draw(class, n, end, rng, out)
        }
        FaultClass::Revoke | FaultClass::Theft => revocations::draw(class, n, end, rng, out),
        FaultClass::JoinDeath
        | FaultClass::Leave
        | FaultClass::Rollback
        | FaultClass::Restore
        | FaultClass::DuplicateIdentity => members::draw(class, n, end, rng, out),
        FaultClass::Latency => {
            for _ in 0..rng.between(1, 6) {
                let (a, b) = two(n, rng);
                let at = moment(rng);
                out.push((at, InjectedFault::Latency(a, b, rng.skewed(20 * MS, 8 * SECOND))));
                out.push((at + rng.skewed(SECOND, 20 * SECOND), InjectedFault::Latency(a, b, 0)));
            }
        }
        FaultClass::FrameLoss => {
            for _ in 0..rng.between(1, 4) {
                let at = moment(rng);
                out.push((at, InjectedFault::FrameLoss(rng.skewed(1_000, 300_000) as u32)));
                out.push((at + rng.skewed(SECOND, 20 * SECOND), InjectedFault::FrameLoss(0)));
            }
        }
        FaultClass::OneWay | FaultClass::PairCut => {
            let mut apart = Vec::new();
            for _ in 0..rng.between(1, 3) {
                let (a, b) = two(n, rng);
                let at = moment(rng);
                let mend = at + rng.skewed(SECOND, 40 * SECOND);
                apart.push((a, b, at, mend));
                // With three or more devices, none may lose all others: that would be a split.
                if n > 2 && [a, b].iter().any(|device| cuts::is_alone(*device, n, &apart)) {
                    apart.pop();
                } else {
                    cut(&[(a, b)], class == FaultClass::OneWay, at, mend, out);
                }
            }
        }
        FaultClass::Partition => {
            for _ in 0..rng.between(1, 2) {
                let pairs = split(n, rng);
                let at = moment(rng);
                let mend = at + rng.skewed(SECOND, 60 * SECOND);
                cut(&pairs, rng.chance(100_000), at, mend, out);
            }
        }
        FaultClass::Flap => {
            let pairs = if rng.chance(500_000) { vec![two(n, rng)] } else { split(n, rng) };
            let one_way = rng.chance(200_000);
            let mut at = moment(rng);
            for _ in 0..rng.between(2, 8) {
                let mend = at + rng.between(2 * SECOND, 7 * SECOND);
                cut(&pairs, one_way, at, mend, out);
                at = mend + rng.between(SECOND / 5, 7 * SECOND);
            }
        }
        FaultClass::CrashOne
        | FaultClass::PowerOne
        | FaultClass::Suspend
        | FaultClass::Freeze
        | FaultClass::NoDown
        | FaultClass::Orphans
        | FaultClass::StoppedClock => {
            one_at_a_time(class, n, end, rng, out);
        }
        FaultClass::Retention => {
            one_at_a_time(FaultClass::PowerOne, n, end, rng, out);
            for _ in 0..rng.between(0, 2) {
                let device = rng.index(n);
                let at = moment(rng);
                out.push((at, InjectedFault::Disk(device, rng.skewed(50 * MS, 2 * SECOND))));
                out.push((at + rng.skewed(SECOND, 20 * SECOND), InjectedFault::Disk(device, 0)));
            }
        }
        FaultClass::Crash => {
            for _ in 0..rng.between(2, 8) {
                let device = rng.index(n);
                let at = moment(rng);
                out.push((at, die(device, rng)));
                out.push((at + down_for(rng), InjectedFault::Boot(device)));
            }
        }
        FaultClass::Blackout => {
            let at = moment(rng);
            for device in 0..n {
                out.push((at + rng.skewed(0, 300 * MS), InjectedFault::PowerOff(device, 0)));
                out.push((at + SECOND + down_for(rng), InjectedFault::Boot(device)));
            }
        }
        FaultClass::DiskDeath => {
            out.push((moment(rng), InjectedFault::Destroy(rng.index(n))));
            if n > 3 && rng.chance(500_000) {
                out.push((moment(rng), InjectedFault::Destroy(rng.index(n))));
            }
        }
        FaultClass::SlowDisk => {
            for _ in 0..rng.between(1, 4) {
                let device = rng.index(n);
                let at = moment(rng);
                let never = rng.chance(200_000);
                let flush = if never { 25 * SECOND } else { rng.skewed(50 * MS, 4 * SECOND) };
                out.push((at, InjectedFault::Disk(device, flush)));
                out.push((at + rng.skewed(SECOND, 30 * SECOND), InjectedFault::Disk(device, 0)));
            }
        }
        FaultClass::FullDisk => {
            for _ in 0..rng.between(1, 3) {
                let device = rng.index(n);
                let at = moment(rng);
                out.push((at, InjectedFault::Full(device, true)));
                out.push((at + rng.skewed(SECOND, 30 * SECOND), InjectedFault::Full(device, false)));
            }
        }
        FaultClass::Gossip => {
            for _ in 0..rng.between(1, 4) {
                let at = moment(rng);
                out.push((at, InjectedFault::GossipLoss(rng.pick(&[300_000, 900_000, 1_000_000]))));
                out.push((at + rng.skewed(SECOND, 60 * SECOND), InjectedFault::GossipLoss(0)));
                out.push((moment(rng), InjectedFault::GossipReplay(rng.index(n))));
            }
        }
        FaultClass::Owners => {
            for _ in 0..rng.between(1, 12) {
                let device = rng.index(n);
                let at = moment(rng);
                out.push((at, InjectedFault::Pause(device, rng.chance(700_000))));
                out.push((at + rng.skewed(100 * MS, 30 * SECOND), InjectedFault::Resume(device)));
            }
        }
        FaultClass::Hang => {
            out.push((moment(rng), InjectedFault::Hang(true)));
            out.push((end, InjectedFault::Hang(false)));
        }
    }
    match class {
        FaultClass::WallClock => {
            for _ in 0..rng.between(1, 4) {
                let wall = rng.pick(&[0, 1, 4_102_444_800_000, 1_700_000_000_000, 1_699_999_000_000]);
                out.push((moment(rng), InjectedFault::Wall(rng.index(n), wall)));
            }
        }
        FaultClass::Spurious => {
            for _ in 0..rng.between(1, 10) {
                let (a, b) = two(n, rng);
                out.push((moment(rng), InjectedFault::Close(a, b)));
            }
        }
        FaultClass::StaleFrames => {
            for _ in 0..rng.between(1, 10) {
                let (a, b) = two(n, rng);
                let at = moment(rng);
                out.push((at, InjectedFault::Latency(a, b, rng.skewed(20 * MS, 3 * SECOND))));
                out.push((at + rng.skewed(SECOND, 6 * SECOND), InjectedFault::Close(a, b)));
                out.push((at + 8 * SECOND, InjectedFault::Latency(a, b, 0)));
            }
        }
        _ => {}
    }
}

/// Failures that never overlap: each device has recovered and has been asked by all before the next one fails.
fn one_at_a_time(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng, out: &mut Vec<TimedFault>) {
    let mut at = rng.between(CALM_BEFORE, end / 2);
    while at < end {
        let device = rng.index(n);
        let back = match class {
            FaultClass::CrashOne => {
                out.push((at, InjectedFault::Kill(device, rng.skewed(0, 60) as u32)));
                let back = at + SECOND + down_for(rng);
                out.push((back, InjectedFault::Boot(device)));
                back
            }
            FaultClass::PowerOne | FaultClass::NoDown => {
                out.push((at, InjectedFault::PowerOff(device, rng.skewed(0, 60) as u32)));
                let back = at + SECOND + down_for(rng);
                out.push((back, InjectedFault::Boot(device)));
                back
            }
            FaultClass::Orphans => {
                out.push((at, InjectedFault::Orphan(device)));
                let back = at + down_for(rng);
                out.push((back, InjectedFault::Boot(device)));
                back
            }
            _ => {
                let fault = if class != FaultClass::Freeze {
                    InjectedFault::Suspend(device)
                } else {
                    InjectedFault::Freeze(device)
                };
                out.push((at, fault));
                let back = at + rng.skewed(SECOND / 2, 60 * SECOND);
                out.push((back, InjectedFault::Wake(device)));
                back
            }
        };
        at = back + rng.between(30 * SECOND, 40 * SECOND);
    }
}

fn die(device: usize, rng: &mut SimRng) -> InjectedFault {
    let effects = rng.skewed(0, 60) as u32;
    if rng.chance(500_000) { InjectedFault::Kill(device, effects) } else { InjectedFault::PowerOff(device, effects) }
}

fn down_for(rng: &mut SimRng) -> TrueMicros {
    match rng.index(4) {
        0 => rng.between(0, 500 * MS),
        1 => rng.between(0, 6 * SECOND),
        _ => rng.skewed(SECOND, 90 * SECOND),
    }
}

fn two(n: usize, rng: &mut SimRng) -> (usize, usize) {
    let a = rng.index(n);
    let b = (a + 1 + rng.index(n.saturating_sub(1))) % n.max(1);
    (a, b)
}

/// All pairs across two random groups.
fn split(n: usize, rng: &mut SimRng) -> Vec<(usize, usize)> {
    let mut order: Vec<usize> = (0..n).collect();
    rng.shuffle(&mut order);
    let left = rng.between(1, (n as u64 - 1).max(1)) as usize;
    let (left, right) = order.split_at(left.min(n));
    left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b))).collect()
}

fn cut(pairs: &[(usize, usize)], one_way: bool, at: TrueMicros, mend: TrueMicros, out: &mut Vec<TimedFault>) {
    for (a, b) in pairs.iter().copied().filter(|(a, b)| a != b) {
        out.push((at, InjectedFault::Cut(a, b)));
        out.push((mend, InjectedFault::Mend(a, b)));
        if !one_way {
            out.push((at, InjectedFault::Cut(b, a)));
            out.push((mend, InjectedFault::Mend(b, a)));
        }
    }
}
