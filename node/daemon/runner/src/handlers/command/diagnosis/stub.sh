# shellcheck shell=sh disable=SC3013
# Stands for a program that the device lacks. stubs.rs puts `#!` and `ends_attempt` before this text, and reads the notes.
name=${0##*/}

IFS=:
set -f
note=
is_behind_stubs=false
for entry in $PATH; do
    # The command may have added a directory with the program itself.
    if $is_behind_stubs && ! "${ends_attempt:?}" && [ -f "$entry/$name" ] && [ -x "$entry/$name" ] && ! [ "$entry/$name" -ef "$0" ]; then
        exec "$entry/$name" "$@"
    fi
    case $entry in
        */.rc-node-missing) note=$entry ;;
        "${0%/*}") is_behind_stubs=true ;;
    esac
done
set +f
unset IFS

# Whether no other process writes to the standard output. A script that shares it may still fill it, whereas `timeout` and
# `xargs` only wait.
is_only_writer() {
    for output in /proc/[0-9]*/fd/1; do
        process=${output%/fd/1}
        if [ "$process" != /proc/$$ ] && [ "$output" -ef /proc/$$/fd/1 ] && read -r program <"$process/comm"; then
            [ "$program" = timeout ] || [ "$program" = xargs ] || return
        fi
    done
}

is_inherited() {
    for own in "/proc/$$/fd"/*; do
        [ "$own" -ef "$1" ] && return
    done
}

# Whether a pipe leads to a program that has an empty file open for its output, directly or through further programs.
leads_to_file() {
    pipe=$1
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do
        reader=
        for input in /proc/[0-9]*/fd/0; do
            if [ "$input" -ef "$pipe" ]; then reader=${input%/0}; fi
        done
        [ -n "$reader" ] || return

        for file in "$reader"/*; do
            if [ -f "$file" ] && [ ! -s "$file" ] && [ "$file" != "$reader/2" ] && ! is_inherited "$file"; then return; fi
        done
        pipe=$reader/1
        [ -p "$pipe" ] || return
    done
    false
}

feeds_file() {
    [ -p /proc/$$/fd/1 ] && is_only_writer && leads_to_file /proc/$$/fd/1
}

if [ -n "$note" ]; then
    use=other
    # The shell may still be starting the pipeline. A loop around this stub waits for that only once.
    if feeds_file || { [ -p /proc/$$/fd/1 ] && [ ! -e "$note-outputs" ] && command -p sleep 0.3 && feeds_file; }; then
        use=feeds-file
    fi 2>/dev/null
    echo "$name $use" >>"$note-outputs"
    # A file that the command writes after this stub must get a later date than the note.
    if [ $use = feeds-file ]; then command -p sleep 0.05 2>/dev/null; fi
    if "$ends_attempt"; then echo "$name" >>"$note"; fi
fi

echo "sh: $name: not found" >&2
exit 127
