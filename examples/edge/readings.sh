#!/bin/sh
# Writes the temperatures of an MQTT topic to an SQLite database, in degrees Celsius and Fahrenheit. All of it runs on
# your own devices, without the Internet.
#
#   apt install mosquitto mosquitto-clients jq sqlite3
#   examples/edge/readings.sh readings.db 'home/+/temperature'
#
# A reading is JSON, such as {"temperature": 31.5}. rule.jq lets it pass if the average of its topic over the last minute is
# above 30 degrees. A plain number always passes, and anything else is left out. Each reading that passes is a task that runs
# a WebAssembly module on the best device. The broker keeps readings that come while this script does not run.
set -eu
db=$1 topic=$2 host=${3:-localhost} port=${4:-1883}

# Others may read the database at the same time.
sql() { sqlite3 -cmd '.timeout 10000' "$db" "$1"; }
sql 'CREATE TABLE IF NOT EXISTS readings (at TEXT, topic TEXT, celsius REAL, fahrenheit REAL)'

# (func (export "fahrenheit") (param f64) (result f64)
#   local.get 0  f64.const 1.8  f64.mul  f64.const 32  f64.add)
module=$(mktemp)
trap 'rm -f "$module"' EXIT
echo AGFzbQEAAAABBgFgAXwBfAMCAQAHDgEKZmFocmVuaGVpdAAAChoBGAAgAETNzMzMzMz8P6JEAAAAAAAAQECgCw== | base64 -d >"$module"
rc-node task register fahrenheit "$module" --function fahrenheit --params celsius

mosquitto_sub -h "$host" -p "$port" -q 1 -c -i "rc-node-$(basename "$db")" -t "$topic" -F %j |
    jq --null-input --raw-input --raw-output --unbuffered --from-file "$(dirname "$0")/rule.jq" |
    while read -r celsius from; do
        # {"return_value":70.7}
        result=$(rc-node submit fahrenheit -p "celsius=$celsius" --wait </dev/null)
        result=${result##*:}
        from=$(printf %s "$from" | sed "s/'/''/g")
        sql "INSERT INTO readings VALUES (datetime('now'), '$from', $celsius, ${result%\}})"
    done
