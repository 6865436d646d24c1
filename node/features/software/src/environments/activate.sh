# shellcheck shell=sh source=/dev/null
# Activates the conda environment $2 with the micromamba $1, and prints all variables as `env -0` does.
# The scripts of the packages run one by one, because micromamba's own commands ignore their failures.

rc_prefix=$2 rc_log=$TMPDIR/activation.log rc_env=$(command -v env)
rc_commands=$(MAMBA_ROOT_PREFIX=$TMPDIR "$1" shell activate --no-rc --shell posix "$2") || exit
set --
eval "$(printf '%s\n' "$rc_commands" | grep -v '^\. "')"

exec 8>&2
trap 'rc_code=$?; { printf "%s: " "${rc_script##*/}"; cat "$rc_log"; } >&8; exit $((rc_code ? rc_code : 1))' EXIT
for rc_script in "$rc_prefix"/etc/conda/activate.d/*.sh; do
    [ -f "$rc_script" ] || continue
    . "$rc_script" >/dev/null 2>"$rc_log" || {
        rc_code=$?
        # Many scripts end with a test that is false. One that has failed also says why.
        [ -s "$rc_log" ] && exit $rc_code
        echo "${rc_script##*/} ended with code $rc_code" >&2
    }
    set +eux
done
trap - EXIT
exec "$rc_env" -0
