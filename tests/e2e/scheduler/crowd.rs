//! More devices than can be dialled at once start at the same moment. `rc-bench crowd` measures a hundred.

use crate::trio::{PATIENCE, address, device};
use rc_rig::device::Device;
use rc_rig::wait::until;

const DEVICES: usize = 18;

#[test]
#[ignore = "needs much CPU time"]
fn a_crowd_meets_through_one_address_and_finishes_its_work_when_the_power_returns() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut nodes: Vec<_> = (0..DEVICES).map(|n| device(&dir, &format!("pc{n}"), &[])).collect();
    nodes[0].start();
    let (ticket, peer) = (nodes[0].ticket(), address(&nodes[0]));
    for node in &mut nodes[1..] {
        node.join(&ticket);
        node.flags.extend(["--peer".to_owned(), peer.clone()]);
    }
    nodes[1..].iter_mut().for_each(Device::spawn);
    all_see_all(&nodes);
    let open = nodes[1].submit(&["echo", "-p", "message=kept", "--required-tags", "late"]);

    nodes.iter_mut().for_each(Device::kill);
    nodes[3].flags.extend(["--tag", "late"].map(String::from));
    nodes.iter_mut().for_each(Device::spawn);
    all_see_all(&nodes);
    assert_eq!(nodes[1].result(&open, PATIENCE)["result"]["message"], "kept");
}

fn all_see_all(nodes: &[Device]) {
    for node in nodes {
        until("all see all", PATIENCE, || match node.sees() {
            seen if seen.len() == DEVICES => Ok(()),
            seen => Err(format!("{} sees {seen:?}", node.name)),
        });
    }
}
