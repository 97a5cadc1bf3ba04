"""fsspec's file system for FTP, whose own listing hides errors and gives a link the length of its target's name."""

import contextlib
import ftplib
import posixpath
import re
import ssl
from typing import Any

from fsspec.implementations.ftp import FTPFileSystem

from weir._wire import UsageError

# The replies to a command that the server does not implement.
UNKNOWN_COMMAND = ("500", "502", "504")
UNIX_LINE = re.compile(r"(?P<mode>[-a-z])\S{9,}\s+\d+\s+(?:\S+\s+){1,2}(?P<size>\d+)\s+\S+\s+\d+\s+[\d:]+ +(?P<name>.+)")
WINDOWS_LINE = re.compile(r"[\d-]{8,10}\s+[\d:]{5}(?:[AP]M)?\s+(?:<DIR>|(?P<size>\d+))\s+(?P<name>.+)")


class ImplicitTLS(ftplib.FTP_TLS):
    """A connection that is encrypted before the server's greeting."""

    def getresp(self) -> str:
        if self.sock and not isinstance(self.sock, ssl.SSLSocket):
            self.sock = self.context.wrap_socket(self.sock, server_hostname=self.host)
            self.file = self.sock.makefile("r", encoding=self.encoding)
        return super().getresp()


def parsed_line(line: str) -> tuple[str, dict[str, str]]:
    """Returns the name in a line of the command LIST, with the facts that MLSD would report."""
    if found := UNIX_LINE.fullmatch(line):
        kind = {"d": "dir", "l": "link"}.get(found["mode"], "file")
        return found["name"].partition(" -> ")[0] if kind == "link" else found["name"], {"type": kind, "size": found["size"]}
    if found := WINDOWS_LINE.fullmatch(line):
        return found["name"], {"type": "file", "size": found["size"]} if found["size"] else {"type": "dir"}
    raise UsageError(f"the server's listing has a line of an unknown form: {line[:100]}")


class FTP(FTPFileSystem):  # type: ignore[misc]
    # The errors after which a new connection may succeed.
    transient = (ftplib.error_temp, ftplib.error_reply, EOFError)
    has_facts = True

    def _connect(self) -> None:
        self.ftp = ftplib.FTP(timeout=self.timeout, encoding=self.encoding)
        if self.tls:
            # ftplib's own context accepts any certificate.
            kind = ImplicitTLS if isinstance(self.tls, str) else ftplib.FTP_TLS
            self.ftp = kind(timeout=self.timeout, encoding=self.encoding, context=ssl.create_default_context())
        self.ftp.connect(self.host, self.port)
        self.ftp.login(*self.cred)
        if isinstance(self.ftp, ftplib.FTP_TLS):
            self.ftp.prot_p()

    def facts(self, path: str) -> list[tuple[str, dict[str, str]]]:
        if self.has_facts:
            try:
                return list(self.ftp.mlsd(path))
            except ftplib.error_perm as error:
                if not str(error).startswith(UNKNOWN_COMMAND):
                    raise
                self.has_facts = False
        # LIST would treat a path as a pattern, and report nothing for a missing folder.
        self.ftp.cwd(path)
        lines: list[str] = []
        # vsftpd reports a folder that it cannot read with the code of a success, so only the text differs.
        if "failed to open" in (reply := self.ftp.retrlines("LIST", lines.append)):
            raise ftplib.error_perm(reply)
        return [parsed_line(line) for line in lines if line and not line.startswith("total ")]

    def described(self, path: str, facts: dict[str, str]) -> dict[str, Any]:
        kind = facts["type"].lower()
        if kind not in ("file", "dir") or kind == "file" and "size" not in facts:
            try:
                self.ftp.cwd(path)
                kind = "dir"
            except ftplib.error_perm:
                # A link whose target cannot be examined fails when it is read.
                facts = {"size": "1"}
                with contextlib.suppress(ftplib.error_perm):
                    self.ftp.voidcmd("TYPE I")
                    facts["size"] = str(self.ftp.size(path))
                    facts["modify"] = self.ftp.voidcmd(f"MDTM {path}")[4:].strip()
        return {**facts, "name": path, "type": "directory" if kind == "dir" else "file", "size": int(facts.get("size", 0))}

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            found = self.facts(path)
        except ftplib.error_perm as error:
            # The server has one code for a missing folder and for one that it refuses to list.
            if self.info(path)["type"] != "directory":
                raise NotADirectoryError(path) from error
            raise PermissionError(str(error)) from error
        entries = [self.described(posixpath.join(path, posixpath.basename(name)), facts) for name, facts in found
                   if name not in (".", "..") and facts["type"].lower() not in ("cdir", "pdir")]
        return entries if detail else [entry["name"] for entry in entries]

    def keep_connected(self) -> None:
        """Replaces a connection that the server has closed, which an upload survives because each chunk has its offset."""
        try:
            self.ftp.voidcmd("TYPE I")
        except (ConnectionError, ssl.SSLError, *self.transient):
            self._connect()

    def cat_file(self, path: str, start: int, end: int) -> bytes:
        self.ftp.voidcmd("TYPE I")
        with self.ftp.transfercmd(f"RETR {path}", rest=start or None) as connection, connection.makefile("rb") as file:
            data = file.read(end - start)
            if isinstance(connection, ssl.SSLSocket) and not file.read(1):
                connection.unwrap()
        try:
            self.ftp.voidresp()
        except ftplib.error_temp:
            # The server reports a failure if the transfer is closed before the end of the file.
            if len(data) < end - start:
                raise
        return data
