"""Converts OpenAI's whisper-tiny for faster-whisper, whose own converter would need PyTorch."""

import json
import shutil
import sys
from pathlib import Path

from ctranslate2.converters.utils import fuse_linear
from ctranslate2.specs import WhisperSpec, common_spec
from huggingface_hub import snapshot_download
from safetensors.numpy import load_file

source = Path(snapshot_download("openai/whisper-tiny", allow_patterns=["*.json", "model.safetensors"]))
tensors = {name.removeprefix("model."): tensor for name, tensor in load_file(source / "model.safetensors").items()}


def read(name):
    return json.loads((source / f"{name}.json").read_bytes())


def linear(name, spec=None):
    spec = spec or common_spec.LinearSpec()
    spec.weight, spec.bias = tensors[f"{name}.weight"], tensors.get(f"{name}.bias", spec.bias)
    return spec


def norm(name, spec):
    spec.gamma, spec.beta = tensors[f"{name}.weight"], tensors[f"{name}.bias"]


def attention(name, spec, groups):
    norm(f"{name}_layer_norm", spec.layer_norm)
    for fused, parts in zip(spec.linear, groups):
        fuse_linear(fused, [linear(f"{name}.{part}_proj") for part in parts])


model = WhisperSpec(4, 6, 4, 6)
linear("encoder.conv1", model.encoder.conv1)
linear("encoder.conv2", model.encoder.conv2)
model.decoder.embeddings.weight = model.decoder.projection.weight = tensors["decoder.embed_tokens.weight"]
for side, stack in (("encoder", model.encoder), ("decoder", model.decoder)):
    stack.position_encodings.encodings = tensors[f"{side}.embed_positions.weight"]
    norm(f"{side}.layer_norm", stack.layer_norm)
    for number, layer in enumerate(stack.layer):
        name = f"{side}.layers.{number}"
        attention(f"{name}.self_attn", layer.self_attention, ["qkv", ["out"]])
        if side == "decoder":
            attention(f"{name}.encoder_attn", layer.attention, ["q", "kv", ["out"]])
        norm(f"{name}.final_layer_norm", layer.ffn.layer_norm)
        linear(f"{name}.fc1", layer.ffn.linear_0)
        linear(f"{name}.fc2", layer.ffn.linear_1)

numbers, generation = read("vocab") | read("added_tokens"), read("generation_config")
model.register_vocabulary(sorted(numbers, key=numbers.get))
model.config.suppress_ids = generation["suppress_tokens"]
model.config.suppress_ids_begin = generation["begin_suppress_tokens"]
model.config.lang_ids = sorted(generation["lang_to_id"].values())
model.config.alignment_heads = generation["alignment_heads"]
model.validate()
model.optimize(quantization="float16")
Path(sys.argv[1]).mkdir()
model.save(sys.argv[1])
shutil.copy(source / "tokenizer.json", sys.argv[1])
