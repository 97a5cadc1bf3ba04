"""Nodes of a cluster as processes on this machine, for scripts."""
import contextlib
import http.client
import json
import os
import pathlib
import select
import shutil
import signal
import socket
import subprocess
import time

from limits import WAIT_SECONDS

SQL = ("--sql", "127.0.0.1:0")
VICTIMS = ["the worker", "its node", "the manager", "all nodes"]


class Node:
    """One `weir node`, which keeps its data directory and its ports when it is killed and started again."""

    # The clients of the chaos scripts must give up on a paused node. The end-to-end tests raise this default.
    request_seconds = 10

    def __init__(self, weir, directory, join=None, options=(), machine=None, slow_disk=None):
        """`machine`: a network and a number, where it doesn't run on this one; `slow_disk`: what `build_slow_disk` gave."""
        self.weir, self.directory, self.join, self.options = weir, pathlib.Path(directory), join, list(options)
        self.listen, self.http, self.place = "127.0.0.1:0", "127.0.0.1:0", []
        if machine:
            network, number = machine
            self.listen, self.http = f"{network.address(number)}:7401", f"{network.address(number)}:8401"
            self.place = ["ip", "netns", "exec", network.space(number)]
            self.options.append("--insecure")
        self.slow_disk = slow_disk
        self.number = 0
        self.sql = None
        self.process = None
        self.reservations = []

    def begin(self, variables=None):
        """Starts the process, with more variables this time; `wait_until_ready` then waits for it."""
        self.directory.parent.mkdir(parents=True, exist_ok=True)
        command = [*self.place, self.weir, "node", "--data", self.directory, "--listen", self.listen, "--http", self.http]
        if self.join:
            command += ["--join", self.join.listen]
        environment = os.environ | (variables or {})
        if self.slow_disk:
            environment |= {"LD_PRELOAD": str(self.slow_disk), "WEIR_SLOW_DISK": f"{self.directory}.slow"}
        with open(f"{self.directory}.log", "ab") as log:
            self.process = subprocess.Popen([*command, *self.options], stdout=subprocess.PIPE, stderr=log, env=environment)

    def wait_until_ready(self):
        ready, _, _ = select.select([self.process.stdout], [], [], WAIT_SECONDS)
        words = self.process.stdout.readline().decode().split() if ready else []
        if not words or words[0] != "ready":
            log = pathlib.Path(f"{self.directory}.log").read_text(errors="replace")[-2_000:]
            raise RuntimeError(f"{self.directory}: it doesn't become ready; {self.directory}.log ends with:\n{log}")
        self.http, self.number, self.listen = words[1].removeprefix("http://"), int(words[3]), words[5]
        if "--sql" in self.options:
            self.sql = self.options[self.options.index("--sql") + 1] = words[7]

    @property
    def sql_port(self):
        return int(self.sql.rpartition(":")[2])

    def sql_process(self):
        """Returns the ID of the node's SQL process, or None if it is not running."""
        return next((pid for pid in children_of([self]) if is_sql_process(pid)), None)

    def start(self):
        self.begin()
        self.wait_until_ready()
        return self

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        """As `kill -9`: nothing can be finished."""
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()
        self.reserve_ports()

    def reserve_ports(self):
        """Keeps other connections from receiving the node's ports while it is down. The sockets never listen."""
        for address in filter(None, [] if self.reservations or self.place else [self.listen, self.http, self.sql]):
            reservation = socket.socket()
            self.reservations.append(reservation)
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            with contextlib.suppress(OSError):
                reservation.bind(("127.0.0.1", int(address.rpartition(":")[2])))

    def stop(self):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGCONT)
            self.process.terminate()
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
            self.reserve_ports()

    def slow_down(self, milliseconds):
        """Lets each write to its disk take so much longer, until it is 0."""
        path = pathlib.Path(f"{self.directory}.slow")
        if milliseconds:
            # Its process may look at any time.
            path.with_suffix(".new").write_text(str(milliseconds))
            path.with_suffix(".new").rename(path)
        else:
            path.unlink()

    def request(self, method, path, body=None, headers=None, timeout=None):
        """A status and a body; OSError or HTTPException where there is no answer."""
        connection = http.client.HTTPConnection(self.http, timeout=timeout or self.request_seconds)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def status(self):
        return json.loads(self.request("GET", "/v1/nodes")[1])


def build_slow_disk(directory):
    """The library that lets disks be slow; None where nothing compiles C."""
    return build_library("slow-disk", directory)


