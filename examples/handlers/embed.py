"""A warm task type: it loads a model once, and then answers one task for each line. Declared in config.toml."""

import json
import sys
import zlib


def load_model():
    """Slow in a real handler. This model only counts words in 8 buckets."""
    print("loading the model", file=sys.stderr)

    def embed(text):
        buckets = [zlib.crc32(word.encode()) % 8 for word in text.lower().split()]
        return [buckets.count(bucket) for bucket in range(8)]

    return embed


model = load_model()
for line in sys.stdin:
    task = json.loads(line)
    print(json.dumps({"vector": model(task["text"])}), flush=True)
