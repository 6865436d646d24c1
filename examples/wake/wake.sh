#!/bin/sh
# Wakes a sleeping desktop when tasks have waited because all devices are busy. Run it on a device that is always on, and
# from which you submit. The desktop needs Wake-on-LAN, and a node that starts with the system.
#
#   apt install wakeonlan
#   examples/wake/wake.sh 00:11:22:33:44:55 192.168.1.255
#
# The arguments are the desktop's MAC address and the broadcast address of its network.
set -eu
mac=$1 broadcast=${2:-255.255.255.255}
command -v wakeonlan >/dev/null || { echo 'wakeonlan is not installed' >&2; exit 127; }

# The event repeats while tasks wait, and a desktop that is awake ignores the packet.
rc-node events -f --kind cluster.add_device -o jsonl | while read -r event; do
    case $event in
    *'"cluster.add_device"'*) wakeonlan -i "$broadcast" "$mac" ;;
    esac
done
