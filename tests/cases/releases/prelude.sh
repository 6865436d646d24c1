# shellcheck shell=bash
# The functions that the lines of programs.txt use.
export LC_ALL=C.UTF-8 PYTHONDONTWRITEBYTECODE=1

# Makes the files that each line finds.
plant() {
    mkdir -p d/sub
    printf 'b\na\na\n' >a.txt
    echo c >b.txt
    echo one >d/x.txt
    echo two three >d/y.txt
    echo four >d/sub/z.txt
}

# Prints the status and the output of each task of the last batch.
res() {
    rc-node batch results last -o json | python3 -Sc '
import json, sys
for row in json.load(sys.stdin):
    print(row["status"], row.get("output"))'
}

# fl JSON [FLAG…]: runs a flow, and prints its results. The log of its last task goes to standard error.
fl() {
    echo "$1" >flow.json
    rc-node flow run flow.json --wait "${@:2}" >&2
    rc-node logs last >&2
    res
}

# keys [PREFIX]: prints the path of each field in the JSON on standard input.
keys() {
    python3 -Sc '
import json, sys
def show(path, value):
    print(path)
    for item in value if isinstance(value, list) else []:
        show(path, item)
    for name in value if isinstance(value, dict) else []:
        show(f"{path}.{name}", value[name])
show(sys.argv[1], json.load(sys.stdin))' "${1-}" | sort -u
}

# Runs a command that obeys the modes of files, even as root.
unprivileged() {
    if [ $EUID -eq 0 ]; then setpriv --inh-caps -all --bounding-set -dac_override,-dac_read_search "$@"; else "$@"; fi
}

# api PATH [FLAG…]: sends a request to the node.
api() { curl -s --unix-socket "$RC_NODE_DATA_DIR/node.sock" "http://localhost$1" "${@:2}"; }

# own_node [FLAG…]: starts a node, $node, for the rest of the line. It ends with the line, like all its background jobs.
# shellcheck disable=SC2120
own_node() {
    export RC_NODE_DATA_DIR=${PWD%/*}/own-node
    rc-node run --http off --allow command,network_access "$@" >/dev/null 2>&1 &
    node=$!
    trap 'kill -9 $(jobs -p)' EXIT
    until api /v1/peers >/dev/null; do kill -0 $node && sleep 0.2 || exit; done
}

# with_disk GRANT LINE: runs a line beside its own node, with a disk at $disk, which is media/usb. Needs root.
with_disk() {
    export -f own_node api
    mkdir -p media/usb
    # shellcheck disable=SC2016
    disk=$PWD/media/usb unshare --mount bash -c 'mount -t tmpfs none "$disk"; echo one >"$disk/a"
        own_node --allow read_files,serve --allowed-path "$PWD/$0"; eval "$1"' "$@"
    local code=$?
    rm -r media
    return $code
}

# rest_for SECONDS: lets the device rest for so long, outside its owner's hours.
rest_for() {
    rc-node policy set "windows=$(date -d '3 hours' +%H:00)-$(date -d '4 hours' +%H:00)" >&2
    sleep "$1"
    rc-node policy set windows=default >&2
}

# with_handler CODE: starts a node, and a Python worker whose CODE defines the task type `h`, for the rest of the line.
with_handler() {
    own_node
    printf 'import dataclasses, os, rc_node\nw = rc_node.Worker()\n%b\nw.serve()\n' "$1" >../w.py
    /usr/bin/python3 ../w.py >&2 &
    until rc-node task types -o id | grep -qx h; do kill -0 $! && sleep 0.2 || exit; done
}

# Runs a Celery worker on the cluster until one task has ended. The task begins with $EFFECT, and then sleeps.
celery_task() {
    cat >shop.py <<EOF
import os, celery
app = celery.Celery("shop", broker="memory://", backend="cache+memory://")
@app.task(rc_node={"sandbox": {"allow_network": True}})
def order():
    os.system('$EFFECT; sleep 15.5')
EOF
    CELERY_CUSTOM_WORKER_POOL=rc_node.celery:Pool "${XDG_CACHE_HOME:-$HOME/.cache}/rc-node/python/venv/bin/python" -c '
import os, shop
from celery.contrib.testing.worker import start_worker
with start_worker(shop.app, pool="custom", perform_ping_check=False):
    result = shop.order.delay()
    result.get(90, propagate=False)
    print(result.state, flush=True)
    os._exit(0)'
    rm shop.py
}

# with_own_program NAME: gives the shell, and no device, a program that prints 1.
with_own_program() {
    mkdir -p ../own
    printf '#!/bin/sh\necho 1\n' >"../own/$1"
    chmod +x "../own/$1"
    PATH=$PATH:${PWD%/*}/own
}

# with_warm_pool CODE: runs Python code in which `call(function)` returns a result from a warm process.
with_warm_pool() {
    printf 'import os, time, rc_node\npool = rc_node.Executor(warm="9s")\ncall = lambda f: pool.submit(f).result()\n%b\n' "$1" >main.py
    /usr/bin/python3 main.py
    rm main.py
}

# kill_stranger: lets the kernel kill a process that belongs to no command.
kill_stranger() {
    sh -c 'echo 1000 >/proc/self/oom_score_adj; exec tail /dev/zero'
}

# with_little_memory LINE [ro]: runs a line beside its own node, in a control group with 300 MB and no swap. With ro, the
# node may not create groups. Needs root.
with_little_memory() {
    local own group code
    own=$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup)
    group=$(mktemp -d -p "/sys/fs/cgroup${own:+/memory$own}")
    if [ -n "$own" ]; then
        echo 300000000 >"$group/memory.limit_in_bytes" && echo 0 >"$group/memory.swappiness"
    else
        echo 300000000 >"$group/memory.max" && echo 0 >"$group/memory.swap.max"
    fi || return

    export -f own_node api kill_stranger
    # shellcheck disable=SC2016
    unshare --mount bash -c 'echo $$ >"$0/cgroup.procs" && mount -o "bind,$2" "$0" "$0" && own_node && eval "$1"' \
        "$group" "$1" "${2:-rw}"
    code=$?
    # Killed processes take a moment to leave.
    for _ in {1..50}; do
        find "$group" -type d -delete 2>/dev/null && break
        sleep 0.1
    done
    return $code
}
