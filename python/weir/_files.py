"""The operations on a file system of fsspec."""

import contextlib
import datetime
import importlib
import posixpath
import socket
import sys
from typing import Any

from weir._options import parsed, typed
from weir._wire import Header, Parts, Reader, UsageError
from weir.interfaces import TransientError

# Weir's listings omit the names that contain this text.
HIDDEN = ".weir-upload."
ENTRY_LIMIT = 200_000
# The depth of folders at which a listing fails, because links may form a cycle.
DEPTH_LIMIT = 32
# These services publish an object atomically, and have no folders.
BUCKETS = {"gs", "gcs", "abfs", "abfss", "az"}
# The modules of the classes that correct those of fsspec.
CORRECTED = {"ftp": ("weir._ftp", "FTP"), "sftp": ("weir._sftp", "SFTP")}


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
        self.url, self.scheme = request["root"], request["root"].partition(":")[0]
        fsspec = importlib.import_module("fsspec")
        if self.scheme in CORRECTED:
            module, name = CORRECTED[self.scheme]
            fsspec.register_implementation(self.scheme, getattr(importlib.import_module(module), name), clobber=True)
        kind = fsspec.get_filesystem_class(self.scheme)
        self.transient = (ConnectionError, TimeoutError, socket.gaierror, *getattr(kind, "transient", ()))
        # Other processes change the files, so no listing may be cached; SFTP has no cache, and passes its options to paramiko.
        self.options = {"skip_instance_cache": True} | ({} if self.scheme == "sftp" else {"use_listings_cache": False})
        self.options |= typed(request["options"], kind.__init__, parsed)
        self.fs: Any = None
        self.root = ""
        self.upload: tuple[Any, str, str] | None = None
        self.uploaded_bytes = 0

    def connect(self) -> None:
        self.fs, root = importlib.import_module("fsspec").core.url_to_fs(self.url, **self.options)
        self.root = root.rstrip("/") + "/"

    def is_transient(self, error: BaseException) -> bool:
        # The errors of the package requests are not those of the standard library.
        web = (requests.ConnectionError, requests.Timeout) if (requests := sys.modules.get("requests")) else ()
        return isinstance(error, self.transient + web) or getattr(self.fs, "is_closed", False)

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
            error.add_note(f"in the folder {folder}")
            raise
        start = folder.lstrip("/")
        return [info for info in found if info["name"].lstrip("/").startswith(start) and info["name"].strip("/") != start.strip("/")]

    def listing(self, prefix: str, is_recursive: bool) -> Header:
        files, folders = [], []
        path = self.root + prefix
        pending = [top := path[:path.rindex("/") + 1]]
        while pending:
            if (folder := pending.pop()).count("/") > top.count("/") + DEPTH_LIMIT:
                raise UsageError(f"the folder {folder} is more than {DEPTH_LIMIT} levels deep; check for a cycle of links")
            # No wildcard matches a hidden folder, so it need not be readable.
            is_hidden = any(name.startswith((".", "_")) for name in folder.removeprefix(path).split("/")) and folder != top
            children = []
            with contextlib.suppress(*[PermissionError] * is_hidden):
                children = self.children(folder)
            for info in children:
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
        except (FileNotFoundError, NotADirectoryError):
            return {"files": []}
        return {"files": [] if info["type"] == "directory" else [self.entry(info)]}

    def begin(self, key: str, token: str) -> None:
        path = self.root + key
        draft = path if self.scheme in BUCKETS else f"{path}{HIDDEN}{token}.draft"
        if draft != path:
            self.fs.invalidate_cache()
            if not self.fs.isdir(folder := posixpath.dirname(path)):
                self.fs.makedirs(folder, exist_ok=True)
        self.upload, self.uploaded_bytes = (self.fs.open(draft, "wb"), draft, path), 0
        if self.scheme == "sftp":
            self.fs.copy_permissions(path, draft)

    def exists(self, path: str) -> bool:
        return bool(self.head(path.removeprefix(self.root))["files"])

    def rename(self, old: str, new: str) -> None:
        if self.scheme != "webhdfs":
            self.fs.mv(old, new)
            return
        # fsspec cannot ask for an atomic replacement, and may ignore a refusal.
        reply = self.fs._call("RENAME", method="put", path=old, destination=new, renameoptions="OVERWRITE")
        if reply.content and not reply.json().get("boolean", True):
            raise OSError(f"the server refuses to rename {old}")

    def publish(self, draft: str, path: str) -> None:
        try:
            self.rename(draft, path)
        except Exception as error:
            if self.is_transient(error) or not self.exists(path):
                raise
            # Some servers do not rename onto a file, which is therefore set aside until its successor is in place.
            self.rename(path, old := f"{draft}.old")
            try:
                self.rename(draft, path)
            except Exception:
                self.rename(old, path)
                raise
            self.fs.rm_file(old)

    def finish(self) -> None:
        if self.upload:
            (file, draft, path), self.upload = self.upload, None
            file.close()
            if draft != path:
                # Some clients do not report the errors of their last writes.
                if (size := self.fs.info(draft)["size"]) != self.uploaded_bytes:
                    raise TransientError(f"the server has stored {size} of {self.uploaded_bytes} bytes")
                self.publish(draft, path)

    def handle(self, request: Header, body: Reader) -> tuple[Header, Parts]:
        # A server closes an idle connection, so a request that is not part of an upload is repeated on a new one.
        may_repeat = self.fs is not None and request["op"] not in ("append", "finish")
        try:
            if self.fs is None:
                self.connect()
            elif self.scheme == "ftp" and not may_repeat:
                self.fs.keep_connected()
            return self.perform(request, body)
        except Exception as error:
            is_transient, self.fs = self.is_transient(error), None
            if is_transient and may_repeat:
                return self.handle(request, body)
            reason = " ".join([str(error) or type(error).__name__, *getattr(error, "__notes__", [])])
            if is_transient:
                raise TransientError(reason) from error
            if hasattr(error, "__notes__"):
                raise UsageError(reason) from error
            raise

    def perform(self, request: Header, body: Reader) -> tuple[Header, Parts]:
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
                self.uploaded_bytes += body.body.size
            case "finish":
                self.finish()
                return self.head(key), []
            case "remove" if self.head(key)["files"]:
                self.fs.rm_file(self.root + key)
        return {}, []
