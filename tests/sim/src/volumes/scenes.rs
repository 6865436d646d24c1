//! Draws the runs of a volume. Device 0 is its first home.

use crate::rng::SimRng;
use VolumeFault::{
    BackUp, Becomes, Force, FullDisk, GoBack, Mount, MoveTo, Network, Off, On, Remove, Restore, Side, Sleep, Tidy,
    Unmount,
};
use rc_scheduler::volume::DeviceCondition;
use std::ops::Range;

const SECOND: u64 = 1_000;
const FAILOVER: u64 = 40 * SECOND;

/// Something that happens to a device.
#[derive(Clone, Copy, Debug)]
pub(crate) enum VolumeFault {
    Off(usize),
    Sleep(usize),
    /// It boots or wakes.
    On(usize),
    Side(usize, usize),
    /// It gets other addresses.
    Network(usize, u64),
    /// Its user removes the volume.
    Remove(usize),
    /// Its user restores the oldest snapshot.
    GoBack(usize),
    /// Its user removes the snapshots that were set aside.
    Tidy(usize),
    Becomes(usize, DeviceCondition),
    FullDisk(usize, bool),
    MoveTo(usize),
    Force(usize),
    BackUp(usize),
    Restore(usize),
    /// It goes off, and boots without its directory.
    Unmount(usize),
    Mount(usize),
}

/// A run.
#[derive(Default)]
pub(crate) struct VolumeScript {
    pub(crate) devices: usize,
    pub(crate) every_ms: u64,
    pub(crate) failover_ms: Option<u64>,
    /// The commands end by themselves, like the runs of a schedule.
    pub(crate) has_tasks: bool,
    /// Each with its time in milliseconds.
    pub(crate) faults: Vec<(u64, VolumeFault)>,
    /// The writes that must end up in the volume: those of these devices, from this time on.
    pub(crate) stayed: (Range<usize>, u64),
    /// The home is never lost while devices take over in ignorance of each other.
    pub(crate) keeps_its_home: bool,
    /// The devices to whose copies clients connect.
    pub(crate) clients: Range<usize>,
    /// The devices on which services leave no room for the command.
    pub(crate) crowded: Range<usize>,
    /// The device with a battery.
    pub(crate) laptop: Option<usize>,
    /// The command writes seldom, or the rows would not fit into memory.
    pub(crate) is_long: bool,
}

type DrawScene = fn(&mut VolumeScript, &mut SimRng);

const SCENES: [(&str, DrawScene); 19] = [
    ("volume-moves", moves),
    ("volume-failover", failover),
    ("volume-commuting-laptop", commuting_laptop),
    ("volume-quiet-commute", quiet_commute),
    ("volume-glance-on-the-train", glance_on_the_train),
    ("volume-home-goes-away", home_goes_away),
    ("volume-cut-off-unawares", cut_off_unawares),
    ("volume-stale-device-boots-first", stale_device_boots_first),
    ("volume-old-home-boots-first", old_home_boots_first),
    ("volume-two-takeovers", two_takeovers),
    ("volume-old-copy-returns", old_copy_returns),
    ("volume-forced", forced),
    ("volume-old-backup", old_backup),
    ("volume-mounted-late", mounted_late),
    ("volume-used-at-home", used_at_home),
    ("volume-removed-while-away", removed_while_away),
    ("volume-crowded", crowded),
    ("volume-restored", restored),
    (YEAR, year),
];

/// The scene that takes a hundred times as long as the others.
pub const YEAR: &str = "volume-year";

/// The names of the scenes.
pub fn names() -> impl Iterator<Item = &'static str> {
    SCENES.into_iter().map(|(name, _)| name)
}

pub(super) fn draw(name: &str, rng: &mut SimRng) -> Option<VolumeScript> {
    let mut script = VolumeScript {
        devices: 2 + rng.index(4),
        every_ms: rng.between(5, 20) * SECOND,
        failover_ms: Some(FAILOVER),
        has_tasks: rng.chance(300_000),
        ..VolumeScript::default()
    };
    SCENES.into_iter().find(|(known, _)| *known == name)?.1(&mut script, rng);
    Some(script)
}

