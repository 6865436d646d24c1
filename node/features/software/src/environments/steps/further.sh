# shellcheck shell=sh
# The steps that install Debian's system, npm's packages and single programs. The arguments are the step, the prefix,
# the pack, and those of the step.
step=$1 prefix=$2 pack=$3
shift 3

tool() {
    name=$1
    shift
    "$pack/bin/loader" --library-path "$pack/bin" "$pack/bin/$name" "$@"
}

# Unpacks the base packages into the directory $1, so that dpkg can run there.
unpack_system() {
    mkdir -p "$prefix" "$1/opt" "$1/var/lib/dpkg"
    cd "$1" || exit
    for dir in bin sbin lib lib32 lib64 libx32; do
        mkdir -p "usr/$dir"
        ln -s "usr/$dir" "$dir"
    done
    for file in "$pack"/debian/tools/* "$pack"/debian/base/*; do
        tool dpkg-deb --fsys-tarfile "$file" | tool tar -xf - --no-same-owner --keep-directory-symlink \
            --exclude=./usr/share/doc --exclude=./usr/share/man --exclude=./usr/share/locale
    done
}

# Runs inside the new system.
install_base() {
    export DEBIAN_FRONTEND=noninteractive
    : >/var/lib/dpkg/status
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod +x /usr/sbin/policy-rc.d
    echo '127.0.0.1 localhost rc-node' >/etc/hosts
    # Some scripts need the directories of the files that are left out.
    printf '%s\n' force-unsafe-io force-confold 'path-exclude=/usr/share/doc/*' \
        'path-include=/usr/share/doc/*/copyright' 'path-exclude=/usr/share/man/*/*' \
        'path-exclude=/usr/share/locale/*/*' >/etc/dpkg/dpkg.cfg.d/rc-node
    dpkg --force-depends --install "$pack"/debian/*/base-passwd_*
    dpkg --force-depends --install "$pack"/debian/tools/* "$pack"/debian/base/*
}

# Runs there, too. The arguments are its further packages.
complete_system() {
    export DEBIAN_FRONTEND=noninteractive
    # These directories of the base have gone with the sandbox of its installation.
    for dir in /boot /home /media /mnt /root /run/lock /srv /sys /tmp; do [ -e "$dir" ] || mkdir -p "$dir"; done
    [ $# = 0 ] || dpkg --force-depends --unpack "$@"
    dpkg --configure --pending --abort-after=1
    # The sandbox covers these with files of the device.
    mkdir -p /etc/ssl/certs
    rm -f /etc/localtime /etc/resolv.conf
    touch /etc/localtime /etc/resolv.conf /etc/nsswitch.conf /etc/ssl/certs/ca-certificates.crt
}

# The arguments are the programs for the PATH.
install_npm() {
    mkdir -p "$prefix/bin" "$prefix/npm"
    cd "$prefix/npm" || exit
    cat "$pack/package.json" >package.json
    cat "$pack/package-lock.json" >package-lock.json
    # npm 12 skips install scripts without this, and still succeeds.
    export npm_config_dangerously_allow_all_scripts=true
    # node-gyp would download the headers of Node.
    node=$(command -v node)
    npm_config_nodedir=${node%/bin/node} npm ci --offline --no-audit --no-fund --no-update-notifier --logs-max=0 \
        --loglevel=error --no-strict-peer-deps
    for name; do ln -sf "../npm/node_modules/.bin/$name" "$prefix/bin/$name"; done
}

# Prints the libraries of $program that the device lacks, or has in a version that is too old.
missing_libraries() {
    ldd "$program" 2>&1 | sed -n 's/^[[:space:]]*\([^ ]*\) => not found.*/\1/p
        s,^[^ ]*: [^ ]*/\([^/ ]*\): version .* not found.*,\1,p; s/^Error loading shared library \([^:]*\):.*/\1/p'
}

# Takes the missing libraries out of the archive $1. Each of them may need further ones.
add_libraries() {
    libraries=$prefix/lib/rc-node-libraries
    export LD_LIBRARY_PATH="$libraries${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
    mkdir -p "$libraries"
    has_added=yes
    while [ "$has_added" ]; do
        has_added=
        for name in $(missing_libraries); do
            if [ ! -e "$libraries/$name" ] && tar -xof "$1" -C "$libraries" -- "$name" 2>/dev/null; then has_added=yes; fi
        done
    done
    rmdir "$libraries" 2>/dev/null || true
}

# Installs the file $1 as the program $2, if the device has its interpreter or its libraries. $3 may be an archive of those.
install_program() {
    program=$prefix/bin/$2
    mkdir -p "$prefix/bin"
    rm -f "$program"
    cp "$1" "$program"
    chmod 755 "$program"
    interpreter=$(head -c 256 "$program" | LC_ALL=C sed -n '1s,^#! *\(/[a-z/]*/env  *\(-S *\)*\)*\([^ ]*\).*,\3,p')
    if [ -n "$interpreter" ]; then
        command -v "$interpreter" >/dev/null || command -v "${interpreter##*/}" >/dev/null || lacks=$interpreter
        advice="add a package that has it"
    elif command -v ldd >/dev/null; then
        [ -z "$3" ] || add_libraries "$3"
        lacks=$(ldd "$program" 2>&1 | sed -n 's/ => not found//p; s/.*version .\(.*\). not found.*/\1/p; /^Error/p')
        advice="name the program's package"
    fi
    [ -z "$lacks" ] || {
        echo "the device lacks $lacks; $advice with --with" >&2
        exit 1
    }
}

"$step" "$@"
