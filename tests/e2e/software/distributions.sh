# shellcheck shell=sh
# Makes tiny distributions for apt in the current directory. Their base is this machine's dpkg with BusyBox, so all
# packages run here, whatever architecture lists them.

# pack ARCHIVE NAME VERSION [FIELD]: turns the directory `tree` into a package, which replaces its earlier versions.
pack() {
    mkdir -p tree/DEBIAN "$1/pool"
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: -\nDescription: -\n%s\n' "$2" "$3" "${4-Section: misc}" >tree/DEBIAN/control
    chmod -R 755 tree
    rm -f "$1/pool/$2"_*
    dpkg-deb -Znone --build tree "$1/pool/$2_$3_all.deb" >/dev/null
    rm -r tree
}

# program ARCHIVE NAME VERSION [FIELD]: it prints its name and version.
program() {
    mkdir -p tree/usr/bin
    printf '#!/bin/sh\necho %s %s\n' "$2" "$3" >"tree/usr/bin/$2"
    pack "$@"
}

# base ARCHIVE: /etc/installation differs each time that dpkg installs the base.
base() {
    mkdir -p tree/usr/bin tree/usr/sbin tree/etc/dpkg/dpkg.cfg.d
    for name in dpkg dpkg-deb dpkg-split tar diff dash busybox; do cp -L "/usr/bin/$name" tree/usr/bin; done
    ldd tree/usr/bin/* | grep -o '/[^ ]* (0x' | cut -d' ' -f1 | sort -u | while read -r library; do
        install -D "$library" "tree/usr${library#/usr}"
    done
    for name in rm chmod mkdir touch cat cp ln head sed ls; do ln -s busybox "tree/usr/bin/$name"; done
    ln -s dash tree/usr/bin/sh
    echo '#!/bin/sh' | tee tree/usr/sbin/ldconfig >tree/usr/sbin/start-stop-daemon
    pack "$1" dpkg 1 'Essential: yes'

    mkdir -p tree/DEBIAN
    printf '#!/bin/sh\ncat /proc/sys/kernel/random/uuid >/etc/installation\n' >tree/DEBIAN/postinst
    pack "$1" base-passwd 1 'Essential: yes'
    pack "$1" mawk 1
    pack "$1" netbase 1
}

# publish ARCHIVE ARCHITECTURE…: as with Ubuntu, its Release file also lists the architectures that it lacks.
publish() (
    cd "$1" || exit
    shift
    for file in pool/*; do
        dpkg-deb --field "$file"
        printf 'Filename: %s\nSize: %s\nSHA256: %s\n\n' "$file" "$(wc -c <"$file")" "$(sha256sum <"$file" | cut -c-64)"
    done >Packages
    for arch; do install -D Packages "dists/stable/main/binary-$arch/Packages"; done
    {
        printf 'Suite: stable\nDate: %s\nArchitectures: amd64 arm64\nComponents: main\nSHA256:\n' "$(date -Ru)"
        for arch in amd64 arm64; do echo " $(sha256sum <Packages | cut -c-64) $(wc -c <Packages) main/binary-$arch/Packages"; done
    } >dists/stable/Release
)

# sources DEVICE ADDRESS…
sources() {
    device=$1
    shift
    printf 'deb [trusted=yes] %s stable main\n' "$@" >"$device.list"
    echo "Dir::Etc::SourceList \"$PWD/$device.list\"; Dir::Etc::SourceParts \"/dev/null\";
        Acquire::http::Proxy \"DIRECT\"; Acquire::http::Proxy::127.0.0.1 \"DIRECT\";" >"$device.conf"
}
