inputs() {
    mkdir -p 'Music/Quartet/First Album/@eaDir' "Music/Solo/It's Late" Downloads/Encore
    local pitch=200 song
    for song in 'Music/Quartet/First Album'/{1,2,3} "Music/Solo/It's Late"/{1,2} Downloads/Encore/1; do
        ffmpeg -v error -f lavfi -i "sine=$((pitch += 100))" -t 120 "$song Song.flac"
    done
    echo thumbnail | tee 'Music/Quartet/First Album/@eaDir/1 Song.flac' >Music/Solo/cover.jpg
}

# Versions of the encoder differ in their bytes, so the songs are told apart by their pitch.
check() {
    (cd Music && find . -name @eaDir -prune -o -name '*.flac' -print) | while read -r song; do
        mkdir -p "local/${song%/*}"
        ffmpeg -nostdin -v error -i "Music/$song" "local/${song%.flac}.opus"
    done
    songs() {
        (cd "$1" && find . -type f | sort | while read -r song; do
            ffmpeg -nostdin -i "$song" -af astats -f null - 2>&1 |
                awk -v song="$song" '/Zero crossings:/ { printf "%s %.0f\n", song, $NF / 2400 }'
        done)
    }
    diff <(songs local) <(songs Opus)
    [ "$(songs Opus | wc -l)" = 6 ] && [ -z "$(find Music -name '*.opus')" ]
}
