"""The interpreter and the servers of the tests of Python code. `scripts/setup --python` installs them."""
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import tempfile

import harness
import postgres_server
from limits import WAIT_SECONDS
from serving import eventually

PYTHON = str(harness.ROOT / ".build/python/bin/python")
# Without this variable, gcsfs asks Google's servers for the layout of a bucket.
VARIABLES = {"WEIR_PYTHON": PYTHON, "GCSFS_EXPERIMENTAL_ZB_HNS_SUPPORT": "false"}


def python(code, *arguments, path=None):
    done = subprocess.run([PYTHON, "-B", "-c", code, *map(str, arguments)], cwd=path, capture_output=True, text=True, timeout=WAIT_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout


def descendants(pid):
    found = []
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            found += map(int, task.read_text().split())
    return found + [descendant for child in found for descendant in descendants(child)]


def is_running(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    return False


def python_processes(pid):
    def is_python(child):
        with contextlib.suppress(OSError):
            return pathlib.Path(f"/proc/{child}/cmdline").read_bytes().startswith(PYTHON.encode())

    return list(filter(is_python, descendants(pid)))


class WithPython(harness.WithDirectory):
    def weir(self, *arguments, code=0, **variables):
        done = subprocess.run([harness.WEIR, *map(str, arguments)], cwd=self.directory, env=os.environ | VARIABLES | variables,
                              capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def rows(self, text, *options):
        return self.weir("sql", text, "--format", "csv", *options).stdout.splitlines()[1:]

    def error(self, text, *options, code=1):
        return self.weir("sql", text, *options, code=code).stderr


class Server(contextlib.ExitStack):
    """A server on loopback, whose process group ends with the context."""

    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.port = postgres_server.reserve_port(self)

    def launch(self, command, port=None, **variables):
        log = self.enter_context((self.folder / "log").open("a"))
        process = subprocess.Popen(list(map(str, command)), env=os.environ | variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                   cwd=self.folder, start_new_session=True)
        self.callback(self.kill, process)

        def is_listening():
            assert process.poll() is None, (self.folder / "log").read_text()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port or self.port)) == 0

        eventually(is_listening, f"{command[0]} listens")
        return process

    @staticmethod
    def kill(process):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class MariaDB(Server):
    def __enter__(self):
        self.options = [
            "--no-defaults",
            f"--datadir={self.folder}/data",
            "--innodb-log-file-size=8M",
            *["--user=root"] * (os.geteuid() == 0),
        ]
        subprocess.run(["mariadb-install-db", *self.options, "--skip-test-db", "--auth-root-authentication-method=normal"], check=True,
                       capture_output=True)
        self.start()
        self.query("CREATE DATABASE shop CHARACTER SET utf8mb4", database="mysql")
        self.properties = {"driver": "pymysql", "host": "127.0.0.1", "port": str(self.port), "user": "root", "database": "shop"}
        return self

    def start(self, *more):
        self.process = self.launch(["/usr/sbin/mariadbd", *self.options, "--bind-address=127.0.0.1", f"--port={self.port}",
                                    f"--socket={self.folder}/socket", *more])

    def query(self, text, database="shop"):
        command = ["mariadb", "--no-defaults", f"--socket={self.folder}/socket", "--user=root", "--default-character-set=utf8mb4",
                   "--batch", "--raw", "--skip-column-names", database, "--execute", text]
        return [tuple(line.split("\t")) for line in subprocess.check_output(command, text=True, timeout=WAIT_SECONDS).splitlines()]


class RabbitMQ(Server):
    def __enter__(self):
        mapper, distribution = postgres_server.reserve_port(self), postgres_server.reserve_port(self)
        self.launch(["epmd", "-address", "127.0.0.1", "-port", mapper], port=mapper)
        (self.folder / "plugins").write_text("[].\n")
        self.launch(["/usr/lib/rabbitmq/bin/rabbitmq-server"], HOME=str(self.folder), ERL_EPMD_PORT=str(mapper),
                    ERL_EPMD_ADDRESS="127.0.0.1", RABBITMQ_NODENAME="weir@localhost", RABBITMQ_NODE_IP_ADDRESS="127.0.0.1",
                    RABBITMQ_NODE_PORT=str(self.port), RABBITMQ_DIST_PORT=str(distribution), RABBITMQ_LOG_BASE=str(self.folder),
                    RABBITMQ_MNESIA_BASE=str(self.folder / "data"), RABBITMQ_ENABLED_PLUGINS_FILE=str(self.folder / "plugins"),
                    RABBITMQ_CONFIG_FILE=str(self.folder / "none"), RABBITMQ_CONF_ENV_FILE=str(self.folder / "none"),
                    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="-kernel inet_dist_use_interface {127,0,0,1}")
        self.url = f"amqp://127.0.0.1:{self.port}"
        return self
