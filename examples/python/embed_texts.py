"""Embeds texts on the nodes with a small model, and prints the one that is nearest to a question.

It needs Swarmlet's library, and  pip install huggingface_hub numpy onnxruntime 'tokenizers>=1'
"""

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

from swarmlet.client import Swarm

MODEL = "Xenova/all-MiniLM-L6-v2"  # sentence-transformers/all-MiniLM-L6-v2 as ONNX
QUESTION = "How do I bake bread?"
TEXTS = [
    "The train to Oslo leaves at nine.",
    "Knead the dough, let it rise, and put it into a hot oven.",
    "A Raspberry Pi draws about five watts.",
    "Tomatoes need sun and a lot of water.",
]
loaded = {}


def load() -> None:
    """Load the model, once in each worker."""
    loaded["session"] = onnxruntime.InferenceSession("model.onnx")
    loaded["tokenizer"] = Tokenizer.from_file("tokenizer.json").compile()


def embed(text: str) -> np.ndarray:
    """Return the mean of the vectors of a text's tokens, at length 1."""
    tokens = loaded["tokenizer"].encode(text)
    mask = np.array([tokens.attention_mask])
    inputs = {"input_ids": np.array([tokens.ids]), "attention_mask": mask, "token_type_ids": 0 * mask}
    vector = loaded["session"].run(None, inputs)[0][mask == 1].mean(axis=0)
    return vector / np.linalg.norm(vector)


# This machine fetches the model, and it travels once to each node: nodes need no internet.
files = {
    "model.onnx": hf_hub_download(MODEL, "onnx/model.onnx"),
    "tokenizer.json": hf_hub_download(MODEL, "tokenizer.json"),
}
question, *vectors = Swarm().map(embed, [QUESTION, *TEXTS], initializer=load, files=files)
print(TEXTS[np.argmax(np.array(vectors) @ question)])
