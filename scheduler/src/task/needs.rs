//! Needs of a task that only its handler can read from the specification and payload. They decide which device is tried
//! first, never whether one may run the task: only the device itself knows that.

use super::TaskSpec;
use crate::device::Capacity;
use alloc::string::String;
use alloc::vec::Vec;

/// The needs of a task besides its [`Requirements`](crate::placement::Requirements).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TaskNeeds {
    /// The thing that it runs or reaches there, such as the name of a program: a device that cannot run one task of a
    /// type will not run others of the type with the same value either. Empty if the type says all.
    pub program: String,
    /// Absolute paths of files that it uses.
    pub paths: Vec<String>,
}

/// Reads a task's needs from its specification and payload.
pub type ReadNeeds = fn(&TaskSpec, &[u8]) -> TaskNeeds;

impl TaskNeeds {
    /// A reader for tasks whose type says all.
    #[must_use]
    pub const fn none(_: &TaskSpec, _: &[u8]) -> Self {
        Self { program: String::new(), paths: Vec::new() }
    }

    /// Identifies the kind of work: tasks with the same value can be run by the same devices.
    pub(crate) fn work(&self, task_type: &str) -> u64 {
        let mut hasher = blake3::Hasher::new();
        for text in [task_type, self.program.as_str()].into_iter().chain(self.paths.iter().map(String::as_str)) {
            hasher.update(&(text.len() as u64).to_le_bytes()).update(text.as_bytes());
        }
        let mut short = [0; 8];
        short.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
        u64::from_le_bytes(short)
    }

    /// Whether the owner of a device grants all paths, as far as is known.
    #[must_use]
    pub fn are_granted(&self, has: &Capacity) -> bool {
        let Some(granted) = &has.paths else { return true };
        self.paths.iter().all(|path| granted.iter().any(|granted| is_below(path, granted)))
    }
}

/// Whether a path is a directory or in it.
fn is_below(path: &str, directory: &str) -> bool {
    let directory = directory.trim_end_matches('/');
    path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::borrow::ToOwned;

    #[test]
    fn paths_are_granted_with_everything_below_them() {
        let granted = |paths: Option<&[&str]>, path: &str| {
            let paths = paths.map(|paths| paths.iter().map(|path| (*path).to_owned()).collect());
            let needs = TaskNeeds { paths: [path.to_owned()].into(), ..TaskNeeds::default() };
            needs.are_granted(&Capacity { paths, ..Capacity::default() })
        };
        let some: Option<&[&str]> = Some(&["/srv/films", "/data/"]);
        for (path, expected) in [
            ("/srv/films", true),
            ("/srv/films/", true),
            ("/srv/films/a/b", true),
            ("/data/x", true),
            ("/srv/films2", false),
            ("/srv", false),
        ] {
            assert_eq!(granted(some, path), expected, "{path}");
        }
        assert!(granted(Some(&["/"]), "/etc") && !granted(Some(&[]), "/etc"));
        assert!(granted(None, "/etc"), "a device with many grants does not list them");
        assert!(TaskNeeds::default().are_granted(&Capacity { paths: Some([].into()), ..Capacity::default() }));
    }

    #[test]
    fn work_is_told_apart_by_type_program_and_paths() {
        let of = |program: &str, path: &str| {
            let paths = if path.is_empty() { Vec::new() } else { [path.to_owned()].into() };
            TaskNeeds { program: program.to_owned(), paths }
        };
        let all = [of("", "").work("a"), of("", "").work("b"), of("x", "").work("a"), of("", "x").work("a")];
        let different: alloc::collections::BTreeSet<_> = all.into_iter().collect();
        assert_eq!(different.len(), all.len());
        assert_eq!(of("x", "/y").work("a"), of("x", "/y").work("a"));
    }
}
