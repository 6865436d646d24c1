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
