"""A relay between a client and the broker of tests, on loopback: what the broker answers may get lost on its way, or come from here."""
import collections
import contextlib
import socket
import struct
import threading
import time

# Requests of the Kafka protocol by their numbers: those that a transaction consists of, in their order, and those that name brokers.
PRODUCE, ADD_PARTITIONS, ADD_OFFSETS, COMMIT_OFFSETS, END_TRANSACTION = 0, 24, 25, 28, 26
TRANSACTION = [ADD_PARTITIONS, PRODUCE, ADD_OFFSETS, COMMIT_OFFSETS, END_TRANSACTION]
FETCH, METADATA, FIND_COORDINATOR, INITIALIZE = 1, 3, 10, 22
NOT_COORDINATOR = 16


def receive(connection, count):
    """So many bytes; fewer where the connection has ended."""
    data = bytearray()
    while len(data) < count:
        piece = connection.recv(min(count - len(data), 1 << 20))
        if not piece:
            break
        data += piece
    return bytes(data)


def frames(connection):
    """Requests or answers without their lengths, until the connection ends."""
    with contextlib.suppress(OSError):
        while len(header := receive(connection, 4)) == 4:
            length = struct.unpack(">i", header)[0]
            if len(frame := receive(connection, length)) < length:
                return
            yield frame


def end(connection):
    """Ends a connection for the threads that wait for it, too."""
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def send(connection, frame):
    connection.sendall(struct.pack(">i", len(frame)) + frame)


def transaction_of(frame):
    """The transactional id that a request begins with, behind its header."""
    place = 8
    # That of the client comes first.
    place += 2 + max(0, struct.unpack_from(">h", frame, place)[0])
    length = struct.unpack_from(">h", frame, place)[0]
    return frame[place + 2 : place + 2 + max(0, length)]


def fetch_limit(frame):
    """Returns the maximum size of the response to a fetch."""
    assert struct.unpack_from(">h", frame, 2)[0] == 11, "only version 11 of Fetch can be limited"
    return struct.unpack_from(">i", frame, 22 + max(0, struct.unpack_from(">h", frame, 8)[0]))[0]


def limited(frame, limit, partition_limit=1 << 20):
    """Removes the batches from the response to a fetch that Apache Kafka would not have sent."""
    def number(at, size=4):
        return max(0, int.from_bytes(frame[at:at + size], signed=True))

    parts, copied, place, total = [], 0, 18, 0
    for _ in range(number(14)):
        place += 6 + number(place, 2)
        for _ in range(number(place - 4)):
            start = place + 42 + 16 * number(place + 30)
            place, kept = start + number(start - 4), 0
            while start + kept < place:
                size = 12 + number(start + kept + 8)
                if total and (total + size > limit or kept + size > partition_limit):
                    break
                kept, total = kept + size, total + size
            parts += [frame[copied:start - 4], struct.pack(">i", kept), frame[start:start + kept]]
            copied = place
    return b"".join([*parts, frame[copied:]])


class Trap:
    """What is done about the next request of a kind."""

    def __init__(self, action, kind):
        self.action, self.kind = action, kind
        self.sprung, self.opened = threading.Event(), threading.Event()


class Relay:
    """Clients that are told its address reach the broker through it alone: it puts itself where the broker names itself."""

    def __init__(self, address, fetch_seconds=0, limits_fetches=False):
        """Each fetch is delayed by `fetch_seconds`, because the broker answers at once, and an idle consumer then uses a core."""
        self.fetch_seconds = fetch_seconds
        self.limits_fetches = limits_fetches
        host, port = address.rsplit(":", 1)
        self.broker = (host, int(port))
        self.listener = socket.create_server((host, 0))
        self.port = self.listener.getsockname()[1]
        self.address = f"{host}:{self.port}"
        self.trap, self.lock = None, threading.Lock()
        self.connections, self.is_away = set(), False
        self.transactions = set()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.close()

    def set(self, action, kind):
        """Sets a trap for the next request of a kind, which springs once.

        `lose`: the broker does what it asks, and the answer is lost with the connection. `refuse`: the broker never hears of it, and
        the answer says that it coordinates nothing any more. `hold`: it waits until the trap is opened, and is lost.
        """
        with self.lock:
            self.trap = Trap(action, kind)
            return self.trap

    def clear(self):
        with self.lock:
            trap, self.trap = self.trap, None
        if trap:
            trap.opened.set()

    def vanish(self, is_away):
        """Looks to clients as if the broker had ended, or were there again."""
        with self.lock:
            self.is_away = is_away
            connections = list(self.connections)
        if is_away:
            for connection in connections:
                end(connection)

    @property
    def has_transaction(self):
        """Whether the broker knows a transaction that is open, or about to be ended."""
        with self.lock:
            return bool(self.transactions)

    def note(self, kind, transaction, is_answer):
        """A transaction begins with a request, and ends with an answer."""
        with self.lock:
            if kind == ADD_PARTITIONS and not is_answer:
                self.transactions.add(transaction)
            elif kind in (END_TRANSACTION, INITIALIZE) and is_answer:
                self.transactions.discard(transaction)

    def springs(self, kind, *actions):
        """The trap that this request or its answer has sprung."""
        with self.lock:
            trap = self.trap
            if trap is None or trap.kind != kind or trap.action not in actions:
                return None
            self.trap = None
            trap.sprung.set()
            return trap

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                if self.is_away:
                    client.close()
                    continue
                try:
                    broker = socket.create_connection(self.broker)
                except OSError:
                    client.close()
                    continue
                # Both directions wait for nobody.
                for connection in (client, broker):
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with self.lock:
                    self.connections |= {client, broker}
                kinds = collections.deque()
                for direction in (self.requests, self.answers):
                    threading.Thread(target=self.relay, args=(direction, client, broker, kinds), daemon=True).start()

    def relay(self, direction, client, broker, kinds):
        with contextlib.suppress(OSError):
            direction(client, broker, kinds)
        with self.lock:
            self.connections -= {client, broker}
        for connection in (client, broker):
            end(connection)
            connection.close()

    def requests(self, client, broker, kinds):
        for frame in frames(client):
            kind, _, number = struct.unpack(">hhi", frame[:8])
            trap = self.springs(kind, "refuse", "hold")
            if trap and trap.action == "hold":
                trap.opened.wait()
                return
            if trap:
                # Number, throttle time, error: so answer those that end a transaction or add a group to it.
                send(client, struct.pack(">iih", number, 0, NOT_COORDINATOR))
                continue
            if kind == FETCH:
                time.sleep(self.fetch_seconds)
            transaction = transaction_of(frame) if kind in (ADD_PARTITIONS, END_TRANSACTION, INITIALIZE) else None
            self.note(kind, transaction, is_answer=False)
            kinds.append((kind, transaction, fetch_limit(frame) if kind == FETCH and self.limits_fetches else None))
            send(broker, frame)

    def answers(self, client, broker, kinds):
        host = self.broker[0].encode()
        there, here = (host + struct.pack(">i", port) for port in (self.broker[1], self.port))
        for frame in frames(broker):
            # A broker answers in the order in which it was asked.
            kind, transaction, limit = kinds.popleft()
            if limit:
                frame = limited(frame, limit)
            self.note(kind, transaction, is_answer=True)
            if self.springs(kind, "lose"):
                return
            send(client, frame.replace(there, here) if kind in (METADATA, FIND_COORDINATOR) else frame)
