inputs() {
    for film in 1 2 3 4; do
        ffmpeg -v error -f lavfi -i testsrc2=size=640x360:rate=10 -vf "hue=h=${film}00" -t "1$film" -q:v 3 "film $film.avi"
    done
}

# Two different films have less than 25 dB.
check() {
    frames() { ffprobe -v error -count_packets -show_entries stream=codec_name,nb_read_packets -of csv "$1"; }
    for film in *.avi; do
        ffmpeg -v error -y -i "$film" -preset veryfast ../local.mp4
        diff <(frames "${film%.avi}.mp4") <(frames ../local.mp4)
        ffmpeg -i "${film%.avi}.mp4" -i ../local.mp4 -lavfi psnr -f null - 2>&1 | grep -E 'average:(inf|[3-9][0-9])'
    done
}
