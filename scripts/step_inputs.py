"""Finds the files on which the result of a make target depends, so that an unrelated edit does not repeat it."""
import hashlib
import os
import pathlib
import re
import subprocess

# A step depends on a file in these folders only if its commands lead to it. All other files belong to the product.
TOOL_FOLDERS = ("scripts", "Tests", "Fuzz", "docs", "Benchmarks", ".github")
PATH = re.compile(rf"""(?<![\w-])(?:{"|".join(map(re.escape, TOOL_FOLDERS))})(?:/[\w./-]*|(?=["']))|\b[A-Z]+\.md""")
SCRIPT = re.compile(r"""["'/]([\w.-]+)""")
IMPORT = re.compile(r"\b(?:import|from) (\w+)")

# The Swift tests read the whole repository, and the commands of a nested make are unknown.
READS_EVERYTHING = re.compile(r"\.xctest|\bmake --no-print-directory")
USES_SWIFT_TOOLS = re.compile(r"/release/(?!weir\b)|\bscripts/fuzz\b")

END_TO_END = "Tests/EndToEnd"
SELECTION = re.compile(r" (?:-k|--pattern) (\S+)")


def tree() -> list[str] | None:
    """Returns the files that git does not ignore, or None outside a repository."""
    done = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], capture_output=True)
    names = sorted({os.fsdecode(name) for name in done.stdout.split(b"\0")})
    return [name for name in names if os.path.isfile(name)] if done.returncode == 0 else None


def is_product(name: str) -> bool:
    parts = name.split("/")
    return parts[0] not in TOOL_FOLDERS and "Tests" not in parts and name != "Makefile" and not name.endswith(".md")


def named_in(text: str, files: list[str]) -> set[str]:
    """Returns the files that a script names or imports, and those whose paths start with a path that it names."""
    code = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#"))
    prefixes = tuple({path.rstrip(".") for path in PATH.findall(code)} - {"scripts", "scripts/"})
    scripts = {f"scripts/{word}{suffix}" for word in SCRIPT.findall(code) for suffix in ("", ".c")}
    scripts |= {f"scripts/{module}.py" for module in IMPORT.findall(code)}
    return {name for name in files if name in scripts or name.startswith(prefixes)}


def imported_by(name: str, files: list[str]) -> set[str]:
    """Returns the end-to-end modules that a file imports."""
    modules = IMPORT.findall(pathlib.Path(name).read_text(errors="replace"))
    return {f"{END_TO_END}/{module}.py" for module in modules}.intersection(files)


def unselected(commands: str, files: list[str]) -> set[str]:
    """Returns the end-to-end files that neither define nor inherit a test that the commands may select."""
    runs = [SELECTION.findall(line) for line in commands.splitlines() if "test-end-to-end" in line or END_TO_END in line]
    if not all(runs):
        return set()
    patterns = [re.findall(r"\w+", pattern) for run in runs for pattern in run]

    def is_selected(name: str) -> bool:
        text = name + "".join(pathlib.Path(each).read_text(errors="replace") for each in {name} | imported_by(name, files))
        return any(all(word in text for word in words) for words in patterns)

    return {name for name in files if name.startswith(f"{END_TO_END}/test_") and not is_selected(name)}


def inputs(commands: str, files: list[str]) -> list[str]:
    if READS_EVERYTHING.search(commands):
        return files
    found: set[str] = set()
    named = sorted(set(files) - unselected(commands, files))
    unread = named_in(commands, named)
    while unread:
        name = unread.pop()
        found.add(name)
        if name.startswith("scripts/") or name.endswith(".py"):
            unread |= (named_in(pathlib.Path(name).read_text(errors="replace"), named) | imported_by(name, files)) - found
    uses_swift = USES_SWIFT_TOOLS.search(commands) is not None
    return [name for name in files if name in found or is_product(name) or (uses_swift and name.endswith(".swift"))]


def digest(commands: str, settings: str) -> str | None:
    """Returns a digest of a step's commands, settings and files, or None if git cannot list the files."""
    if (files := tree()) is None:
        return None
    # The flags of the compiler belong to the product, although no step runs these scripts.
    names = sorted({*inputs(commands, files), *{"scripts/swift-build", "scripts/compile-module"}.intersection(files)})
    parts = [commands.encode(), settings.encode(), *(os.fsencode(name) + b"\0" + pathlib.Path(name).read_bytes() for name in names)]
    return hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()
