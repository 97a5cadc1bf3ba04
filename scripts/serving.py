"""Runs programs with services, and talks HTTP to them, for tests and benchmarks."""
import dataclasses
import http.client
import json
import pathlib
import re
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any, TypeVar

from limits import WAIT_SECONDS

Result = TypeVar("Result")

POLL_SECONDS = 0.02
LISTENING = re.compile(r"(\S+) is listening on https?://([^\s,]+)")


@dataclasses.dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def text(self) -> str:
        return self.body.decode()


def request(address: str, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None,
            timeout: float = WAIT_SECONDS) -> Response:
    """Sends one request on a new connection. A body other than text or bytes is sent as JSON."""
    headers = dict(headers or {})
    if body is not None and not isinstance(body, str | bytes):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    connection = http.client.HTTPConnection(address, timeout=timeout)
    try:
        connection.request(method, path, body.encode() if isinstance(body, str) else body, headers)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())
    finally:
        connection.close()


def connect(address: str, timeout: float = WAIT_SECONDS) -> socket.socket:
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=timeout)


def free_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return int(listener.getsockname()[1])


def eventually(probe: Callable[[], Result], what: str, seconds: float = WAIT_SECONDS) -> Result:
    """Returns the first true result of `probe`; a failed connection is treated as false."""
    end = time.monotonic() + seconds
    while True:
        try:
            if result := probe():
                return result
        except (OSError, http.client.HTTPException):
            pass
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(POLL_SECONDS)


class Running:
    """A `weir run` whose output goes to a file in `directory`, which is also its working directory."""

    def __init__(self, weir: str, directory: pathlib.Path, program: pathlib.Path, *options: str) -> None:
        self.path = directory / f"{program.stem}.log"
        with self.path.open("wb") as log:
            self.process = subprocess.Popen([weir, "run", str(program), *options], cwd=directory, stdout=log, stderr=log)

    @property
    def log(self) -> str:
        return self.path.read_text(errors="replace")

    def address(self, service: str) -> str:
        def find() -> str:
            has_ended = self.process.poll() is not None
            found: str = dict(LISTENING.findall(self.log)).get(service, "")
            assert found or not has_ended, f"the program has ended:\n{self.log}"
            return found

        return eventually(find, f"{service} listens")

    def stop(self) -> int:
        """Presses Ctrl-C, and returns the exit status."""
        self.process.send_signal(signal.SIGINT)
        try:
            return self.process.wait(WAIT_SECONDS)
        finally:
            self.process.kill()
            self.process.wait()


def instances(node: str, service: str, state: str | None = "healthy") -> list[dict[str, Any]]:
    """The instances of a service, as the node with this HTTP address lists them."""
    listed = request(node, "GET", "/v1/services").json["instances"]
    return [instance for instance in listed if instance["service"] == service and state in (None, instance["state"])]


def address_of(instance: dict[str, Any]) -> str:
    return str(instance["address"]).split("://")[1]
