//! GPUs and cameras in the sandbox. The hardware is made up: entries in `/sys`, and nodes that are `/dev/zero`.

use crate::testbed::lan::Lan;
use crate::testbed::net::Family;

/// Gives a host GPUs of AMD and Intel and a camera, in mounts of its own.
const HARDWARE: &str = r#"
mkdir /tmp/dev; mount -t tmpfs -o mode=755 dev /tmp/dev; cp -a /dev/null /dev/zero /dev/full /dev/*random /dev/fd /dev/std* /tmp/dev
mkdir /tmp/dev/dri /tmp/dev/shm; mount --move /tmp/dev /dev
mount -t tmpfs -o mode=755 sys /sys; mkdir -p /sys/class/drm /sys/class/video4linux /sys/devices/usb/video0
gpu() {
    card=/sys/devices/$1; mkdir -p $card/drm/renderD$2 $card/drm/card$2; echo $3 > $card/vendor
    for node in renderD$2 card$2; do
        ln -s $card $card/drm/$node/device; ln -s $card/drm/$node /sys/class/drm/; mknod -m 666 /dev/dri/$node c 1 5
    done
}
gpu 00:02.0 128 0x8086; gpu 01:00.0 129 0x1002
echo DRIVER=uvcvideo > /sys/devices/usb/uevent; ln -s /sys/devices/usb /sys/devices/usb/video0/device
ln -s /sys/devices/usb/video0 /sys/class/video4linux/; mknod -m 666 /dev/video0 c 1 5
"#;

/// Prints the nodes that open, and the makers that `/sys` shows.
const LOOK: &str = "for node in /dev/dri/* /dev/video0; do (exec 3<>$node && head -c1 <&3) >/dev/null 2>&1 && echo $node; done; \
                    cat /sys/class/drm/renderD*/device/vendor 2>/dev/null; true";

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_sees_the_hardware_that_it_asks_for_and_the_owner_allows() {
    let mut lan = Lan::new(2, Family::Both);
    lan.hosts.iter().for_each(|host| drop(host.run_as_root(HARDWARE)));
    lan.devices.iter_mut().for_each(|device| device.prefix.push("RC_NODE_SENSORS=".to_owned()));
    let open = lan.devices[1].name.clone();
    let allow = |name: &str| if name == open { "command,gpu,camera" } else { "command" };
    lan.start_cluster(|name| ["--allow", allow(name), "--max-concurrent-tasks", "4"].map(String::from).into());
    let user = &lan.hosts[0];
    user.write("look", LOOK);
    let look = |flags: &str| user.run(&format!("rc-node exec {flags} --in look -- sh look"));
    assert_eq!(look(&format!("--only-device {open}")), "");
    assert_eq!(look("--gpu"), "/dev/dri/renderD129\n0x1002");
    assert_eq!(look("--gpu-maker Intel"), "/dev/dri/renderD128\n0x8086");
    assert_eq!(look("--sensor camera"), "/dev/video0");

    // Only a task with a key can get to the other device.
    let closed = &lan.devices[0].name;
    let said = user.say(&format!("rc-node exec --gpu --only-device {closed} --idempotency-key k --in look -- sh look"));
    assert!(said.out.is_empty() && said.err.contains("rc-node allow gpu"), "{said:?}");

    let each =
        "echo $(date +%s%N) $RC_GPU_NODE begins $RC_DEVICE; sleep 0.3; echo $(date +%s%N) $RC_GPU_NODE ends $RC_DEVICE";
    let lines = user.run(&format!("touch a b c d e f; rc-node map --gpu '{each}; : {{}}' a b c d e f | sort -n"));
    for node in ["renderD128", "renderD129"] {
        let steps: Vec<_> = lines.lines().filter_map(|line| Some(line.split_once(node)?.1.trim())).collect();
        let in_turn = |pair: &[&str]| pair == [format!("begins {open}"), format!("ends {open}")];
        assert!(!steps.is_empty() && steps.chunks(2).all(in_turn), "{lines}");
    }
}
