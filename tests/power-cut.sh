#!/usr/bin/env bash
# The guest's side of .ci/power-cut. Each boot checks what the one before has left, and then asks for the next cut.
set -eu
exec >/dev/console 2>&1
trap 'echo "CHECK FAILED in boot $1: $BASH_COMMAND"; ls -lR; sleep infinity' ERR
export HOME=/root RC_NODE_INTERNET_PROBE=off RC_NODE_NO_MDNS=true RC_NODE_LISTEN=127.0.0.1:0
mkdir -p /work && cd /work
# Linux writes contents after 30 s, which an emulated command may take.
echo 360000 >/proc/sys/vm/dirty_expire_centisecs
copy=(--jobs 1 'cat {} > {.}.out' {1..8}.in)

case $1 in
    1)
        seq 30000 | tee original {1..4}.raw {1..8}.in >/dev/null
        rc-node config set allow command,network_access
        sync
        rc-node map --delete 'gzip {}' ./*.raw
        rc-node exec --out model/ -- sh -c 'mkdir model; seq 30000 > model/weights'
        rc-node config set allow command
        ;;
    2)
        for number in {1..4}; do zcat "$number.raw.gz" | cmp original; done
        cmp original model/weights
        [[ $(rc-node config get allow) != *network* ]]

        rc-node map "${copy[@]}" &
        until [ -e 3.out ]; do sleep 0.1; done
        ;;
    3)
        rc-node map --resume "${copy[@]}"
        for number in {1..8}; do cmp original "$number.out"; done

        env -i HOME=/root PATH="$PATH" rc-node service install --no-mdns --internet-probe off
        ;;
    4)
        for number in {1..8}; do cmp original "$number.out"; done
        systemctl is-enabled rc-node
        ;;
esac
echo CUT NOW
sleep infinity