def build_library(name, directory):
    """One for LD_PRELOAD, from the C file of this name among the scripts; None where nothing compiles C."""
    compiler = shutil.which("cc") or shutil.which("clang")
    if not compiler:
        return None
    library = pathlib.Path(directory).resolve() / f"{name}.so"
    source = pathlib.Path(__file__).with_name(f"{name}.c")
    subprocess.run([compiler, "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True)
    return library


def start_cluster(weir, directory, count, options=(), secured=False, network=None, slow_disk=None):
    """Nodes that know each other, with as many voters as there can be; each with a certificate if `secured`, and on a machine of
    its own if there is a network."""
    home = os.path.join(directory, "node-1")

    def cluster(command):
        return subprocess.run([weir, "cluster", command, "--data", home], check=True, capture_output=True, text=True).stdout

    if secured:
        cluster("init")
    machine = lambda number: (network, number) if network else None
    first = Node(weir, home, options=options, machine=machine(1), slow_disk=slow_disk).start()
    nodes = [first]
    for number in range(2, count + 1):
        own = [*options, "--token", cluster("token").strip()] if secured else options
        place = os.path.join(directory, f"node-{number}")
        nodes.append(Node(weir, place, join=first, options=own, machine=machine(number), slow_disk=slow_disk).start())
    voters = min(3, count) if "--voters" not in options else int(options[list(options).index("--voters") + 1])
    wait_until(lambda: sum(node["votes"] for node in first.status()["nodes"]) >= voters, "enough nodes vote")
    return nodes


def leader(nodes):
    """The node that leads the cluster, as the first that answers knows it; None where nobody does."""
    for node in nodes:
        if node.process.poll() is not None:
            continue
        try:
            leading = [other["id"] for other in node.status()["nodes"] if other["leads"]]
        except (OSError, http.client.HTTPException):
            continue
        if leading:
            return next(other for other in nodes if other.number == leading[0])
    return None


def wait_until(is_true, what, limit=WAIT_SECONDS):
    end = time.monotonic() + limit
    while time.monotonic() < end:
        if is_true():
            return
        time.sleep(0.02)
    raise RuntimeError(f"not within {limit} s: {what}")


def is_sql_process(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[1:2] == [b"sql-process"]
    except OSError:
        return False


def workers_of(nodes):
    """The worker processes of some nodes, by process id."""
    return [pid for pid in children_of(nodes) if not is_sql_process(pid)]


def children_of(nodes):
    pids = []
    for node in nodes:
        for task in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/children"):
            # A thread may end at any time.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                pids += [int(pid) for pid in task.read_text().split()]
    return pids


def printed(nodes, job):
    """The lines that a program has printed so far, each behind the number of its node, as the first node that answers has them."""
    for node in nodes:
        try:
            status, body = node.request("GET", f"/v1/jobs/{job}/logs")
        except OSError:
            continue
        if status == 200:
            return [(log["node"], line) for log in json.loads(body)["logs"] for line in log["text"].splitlines()]
    return []


def jobs_leader(node):
    """The number of the node that leads the jobs, as `node` knows it; None where it knows none."""
    return next((group.get("leader") for group in node.status()["groups"] if group["name"] == ".jobs"), None)


def leader_of_jobs(nodes):
    """The node that takes on new jobs."""
    for node in nodes:
        if number := jobs_leader(node):
            return next(other for other in nodes if other.number == number)
    return nodes[0]


def manager_of(nodes, identifier):
    """The node that drives a job; of one that has ended, whoever would take on another."""
    found = []

    def is_known():
        job = json.loads(nodes[0].request("GET", f"/v1/jobs/{identifier}")[1])
        found[:] = [node for node in nodes if node.number == job.get("manager")]
        return found or job["state"] not in ("submitted", "running")

    wait_until(is_known, f"somebody manages {identifier}")
    return found[0] if found else leader_of_jobs(nodes)


def change_leader(nodes):
    """Lets the leader of the jobs stand still until another leads: not long enough for it to be taken for lost."""
    leader = leader_of_jobs(nodes)
    other = next(node for node in nodes if node is not leader)
    leader.signal(signal.SIGSTOP)
    try:
        wait_until(lambda: jobs_leader(other) not in (None, leader.number), "another node leads the jobs")
    finally:
        leader.signal(signal.SIGCONT)


def job_of(nodes, identifier):
    """Returns a job as the first node that responds describes it, or None."""
    for node in nodes:
        try:
            status, answer = node.request("GET", f"/v1/jobs/{identifier}")
        except OSError:
            continue
        if status == 200:
            return json.loads(answer)
    return None


def kill(nodes, identifier, victim, chance):
    """Kills one of the VICTIMS of a job, restarts the nodes among them, and returns whether there was one."""
    found = [(node, worker) for node in nodes for worker in workers_of([node])]
    host, worker = chance.choice(found) if found else (nodes[0], None)
    if victim == "the worker":
        if worker:
            os.kill(worker, signal.SIGKILL)
        return bool(worker)
    killed = [manager_of(nodes, identifier)] if victim == "the manager" else [host] if victim == "its node" else nodes
    for node in killed:
        node.kill()
    time.sleep(chance.uniform(0, 2))
    for node in killed:
        node.begin()
    for node in killed:
        node.wait_until_ready()
    return True
