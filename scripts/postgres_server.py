"""Temporary PostgreSQL servers on loopback, for tests, benchmarks and demos. `scripts/setup --postgres` installs them.

A server has version 15, or version 18 if WEIR_POSTGRES=18 is set.
"""
import atexit
import contextlib
import functools
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest
from collections.abc import Iterator
from typing import Any, ClassVar, Self

PROGRAMS = pathlib.Path("/usr/lib/postgresql/15/bin")
PREFIX_18 = (pathlib.Path(__file__).resolve().parent.parent / ".build/postgres-18").resolve()
POOLER = pathlib.Path("/usr/sbin/pgbouncer")
VERSION = int(os.environ.get("WEIR_POSTGRES", "15"))
START_SECONDS_LIMIT = 120
STATEMENT_SECONDS_LIMIT = 600
# No PG… variable of the caller may select another server or change a setting. This locale sorts text by bytes.
ENVIRONMENT = {"PATH": os.defpath, "TZ": "UTC", "LC_ALL": "C.UTF-8"}
# The superuser and the members of the role `trusted`, if a test creates it, need no password.
ACCESS = "local all all trust\nhost all postgres,+trusted 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
ACCESS += "host replication postgres 127.0.0.1/32 trust\n"


@functools.cache
def programs(version: int) -> pathlib.Path:
    """Returns a folder with the programs of a version that the server's account can run."""
    if version != 18:
        if version != 15 or not (PROGRAMS / "postgres").exists():
            raise RuntimeError(f"PostgreSQL {version} is not installed; scripts/setup --postgres installs versions 15 and 18")
        return PROGRAMS
    server = PREFIX_18 / "bin/postgres"
    if not server.exists():
        raise unittest.SkipTest("PostgreSQL 18 is not installed; run scripts/setup --postgres")
    if os.geteuid() != 0 or not subprocess.run(["test", "-x", server], user="postgres", group="postgres", extra_groups=[]).returncode:
        return server.parent
    copy = pathlib.Path(tempfile.mkdtemp(prefix="weir-", dir="/tmp"))
    atexit.register(shutil.rmtree, copy)
    shutil.copytree(PREFIX_18, copy, symlinks=True, dirs_exist_ok=True, ignore=shutil.ignore_patterns("include", "terminfo", "*.a"))
    subprocess.run(["chmod", "-R", "a+rX", copy], check=True)
    # The programs contain their prefix in C strings, which are rewritten as conda's installer does. The copy's path is shorter.
    strings = re.compile(re.escape(bytes(PREFIX_18)) + rb"([^\0]*)")
    for path in (copy / "bin/postgres", copy / "bin/initdb"):
        path.write_bytes(strings.sub(lambda found: (bytes(copy) + found[1]).ljust(len(found[0]), b"\0"), path.read_bytes()))
    return copy / "bin"


def reserve_port(resources: contextlib.ExitStack) -> int:
    """Binds a socket that never listens, which keeps other processes from receiving the port while a server is down."""
    reservation = resources.enter_context(socket.socket())
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    return int(reservation.getsockname()[1])


