//! The resources that a task used. Does not measure them.

use serde::Serialize;
use serde::ser::SerializeStruct;

/// Resources that a task used. `None` means unknown: tasks that run inside the node are not measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceUsage {
    /// User and system time, all processes, in microseconds.
    pub cpu_micros: Option<u64>,
    /// The largest resident size of any one process, in bytes.
    pub memory_bytes_max: Option<u64>,
}

impl Serialize for ResourceUsage {
    /// Serialises as in results: `{cpu_seconds, max_memory_mb}`, in steps of 1 µs and 0.01 MB, `null` if unknown.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut out = serializer.serialize_struct("ResourceUsage", 2)?;
        out.serialize_field("cpu_seconds", &self.cpu_micros.map(|us| us as f64 / 1e6))?;
        let mb = self.memory_bytes_max.map(|bytes| (bytes / 10_000) as f64 / 100.0);
        out.serialize_field("max_memory_mb", &mb)?;
        out.end()
    }
}
