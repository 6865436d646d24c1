//! Reduces a failing run to a small one: fewer faults, tasks and devices, simpler tasks and a shorter time, as long as
//! the same invariant breaks.

use crate::fault::{InjectedFault, TimedFault};
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, TaskScript};

/// Maximum number of runs for one reduction.
const RUNS_MAX: usize = 1_000;

/// The smallest scenario found for which `breaks` is still true.
pub fn shrink(scenario: &Scenario, breaks: impl Fn(&Scenario) -> bool) -> Scenario {
    let mut best = ShrinkState { best: scenario.clone(), breaks, runs: 0 };
    loop {
        let before = best.best.clone();
        best.faults();
        best.scripts();
        best.devices();
        best.plainer();
        best.shorter();
        if best.best == before || best.runs >= RUNS_MAX {
            return best.best;
        }
    }
}

struct ShrinkState<F> {
    best: Scenario,
    breaks: F,
    runs: usize,
}

impl<F: Fn(&Scenario) -> bool> ShrinkState<F> {
    fn take(&mut self, candidate: Scenario) -> bool {
        if candidate == self.best || self.runs >= RUNS_MAX {
            return false;
        }
        self.runs += 1;
        let breaks = (self.breaks)(&candidate);
        if breaks {
            self.best = candidate;
        }
        breaks
    }

    fn faults(&mut self) {
        let mut size = self.best.faults.len();
        while size > 0 {
            let mut from = 0;
            while from < self.best.faults.len() {
                let mut booted = vec![false; self.best.devices.len()];
                let mut candidate = self.best.clone();
                let mut index = 0;
                // Each device's first start stays.
                candidate.faults.retain(|(_, fault)| {
                    index += 1;
                    let first = matches!(fault, InjectedFault::Boot(d) if !std::mem::replace(&mut booted[*d], true));
                    first || index <= from || index > from + size
                });
                if !self.take(candidate) {
                    from += size;
                }
            }
            size /= 2;
        }
    }

    fn scripts(&mut self) {
        let mut size = self.best.scripts.len();
        while size > 0 {
            let mut from = 0;
            while from < self.best.scripts.len() {
                let mut candidate = self.best.clone();
                let gone: Vec<_> = candidate.scripts.keys().copied().skip(from).take(size).collect();
                gone.iter().for_each(|index| drop(candidate.scripts.remove(index)));
                mend_batches(&mut candidate);
                if !self.take(candidate) {
                    from += size;
                }
            }
            size /= 2;
        }
    }

    fn devices(&mut self) {
        let mut index = 0;
        while index < self.best.devices.len() && self.best.devices.len() > 1 {
            let smaller = without_device(&self.best, index);
            if !smaller.is_some_and(|candidate| self.take(candidate)) {
                index += 1;
            }
        }
    }

    fn plainer(&mut self) {
        let changes: [fn(&mut TaskScript); 12] = [
            |script| script.cancel_after = None,
            |script| script.cancel_at_end = None,
            |script| script.twice = None,
            |script| script.after = None,
            |script| script.also_after.clear(),
            |script| script.again_after = None,
            |script| _ = script.asks.pop(),
            |script| script.plot = AttemptPattern::Ok,
            |script| script.spec.requirements.exclusive = false,
            |script| script.spec.requirements.exclude_devices.clear(),
            |script| script.spec.requirements.only_devices.clear(),
            |script| script.spec.idempotency_key = None,
        ];
        for index in self.best.scripts.keys().copied().collect::<Vec<_>>() {
            for change in changes {
                let mut candidate = self.best.clone();
                candidate.scripts.get_mut(&index).into_iter().for_each(change);
                self.take(candidate);
            }
        }
    }

    fn shorter(&mut self) {
        for seconds in [10, 15, 20, 30, 45, 60, 90, 120] {
            let shorter = Scenario { seconds, ..self.best.clone() };
            if seconds < self.best.seconds && self.take(shorter) {
                return;
            }
        }
    }
}

/// Reduces batches to their remaining scripts.
fn mend_batches(scenario: &mut Scenario) {
    let there: Vec<_> = scenario.scripts.keys().copied().collect();
    for (index, script) in &mut scenario.scripts {
        let followers = (index + 1..=index + script.batch).take_while(|follower| there.contains(follower));
        script.batch = followers.count();
    }
}

/// The scenario without a device and its faults; `None` if it has a fault that this function does not know.
fn without_device(scenario: &Scenario, gone: usize) -> Option<Scenario> {
    let moved = |device: usize| if device > gone { device - 1 } else { device };
    let mut out = scenario.clone();
    let name = out.devices.remove(gone).id.0;
    for machine in &mut out.devices {
        machine.knows.retain(|device| *device != gone);
        machine.knows.iter_mut().for_each(|device| *device = moved(*device));
    }
    out.scripts.retain(|_, script| script.device != gone);
    for script in out.scripts.values_mut() {
        script.device = moved(script.device);
        script.twice = script.twice.filter(|(device, _)| *device != gone).map(|(device, at)| (moved(device), at));
        script.slow_on = script.slow_on.filter(|device| *device != gone).map(moved);
        script.fails_on = script.fails_on.filter(|device| *device != gone).map(moved);
        script.data_on = script.data_on.filter(|device| *device != gone).map(moved);
        script.spoilt_on = script.spoilt_on.filter(|device| *device != gone).map(moved);
        script.unable_on = script.unable_on.filter(|device| *device != gone).map(moved);
        script.spec.requirements.only_devices.remove(&name);
        script.spec.requirements.exclude_devices.remove(&name);
    }
    mend_batches(&mut out);
    let mut faults: Vec<TimedFault> = Vec::new();
    for (at, fault) in &scenario.faults {
        let (first, second) = devices_of(fault)?;
        if first != Some(gone) && second != Some(gone) {
            faults.push((*at, renamed(fault, moved)));
        }
    }
    out.faults = faults;
    Some(out)
}

