#!/usr/bin/env bash
# The guest's side of .ci/reboot.
set -eEu
exec >/dev/console 2>&1
trap 'journalctl -n 30 | cat; echo "CHECK FAILED in line $LINENO: $BASH_COMMAND"; sleep infinity' ERR

# These boots do not reach the usual target by themselves. Its login prompt would take the console.
systemctl mask --runtime serial-getty@ttyS0
systemctl start multi-user.target

if [ "$1" = first ]; then
    printf '[Match]\nName=e*\n[Network]\nAddress=192.0.2.2/24\n' >/etc/systemd/network/lan.network
    systemctl enable --now systemd-networkd
    useradd -m user
    dpkg -i /opt/tests/*.deb
    runuser -l user -c "rc-node setup --yes --name debian ${*:2}" 2>&1 | tee /run/setup
    grep -x 'it starts at boot' /run/setup
    grep 'debian is ready' /run/setup
    [ "$(grep -c micromamba /run/setup || true)" = 0 ]
    /usr/libexec/rc-node/micromamba --version
else
    until rc-node --data-dir /home/user/.local/share/rc-node wait proof; do sleep 3; done
    runuser -l user -c 'rc-node setup --yes && rc-node setup --undo'
    [ ! -e /home/user/.config/systemd/user/rc-node.service ]
    [ ! -e /var/lib/systemd/linger/user ]
fi
echo CUT NOW
sleep infinity