class Server:
    """A server that runs inside a `with` statement, as a standby if it has a primary. The keyword arguments are its settings."""

    def __init__(self, version: int = VERSION, primary: "Server | None" = None, /, **settings: str) -> None:
        self.version, self.primary = version, primary
        self.settings = {"listen_addresses": "127.0.0.1", "wal_level": "logical", "fsync": "off"} | settings
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.programs = programs(self.version)
        with contextlib.ExitStack() as resources:
            # The path of a socket must be short, and the server's account must be able to reach it.
            self.folder = pathlib.Path(resources.enter_context(tempfile.TemporaryDirectory(prefix="weir-postgres-", dir="/tmp")))
            self.log = self.folder / "log"
            log = resources.enter_context(self.log.open("a"))
            self.port = reserve_port(resources)
            self.options: dict[str, Any] = {"cwd": self.folder, "env": ENVIRONMENT, "stdout": log, "stderr": log}
            if os.geteuid() == 0:
                # The server refuses to run as root.
                shutil.chown(self.folder, "postgres")
                self.options |= {"user": "postgres", "group": "postgres", "extra_groups": []}
            self.create()
            (self.folder / "data/pg_hba.conf").write_text(ACCESS)
            resources.callback(self.kill)
            self.start()
            self.resources = resources.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.resources.close()

    def create(self) -> None:
        creation = ["initdb", "--auth", "trust", "--username", "postgres"]
        if self.primary:
            creation = ["pg_basebackup", "--write-recovery-conf", "--checkpoint", "fast", "--dbname", self.primary.url()]
        subprocess.run([self.programs / creation[0], *creation[1:], "--no-sync", "--pgdata", "data"], check=True, **self.options)

    def start(self) -> None:
        """Starts the server with the current `settings` unless it is running, and waits until it accepts connections."""
        settings = [f"--{name}={value}" for name, value in self.settings.items()]
        self.process = self.process or subprocess.Popen(
            [self.programs / "postgres", "-D", "data", "-k", self.folder, "-p", str(self.port), *settings], **self.options)
        self.wait_for(self.process, self.command("pg_isready", "-q"))

    def wait_for(self, process: subprocess.Popen[bytes], probe: list[str]) -> None:
        deadline = time.monotonic() + START_SECONDS_LIMIT
        while subprocess.run(probe, env=ENVIRONMENT).returncode:
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the server did not start: {self.log.read_text()}")
            time.sleep(0.05)

    @contextlib.contextmanager
    def pooler(self, mode: str = "transaction") -> Iterator[str]:
        """Runs PgBouncer in front of the server, and yields its URL."""
        with contextlib.ExitStack() as resources:
            port = reserve_port(resources)
            (self.folder / "users").write_text('"postgres" "sesame"\n')
            (self.folder / "pool.ini").write_text(
                f"[databases]\npostgres = host=127.0.0.1 port={self.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n"
                f"unix_socket_dir =\nauth_type = md5\nauth_file = users\npool_mode = {mode}\nserver_round_robin = 1\n")
            process = resources.enter_context(subprocess.Popen([POOLER, "pool.ini"], **self.options))
            resources.callback(process.kill)
            url = f"postgresql://postgres:sesame@127.0.0.1:{port}/postgres"
            self.wait_for(process, [str(self.programs / "pg_isready"), "-qd", url])
            yield url

    def kill(self, how: signal.Signals = signal.SIGQUIT) -> None:
        """Ends the server as a crash would. With SIGINT, it shuts down cleanly."""
        if self.process:
            self.process.send_signal(how)
            self.process.wait()
            self.process = None

    def url(self, database: str = "postgres", user: str = "postgres") -> str:
        return f"postgresql://{user}@127.0.0.1:{self.port}/{database}"

    def command(self, program: str, *arguments: str) -> list[str]:
        """Returns the command line of a client, such as pgbench, that connects as the superuser."""
        return [str(self.programs / program), "-h", str(self.folder), "-p", str(self.port), "-U", "postgres", *arguments]

    def sql(self, script: str, database: str = "postgres") -> list[str]:
        """Runs statements, and returns the rows of their results with `|` between the values."""
        done = subprocess.run(self.command("psql", "-qXAt", "-v", "ON_ERROR_STOP=1", "-d", database), input=script, env=ENVIRONMENT,
                              capture_output=True, text=True, timeout=STATEMENT_SECONDS_LIMIT)
        if done.returncode:
            raise RuntimeError(f"PostgreSQL cannot run the script: {done.stderr[-2000:]}")
        return done.stdout.splitlines()


class CopiedServer(Server):
    """A server that starts faster, because only the first of a process runs initdb. All have the same system identifier."""

    templates: ClassVar[dict[int, bytes]] = {}

    def create(self) -> None:
        assert not self.primary, "a standby is a copy of its primary"
        if template := self.templates.get(self.version):
            subprocess.run(["tar", "-xf", "-"], input=template, check=True, **self.options)
        else:
            super().create()
            self.templates[self.version] = subprocess.check_output(["tar", "-cf", "-", "data"], cwd=self.folder)
