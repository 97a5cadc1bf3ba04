"""A temporary PostgreSQL 15 server on loopback, for tests, benchmarks and demos. `scripts/setup --postgres` installs it."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from typing import Any, Self

PROGRAMS = pathlib.Path("/usr/lib/postgresql/15/bin")
START_SECONDS_LIMIT = 120
STATEMENT_SECONDS_LIMIT = 600
# No PG… variable of the caller may select another server or change a setting. This locale sorts text by bytes.
ENVIRONMENT = {"PATH": os.defpath, "TZ": "UTC", "LC_ALL": "C.UTF-8"}
# The superuser and the members of the role `trusted`, if a test creates it, need no password.
ACCESS = "local all all trust\nhost all postgres,+trusted 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"


class Server:
    """A server that runs inside a `with` statement. The keyword arguments are its settings."""

    def __init__(self, **settings: str) -> None:
        self.settings = {"listen_addresses": "127.0.0.1", "wal_level": "logical", "fsync": "off"} | settings
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        if not (PROGRAMS / "postgres").exists():
            raise RuntimeError("PostgreSQL 15 is not installed; run scripts/setup --postgres")
        with contextlib.ExitStack() as resources:
            # The path of a socket must be short, and the server's account must be able to reach it.
            self.folder = pathlib.Path(resources.enter_context(tempfile.TemporaryDirectory(prefix="weir-postgres-", dir="/tmp")))
            self.log = self.folder / "log"
            log = resources.enter_context(self.log.open("a"))
            # This socket never listens. It keeps other processes from receiving the port while the server is down.
            reservation = resources.enter_context(socket.socket())
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reservation.bind(("127.0.0.1", 0))
            self.port: int = reservation.getsockname()[1]
            self.options: dict[str, Any] = {"cwd": self.folder, "env": ENVIRONMENT, "stdout": log, "stderr": log}
            if os.geteuid() == 0:
                # The server refuses to run as root.
                shutil.chown(self.folder, "postgres")
                self.options |= {"user": "postgres", "group": "postgres", "extra_groups": []}
            subprocess.run([PROGRAMS / "initdb", "--no-sync", "--auth", "trust", "--username", "postgres", "data"], check=True,
                           **self.options)
            (self.folder / "data/pg_hba.conf").write_text(ACCESS)
            resources.callback(self.kill)
            self.start()
            self.resources = resources.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.resources.close()

    def start(self) -> None:
        """Starts the server with the current `settings` unless it is running, and waits until it accepts connections."""
        settings = [f"--{name}={value}" for name, value in self.settings.items()]
        self.process = self.process or subprocess.Popen(
            [PROGRAMS / "postgres", "-D", "data", "-k", self.folder, "-p", str(self.port), *settings], **self.options)
        deadline = time.monotonic() + START_SECONDS_LIMIT
        while subprocess.run(self.command("pg_isready", "-q"), env=ENVIRONMENT).returncode:
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"PostgreSQL did not start: {self.log.read_text()}")
            time.sleep(0.05)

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
        return [str(PROGRAMS / program), "-h", str(self.folder), "-p", str(self.port), "-U", "postgres", *arguments]

    def sql(self, script: str, database: str = "postgres") -> list[str]:
        """Runs statements, and returns the rows of their results with `|` between the values."""
        done = subprocess.run(self.command("psql", "-qXAt", "-v", "ON_ERROR_STOP=1", "-d", database), input=script, env=ENVIRONMENT,
                              capture_output=True, text=True, timeout=STATEMENT_SECONDS_LIMIT)
        if done.returncode:
            raise RuntimeError(f"PostgreSQL cannot run the script: {done.stderr[-2000:]}")
        return done.stdout.splitlines()