impl VolumeScript {
    fn at(&mut self, second: u64, faults: impl IntoIterator<Item = VolumeFault>) {
        self.faults.extend(faults.into_iter().map(|fault| (second * SECOND, fault)));
    }
}

/// Faults of every kind that overlap, and in the end one device is drained.
fn failover(script: &mut VolumeScript, rng: &mut SimRng) {
    for _ in 0..rng.between(4, 24) {
        let (device, at) = (rng.index(script.devices), rng.between(5, 600));
        let (fault, end) = match rng.index(8) {
            0 | 1 => (Off(device), On(device)),
            2 => (Sleep(device), On(device)),
            3 => (Side(device, 1 + rng.index(2)), Side(device, 0)),
            4 => {
                let condition =
                    rng.pick(&[DeviceCondition::Blocked, DeviceCondition::Draining, DeviceCondition::Leaving]);
                (Becomes(device, condition), Becomes(device, DeviceCondition::Working))
            }
            5 => (FullDisk(device, true), FullDisk(device, false)),
            _ => (MoveTo(device), MoveTo(rng.index(script.devices))),
        };
        script.at(at, [fault]);
        script.at(at + rng.skewed(1, 200), [end]);
    }
    script.at(810, [Becomes(rng.index(script.devices), DeviceCondition::Draining)]);
}

/// The same without a failover.
fn moves(script: &mut VolumeScript, rng: &mut SimRng) {
    script.failover_ms = None;
    failover(script, rng);
}

/// The last device leaves three times, works elsewhere, and comes back. The home restarts meanwhile.
fn commuting_laptop(script: &mut VolumeScript, rng: &mut SimRng) {
    let laptop = script.devices - 1;
    script.stayed = (0..laptop, 0);
    for day in 0..3 {
        let at = 100 + day * 400 + rng.between(0, 20);
        script.at(at, [Side(laptop, 1)]);
        if rng.chance(500_000) {
            script.at(at + 60, [Off(0)]);
            script.at(at + 65, [On(0)]);
        }
        if rng.chance(500_000) {
            script.at(at + 200, [Sleep(laptop)]);
        }
        script.at(at + 250, [Side(laptop, 0), On(laptop)]);
    }
}

/// The last device spends three days in other networks, and may restart there. No write of any device is set aside, so its
/// user has no alarm to clear.
fn quiet_commute(script: &mut VolumeScript, rng: &mut SimRng) {
    let laptop = script.devices - 1;
    script.stayed = (0..script.devices, 0);
    for day in 0..3 {
        let at = 100 + day * 400 + rng.between(0, 20);
        script.at(at, [Side(laptop, 1), Network(laptop, 1)]);
        script.at(at + 100, [rng.pick(&[Off(laptop), Sleep(laptop), Network(laptop, 2)])]);
        script.at(at + 110, [On(laptop)]);
        script.at(at + 250, [Network(laptop, 0)]);
        script.at(at + 250 + rng.between(0, 20), [Side(laptop, 0)]);
    }
}

/// The same, and the only client of the service is on that device.
fn glance_on_the_train(script: &mut VolumeScript, rng: &mut SimRng) {
    quiet_commute(script, rng);
    let laptop = script.devices - 1;
    (script.has_tasks, script.clients, script.stayed) = (false, laptop..script.devices, (0..laptop, 0));
}

/// The home is the laptop. It is cut off or asleep, and the others go on; one of them may be off at first, or
/// restart just before the laptop returns. Of two devices, only its network tells that it is the one that has left.
fn home_goes_away(script: &mut VolumeScript, rng: &mut SimRng) {
    if script.devices == 2 {
        script.at(100, [Network(0, 1)]);
        script.at(400, [Network(0, 0)]);
    }
    script.stayed = (1..script.devices, 0);
    if script.devices == 3 && rng.chance(500_000) {
        script.at(90, [Off(2)]);
        script.at(250, [On(2)]);
    }
    script.at(100, [Side(0, 1)]);
    if rng.chance(500_000) {
        script.at(rng.between(100, 300), [Sleep(0)]);
    }
    if rng.chance(500_000) {
        script.at(385, [Off(1)]);
        script.at(390, [On(1)]);
    }
    script.at(400, [Side(0, 0), On(0)]);
}

