"""fsspec's file system for SFTP, which by itself accepts any host key and gives a link the length of its target's name."""

import contextlib
import os
import stat
from typing import Any

import paramiko
from fsspec.implementations.sftp import SFTPFileSystem

from weir._wire import UsageError

KNOWN_HOSTS = ("/etc/ssh/ssh_known_hosts", "~/.ssh/known_hosts")
CONNECTION_SECONDS = 30


class UnknownHost(paramiko.MissingHostKeyPolicy):  # type: ignore[misc]
    def missing_host_key(self, client: Any, hostname: str, key: Any) -> None:
        raise UsageError(
            f"the host key of {hostname} is unknown; verify it, and add the line '{hostname} {key.get_name()} {key.get_base64()}' to "
            "~/.ssh/known_hosts, or to the file that -D fsspec.sftp.known_hosts names"
        )


class SFTP(SFTPFileSystem):  # type: ignore[misc]
    # The errors after which a new connection may succeed.
    transient = (paramiko.SSHException, paramiko.ssh_exception.NoValidConnectionsError, EOFError)

    def _connect(self) -> None:
        options = {"timeout": CONNECTION_SECONDS, **self.ssh_kwargs}
        self.client = paramiko.SSHClient()
        self.client.set_missing_host_key_policy(UnknownHost())
        standard = filter(os.path.exists, map(os.path.expanduser, KNOWN_HOSTS))
        for path in [options.pop("known_hosts")] if "known_hosts" in options else standard:
            try:
                self.client.load_system_host_keys(path)
            except OSError as error:
                raise UsageError(f"cannot read the host keys in {path}: {error.strerror}") from error
        try:
            self.client.connect(self.host, **options)
        except (paramiko.BadHostKeyException, paramiko.AuthenticationException) as error:
            raise UsageError(str(error)) from error
        self.ftp = self.client.open_sftp()

    @property
    def is_closed(self) -> bool:
        return bool(self.ftp.sock.closed)

    def ls(self, path: str, detail: bool = False) -> list[Any]:
        entries = []
        for found in self.ftp.listdir_attr(path):
            entry = self._decode_stat(found, path)
            if stat.S_ISLNK(found.st_mode):
                # A link whose target cannot be examined fails when it is read.
                with contextlib.suppress(FileNotFoundError, PermissionError):
                    entry = self.info(entry["name"])
            entries.append(entry)
        return entries if detail else [entry["name"] for entry in entries]

    def cat_file(self, path: str, start: int, end: int) -> bytes:
        with self.ftp.open(path, "rb") as file:
            # The requests of a range are sent together.
            return b"".join(file.readv([(start, end - start)]))

    def copy_permissions(self, old: str, new: str) -> None:
        """Keeps a replacement as private as the file, if that exists and the server has permissions."""
        with contextlib.suppress(OSError):
            if (mode := self.ftp.stat(old).st_mode) is not None:
                self.ftp.chmod(new, stat.S_IMODE(mode))

    def mv(self, old: str, new: str) -> None:
        try:
            self.ftp.posix_rename(old, new)
        except OSError:
            # That operation is an extension of OpenSSH.
            self.ftp.rename(old, new)
