inputs() {
    model=${XDG_CACHE_HOME:-$HOME/.cache}/rc-node/model-pool/model.gguf
    mkdir -p "${model%/*}"
    PYTHONPATH=$REPOSITORY/node/python:$REPOSITORY/node/python/tests uv run -q --with gguf,huggingface_hub,openai \
        python -Bc 'import model_pool, pathlib, sys; model_pool.fetch(pathlib.Path(sys.argv[1]))' "$model"
    cp "$model" .
}

check() {
    programs=("$DEVICES"/*.files/home/user/.local/share/rc-node/rc-node-software/*/env/bin/llama-server)
    "${programs[0]}" -m model.gguf -c 2048 -t 1 --host local.sock >local.log 2>&1 &
    trap 'kill %1' EXIT
    curl -sf --retry 300 --retry-delay 1 --retry-all-errors --unix-socket local.sock -d @question.json -o local.json \
        localhost/v1/chat/completions
    diff <(jq -e '.choices[0].message' answer.json) <(jq -e '.choices[0].message' local.json)
}
