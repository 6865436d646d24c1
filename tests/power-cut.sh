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
databases=(sqlite redis postgres)

# These boots do not reach the target that starts services.
start_node() {
    systemctl start rc-node
    until rc-node status &>/dev/null; do sleep 1; done
}

# insert WORD: starts a client of each database, and waits until each has 20 acknowledged inserts in the file KIND.WORD.
insert() {
    local kind port=9000
    for kind in "${databases[@]}"; do
        port=$((port + 1))
        rc-node forward "$kind" --listen 127.0.0.1:$port &
        python3 /usr/share/databases.py insert "$kind" 127.0.0.1:$port "$1" >"$kind.$1" &
    done
    for kind in "${databases[@]}"; do
        until grep -qs . <(tail -n +20 "$kind.$1"); do sleep 1; done
    done
}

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

        rc-node config set allow command,serve,network_access
        start_node
        for kind in "${databases[@]}"; do
            rc-node serve add "$kind" --port 8000 --allow-network --volume "$kind:data" --start-timeout 10m \
                --in /usr/share/databases.py:databases.py -- python3 databases.py serve "$kind" '{port}'
        done
        insert before
        # The cut must not take the record of the clients, and must find the databases at work.
        for kind in "${databases[@]}"; do cp "$kind.before" "$kind.acknowledged" && sync "$kind.acknowledged" .; done
        ;;
    5)
        start_node
        insert after
        for kind in "${databases[@]}"; do
            rc-node volume get "$kind" "/tmp/$kind"
            chown -R nobody "/tmp/$kind"
            (cd /tmp && runuser -u nobody python3 /usr/share/databases.py rows "$kind" "$kind") >kept
            [ -s "$kind.acknowledged" ]
            [ "$(grep -cvxFf kept "$kind.acknowledged")" = 0 ]
        done
        ;;
esac
echo CUT NOW
sleep infinity
