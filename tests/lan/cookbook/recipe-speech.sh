inputs() {
    uv run -q --with-requirements requirements.txt --with safetensors \
        "$REPOSITORY/tests/lan/cookbook/whisper_model.py" whisper-tiny
    mkdir memos
    say() { espeak-ng -v en-us -s 130 -w "memos/$1.wav" "$2"; }
    say monday 'Please remember to water the flowers in the garden.'
    say tuesday 'The meeting starts early in the morning.'
    say wednesday 'We need more coffee for the office.'
}

check() {
    mkdir local
    cp memos/*.wav local
    uv run -q --with-requirements requirements.txt transcribe.py local/*.wav
    diff -r memos local
}
