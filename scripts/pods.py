"""The pods of packaging/kubernetes/weir.yaml as processes in Linux namespaces, which requires root.

Each pod runs the manifest's command line as process 1, with its user, variables and mounts, on a read-only root file system.
A shared hosts file replaces DNS, and the network has no route to other machines.
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
from typing import Any

import network

NAMESPACE = "test"
ADDRESS_COUNT = 12
HOSTS_BYTES = 4_096


class Deployment:
    """The network, DNS records and secret that the pods share."""

    def __init__(self, weir: str, directory: pathlib.Path, stateful_set: Any, secret: Any) -> None:
        self.weir, self.directory, self.stateful_set = weir, directory, stateful_set
        self.spec = stateful_set["spec"]["template"]["spec"]
        self.container = self.spec["containers"][0]
        self.domain = f"{stateful_set['spec']['serviceName']}.{NAMESPACE}.svc.cluster.local"
        self.files = {name: base64.b64decode(value) for name, value in secret["data"].items()}
        self.tls = ssl.create_default_context(cadata=self.files["tls.crt"].decode())
        self.pods: list[Pod] = []
        for name, text in {"hosts": "", "nsswitch.conf": "hosts: files\n", "host.conf": "multi on\n"}.items():
            (directory / name).write_text(text)
            (directory / name).chmod(0o644)
        self.network: Any = network.Network(ADDRESS_COUNT)

    def publish(self, pods: "list[Pod]") -> None:
        """Replaces all DNS records with the current addresses of the given pods."""
        text = "".join(f"{pod.address} {name}\n" for pod in pods for name in (pod.host, self.domain))
        # The file is mounted, so it cannot be renamed, and truncation would briefly remove all names.
        with (self.directory / "hosts").open("r+") as file:
            file.write(text.ljust(HOSTS_BYTES, "\n"))

    def close(self) -> None:
        for pod in self.pods:
            pod.stop(signal.SIGKILL)
        self.network.close()


class Pod:
    """The next replica of the StatefulSet, which keeps its name and volume across restarts."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.name = f"{deployment.stateful_set['metadata']['name']}-{len(deployment.pods)}"
        self.host = f"{self.name}.{deployment.domain}"
        self.directory = deployment.directory / self.name
        self.log = deployment.directory / f"{self.name}.log"
        self.machine, self.address, self.secret_version = 0, "", 0
        self.process: subprocess.Popen[bytes] | None = None
        self.group = deployment.spec["securityContext"]["fsGroup"]
        for mount in deployment.container["volumeMounts"]:
            self.make_volume(mount["name"])
        self.update_secret()
        deployment.pods.append(self)

    def make_volume(self, name: str) -> pathlib.Path:
        path = self.directory / name
        path.mkdir(parents=True)
        os.chown(path, 0, self.group)
        path.chmod(0o2775)
        return path

    def update_secret(self) -> None:
        """Writes the secret as the kubelet does, into a new directory to which symbolic links lead."""
        self.secret_version += 1
        version = self.make_volume(f"secrets/..{self.secret_version}")
        mode = next(volume["secret"]["defaultMode"] for volume in self.deployment.spec["volumes"] if "secret" in volume)
        for name, content in self.deployment.files.items():
            (version / name).write_bytes(content)
            (version / name).chmod(mode)
            if self.secret_version == 1:
                (version.parent / name).symlink_to(f"..data/{name}")
        (version.parent / "..new").symlink_to(version.name)
        (version.parent / "..new").rename(version.parent / "..data")

    def lose_disk(self) -> None:
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.directory / "data")
        (self.make_volume("data") / "lost+found").mkdir(0o700)

    def start(self, machine: int) -> None:
        deployment, container = self.deployment, self.deployment.container
        self.machine, self.address = machine, deployment.network.address(machine)
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        variables = {"PATH": f"/run/bin:{os.environ['PATH']}", "AWS_EC2_METADATA_DISABLED": "true"}

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)

        for entry in container["env"]:
            variables[entry["name"]] = expand(entry["value"]) if "value" in entry else fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
        # The volumes may hide the binary and each other's sources, so these are first mounted under /run.
        steps = [["mount", "-t", "tmpfs", "none", "/run"], ["mkdir", "-m755", "/run/bin", "/run/pod"], ["touch", "/run/bin/weir"]]
        steps += [["mount", "--bind", deployment.weir, "/run/bin/weir"], ["mount", "--bind", str(self.directory), "/run/pod"]]
        steps += [["mount", "--bind", str(deployment.directory / name), f"/etc/{name}"] for name in ("hosts", "nsswitch.conf", "host.conf")]
        steps += [["mount", "-t", "tmpfs", "none", "/var/lib"]]
        for mount in container["volumeMounts"]:
            steps += [["mkdir", "-p", mount["mountPath"]], ["mount", "--bind", f"/run/pod/{mount['name']}", mount["mountPath"]]]
        user = deployment.spec["securityContext"]
        steps += [["umount", "/run/pod"], ["mount", "-o", "remount,bind,ro", "/"], [
            "exec", "setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}", f"--groups={self.group}", "--no-new-privs",
            "--pdeathsig=KILL", *map(expand, container["command"] + container["args"]),
        ]]
        command = ["ip", "netns", "exec", deployment.network.space(machine), "unshare", "--pid", "--kill-child", "--mount-proc"]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [*command, "sh", "-ec", "\n".join(map(shlex.join, steps))], stdout=log, stderr=log, env=variables, cwd="/", umask=0o022)

    def stop(self, number: int = signal.SIGTERM) -> int | None:
        """Sends a signal to the node, and returns its exit status."""
        process, self.process = self.process, None
        if not process:
            return None
        if process.poll() is None:
            children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            os.kill(int(children[0]) if children else process.pid, number)
        try:
            return process.wait(self.deployment.spec["terminationGracePeriodSeconds"])
        finally:
            process.kill()

    def request(self, method: str, path: str, body: str | None = None, has_token: bool = True) -> tuple[int, str]:
        """Returns the status and body of a response, or status 0 if there is none."""
        if self.process and self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has exited")
        port = next(port["containerPort"] for port in self.deployment.container["ports"] if port["name"] == "https")
        headers = {"Authorization": f"Bearer {self.deployment.files['tokens'].split()[0].decode()}"} if has_token else {}
        try:
            with contextlib.closing(http.client.HTTPConnection(self.address, port)) as connection:
                connection.sock = self.deployment.tls.wrap_socket(
                    socket.create_connection((self.address, port), 30), server_hostname=self.host)
                connection.request(method, path, body, headers)
                response = connection.getresponse()
                return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)

    def probe(self, kind: str) -> tuple[int, str]:
        return self.request("GET", self.deployment.container[f"{kind}Probe"]["httpGet"]["path"], has_token=False)

    def status(self) -> Any:
        return json.loads(self.request("GET", "/v1/nodes")[1])
