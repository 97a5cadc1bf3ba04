"""The loading of the user's code, and the description of its exceptions."""

import functools
import importlib
import importlib.util
import sys
import traceback
from typing import Any

from weir._wire import UsageError

TRACEBACK_FRAME_LIMIT = 8
MESSAGE_LENGTH_LIMIT = 3000

# The importer of the files that have travelled with the job.
importer: Any = None


@functools.cache
def load_file(file: str) -> Any:
    name = file.removesuffix(".py")
    if name not in sys.modules and "." not in name:
        return importlib.import_module(name)
    if getattr(getattr(sys.modules.get(name), "__spec__", None), "loader", None) is importer:
        return sys.modules[name]
    # A file such as types.py must not replace the module that is already in use.
    spec = importlib.machinery.ModuleSpec(f"weir_job_{name.replace('.', '_')}", importer, origin=file)
    sys.modules[spec.name] = module = importlib.util.module_from_spec(spec)
    importer.exec_module(module)
    return module


def load(target: str) -> Any:
    """Returns the object that `file.py:name` or `module:name` refers to."""
    place, _, name = target.rpartition(":")
    found = load_file(place.rpartition("/")[2]) if place.endswith(".py") else importlib.import_module(place)
    for part in name.split("."):
        if not hasattr(found, part):
            raise UsageError(f"{place} does not define {name}")
        found = getattr(found, part)
    if not callable(found):
        raise UsageError(f"{name} in {place} is neither a function nor a class")
    return found


def describe(error: BaseException) -> str:
    """Returns an exception on the first line, followed by the frames that are not Weir's own."""
    frames = [
        frame for frame in traceback.extract_tb(error.__traceback__)
        if not frame.filename.startswith(("weir/_", "<string>", "<frozen")) and "/importlib/" not in frame.filename
    ]
    lines = traceback.format_list(frames[-TRACEBACK_FRAME_LIMIT:])
    if isinstance(error, SyntaxError):
        lines = [*lines, *traceback.format_exception_only(error)[:-1]]
    summary = traceback.format_exception_only(error)[-1].strip() if isinstance(error, SyntaxError) else f"{type(error).__name__}: {error}"
    text = summary.removesuffix(": ")[:MESSAGE_LENGTH_LIMIT] + ("\nTraceback (most recent call last):\n" if lines else "")
    return (text + "".join(lines)[:MESSAGE_LENGTH_LIMIT]).rstrip().encode(errors="replace").decode()
