"""The operations on a file system of fsspec."""

import datetime
import importlib
import json
import posixpath
from typing import Any

from weir._wire import Header, Parts, Reader, UsageError

# Weir's listings omit the names that contain this text.
HIDDEN = ".weir-upload."
ENTRY_LIMIT = 200_000
# These services publish an object atomically, and have no folders.
BUCKETS = {"gs", "gcs", "abfs", "abfss", "az"}


def option(text: str) -> Any:
    """Returns the value of a setting, which is JSON or else a string."""
    try:
        return json.loads(text)
    except ValueError:
        return text


def modified(info: dict[str, Any]) -> int:
    """Returns the time of the last change in milliseconds, which each implementation reports in its own way."""
    for name in "mtime", "last_modified", "updated", "modificationTime", "modify":
        value = info.get(name)
        if isinstance(value, str):
            try:
                is_compact = value[:14].isdigit()
                value = datetime.datetime.strptime(value[:14], "%Y%m%d%H%M%S") if is_compact else datetime.datetime.fromisoformat(value)
            except ValueError:
                continue
        if isinstance(value, datetime.datetime):
            return int(value.replace(tzinfo=value.tzinfo or datetime.UTC).timestamp() * 1000)
        if isinstance(value, int | float):
            return int(value if name == "modificationTime" else value * 1000)
    return 0


class FileSystem:
    def __init__(self, request: Header) -> None:
        url = request["root"]
        options = {name: text if "password" in name else option(text) for name, text in request["options"].items()}
        fsspec = importlib.import_module("fsspec")
        # Other processes change the files, so no listing may be cached.
        self.fs, root = fsspec.core.url_to_fs(url, **{"use_listings_cache": False, **options})
        self.root = root.rstrip("/") + "/"
        self.is_bucket = url.partition(":")[0] in BUCKETS
        self.upload: tuple[Any, str, str] | None = None

    def entry(self, info: dict[str, Any]) -> list[Any]:
        time = modified(info)
        tag = info.get("generation") or info.get("etag") or f"{info['size']}-{time}"
        return [info["name"].lstrip("/").removeprefix(self.root.lstrip("/")), int(info["size"]), str(tag), time]

    def children(self, folder: str) -> list[dict[str, Any]]:
        self.fs.invalidate_cache()
        try:
            found = self.fs.ls(folder.rstrip("/") or "/", detail=True)
        except (FileNotFoundError, NotADirectoryError):
            return []
        except Exception as error:
            # An FTP server has one code for all paths that it cannot list.
            if type(error).__name__ == "error_perm" and str(error).startswith(("501", "550")):
                return []
            raise
        start = folder.lstrip("/")
        return [info for info in found if info["name"].lstrip("/").startswith(start) and info["name"].strip("/") != start.strip("/")]

    def listing(self, prefix: str, is_recursive: bool) -> Header:
        files, folders = [], []
        path = self.root + prefix
        pending = [path[:path.rindex("/") + 1]]
        while pending:
            for info in self.children(pending.pop()):
                key = info["name"].strip("/").removeprefix(self.root.lstrip("/"))
                if not key.startswith(prefix):
                    continue
                if info["type"] != "directory":
                    files.append(self.entry(info))
                    continue
                folders.append(key + "/")
                if is_recursive:
                    pending.append(self.root + key + "/")
            if len(files) + len(folders) > ENTRY_LIMIT:
                raise UsageError(f"it has more than {ENTRY_LIMIT} files; use a longer prefix")
        return {"files": files, "folders": [] if is_recursive else folders}

    def head(self, key: str) -> Header:
        self.fs.invalidate_cache()
        try:
            info = self.fs.info(self.root + key)
        except FileNotFoundError:
            return {"files": []}
        return {"files": [] if info["type"] == "directory" else [self.entry(info)]}

    def begin(self, key: str, token: str) -> None:
        path = self.root + key
        draft = path if self.is_bucket else f"{path}{HIDDEN}{token}.draft"
        if not self.is_bucket:
            self.fs.invalidate_cache()
            if not self.fs.isdir(folder := posixpath.dirname(path)):
                self.fs.makedirs(folder, exist_ok=True)
        self.upload = (self.fs.open(draft, "wb"), draft, path)

    def finish(self) -> None:
        if self.upload:
            (file, draft, path), self.upload = self.upload, None
            file.close()
            if draft != path:
                self.fs.mv(draft, path)

    def handle(self, request: Header, body: Reader) -> tuple[Header, Parts]:
        key = request["key"]
        match request["op"]:
            case "list":
                return self.listing(key, request["recursive"]), []
            case "head":
                return self.head(key), []
            case "range":
                data = self.fs.cat_file(self.root + key, request["start"], request["end"])
                # The version after the read shows whether the bytes belong to the listed one.
                return self.head(key), [data]
            case "begin":
                self.begin(key, request["token"])
            case "append" if self.upload:
                self.upload[0].write(body.body.to_pybytes())
            case "finish":
                self.finish()
                return self.head(key), []
            case "remove" if self.head(key)["files"]:
                self.fs.rm_file(self.root + key)
        return {}, []
