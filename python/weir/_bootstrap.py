"""The program with which the interpreter starts. It receives all other modules from Weir."""

import importlib.abc
import importlib.machinery
import json
import linecache
import os
import socket
import struct
import sys
import sysconfig
import types
from collections.abc import Sequence

# Weir passes its socket as this descriptor.
SOCKET = 3


class Sources(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    """An importer of the modules whose texts are in memory."""

    def __init__(self, files: dict[str, str], aliases: dict[str, str] | None = None) -> None:
        self.files = files
        # The files that are imported under other names, by those names.
        self.aliases = aliases or {}

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> importlib.machinery.ModuleSpec | None:
        stem = name.replace(".", "/")
        for file in [self.aliases[name]] if name in self.aliases else [f"{stem}/__init__.py", f"{stem}.py"]:
            if file in self.files and (name in self.aliases or file not in self.aliases.values()):
                return importlib.machinery.ModuleSpec(name, self, origin=file, is_package=file.endswith("/__init__.py"))
        # As on a disk, a folder without __init__.py yields to an installed module.
        if any(file.startswith(f"{stem}/") for file in self.files):
            installed = (finder.find_spec(name, path) for finder in sys.meta_path if not hasattr(finder, "aliases"))
            return next(filter(None, installed), None) or importlib.machinery.ModuleSpec(name, None, is_package=True)
        return None

    def exec_module(self, module: types.ModuleType) -> None:
        file = str(module.__spec__ and module.__spec__.origin)
        linecache.cache[file] = (len(self.files[file]), None, self.files[file].splitlines(keepends=True), file)
        exec(compile(self.files[file], file, "exec"), module.__dict__)


def is_managed() -> bool:
    """Returns whether this is the interpreter of a distribution, whose pip refuses to install packages."""
    return sys.prefix == sys.base_prefix and os.path.exists(os.path.join(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED"))


def main() -> None:
    channel = socket.socket(fileno=SOCKET)
    channel.set_inheritable(False)
    size, _ = struct.unpack("<II", channel.recv(8, socket.MSG_WAITALL))
    start = json.loads(channel.recv(size, socket.MSG_WAITALL))
    sys.meta_path.insert(0, Sources(start["package"]))
    try:
        serve = importlib.import_module("weir._child").serve
    except Exception as error:
        problem = f"{type(error).__name__}: {error}"
        header = json.dumps({"failure": "missing", "message": problem, "module": "pyarrow", "managed": is_managed()}).encode()
        channel.sendall(struct.pack("<II", len(header), 0) + header)
        os._exit(1)
    serve(channel, start["files"], Sources)


if __name__ == "__main__":
    main()
