//! Names for devices that tell them apart. Two devices may have the same name, e.g. `raspberrypi`; both then also show
//! the first characters of their ids, as in `raspberrypi-7k2f`.

use rc_node_base::names::{composed, is_same};
use rc_scheduler::{DeviceId, namesakes};
use std::collections::HashMap;

/// A name for each device that no other device has. Devices without a name are left out.
#[must_use]
pub fn distinct<'a>(devices: impl IntoIterator<Item = (DeviceId, &'a str)>) -> HashMap<DeviceId, String> {
    let named: Vec<_> = devices.into_iter().filter(|(_, name)| !name.is_empty()).collect();
    let shared = namesakes(named.iter().copied());
    named.into_iter().map(|(device, name)| (device, name.to_owned())).chain(shared).collect()
}

type DeviceMatcher<'a> = &'a dyn Fn(&DeviceId, &str) -> bool;

/// The devices that a text may mean: an id, a name, a name from [`distinct`], or the first characters of an id.
#[must_use]
pub fn matching(devices: &[(DeviceId, &str)], text: &str) -> Vec<DeviceId> {
    if let Ok(id) = text.parse() {
        return vec![id];
    }

    let lower = text.to_ascii_lowercase();
    let starts = |id: &DeviceId, start: &str| !start.is_empty() && id.to_string().starts_with(start);
    let by = |matches: DeviceMatcher<'_>| -> Vec<DeviceId> {
        devices.iter().filter(|(id, name)| matches(id, name)).map(|(id, _)| *id).collect()
    };
    let alike = composed(text).to_lowercase();

    let ways: [DeviceMatcher<'_>; 4] = [
        &|_, name| !name.is_empty() && is_same(name, text),
        &|id, name| {
            let start = text.rsplit_once('-').filter(|(typed, _)| is_same(name, typed));
            !name.is_empty() && start.is_some_and(|(_, start)| starts(id, &start.to_ascii_lowercase()))
        },
        // People type names without their capitals.
        &|_, name| !name.is_empty() && composed(name).to_lowercase() == alike,
        &|id, _| starts(id, &lower),
    ];
    ways.into_iter().map(by).find(|found| !found.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_with_one_name_are_told_apart_and_found_by_what_is_shown() {
        let id = |bytes: [u8; 3]| {
            let mut id = [0; 16];
            id[..3].copy_from_slice(&bytes);
            DeviceId(id)
        };
        let one = id([1, 0, 0]);
        let two = id([2, 0, 0]);
        let three = id([2, 0, 1]);
        let nameless = id([9, 0, 0]);
        let devices = [(one, "attic"), (two, "pi"), (three, "pi"), (nameless, "")];
        let names = distinct(devices);
        assert_eq!((names[&one].as_str(), names.len()), ("attic", 3));
        assert!(names[&two].starts_with("pi-") && names[&two] != names[&three], "{names:?}");
        for (device, name) in &names {
            assert_eq!(matching(&devices, name), [*device], "{name}");
            assert_eq!(matching(&devices, &device.to_string()), [*device]);
        }
        assert_eq!(matching(&devices, "pi"), [two, three]);
        assert_eq!(matching(&devices, &nameless.to_string()[..3]), [nameless]);
        assert_eq!(matching(&[(one, "Küche"), (two, "küche")], "küche"), [two], "the exact name comes first");
        assert_eq!(matching(&[(one, "Küche"), (two, "pi")], "KÜCHE"), [one]);
        assert_eq!((matching(&devices, ""), matching(&devices, "pi-")), (vec![], vec![]));
        let four = distinct([(one, "pi"), (two, "pi")]);
        assert_eq!(four[&one], format!("pi-{}", &one.to_string()[..4]), "four characters are enough");
    }
}
