inputs() { :; }

check() {
    diff <(sqlite3 saved/notes.db 'select text from notes') <(printf '%s\n' 'buy milk' 'call Ada' 'get a new laptop')
}
