"""The loop in which a child answers Weir's requests, one at a time."""

import base64
import contextlib
import json
import os
import pathlib
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, NoReturn

from weir import _loading
from weir._files import FileSystem
from weir._functions import Function
from weir._tables import Session, abilities
from weir._wire import Channel, Header, Parts, Reader, UsageError
from weir.interfaces import TransientError

PROGRESS_SECONDS = 0.2
TRANSIENT = (TransientError, ConnectionError, TimeoutError, MemoryError)


class Child:
    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        self.functions: dict[str, Function] = {}
        self.running: Function | None = None
        self.is_busy = threading.Event()
        self.session: Session | FileSystem | None = None

    def report_progress(self) -> None:
        """Notifies Weir while calls keep ending, so that the timeout applies to each call and not to the batch."""
        last = None
        while self.is_busy.wait():
            time.sleep(PROGRESS_SECONDS)
            if (function := self.running) and last != (last := (id(function.values), function.progress())):
                self.channel.send({"progress": True}, [])

    def handle(self, request: Header, body: Reader) -> tuple[Header, Parts]:
        match request["op"]:
            case "import":
                _loading.load(request["target"])
            case "load":
                self.functions[request["id"]] = Function(request["function"])
            case "call":
                self.running = self.functions[request["id"]]
                self.is_busy.set()
                try:
                    return self.running.run(request["rows"], body)
                finally:
                    self.running = None
                    self.is_busy.clear()
            case "describe":
                return abilities(request["target"]), []
            case "open":
                self.session = Session(request)
            case "mount":
                self.session = FileSystem(request)
            case _ if self.session:
                return self.session.handle(request, body)
        return {}, []

    def answer(self) -> None:
        request, body = self.channel.receive()
        try:
            self.channel.send(*self.handle(request, body))
        except Exception as error:
            self.channel.send(failure(error), [])


def failure(error: Exception) -> Header:
    if isinstance(error, UsageError):
        return {"failure": "invalid", "message": str(error).encode(errors="replace").decode()}
    message = _loading.describe(error)
    if isinstance(error, ImportError):
        # fsspec reports the package of a protocol with an ImportError of its own.
        cause = error.__cause__ if isinstance(error.__cause__, ModuleNotFoundError) else error
        # No package provides a module that is missing from a folder of the job.
        if isinstance(cause, ModuleNotFoundError) and not _loading.has_package(module := (cause.name or "").partition(".")[0]):
            return {"failure": "missing", "message": message, "module": module, "managed": sys.modules["__main__"].is_managed()}
    if isinstance(error, FileNotFoundError):
        return {"failure": "absent", "message": message}
    return {"failure": "transient" if isinstance(error, TRANSIENT) else "raised", "message": message}


def serve(connection: socket.socket, files: str, make_importer: Callable[[dict[str, str]], Any]) -> NoReturn:
    # If memory runs out, the kernel should end this process before it ends a worker.
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/oom_score_adj").write_text("1000")
    code = 1
    try:
        _loading.importer = make_importer(json.loads(base64.b64decode(files)) if files else {})
        sys.meta_path.insert(0, _loading.importer)
        _loading.support_spawning()
        child = Child(Channel(connection))
        threading.Thread(target=child.report_progress, daemon=True).start()
        child.channel.send({}, [])
        while True:
            child.answer()
    except SystemExit as request:
        code = request.code if isinstance(request.code, int) else 1
    except (EOFError, ConnectionError):
        code = 0
    except BaseException as error:
        print(_loading.describe(error), file=sys.stderr)
    # The threads of the user's code must not keep the process alive.
    os._exit(code)
