share=$DEVICES/barn.files/home/user/share

inputs() {
    mkdir -p "$share"/photos/{'2025/May Day',2026/@eaDir} "$DEVICES/cellar.files/home/user/share"
    ffmpeg -v error -f lavfi -i testsrc2=size=3000x2000:rate=1 -frames 8 -q 2 "$share/photos/2026/%d.jpg"
    mv "$share"/photos/2026/[1-4].jpg "$share/photos/2025/May Day"
    echo thumbnail >"$share/photos/2026/@eaDir/5.jpg"
    chown -R --reference="$share/.." "$share"
}

# Versions of ImageMagick round differently. Two different photos have less than 25 dB.
check() {
    cd "$share/photos" || return
    for photo in 2025/*/*.jpg 2026/*.jpg; do
        mkdir -p "../local/${photo%/*}"
        convert "$photo" -resize 50% "../local/${photo%.jpg}.webp"
        psnr=$(compare -metric PSNR ../{local,small}/"${photo%.jpg}.webp" null: 2>&1 || true)
        [[ $psnr =~ ^(inf|0$|[3-9][0-9]) ]]
    done
    diff <(cd ../local && find . | sort) <(cd ../small && find . | sort)
}
