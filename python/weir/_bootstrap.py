"""The program with which the interpreter starts. It receives all other modules from Weir."""

import importlib.abc
import importlib.machinery
import json
import linecache
import os
import socket
import struct
import sys
import types
from collections.abc import Sequence

# Weir passes its socket as this descriptor.
SOCKET = 3


class Sources(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    """An importer of the modules whose texts are in memory."""

    def __init__(self, files: dict[str, str]) -> None:
        self.files = files

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> importlib.machinery.ModuleSpec | None:
        stem = name.replace(".", "/")
        for file in f"{stem}/__init__.py", f"{stem}.py":
            if file in self.files:
                return importlib.machinery.ModuleSpec(name, self, origin=file, is_package=file.endswith("/__init__.py"))
        return None

    def exec_module(self, module: types.ModuleType) -> None:
        file = str(module.__spec__ and module.__spec__.origin)
        linecache.cache[file] = (len(self.files[file]), None, self.files[file].splitlines(keepends=True), file)
        exec(compile(self.files[file], file, "exec"), module.__dict__)


def main() -> None:
    # The working directory of a node is not a place for modules.
    sys.path[:] = [folder for folder in sys.path if folder]
    channel = socket.socket(fileno=SOCKET)
    channel.set_inheritable(False)
    size, _ = struct.unpack("<II", channel.recv(8, socket.MSG_WAITALL))
    start = json.loads(channel.recv(size, socket.MSG_WAITALL))
    sys.meta_path.insert(0, Sources(start["package"]))
    try:
        serve = importlib.import_module("weir._child").serve
    except Exception as error:
        problem = f"{type(error).__name__}: {error}"
        header = json.dumps({"failure": "missing", "message": problem, "module": "pyarrow"}).encode()
        channel.sendall(struct.pack("<II", len(header), 0) + header)
        os._exit(1)
    serve(channel, start["files"], Sources)


if __name__ == "__main__":
    main()
