"""Classifies text by the similarity of its embedding to a description of each topic."""
import huggingface_hub
import numpy
import onnxruntime
import pyarrow
import tokenizers

# This is sentence-transformers/all-MiniLM-L6-v2 in the format ONNX, which needs no PyTorch.
MODEL = "Xenova/all-MiniLM-L6-v2"
TOPICS = {
    "billing": "a question about an invoice, a payment or a refund",
    "delivery": "a parcel that is late, lost or damaged in shipping",
    "account": "a problem with logging in or with a password",
}
TOKEN_LIMIT = 256
EMBEDDED_TEXT_LIMIT = 64


class Topic:
    def __init__(self) -> None:
        self.tokenizer = tokenizers.Tokenizer.from_file(huggingface_hub.hf_hub_download(MODEL, "tokenizer.json")).compile()
        options = onnxruntime.SessionOptions()
        # Weir already runs one process for each thread.
        options.intra_op_num_threads = 1
        self.model = onnxruntime.InferenceSession(huggingface_hub.hf_hub_download(MODEL, "onnx/model.onnx"), options)
        self.topics = self.embed(list(TOPICS.values()))

    def embed(self, texts: list[str]) -> numpy.ndarray:
        encoded = self.tokenizer.encode_batch(texts, padding=tokenizers.Padding(), truncation=tokenizers.Truncation(TOKEN_LIMIT))
        ids, mask = numpy.array([text.ids for text in encoded]), numpy.array([text.attention_mask for text in encoded])
        tokens = self.model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": numpy.zeros_like(ids)})[0]
        sums = (tokens * mask[:, :, None]).sum(axis=1)
        return sums / numpy.linalg.norm(sums, axis=1, keepdims=True)

    def __call__(self, texts: pyarrow.Array) -> list[str]:
        parts = [texts[start:start + EMBEDDED_TEXT_LIMIT].to_pylist() for start in range(0, len(texts), EMBEDDED_TEXT_LIMIT)]
        return [list(TOPICS)[best] for part in parts for best in (self.embed(part) @ self.topics.T).argmax(axis=1)]
