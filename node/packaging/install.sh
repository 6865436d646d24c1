#!/bin/sh
# Installs rc-node on Linux, on macOS or in Termux, without root: picks the archive for this device, and verifies its checksum.
set -eu

# `.ci/checksums` fills this in.
default_address=''
# `rc-node invite --serve` fills in both, so that the checksum of this script covers all that it downloads.
checksums=''

usage() {
    cat <<'END'
usage: curl -fsSL ADDRESS/install.sh | sh -s ADDRESS [setup ARGUMENT...]

After a first installation on a terminal, or if you add `setup`, it runs `rc-node setup`.

ADDRESS       the URL or the directory that has the packages and SHA256SUMS
RC_PACKAGES   the same, as a variable
RC_PREFIX     where bin/rc-node goes [default: ~/.local; for root /usr/local; in Termux $PREFIX]
RC_KIND       the archive to take, such as armv6-musl [default: the one that fits]
END
}

fail() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}

has() { command -v "$1" >/dev/null 2>&1; }

in_termux() { [ -n "${PREFIX:-}" ] && [ -n "${TERMUX_VERSION:-}${ANDROID_ROOT:-}" ]; }

# Prints the kinds of archives that may run here, the best first.
find_kinds() {
    case $(uname -s):$(uname -m) in
        Linux:*) ;;
        Darwin:arm64) echo aarch64-macos && return ;;
        Darwin:x86_64) echo x86_64-macos && return ;;
        *) fail "there is no archive for $(uname -s): build rc-node with cargo; Windows has a .zip" ;;
    esac
    case $(uname -m) in
        x86_64) arch=x86_64 ;;
        aarch64 | arm64)
            # Many phones and boards have 32-bit programs on a 64-bit kernel. The fifth byte of a program tells.
            if [ "$(head -c 5 "$(command -v sh)" | tail -c 1)" = "$(printf '\001')" ]; then arch=armv7; else arch=aarch64; fi
            ;;
        armv7* | armv8*) arch=armv7 ;;
        armv6*) arch=armv6 ;;
        *) fail "there is no archive for the processor $(uname -m): build rc-node with cargo" ;;
    esac
    # The program for glibc is faster, and finds host names in all the ways that the system knows.
    if ! in_termux; then
        case $(getconf GNU_LIBC_VERSION 2>/dev/null) in 'glibc 2.3'[1-9]* | 'glibc 2.'[4-9][0-9]*) printf '%s ' "$arch" ;; esac
    fi
    echo "$arch-musl"
}

# fetch NAME: copies a file of the packages to $tmp.
fetch() {
    case $address in
        http://* | https://*)
            if has curl; then
                curl -fsSL --connect-timeout 30 -o "$tmp/$1" "$address/$1"
            elif has wget; then
                wget -q -O "$tmp/$1" "$address/$1"
            else
                fail 'neither curl nor wget is installed'
            fi
            ;;
        *) cp "${address#file://}/$1" "$tmp/$1" ;;
    esac || fail "cannot get $address/$1"
}

sha256() {
    if has sha256sum; then
        sha256sum
    elif has shasum; then
        shasum -a 256
    elif has openssl; then
        openssl dgst -sha256 -r
    else
        fail 'cannot verify the archive: install sha256sum, shasum or openssl'
    fi
}

# unpack NAME CHECKSUM: sets $tree to the content of that archive.
unpack() {
    echo "downloading $1"
    fetch "$1"
    sum=$(sha256 <"$tmp/$1")
    [ "${sum%% *}" = "$2" ] || fail "the checksum of $1 is not the one in SHA256SUMS, so nothing was installed; try again"
    tree=$tmp/${1%.tar.gz}
    case $1 in
        *.bin) tree=$tmp/bare && mkdir -p "$tree/bin" "$tree/share" && mv "$tmp/$1" "$tree/bin/rc-node" ;;
        *) tar -xzof "$tmp/$1" -C "$tmp" ;;
    esac || fail "cannot unpack $1 in $tmp"
}