/// The devices affected by a fault, if this function knows it.
fn devices_of(fault: &InjectedFault) -> Option<(Option<usize>, Option<usize>)> {
    match fault {
        InjectedFault::Cut(a, b)
        | InjectedFault::Mend(a, b)
        | InjectedFault::Close(a, b)
        | InjectedFault::Latency(a, b, _) => Some((Some(*a), Some(*b))),
        InjectedFault::Kill(d, _)
        | InjectedFault::PowerOff(d, _)
        | InjectedFault::Boot(d)
        | InjectedFault::Destroy(d)
        | InjectedFault::Suspend(d)
        | InjectedFault::Freeze(d)
        | InjectedFault::Wake(d)
        | InjectedFault::Disk(d, _)
        | InjectedFault::Full(d, _)
        | InjectedFault::Wall(d, _)
        | InjectedFault::Pause(d, _)
        | InjectedFault::Rest(d, _)
        | InjectedFault::Resume(d)
        | InjectedFault::Battery(d, _)
        | InjectedFault::Load(d, _)
        | InjectedFault::Work(d, _)
        | InjectedFault::GossipReplay(d) => Some((Some(*d), None)),
        InjectedFault::FrameLoss(_) | InjectedFault::GossipLoss(_) | InjectedFault::Hang(_) => Some((None, None)),
        // Scenarios with other faults keep all their devices.
        _ => None,
    }
}

fn renamed(fault: &InjectedFault, moved: impl Fn(usize) -> usize) -> InjectedFault {
    match fault.clone() {
        InjectedFault::Cut(a, b) => InjectedFault::Cut(moved(a), moved(b)),
        InjectedFault::Mend(a, b) => InjectedFault::Mend(moved(a), moved(b)),
        InjectedFault::Close(a, b) => InjectedFault::Close(moved(a), moved(b)),
        InjectedFault::Latency(a, b, slow) => InjectedFault::Latency(moved(a), moved(b), slow),
        InjectedFault::Kill(d, effects) => InjectedFault::Kill(moved(d), effects),
        InjectedFault::PowerOff(d, effects) => InjectedFault::PowerOff(moved(d), effects),
        InjectedFault::Boot(d) => InjectedFault::Boot(moved(d)),
        InjectedFault::Destroy(d) => InjectedFault::Destroy(moved(d)),
        InjectedFault::Suspend(d) => InjectedFault::Suspend(moved(d)),
        InjectedFault::Freeze(d) => InjectedFault::Freeze(moved(d)),
        InjectedFault::Wake(d) => InjectedFault::Wake(moved(d)),
        InjectedFault::Disk(d, slow) => InjectedFault::Disk(moved(d), slow),
        InjectedFault::Full(d, full) => InjectedFault::Full(moved(d), full),
        InjectedFault::Wall(d, wall) => InjectedFault::Wall(moved(d), wall),
        InjectedFault::GossipReplay(d) => InjectedFault::GossipReplay(moved(d)),
        InjectedFault::Pause(d, at_once) => InjectedFault::Pause(moved(d), at_once),
        InjectedFault::Rest(d, until) => InjectedFault::Rest(moved(d), until),
        InjectedFault::Resume(d) => InjectedFault::Resume(moved(d)),
        InjectedFault::Battery(d, on) => InjectedFault::Battery(moved(d), on),
        InjectedFault::Load(d, ppm) => InjectedFault::Load(moved(d), ppm),
        InjectedFault::Work(d, ppm) => InjectedFault::Work(moved(d), ppm),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FaultClass, RunPlan};

    #[test]
    fn irrelevant_parts_are_removed() {
        let plan = RunPlan { devices: Some(4), tasks: Some(20), ..RunPlan::of_seed(7).with_class(FaultClass::Crash) };
        let mut scenario = Scenario::of(&plan);
        scenario.faults.push((1, InjectedFault::Kill(1, 5)));
        // The parts that must remain: that kill, and task 3.
        let matters = |scenario: &Scenario| {
            scenario.scripts.contains_key(&3)
                && scenario.faults.iter().any(|(at, fault)| *at == 1 && matches!(fault, InjectedFault::Kill(..)))
        };
        let small = shrink(&scenario, matters);
        assert_eq!(small.scripts.keys().copied().collect::<Vec<_>>(), [3]);
        let starts = small.faults.iter().filter(|(_, fault)| matches!(fault, InjectedFault::Boot(_))).count();
        assert_eq!((small.faults.len(), starts), (small.devices.len() + 1, small.devices.len()));
        assert!(small.devices.len() <= 2, "{}", small.devices.len());
        assert_eq!(small.seconds, 10);
    }
}