/// The laptop comes back after a takeover, and gets the volume. It is cut off just as the others become its company.
fn cut_off_unawares(script: &mut VolumeScript, rng: &mut SimRng) {
    script.devices = script.devices.max(3);
    let laptop = script.devices - 1;
    (script.has_tasks, script.stayed) = (false, (0..laptop, 0));
    script.at(20, [MoveTo(laptop)]);
    script.at(70, [Off(laptop)]);
    script.at(200, [On(laptop)]);
    script.at(210, [MoveTo(laptop)]);
    script.at(200 + FAILOVER / SECOND - rng.between(0, 5), [Side(laptop, 1)]);
    if rng.chance(500_000) {
        script.at(rng.between(243, 300), [Sleep(laptop)]);
    }
    script.at(400, [Side(laptop, 0), On(laptop)]);
}

/// A device has been off for long. After a power cut it boots first, and the others before its failover time is over.
fn stale_device_boots_first(script: &mut VolumeScript, rng: &mut SimRng) {
    let stale = script.devices - 1;
    script.stayed = (0..script.devices, 0);
    script.at(60, [Off(stale)]);
    script.at(300, (0..stale).map(Off));
    script.at(400, [On(stale)]);
    for device in 0..stale {
        script.at(400 + rng.between(1, FAILOVER / SECOND - 5), [On(device)]);
    }
}

/// The home is off, and another device takes over. After a power cut, the old home boots first.
fn old_home_boots_first(script: &mut VolumeScript, rng: &mut SimRng) {
    script.stayed = (1..script.devices, 0);
    script.at(60, [Off(0)]);
    script.at(300, (1..script.devices).map(Off));
    script.at(400, [On(0)]);
    script.at(400 + rng.between(1, 30), (1..script.devices).map(On));
}

/// Two devices get the home's last snapshots and are switched off. The others take over without those, and report them. The
/// two then take over by themselves, from the reported snapshots.
fn two_takeovers(script: &mut VolumeScript, rng: &mut SimRng) {
    (script.devices, script.keeps_its_home, script.stayed) = (5, true, (3..5, 0));
    script.at(20, [Off(1), Off(2)]);
    script.at(100, [Side(3, 1), Side(4, 1), On(1), On(2)]);
    script.at(185 + rng.between(0, 5), [Off(0), Off(1), Off(2)]);
    script.at(200, [Side(0, 1), On(0)]);
    script.at(260, [Off(0), On(1), On(2)]);
    for (second, device) in [(320, 1), (340, 2), (360, 1), (380, 2)] {
        script.at(second, [MoveTo(device)]);
    }
    script.at(420, [Side(3, 0), Side(4, 0)]);
}

/// The last device is cut off, and takes over. Before it returns, the others lose their home, and set its last writes aside.
fn old_copy_returns(script: &mut VolumeScript, rng: &mut SimRng) {
    (script.devices, script.has_tasks, script.stayed) = (5, false, (1..4, 0));
    script.at(50, [MoveTo(4)]);
    script.at(70, [MoveTo(0), Off(2), Off(3)]);
    script.at(170, [On(2), On(3)]);
    script.at(220, [Side(4, 1)]);
    script.at(350 + rng.between(0, 20), [Off(0)]);
    script.at(500, [On(0)]);
    script.at(650, [Side(4, 0)]);
}

/// The home is cut off with other devices, and moves the volume among them. A user forces a takeover on the last device.
fn forced(script: &mut VolumeScript, rng: &mut SimRng) {
    let last = script.devices - 1;
    script.failover_ms = script.failover_ms.filter(|_| rng.chance(500_000));
    (script.has_tasks, script.stayed) = (false, (last..last + 1, 100 * SECOND));
    script.at(50, [MoveTo(last)]);
    script.at(70, [MoveTo(0)]);
    script.at(100, [Side(last, 1)]);
    script.at(110, [Force(last)]);
    for second in [150, 180, 210] {
        script.at(second, [MoveTo(rng.index(last))]);
    }
    script.at(300, [Side(last, 0)]);
}

