//! Makes device names unique. If several devices have the same name, such as `raspberrypi`, each is shown with the
//! first characters of its id, as in `raspberrypi-7k2f`.

use crate::id::DeviceId;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The number of id characters that are shown, unless more are needed to tell the devices apart.
const ID_CHARS_SHOWN: usize = 4;

/// Returns a unique name for each device that shares its name with another device.
#[must_use]
pub fn namesakes<'a>(devices: impl IntoIterator<Item = (DeviceId, &'a str)>) -> BTreeMap<DeviceId, String> {
    let mut named: Vec<_> = devices
        .into_iter()
        .filter(|(_, name)| !name.is_empty())
        .map(|(device, name)| NamedDevice { name, device })
        .collect();
    named.sort_unstable();
    named.dedup();

    // A device may have been given a name that looks like another device's name with its id.
    let given_names: BTreeSet<&str> = named.iter().map(|entry| entry.name).collect();

    let mut unique_names = BTreeMap::new();
    for group in named.chunk_by(|one, next| one.name == next.name).filter(|group| group.len() > 1) {
        let name = group[0].name;
        let ids: Vec<_> = group.iter().map(|entry| entry.device.to_string()).collect();
        let id_chars = (ID_CHARS_SHOWN..ids[0].len())
            .find(|chars| are_unique(&with_id_prefixes(name, &ids, *chars), &given_names))
            .unwrap_or(ids[0].len());
        unique_names.extend(group.iter().map(|entry| entry.device).zip(with_id_prefixes(name, &ids, id_chars)));
    }
    unique_names
}

/// A device and its name. Sorts by name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NamedDevice<'a> {
    name: &'a str,
    device: DeviceId,
}

/// For each id, the name followed by the first `chars` characters of the id.
fn with_id_prefixes(name: &str, ids: &[String], chars: usize) -> Vec<String> {
    ids.iter().map(|id| format!("{name}-{}", &id[..chars])).collect()
}

/// Whether the names differ from each other and from all names that devices were given.
fn are_unique(names: &[String], given_names: &BTreeSet<&str>) -> bool {
    let distinct: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    distinct.len() == names.len() && distinct.is_disjoint(given_names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_names_get_a_part_of_the_id() {
        let id = |first, second| DeviceId(core::array::from_fn(|i| [first, second].get(i).copied().unwrap_or(0)));
        let (attic, one, two, three) = (id(1, 0), id(2, 0), id(3, 0), id(3, 1));
        let names = namesakes([(two, "pi"), (attic, "attic"), (one, "pi"), (id(9, 0), ""), (id(8, 0), "")]);
        assert_eq!(names.keys().copied().collect::<Vec<_>>(), [one, two]);
        assert_eq!(names[&one], format!("pi-{}", &one.to_string()[..ID_CHARS_SHOWN]));
        let names = namesakes([(two, "pi"), (three, "pi")]);
        assert_ne!(names[&two], names[&three]);
        let taken = format!("pi-{}", &one.to_string()[..ID_CHARS_SHOWN]);
        let names = namesakes([(one, "pi"), (two, "pi"), (attic, taken.as_str())]);
        assert_eq!(names[&one], format!("pi-{}", &one.to_string()[..=ID_CHARS_SHOWN]));
    }
}
