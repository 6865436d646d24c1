# shellcheck shell=bash
# Installs what the jobs need. Without root, a check is left out with a note if its tools cannot be installed.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/rc-node

# left_out TEXT: a failure for root.
left_out() {
    echo "left out: $1" | tee -a "$RC_CI_TMP/left-out"
    [ $EUID -ne 0 ]
}

# from_debian NEED…: each is a program or a path, followed by `:PACKAGE` if that has another name.
from_debian() {
    local missing=() need file
    for need; do
        file=${need%:*}
        [ -x "/usr/bin/$file" ] || [ -x "/usr/sbin/$file" ] || compgen -G "/$file" >/dev/null || missing+=("${need#*:}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    [ $EUID -eq 0 ] || { left_out "checks that need these packages of Debian: ${missing[*]}"; return; }
    apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${missing[@]}"
}

# from_conda PROGRAM [VERSION]: for the programs that Debian lacks.
from_conda() {
    command -v micromamba >/dev/null ||
        { left_out "checks that need $1 from micromamba; node/docs/guides/software.md says how to install that"; return; }
    [ -x "$cache/$1/bin/$1" ] || micromamba create -qy --no-rc -p "$cache/$1" -c conda-forge "$1${2:-}" || return
    cp "$cache/$1/bin/$1" "$RC_CI_TMP/bin"
}

# from_pypi PROGRAM==VERSION…
from_pypi() {
    local need
    [ -x "$cache/pypi/bin/pip" ] || python3 -m venv "$cache/pypi" || { left_out "checks that need $*"; return; }
    "$cache/pypi/bin/pip" install -q --disable-pip-version-check "$@" || return
    for need; do ln -sf "$cache/pypi/bin/${need%%=*}" "$RC_CI_TMP/bin"; done
}

# The tests start Avahi in their own namespaces. Its package would also start it on the machine's interfaces.
install_avahi() {
    if [ $EUID -eq 0 ] && [ ! -x /usr/sbin/avahi-daemon ] && command -v systemctl >/dev/null; then
        systemctl mask avahi-daemon.service avahi-daemon.socket || return
    fi
    from_debian avahi-daemon
}

install_tools() {
    local needs=(
        gcc /usr/include/stdio.h:libc6-dev python3 pip3:python3-pip pgrep:procps
        # The hosts of tests/lan.
        ip:iproute2 nft:nftables ping:iputils-ping vde_switch:vde-switch wirefilter:vde-wirefilter
        wg-quick:wireguard-tools wireguard-go mkfs.ext4:e2fsprogs
        # The oracles of `map` and of unit files, the terminal for `exec -t`, and a share for `watch`.
        parallel systemd-analyze:systemd tmux bindfs rsync
        # The shell of Android.
        mksh
        # The disks of libraries.
        setfacl:acl mkfs.exfat:exfatprogs mount.exfat-fuse:exfat-fuse
        # `install.sh` works with these, too.
        busybox wget curl openssl faketime ninja:ninja-build cmake go:golang-go
        # An example takes readings from a broker and stores them.
        mosquitto mosquitto_pub:mosquitto-clients sqlite3 wakeonlan
        # Databases in volumes.
        redis-server '/usr/lib/postgresql/*/bin/postgres:postgresql'
        # The tests of environments compare layers, build packages and watch syncs.
        umoci skopeo bzip2 strace '/usr/share/python-wheels/pip-*:python3-pip-whl' '/usr/lib/python3*/ensurepip:python3-venv'
        # These run in the sandbox and outside.
        ffmpeg convert:imagemagick tesseract:tesseract-ocr javac:default-jdk-headless node:nodejs git make
        pytest-3:python3-pytest espeak-ng jq /usr/share/fonts/truetype/dejavu:fonts-dejavu-core
        /usr/lib/python3/dist-packages/{ipykernel:python3-ipykernel,numpy:python3-numpy,psutil:python3-psutil}
        # Lints, and the peers of the benchmarks.
        shellcheck haproxy '/usr/lib/python3/dist-packages/libtorrent*:python3-libtorrent'
    )
    from_debian "${needs[@]}"
    install_avahi
    # Only the machine's owner knows where micromamba comes from. Its installer puts it into this directory.
    command -v micromamba >/dev/null || [ ! -x ~/.local/bin/micromamba ] || cp ~/.local/bin/micromamba "$RC_CI_TMP/bin"
    from_conda uv '>=0.12'
}