/// The home's disk dies, and is restored from a backup.
fn old_backup(script: &mut VolumeScript, rng: &mut SimRng) {
    script.failover_ms = script.failover_ms.filter(|_| rng.chance(500_000));
    script.stayed = (0..script.devices, 0);
    script.at(60, [BackUp(0)]);
    script.at(200, [Restore(0)]);
    script.at(205, [On(0)]);
    script.at(300, script.failover_ms.is_none().then_some(Force(1)));
}

/// The home boots without the disk that has its directory. The disk is mounted soon, or after the failover time.
fn mounted_late(script: &mut VolumeScript, rng: &mut SimRng) {
    script.failover_ms = script.failover_ms.filter(|_| rng.chance(500_000));
    (script.has_tasks, script.stayed) = (false, (1..script.devices, 0));
    script.at(200, [Unmount(0), Becomes(0, DeviceCondition::Blocked)]);
    script.at(205, [On(0)]);
    script.at(rng.pick(&[215, 400]), [Mount(0), Becomes(0, DeviceCondition::Working)]);
}

/// The home is cut off in its own network, as behind a broken switch. Clients reach only the others.
fn used_at_home(script: &mut VolumeScript, rng: &mut SimRng) {
    script.has_tasks = false;
    script.clients = 1..script.devices;
    script.stayed = (1..script.devices, 0);
    script.at(100, [Side(0, 1)]);
    let restart = rng.between(250, 295);
    script.at(restart, [Off(1)]);
    script.at(restart + 5, [On(1)]);
    script.at(300, [Side(0, 0)]);
}

/// A device that is cut off removes the volume, which the others go on using.
fn removed_while_away(script: &mut VolumeScript, rng: &mut SimRng) {
    let last = script.devices - 1;
    script.failover_ms = None;
    script.stayed = (0..last, 0);
    script.at(100, [Side(last, 1)]);
    script.at(rng.between(110, 200), [Remove(last)]);
    if rng.chance(500_000) {
        script.at(290, [Off(0)]);
        script.at(310, [On(0)]);
    }
    script.at(300, [Side(last, 0)]);
}

/// Services fill the first devices, and one of those with room may be a laptop.
fn crowded(script: &mut VolumeScript, rng: &mut SimRng) {
    script.crowded = 0..rng.index(script.devices);
    let free = script.crowded.end;
    script.laptop = (free + 1 < script.devices).then_some(free);
    script.at(1, [Off(script.devices - 1)]);
    script.at(100, [On(script.devices - 1)]);
}

/// A user goes back to old snapshots, and the home may lose its power meanwhile.
fn restored(script: &mut VolumeScript, rng: &mut SimRng) {
    script.stayed = (0..script.devices, 0);
    for second in [100, 200, 300] {
        script.at(second, [GoBack(0)]);
        let cut = second + rng.between(1, 20);
        script.at(cut, [Off(0)]);
        script.at(cut + 5, [On(0)]);
    }
}

/// On 250 days, the last device is a laptop in another network. On some it has the volume when it leaves. Each day, one
/// device restarts at any moment.
fn year(script: &mut VolumeScript, rng: &mut SimRng) {
    let laptop = script.devices - 1;
    script.laptop = Some(laptop);
    script.stayed = (0..laptop, 0);
    script.is_long = true;

    for morning in (0..250).map(|day| 100 + day * 300) {
        if rng.chance(300_000) {
            script.at(morning - 30, [MoveTo(laptop)]);
        }
        script.at(morning, [Side(laptop, 1), Network(laptop, 1)]);
        if rng.chance(500_000) {
            script.at(morning + rng.between(0, 170), [Sleep(laptop)]);
        }
        script.at(morning + 180, [Side(laptop, 0), Network(laptop, 0), On(laptop)]);

        let (restarted, at) = (rng.index(script.devices), morning + rng.between(0, 299));
        script.at(at, [Off(restarted)]);
        script.at(at + rng.between(1, 20), [On(restarted)]);
        script.at(morning + 260, [Tidy(0)]);
    }
    script.at(100 + 250 * 300 + 30, [MoveTo(0)]);
}
