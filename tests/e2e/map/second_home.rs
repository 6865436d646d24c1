//! The files of a detached job go to a device that is likely to stay.

use crate::trio::{NAMES, Trio};
use rc_rig::phone_sensors::PhoneSensors;
use rc_rig::shell::Workplace;

#[test]
fn a_phone_that_has_the_input_is_not_the_second_home() {
    let dir = tempfile::tempdir().unwrap();
    let sensors = PhoneSensors::new(dir.path().join("sensors"));
    let [_, phone, nas] = NAMES;
    let trio = Trio::start_with(&["--allow=command"], |node| {
        if node.name == phone {
            node.prefix = sensors.prefix();
        }
    });
    let place = Workplace::new(&trio.nodes[0]);
    place.ok(&format!("head -c 3000000 /dev/urandom >film; rc-node exec --only-device {phone} --in film -- true"));

    let said = place.run("rc-node map --detach 'wc -c {}' film");
    assert!(said.err.contains(&format!("{nas} has the files")), "{said:?}");
}
