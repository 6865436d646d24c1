inputs() {
    mkdir notes
    for day in monday tuesday wednesday; do seq -f "$day %g" 1000 >"notes/$day.txt"; done
}

check() {
    for note in notes/*.txt; do gzip -dc "$note.gz" | cmp - "$note"; done
}
