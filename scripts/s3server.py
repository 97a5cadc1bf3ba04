"""An S3 server with an Iceberg catalog on the loopback interface, and a proxy that injects faults.

The server is SeaweedFS, which `scripts/setup --s3` installs; WEIR_WEED may name another copy. All processes of a user
share one server. Each holds a shared lock, and a supervisor stops the server when the lock has been free for a while.
"""
import contextlib
import dataclasses
import fcntl
import functools
import hashlib
import hmac
import http.client
import http.server
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.parse
import uuid
from collections.abc import Callable, Iterator
from typing import Any, Self
from xml.etree import ElementTree

ROOT = pathlib.Path(__file__).resolve().parent.parent
KEY, SECRET, REGION = "weirtestkey", "weirtestsecret", "us-east-1"
IDLE_SECONDS = int(os.environ.get("WEIR_WEED_IDLE_SECONDS", "5"))
START_SECONDS_LIMIT = 120
PARTS = ("master", "volume", "filer", "s3")
CHUNK_BYTES = 1 << 20


def quote(text: str) -> str:
    return urllib.parse.quote(text, safe="")


def signature(method: str, target: str, headers: dict[str, str], secret: str = SECRET, region: str = REGION, service: str = "s3") -> str:
    """Returns the SigV4 signature of a request in which all the given headers are signed."""
    path, _, query = target.partition("?")
    fields = sorted((quote(name), quote(value)) for name, value in urllib.parse.parse_qsl(query, keep_blank_values=True))
    names = sorted(headers)
    canonical = [method, path, "&".join(map("=".join, fields)), *(f"{name}:{headers[name]}" for name in names), "", ";".join(names),
                 headers["x-amz-content-sha256"]]
    scope = [headers["x-amz-date"][:8], region, service, "aws4_request"]
    text = ["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), hashlib.sha256("\n".join(canonical).encode()).hexdigest()]
    key = b"AWS4" + secret.encode()
    for part in [*scope, "\n".join(text)]:
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex()


def error(status: int, code: str, details: str = "") -> tuple[int, bytes]:
    """Returns an error response of S3, for a rule of a FaultProxy."""
    return status, f"<Error><Code>{code}</Code><Message>injected</Message>{details}</Error>".encode()


class Endpoint:
    endpoint: str

    def environment(self) -> dict[str, str]:
        return {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_SESSION_TOKEN": "", "AWS_REGION": REGION,
                "AWS_DEFAULT_REGION": REGION, "AWS_ENDPOINT_URL": self.endpoint, "AWS_ENDPOINT_URL_S3": self.endpoint,
                "AWS_EC2_METADATA_DISABLED": "true"}

    def parameters(self) -> list[str]:
        return ["-D", f"s3.endpoint={self.endpoint}", "-D", f"s3.access-key-id={KEY}", "-D", f"s3.secret-access-key={SECRET}"]


@dataclasses.dataclass
class Server(Endpoint):
    endpoint: str
    catalog: str

    def environment(self) -> dict[str, str]:
        return super().environment() | {"AWS_ENDPOINT_URL_S3TABLES": self.catalog}

    def request(self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None,
                endpoint: str | None = None, service: str = "s3") -> tuple[int, bytes]:
        host = urllib.parse.urlsplit(endpoint or self.endpoint).netloc
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        sent = {name.lower(): value for name, value in (headers or {}).items()}
        sent |= {"host": host, "x-amz-date": now, "x-amz-content-sha256": hashlib.sha256(body).hexdigest()}
        sent["authorization"] = (f"AWS4-HMAC-SHA256 Credential={KEY}/{now[:8]}/{REGION}/{service}/aws4_request, "
                                 f"SignedHeaders={';'.join(sorted(sent))}, Signature={signature(method, target, sent, service=service)}")
        with contextlib.closing(http.client.HTTPConnection(host, timeout=120)) as connection:
            connection.request(method, target, body, sent)
            response = connection.getresponse()
            return response.status, response.read()


@dataclasses.dataclass
class Bucket:
    server: Server
    name: str

    def call(self, method: str, key: str = "", query: str = "", body: bytes = b"") -> bytes:
        target = f"/{self.name}" + (f"/{urllib.parse.quote(key)}" if key else "") + (f"?{query}" if query else "")
        status, reply = self.server.request(method, target, body)
        if status >= 300:
            raise OSError(f"{method} {target} returned {status}: {reply[:500]!r}")
        return reply

    def url(self, key: str = "") -> str:
        return f"s3://{self.name}/{key}"

    def put(self, key: str, content: bytes | str) -> None:
        self.call("PUT", key, body=content.encode() if isinstance(content, str) else content)

    def get(self, key: str) -> bytes:
        return self.call("GET", key)

    def remove(self, key: str) -> None:
        self.call("DELETE", key)

    def keys(self, prefix: str = "") -> list[str]:
        found: list[str] = []
        after = ""
        while True:
            page = ElementTree.fromstring(self.call("GET", query=f"list-type=2&prefix={quote(prefix)}{after}"))
            found += [key.text or "" for key in page.iterfind("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") != "true":
                return sorted(found)
            after = "&continuation-token=" + quote(page.findtext("{*}NextContinuationToken", ""))

    def uploads(self) -> list[tuple[str, str]]:
        page = ElementTree.fromstring(self.call("GET", query="uploads"))
        return [(upload.findtext("{*}Key", ""), upload.findtext("{*}UploadId", "")) for upload in page.iterfind("{*}Upload")]

    def abort(self, key: str, upload: str) -> None:
        self.call("DELETE", key, f"uploadId={quote(upload)}")

    def upload_folder(self, folder: pathlib.Path | str, prefix: str) -> None:
        for path in pathlib.Path(folder).rglob("*"):
            if path.is_file():
                self.put(f"{prefix.rstrip('/')}/{path.relative_to(folder)}".lstrip("/"), path.read_bytes())

    def download_folder(self, prefix: str, folder: pathlib.Path | str) -> None:
        prefix = f"{prefix.rstrip('/')}/".lstrip("/")
        for key in self.keys(prefix):
            if not key.endswith("/"):
                path = pathlib.Path(folder, key[len(prefix):])
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(self.get(key))


def bucket() -> Bucket:
    """Creates an empty bucket on the shared server."""
    created = Bucket(shared(), f"test-{uuid.uuid4().hex[:12]}")
    created.call("PUT")
    return created


def is_unlocked(path: pathlib.Path) -> bool:
    with path.open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True


@functools.cache
def shared() -> Server:
    """Returns the shared server, which runs at least until this process exits."""
    weed = shutil.which(os.environ.get("WEIR_WEED", ROOT / ".build/seaweedfs/bin/weed")) or shutil.which("weed")
    if not weed:
        raise unittest.SkipTest("SeaweedFS is not installed; run scripts/setup --s3")
    # Each network namespace has its own loopback interface.
    folder = pathlib.Path(tempfile.gettempdir(), f"weir-s3-{os.getuid()}-{os.stat('/proc/self/ns/net').st_ino}")
    folder.mkdir(mode=0o700, exist_ok=True)
    with (folder / "control").open("a") as control:
        fcntl.flock(control, fcntl.LOCK_EX)
        fcntl.flock(os.open(folder / "users", os.O_CREAT | os.O_RDWR), fcntl.LOCK_SH)
        if is_unlocked(folder / "supervisor"):
            with (folder / "log").open("w") as log:
                started = subprocess.run([sys.executable, __file__, weed, folder], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                         stderr=log, start_new_session=True, check=False)
            if started.stdout != b"ready":
                raise OSError(f"SeaweedFS did not start:\n{(folder / 'log').read_text()[-3000:]}")
        return Server(*json.loads((folder / "addresses").read_text()))


def free_ports(count: int) -> list[int]:
    """Returns ports below the ephemeral range, which no outgoing connection can take while the server starts."""
    ports: list[int] = []
    for port in random.sample(range(12_000, 16_000), 1_000):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.append(port)
        if len(ports) == count:
            break
    return ports


@contextlib.contextmanager
def launch(weed: str, data: pathlib.Path) -> Iterator[tuple[subprocess.Popen[bytes], Server]]:
    identity = {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
                "actions": ["Admin", "Read", "Write", "List", "Tagging"]}
    (data / "keys.json").write_text(json.dumps({"identities": [identity]}))
    # Each bucket would otherwise create seven volumes.
    (data / "master.toml").write_text("[master.volume_growth]\ncopy_1 = 1\n")
    names = [f"{part}.port{kind}" for part in PARTS for kind in ("", ".grpc")] + ["s3.port.iceberg"]
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    command = [weed, "-logtostderr", "server", f"-dir={data}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
               "-master.peers=none", "-master.volumeSizeLimitMB=4096", "-volume.max=5000", "-volume.minFreeSpace=100MiB", "-s3",
               "-s3.config=keys.json", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
               *(f"-{name}={port}" for name, port in ports.items())]
    process = subprocess.Popen(command, cwd=data, stdout=sys.stderr, env={"HOME": str(data), "AWS_EC2_METADATA_DISABLED": "true"})
    endpoint, catalog = (f"http://127.0.0.1:{ports[name]}" for name in ("s3.port", "s3.port.iceberg"))
    try:
        yield process, Server(endpoint, catalog)
    finally:
        process.kill()
        process.wait()
        for part in PARTS:
            pathlib.Path(f"/tmp/seaweedfs-{part}-grpc-{ports[f'{part}.port.grpc']}.sock").unlink(missing_ok=True)


def retry(process: subprocess.Popen[bytes], action: Callable[[], object]) -> object:
    deadline = time.monotonic() + START_SECONDS_LIMIT
    while True:
        try:
            return action()
        except (OSError, http.client.HTTPException):
            if process.poll() is not None or time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def supervise(weed: str, folder: pathlib.Path) -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with (folder / "supervisor").open("a") as lock, tempfile.TemporaryDirectory(dir=folder) as data, contextlib.ExitStack() as stack:
        fcntl.flock(lock, fcntl.LOCK_EX)
        process, server = stack.enter_context(launch(weed, pathlib.Path(data)))
        # SeaweedFS delays every write but the first until 15 s after its start.
        for _ in range(2):
            retry(process, lambda: server.request("PUT", "/ready"))
            retry(process, lambda: Bucket(server, "ready").put("ready", "ready"))
        (folder / "addresses").write_text(json.dumps([server.endpoint, server.catalog]))
        os.write(1, b"ready")
        os.dup2(2, 1)
        idle_seconds = 0
        while process.poll() is None and idle_seconds < IDLE_SECONDS:
            time.sleep(1)
            with (folder / "control").open("a") as control:
                fcntl.flock(control, fcntl.LOCK_EX)
                idle_seconds = idle_seconds + 1 if is_unlocked(folder / "users") else 0
                if idle_seconds >= IDLE_SECONDS:
                    lock.close()


@dataclasses.dataclass
class Request:
    number: int
    method: str
    target: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body_bytes: int
    # Only the first 64 KiB are kept.
    body: bytes
    status: int | None = None
    response_bytes: int = 0


Fault = None | str | tuple[int, bytes | str] | tuple[int, bytes | str, dict[str, str]]


class FaultProxy(Endpoint, http.server.ThreadingHTTPServer):
    """A proxy that logs requests, delays them by `delay` seconds, and injects the fault that `rule` returns for each.

    "throttle" and "error" reply with 503 and 500, "reset" closes the connection, "stall" never replies, and a tuple is
    the reply. The other faults forward the request: "lose" drops the reply, "cut" closes the connection in the middle of
    the body, and "freeze" stalls there. A rule may also change the headers of the request.
    """

    request_queue_size = 1024

    def __init__(self, upstream: str = "") -> None:
        super().__init__(("127.0.0.1", 0), FaultHandler)
        self.upstream = urllib.parse.urlsplit(upstream).netloc
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.delay = 0.0
        self.rule: Callable[[Request], Fault] = lambda _: None
        self.requests: list[Request] = []
        self.active = self.peak = self.connection_count = 0
        self.lock = threading.Lock()
        self.stopped = threading.Event()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.shutdown()
        self.server_close()


class FaultHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: FaultProxy

    def log_message(self, format: str, *arguments: Any) -> None:
        pass

    def handle(self) -> None:
        self.server.connection_count += 1
        self.upstream = http.client.HTTPConnection(self.server.upstream)
        # Tests kill the client at any time.
        with contextlib.closing(self.upstream), contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        proxy, length = self.server, int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionError
        path, _, query = self.path.partition("?")
        with proxy.lock:
            request = Request(len(proxy.requests), self.command, self.path, urllib.parse.unquote(path),
                              dict(urllib.parse.parse_qsl(query, keep_blank_values=True)),
                              {name.lower(): value for name, value in self.headers.items()}, length, body[:64 << 10])
            proxy.requests.append(request)
            proxy.active += 1
            proxy.peak = max(proxy.peak, proxy.active)
        # A request counts only until its reply starts, because the client may send the next before this thread resumes.
        try:
            time.sleep(proxy.delay)
            fault = proxy.rule(request)
        finally:
            with proxy.lock:
                proxy.active -= 1
        fault = error(503, "SlowDown") if fault == "throttle" else error(500, "InternalError") if fault == "error" else fault
        if isinstance(fault, tuple):
            content = fault[1].encode() if isinstance(fault[1], str) else fault[1]
            self.start_reply(request, fault[0], {"content-length": str(len(content))} | (fault[2] if len(fault) == 3 else {}))
            if self.command != "HEAD":
                request.response_bytes = len(content)
                self.wfile.write(content)
            return
        if fault not in ("reset", "stall"):
            self.forward(request, body, fault)
        if fault in ("stall", "freeze"):
            proxy.stopped.wait()
        if fault:
            self.close_connection = True

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def start_reply(self, request: Request, status: int, headers: dict[str, str]) -> None:
        request.status = status
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def forward(self, request: Request, body: bytes, fault: str | None) -> None:
        self.upstream.request(self.command, self.path, body or None, request.headers)
        response = self.upstream.getresponse()
        request.status = response.status
        if fault == "lose":
            response.read()
            return
        headers = {name.lower(): value for name, value in response.getheaders() if name.lower() != "transfer-encoding"}
        chunk = response.read(CHUNK_BYTES if "content-length" in headers else None)
        length = int(headers.setdefault("content-length", str(len(chunk))))
        self.start_reply(request, response.status, headers)
        while chunk := chunk[:(length // 2 if fault else length) - request.response_bytes]:
            request.response_bytes += len(chunk)
            self.wfile.write(chunk)
            chunk = response.read(CHUNK_BYTES)


if __name__ == "__main__" and os.fork() == 0:
    supervise(sys.argv[1], pathlib.Path(sys.argv[2]))
