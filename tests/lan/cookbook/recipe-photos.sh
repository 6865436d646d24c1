inputs() {
    mkdir photos
    ffmpeg -v error -f lavfi -i testsrc2=size=3000x2000:rate=1 -frames 8 -q 2 'photos/holiday %d.jpg'
}

# Versions of ImageMagick round differently. Two different photos have less than 25 dB.
check() {
    for photo in photos/*; do
        convert "$photo" -auto-orient -resize '1200x1200>' -quality 85 local.jpg
        [ "$(identify -format %wx%h "small/${photo#*/}")" = 1200x800 ]
        psnr=$(compare -metric PSNR local.jpg "small/${photo#*/}" null: 2>&1 || true)
        [[ $psnr =~ ^(inf|0$|[4-9][0-9]) ]]
    done
}
