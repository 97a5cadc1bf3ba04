"""The loading of the user's code, and the description of its exceptions."""

import functools
import importlib
import sys
import traceback
from typing import Any

from weir._wire import UsageError

TRACEBACK_FRAME_LIMIT = 8
MESSAGE_LENGTH_LIMIT = 3000

# The importer of the files that have travelled with the job.
importer: Any = None


def has_package(name: str) -> bool:
    return any(file.startswith(f"{name}/") for file in importer.files)


class Installation:
    """An object that installs Weir's importers in the process that unpickles it."""

    def __reduce__(self) -> tuple[Any, ...]:
        importers = [(finder.files, finder.aliases) for finder in sys.meta_path if isinstance(finder, type(importer))]
        # The last argument of the interpreter is the text of the bootstrap.
        code = sys.orig_argv[-1] + "\nsys.meta_path[:0] = [Sources(*arguments) for arguments in importers]"
        return exec, (code, {"__name__": "weir_bootstrap", "importers": importers})


def support_spawning() -> None:
    """Lets the new interpreters that multiprocessing starts import the files of the job."""
    if any("multiprocessing" in text or "concurrent" in text for text in importer.files.values()):
        spawn: Any = importlib.import_module("multiprocessing.spawn")
        prepare = spawn.get_preparation_data
        spawn.get_preparation_data = lambda name: prepare(name) | {"weir": Installation()}


@functools.cache
def load_file(file: str) -> Any:
    name = file.removesuffix(".py")
    is_own = getattr(getattr(sys.modules.get(name), "__spec__", None), "loader", None) is importer
    if not is_own and (name in sys.modules or name in sys.stdlib_module_names or "." in name):
        # A file such as types.py must not replace the module that other code expects.
        name = f"weir_job_{name.replace('.', '_')}"
        importer.aliases[name] = file
    return importlib.import_module(name)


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
    if isinstance(error, NameError) and error.name == "__file__":
        summary += "; only Python files travel with a job, so read other files by their absolute paths, or install the code as a package"
    text = summary.removesuffix(": ")[:MESSAGE_LENGTH_LIMIT] + ("\nTraceback (most recent call last):\n" if lines else "")
    return (text + "".join(lines)[:MESSAGE_LENGTH_LIMIT]).rstrip().encode(errors="replace").decode()
