"""Machines with a network between them, as network namespaces, whose connections can be cut; needs root."""
import os
import subprocess
import sys

import reporting

# Nobody has it: frames to it are lost without a word.
NOBODY = "02:00:00:00:00:ff"


def is_permitted():
    """Whether machines can be made here: needs root, Debian's iproute2, and no container that forbids it.

    If not, the caller omits its checks of the network, so this function records a skip.
    """
    name = f"weir{os.getpid()}-try"
    try:
        made = subprocess.run(["ip", "netns", "add", name], capture_output=True).returncode == 0
    except OSError:
        made = False
    if not made:
        reporting.record([reporting.Outcome(f"the network of {os.path.basename(sys.argv[0])}", "skipped", reporting.NO_NAMESPACES)])
    return made and subprocess.run(["ip", "netns", "del", name], capture_output=True).returncode == 0


def ip(*arguments):
    subprocess.run(["ip", *map(str, arguments)], check=True, capture_output=True, text=True)


class Network:
    """So many machines, numbered from 1, and this one, which reaches them all."""

    def __init__(self, count):
        # Of the range for tests between networks (RFC 2544), another for each process.
        # Checks run in parallel, and their process IDs may select the same prefix.
        used = subprocess.run(["ip", "-oneline", "address"], capture_output=True, text=True).stdout
        prefixes = [f"198.18.{(os.getpid() + offset) % 250 + 1}" for offset in range(250)]
        self.prefix = next((prefix for prefix in prefixes if f" {prefix}." not in used), prefixes[0])
        self.name = f"weir{os.getpid()}"
        self.machines = range(1, count + 1)
        self.hardware = {}
        self.cuts = set()
        try:
            ip("link", "add", self.name, "type", "bridge")
            ip("addr", "add", f"{self.prefix}.254/24", "dev", self.name)
            ip("link", "set", self.name, "up")
            for machine in self.machines:
                self._add(machine)
        except subprocess.CalledProcessError as error:
            self.close()
            raise RuntimeError(f"can't make a network: {error.stderr}") from error

    def _add(self, machine):
        space, outer = self.space(machine), f"{self.name}n{machine}"
        ip("netns", "add", space)
        ip("link", "add", outer, "type", "veth", "peer", "name", "eth0", "netns", space)
        ip("link", "set", outer, "master", self.name, "up")
        ip("-n", space, "addr", "add", f"{self.address(machine)}/24", "dev", "eth0")
        ip("-n", space, "link", "set", "eth0", "up")
        ip("-n", space, "link", "set", "lo", "up")
        path = ["ip", "netns", "exec", space, "cat", "/sys/class/net/eth0/address"]
        self.hardware[machine] = subprocess.run(path, check=True, capture_output=True, text=True).stdout.strip()

    def space(self, machine):
        return f"{self.name}-{machine}"

    def address(self, machine):
        return f"{self.prefix}.{machine}"

    def cut(self, source, target):
        """Loses what one machine sends to another; the other direction is a cut of its own."""
        self.cuts.add((source, target))
        self._tell(source, target, NOBODY)

    def drop(self, source, target, port=None):
        """Makes a machine's firewall discard the packets of another one, or of one of its ports; needs nftables."""
        rule = f"ip saddr {self.address(source)} {f'tcp sport {port}' if port else ''} drop"
        rules = "add table inet weir\nadd chain inet weir arrivals { type filter hook input priority 0; }\n"
        rules += f"add rule inet weir arrivals {rule}\n"
        subprocess.run(["ip", "netns", "exec", self.space(target), "nft", "-f", "-"], input=rules, text=True, check=True)

    def heal(self):
        for source, target in self.cuts:
            self._tell(source, target, self.hardware[target])
        self.cuts = set()

    def _tell(self, source, target, hardware):
        where = ["to", self.address(target), "lladdr", hardware, "dev", "eth0", "nud", "permanent"]
        ip("-n", self.space(source), "neigh", "replace", *where)

    def close(self):
        """Everything must have ended that runs on its machines."""
        for machine in self.machines:
            # A closing socket can keep its namespace, and therefore the name of its link, for minutes.
            subprocess.run(["ip", "link", "del", f"{self.name}n{machine}"], capture_output=True)
            subprocess.run(["ip", "netns", "del", self.space(machine)], capture_output=True)
        subprocess.run(["ip", "link", "del", self.name], capture_output=True)
