"""A source and a sink for a queue of RabbitMQ whose messages are JSON objects."""
import collections
import json
from collections.abc import Iterator
from typing import Any

import pika
import weir


class Queue:
    def __init__(self, table: weir.Table) -> None:
        self.name = table.properties["queue"]
        self.channel = pika.BlockingConnection(pika.URLParameters(table.properties["url"])).channel()
        self.channel.confirm_delivery()
        self.tags: collections.deque[tuple[int, int]] = collections.deque()

    def read(self, split: str, position: int) -> Iterator[tuple[int, list[Any]] | None]:
        for method, _, body in self.channel.consume(self.name, inactivity_timeout=0.05):
            if method is None:
                yield None
                continue
            self.tags.append((position, method.delivery_tag))
            yield position, [json.loads(body)]
            position += 1

    def acknowledge(self, split: str, position: int) -> None:
        while self.tags and self.tags[0][0] < position:
            self.channel.basic_ack(self.tags.popleft()[1])

    def write(self, batch: Any) -> None:
        for row in batch.to_pylist():
            self.channel.basic_publish("", self.name, json.dumps(row), pika.BasicProperties(delivery_mode=2), mandatory=True)

    def flush(self) -> None:
        """Does nothing, because the broker has confirmed each message."""

    def close(self) -> None:
        self.channel.connection.close()
