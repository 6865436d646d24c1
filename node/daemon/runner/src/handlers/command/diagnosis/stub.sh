# shellcheck shell=sh disable=SC3013
# Stands for a program that the device lacks. stubs.rs puts `#!` and `ends_attempt` before this text, and reads the notes.
name=${0##*/}

IFS=:
set -f
note=
for entry in $PATH; do
    case $entry in */.rc-node-missing) note=$entry ;; esac
done
set +f

# A pipeline gives the pipe to another program as its standard input. The reader of `$(…)` has it under another number.
has_reader() {
    for input in /proc/[0-9]*/fd/0; do
        [ "$input" -ef /proc/$$/fd/1 ] && return
    done
}

is_redirected() {
    [ -f /dev/fd/1 ] && return
    [ -p /dev/fd/1 ] || return
    has_reader && return

    # The shell may not have started the next program yet. A loop around this stub waits only once.
    [ ! -e "$note-outputs" ] && command -p sleep 0.2 2>/dev/null && has_reader
}

if [ -n "$note" ]; then
    use=other
    if is_redirected; then use=redirected; fi
    echo "$name $use" >>"$note-outputs"
    if "${ends_attempt:?}"; then echo "$name" >>"$note"; fi
fi

echo "sh: $name: not found" >&2
exit 127
