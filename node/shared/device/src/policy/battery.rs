//! `battery.min`: below this level the device interrupts running tasks, until the battery has reached `battery.resume`
//! and is not falling. A dead battery does not count: its level stays the same although the device runs.

use crate::capabilities::BatteryState;

/// The rule's last decision.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BatteryRule {
    blocks: bool,
    /// The level at which the battery was considered dead.
    dead_at: Option<u8>,
    /// The level fell after that, so the battery is in use.
    alive: bool,
}

impl BatteryRule {
    /// Returns why the device may not work, or `None`. See `trend` for `falling` and `steady`.
    pub(super) fn judge(
        &mut self,
        min: u8,
        resume: u8,
        battery: &BatteryState,
        falling: bool,
        steady: bool,
    ) -> Option<String> {
        let until = format!("(min {min} %), resumes at {resume} %");
        // A battery whose charger has stopped will not rise any further.
        let full = battery.full == Some(true);
        let Some(level) = battery.level_percent else {
            // Without a battery there is nothing to wait for.
            self.blocks &= !full;
            return self.blocks.then(|| format!("battery level unknown {until}"));
        };

        let enough = (level >= resume && !falling) || (full && level >= min);
        self.blocks = if self.blocks { !enough } else { level < min };
        self.alive |= self.dead_at.is_some_and(|dead_at| level < dead_at);
        // A device that runs although its battery stays empty, or does not charge, has another source of power.
        let is_dead = steady && !self.alive && (level == 0 || battery.charging == Some(true));
        self.dead_at = is_dead.then_some(level);
        if !self.blocks {
            self.alive = false;
        }

        if !self.blocks || is_dead {
            return None;
        }

        Some(match level >= resume {
            true => format!("battery {level} % and falling (min {min} %), resumes when it stops falling"),
            false => format!("battery {level} % {until}"),
        })
    }

    /// Returns whether the rule blocks until the battery has recovered.
    pub(super) const fn blocks(&self) -> bool {
        self.blocks
    }

    /// Continues a block from the node's previous run.
    pub(super) const fn restore(&mut self) {
        self.blocks = true;
    }

    /// Resets the rule: it is off, or there is no battery.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}
