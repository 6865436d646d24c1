# shellcheck shell=sh
# Makes images from this machine's packages of Debian, and puts them into the registry $R. All state is in $STATE.
export TMPDIR="$STATE" HOME="$STATE" XDG_RUNTIME_DIR="$STATE" CONTAINERS_STORAGE_CONF="$STATE/storage.conf"
printf '[storage]\ndriver="vfs"\ngraphroot="%s/graph"\nrunroot="%s/run"\n' "$STATE" "$STATE" >"$CONTAINERS_STORAGE_CONF"

# begin BASE: the files of the new image are in $root.
begin() {
    box=$(buildah from --pull-never "$1")
    root=$(buildah mount "$box")
}

# bring PATH…: with the libraries of the programs among them.
bring() {
    { printf '%s\n' "$@"; ldd "$@" 2>/dev/null | grep -o '/[^ ]* (0x' | cut -d' ' -f1; } | sort -u | xargs cp -rL --parents -t "$root"
}

# script PATH: takes its text from the standard input.
script() {
    { echo '#!/bin/sh -e'; cat; } >"$root$1"
    chmod 755 "$root$1"
}

# publish NAME SETTING…
publish() {
    name=$1
    shift
    buildah config "$@" "$box"
    buildah commit -q --rm "$box" "$name" >/dev/null
    buildah push -q --tls-verify=false "$name" "$R/$name"
}

# crun does not support a mix of both versions of control groups, even if it uses none.
oracle() {
    unshare --mount sh -ec 'mount -t tmpfs none /sys/fs/cgroup; exec "$@"' sh \
        podman --tmpdir "$STATE/podman" --events-backend none --cgroup-manager cgroupfs --runtime crun run --rm -i --pull never \
        --network none --cgroups disabled --ulimit nofile=1024 --ulimit nproc=1024 "$@"
}

base() {
    begin scratch
    bring /bin/busybox
    (
        cd "$root" || exit
        mkdir -p etc tmp run var/log old/dir
        chroot . /bin/busybox --install -s /bin
        ln -s /run var/run
        echo root:x:0:0::/root:/bin/sh >etc/passwd
        printf 'app:x:999:999::/:/bin/sh\n' >>etc/passwd
        printf 'root:x:0:\napp:x:999:\n' >etc/group
        echo old | tee old/file >old/dir/file
    )
    publish base --cmd '["sh"]'
}

# app WORD
app() {
    begin base
    rm -r "$root/old/dir"
    mkdir "$root/app"
    echo "$1" >"$root/app/word"
    chmod 444 "$root/app/word"
    script /bin/enter <<'END'
case $1 in -*) set -- cat "$@" ;; esac
echo "$GREETING from $PWD"
exec "$@"
END
    publish app --entrypoint '["enter"]' --cmd '["cat", "word"]' --workingdir /app --env 'GREETING=a b=c'
}

# account NAME SETTING…: an image whose second user has a home.
account() {
    begin base
    mkdir -p "$root/home/app" "$root/data"
    sed -i 's|999::/:|999::/home/app:|' "$root/etc/passwd"
    publish "$@" --workingdir /data
}

# release WORD: a version of the image `store`, which keeps overwriting /data/db.
release() {
    begin base
    echo "while :; do echo $1 \$((n += 1)) >/data/new; mv /data/new /data/db; sleep 0.1; done" | script /bin/store
    publish store --cmd '["store"]' --volume /data
}

# Deletes the top layer of the image `store` from the registry.
lose_layer() {
    sum=$(skopeo inspect --raw --tls-verify=false "docker://$R/store" | jq -r '.layers[-1].digest[7:]')
    rm "$STATE"/stored/docker/registry/v2/blobs/sha256/*/"$sum/data"
}

web() {
    begin base
    bring /usr/sbin/nginx
    mkdir -p "$root/etc/nginx" "$root/var/log/nginx" "$root/var/lib/nginx" "$root/srv/www" "$root/config"
    ln -s /dev/stdout "$root/var/log/nginx/access.log"
    ln -s /dev/stderr "$root/var/log/nginx/error.log"
    echo welcome >"$root/srv/www/index.html"
    echo 'location /word { return 200 first; }' >"$root/config/site.conf"
    script /docker-entrypoint.sh <<'END'
echo "user app; pid /var/run/nginx.pid; events {} http { server { listen 80; root /srv/www; include /config/*; } }" >/etc/nginx/nginx.conf
chown -R app:app /srv/www /var/lib/nginx
exec "$@"
END
    publish web --entrypoint '["/docker-entrypoint.sh"]' --cmd '["nginx", "-g", "daemon off;"]' --stop-signal SIGQUIT \
        --volume /config --volume /uploads
}

database() {
    begin base
    bin=$(dirname "$(find /usr/lib/postgresql -name initdb | head -1)")
    bring "$bin/initdb" "$bin/postgres" "$bin/psql" "${bin%/bin}/lib/plpgsql.so" "${bin%/bin}/lib/dict_snowball.so" \
        /usr/share/postgresql /usr/share/zoneinfo/UTC /usr/lib/locale/C.utf8 /usr/bin/setpriv /usr/bin/locale
    script /bin/enter <<'END'
mkdir -p /var/run/postgresql
chown -R app "$PGDATA" /var/run/postgresql
chmod 700 "$PGDATA"
[ "$(id -u)" != 0 ] || exec /usr/bin/setpriv --reuid app --regid app --clear-groups "$0" "$@"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    # As in the usual image, only clients other than localhost need the password.
    echo "$PGPASSWORD" | initdb --no-sync -U postgres -A trust --pwfile /dev/stdin
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
[ ! -e /migration.sql ] || postgres --single </migration.sql postgres
exec "$@"
END
    publish db --entrypoint '["enter"]' --cmd '["postgres", "-h", "*"]' --stop-signal SIGINT --env "PATH=$bin:/usr/bin:/bin" \
        --env PGDATA=/var/lib/postgresql/data --env PGUSER=postgres --volume /var/lib/postgresql/data
}
