inputs() { :; }

check() {
    python3 - <<'END'
import csv, json, subprocess, sys
rows, results = csv.DictReader(open("params.csv"), delimiter=";"), csv.DictReader(open("results.csv", encoding="utf-8-sig"))
for row, result in zip(rows, results, strict=True):
    local = row | json.loads(subprocess.check_output([sys.executable, "queue_sim.py", *row.values()]))
    assert all(float(result[name]) == float(value) for name, value in local.items()), (result, local)
END
}
