//! `cpu.max` and `mem.max`: above these limits the device accepts no new tasks. Running tasks continue: they may cause
//! the load themselves, and giving them back would only lead to accepting them again.

/// Consecutive samples needed to change the decision, so that a short burst of work does not count as load.
const SAMPLES: u8 = 2;

/// The rule's last decision, and the number of consecutive samples against it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CeilingRule {
    blocks: bool,
    against: u8,
}

impl CeilingRule {
    /// Returns why the device accepts no tasks, or `None`. `max` is in percent; the device accepts tasks again `slack`
    /// points below it. `used` is in 1/1000. `fresh` is set once for each sample.
    pub(super) fn judge(&mut self, what: &str, max: u8, slack: u8, used: Option<u32>, fresh: bool) -> Option<String> {
        let resume = max.saturating_sub(slack);
        if let Some(used) = used
            && fresh
        {
            let limit = u32::from(if self.blocks { resume } else { max }) * 10;
            let otherwise = if self.blocks { used <= limit } else { used > limit };
            self.against = if otherwise { self.against + 1 } else { 0 };
            if self.against >= SAMPLES {
                (self.blocks, self.against) = (!self.blocks, 0);
            }
        }
        // Without the current value, because the text would change every few seconds.
        self.blocks.then(|| format!("{what} above {max} %, resumes at {resume} %"))
    }

    /// Resets the rule, because it is off.
    pub(super) const fn reset(&mut self) {
        self.blocks = false;
        self.against = 0;
    }
}
