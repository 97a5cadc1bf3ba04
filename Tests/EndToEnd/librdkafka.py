"""The system's librdkafka as a producer and as a mock cluster on the loopback interface."""

import ctypes
import json
from ctypes import c_char_p, c_int64, c_size_t, c_void_p

from limits import WAIT_SECONDS

LIBRARY = ctypes.CDLL("librdkafka.so.1")
COPY_PAYLOAD = 2
TIMEOUT_MILLISECONDS = 1000 * WAIT_SECONDS

# The tags of the arguments of rd_kafka_producev.
TOPIC, PARTITION, VALUE, FLAGS, TIMESTAMP = 1, 3, 4, 7, 8


def call(name, *arguments, returns=ctypes.c_int):
    function = LIBRARY[f"rd_kafka_{name}"]
    function.restype = returns
    result = function(*(argument.encode() if isinstance(argument, str) else argument for argument in arguments))
    return c_void_p(result) if returns is c_void_p else result


class Producer:
    def __init__(self, brokers, properties=None):
        settings = call("conf_new", returns=c_void_p)
        for name, value in {"bootstrap.servers": brokers, "log_level": "0", **(properties or {})}.items():
            assert call("conf_set", settings, name, value, None, c_size_t(0)) == 0
        self.handle = call("new", 0, settings, None, c_size_t(0), returns=c_void_p)

    def send(self, topic, partition, record):
        value, handle = json.dumps(record), call("topic_new", self.handle, topic, None, returns=c_void_p)
        assert call("produce", handle, partition, COPY_PAYLOAD, value, c_size_t(len(value)), None, c_size_t(0), None) == 0

    def send_at(self, topic, partition, record, timestamp):
        """Sends a record with a timestamp, as a producer would have done at that time."""
        value = json.dumps(record)
        fields = [TOPIC, topic, PARTITION, partition, FLAGS, COPY_PAYLOAD, VALUE, value, c_size_t(len(value))]
        assert call("producev", self.handle, *fields, TIMESTAMP, c_int64(timestamp), 0) == 0

    def flush(self):
        assert call("flush", self.handle, TIMEOUT_MILLISECONDS) == 0

    def transact(self, *steps):
        for step in steps:
            assert not call(step, self.handle, TIMEOUT_MILLISECONDS, returns=c_void_p), step


class MockCluster:
    def __init__(self, broker_count):
        self.handle = call("mock_cluster_new", Producer("").handle, broker_count, returns=c_void_p)
        self.address = call("mock_cluster_bootstraps", self.handle, returns=c_char_p).decode()

    def control(self, name, *arguments):
        assert call(f"mock_{name}", self.handle, *arguments) == 0
