//! How well a device isolates commands. The sandbox finds that out, and the API shows it.

/// How programs are isolated on this device. The number is the device record's `sandbox_level`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum SandboxTier {
    /// Limits, a clean environment and a process group. A program can reach everything its user can.
    #[default]
    Limits = 0,
    /// The kernel also filters system calls, file access and signals: no network, only granted files, no other
    /// processes.
    Filters = 1,
    /// Also namespaces: what a program must not reach does not exist for it.
    Namespaces = 2,
}

impl SandboxTier {
    /// The name to show to people.
    pub fn text(self) -> &'static str {
        match self {
            Self::Limits => "limits only",
            Self::Filters => "filters",
            Self::Namespaces => "namespaces",
        }
    }
}

/// How well this device isolates commands, for people.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SandboxReport {
    /// How commands run; `None` if the device runs none.
    pub tier: Option<SandboxTier>,
    /// Mechanisms that do not work, and why, one line each.
    pub shortfalls: Vec<String>,
    /// Advice for the owner on reaching a higher tier, if there is any.
    pub advice: Option<String>,
}
