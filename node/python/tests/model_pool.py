"""The manual's language model, with the official client. `.ci/model-pool` runs this with the path for the model."""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import gguf
import numpy
from huggingface_hub import snapshot_download
from openai import DefaultHttpxClient, OpenAI

from support import cluster, environment

MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
ADD = "serve add llm --replicas 2 --port 8080 --ready /health --with llama.cpp --data model.gguf"
SERVER = "llama-server -m model.gguf --port {port} --ctx-size 512 --threads 1"


def convert(source, target):
    """Writes a Llama model with weights in bfloat16 as GGUF. The converter of llama.cpp would need PyTorch."""
    config = json.loads((source / "config.json").read_text())
    heads = {"q_proj": config["num_attention_heads"], "k_proj": config["num_key_value_heads"]}
    writer = gguf.GGUFWriter(target, "llama")
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(heads["q_proj"])
    writer.add_head_count_kv(heads["k_proj"])
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])

    tokenizer = json.loads((source / "tokenizer.json").read_text())
    numbers, special = tokenizer["model"]["vocab"], {token["content"] for token in tokenizer["added_tokens"]}
    tokens = sorted(numbers, key=numbers.get)
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([gguf.TokenType.CONTROL if token in special else gguf.TokenType.NORMAL for token in tokens])
    gguf.SpecialVocab(source, load_merges=True).add_to_gguf(writer)

    stored = (source / "model.safetensors").read_bytes()
    start = 8 + int.from_bytes(stored[:8], "little")
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    for name, tensor in json.loads(stored[8:start]).items():
        if name == "__metadata__":
            continue
        (begin, end), shape = tensor["data_offsets"], tensor["shape"]
        halves = numpy.frombuffer(stored[start + begin : start + end], "<u2")
        values = (halves.astype("<u4") << 16).view("<f4").reshape(shape)
        if count := heads.get(name.split(".")[-2]):
            # llama.cpp rotates neighbouring dimensions, not the two halves of a head.
            values = values.reshape(count, 2, -1, shape[1]).swapaxes(1, 2).reshape(shape)
        kind = gguf.GGMLQuantizationType.Q8_0 if len(shape) == 2 else gguf.GGMLQuantizationType.F32
        writer.add_tensor(names.get_name(name, (".weight",)), gguf.quantize(values, kind), raw_dtype=kind)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def ask(address):
    begun, question = time.monotonic(), [{"role": "user", "content": "What is the capital of France?"}]
    direct = DefaultHttpxClient(trust_env=False)
    with OpenAI(base_url=f"http://{address}/v1", api_key="none", max_retries=0, http_client=direct) as client:
        stream = client.chat.completions.create(
            model=MODEL, messages=question, stream=True, temperature=0, max_tokens=20
        )
        parts = [choice.delta.content for chunk in stream for choice in chunk.choices if choice.delta.content]
    print(f"{len(parts)} parts in {time.monotonic() - begun:.1f} s: {''.join(parts)}")
    assert len(parts) > 1 and "Paris" in "".join(parts)


def fetch(model):
    if not model.exists():
        with tempfile.TemporaryDirectory(dir=model.parent) as source:
            snapshot_download(MODEL, allow_patterns=["*.json", "model.safetensors"], local_dir=source)
            convert(Path(source), Path(source, model.name))
            os.replace(Path(source, model.name), model)


def main(model):
    fetch(model)
    with cluster(2, "--allow", "command,software,serve") as (stays, dies), stays.client() as client:
        variables = environment(stays.home)
        add = [*stays.command(*ADD.split()), "--", *SERVER.split()]
        subprocess.run(add, env=variables, cwd=model.parent, check=True)
        while client.services()[0]["ready_replicas"] < 2:
            time.sleep(0.5)
        forward = stays.command("forward", "llm", "--listen", "127.0.0.1:0")
        with subprocess.Popen(forward, env=variables, stdout=subprocess.PIPE, text=True) as forwarding:
            try:
                address = forwarding.stdout.readline().strip()
                # Replicas take turns, so each round asks both.
                ask(address)
                ask(address)
                dies.kill()
                ask(address)
                ask(address)
            finally:
                forwarding.kill()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
