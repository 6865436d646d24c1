inputs() {
    ffmpeg -v error -f lavfi -i testsrc2=size=640x360:rate=10 -f lavfi -i sine -t 60 -c:v mpeg4 -q:v 3 -c:a aac film.mkv
}

# A piece that is missing, repeated or out of order changes the number of frames or brings a frame below 25 dB.
check() {
    ffmpeg -v error -i film.mkv -c:v libx264 -preset veryfast -c:a copy local.mp4
    frames() { ffprobe -v error -count_packets -show_entries stream=codec_name,nb_read_packets -of csv "$1"; }
    diff <(frames film.mp4) <(frames local.mp4)
    ffmpeg -v error -i film.mp4 -i local.mp4 -lavfi psnr=stats_file=psnr.txt -an -f null -
    awk -F '[: ]' '$12 != "inf" && $12 < 30 { print; bad = 1 } END { exit bad || NR < 600 }' psnr.txt
}