# Puts the first program that runs here at $new. It is tried there, because /tmp may forbid programs.
choose_program() {
    why="$address has no archive for this device ($kinds)"
    [ -z "$checksums" ] || why="the other device's rc-node is for another processor than this $(uname -m)"
    # The last choice is the bare program of the device that invites.
    bare=${kinds##* } && bare=${bare%-musl} && bare=${bare%v[67]}
    for kind in $kinds "$bare.bin"; do
        line=$(grep -E "^[0-9a-f]* [ *]rc-node-[^/ ]*-$kind(\\.tar\\.gz)?\$" "$tmp/SHA256SUMS" | tail -n 1)
        [ -n "$line" ] || continue
        unpack "${line##*[ *]}" "${line%% *}"
        { cp "$tree/bin/rc-node" "$new" && chmod 755 "$new"; } || fail "cannot write to $prefix/bin"
        version=$("$new" --version </dev/null) && return
        why="the program for ${kind%.bin} does not run on this device, so nothing was installed"
        ! in_termux || why="$why. It needs the Termux of F-Droid, and an ARM processor; elsewhere build it with cargo"
    done
    fail "$why${checksums:+. Give that device a package for ${kinds##* }, and there run: rc-node invite --serve DIRECTORY}"
}

# Adds micromamba, which downloads the software of tasks, unless the device has one or it does not run here.
install_micromamba() {
    [ -e "$tree/libexec/rc-node/micromamba" ] || return 0
    if has micromamba || [ -e "$prefix/bin/micromamba" ] || ! getconf GNU_LIBC_VERSION >/dev/null 2>&1; then return; fi
    { cp "$tree/libexec/rc-node/micromamba" "$new.m" && chmod 755 "$new.m"; } || fail "cannot write to $prefix/bin"
    "$new.m" --version </dev/null >/dev/null 2>&1 || return 0
    sync "$new.m" 2>/dev/null || true
    mv -f "$new.m" "$prefix/bin/micromamba"
    echo "installed $prefix/bin/micromamba"
}

main() {
    case ${1:-} in -h | --help) usage && return ;; esac
    address=${RC_PACKAGES:-$default_address}
    if [ "${1-setup}" != setup ]; then address=${1:-$address} && shift; fi
    if [ -z "$address" ] && [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS" ]; then address=$(dirname "$0"); fi
    case ${1-setup}:$address in setup:[!-]*) ;; *) usage >&2; exit 2 ;; esac
    address=${address%/}
    case $address in *://*) ;; *) [ -d "$address" ] || fail "$address is no directory; a URL begins with http:// or https://" ;; esac
    kinds=${RC_KIND:-$(find_kinds)}
    if in_termux; then prefix=$PREFIX; elif [ "$(id -u)" = 0 ]; then prefix=/usr/local; else prefix=${HOME:-~}/.local; fi
    prefix=${RC_PREFIX:-$prefix}
    program=$prefix/bin/rc-node new=$prefix/bin/.rc-node.$$
    { mkdir -p "$prefix/bin" && [ -w "$prefix/bin" ]; } || fail "cannot write to $prefix/bin; RC_PREFIX names another place"
    tmp=$(mktemp -d)
    trap 'rm -rf "$tmp" "$new" "$new.m"' EXIT
    trap 'exit 1' HUP INT TERM

    if [ -n "$checksums" ]; then echo "$checksums" >"$tmp/SHA256SUMS"; else fetch SHA256SUMS; fi
    choose_program
    cp -R "$tree/share" "$prefix" || echo "the manual pages and completions are not installed" >&2
    install_micromamba
    next='next: rc-node setup'
    if [ -e "$program" ]; then
        next='a node that runs here keeps the old version until it restarts: rc-node restart'
    elif [ $# = 0 ] && [ -t 1 ] && [ -z "${SUDO_USER:-}" ]; then
        set -- setup
    fi
    # The new program must be on the disk before it replaces one that works, and a running one cannot be overwritten.
    sync "$new" 2>/dev/null || true
    mv -f "$new" "$program"
    echo "installed $version as $program"
    # The standard input may be this script.
    if (: </dev/tty) 2>/dev/null; then input=/dev/tty; else input=/dev/null; fi
    code=0
    if [ $# = 0 ]; then echo "$next"; else "$program" "$@" <$input || code=$?; fi
    [ "$(command -v rc-node)" = "$program" ] || echo "your PATH does not lead to it; add to ~/.profile: export PATH=\"$prefix/bin:\$PATH\""
    return $code
}

# A download that broke off ends before this line, and does nothing.
main "$@"
