"""Nodes that cannot see each other's directories, and the files that the workers of streams leave in them."""
import functools
import pathlib
import subprocess
from collections.abc import Sequence
from typing import Any

import nodes


@functools.cache
def may_mount() -> bool:
    return subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode == 0


def start_apart(weir: str, directory: pathlib.Path, count: int, options: Sequence[str] = (), private: str = "") -> list[Any]:
    """Starts a cluster whose nodes see only their own data directories, if this user may mount file systems.

    Each node sees its own folder `node-N.private` at the path `private`, if one is given.
    """
    homes = [directory / f"node-{number}" for number in range(1, count + 1)]
    cluster: list[Any] = []
    for home in homes:
        home.mkdir(parents=True)
    for home in homes:
        node = nodes.Node(weir, home, join=cluster[0] if cluster else None, options=options)
        mounts = [f"mount -t tmpfs hidden '{other}'" for other in homes if other != home]
        if private:
            home.with_suffix(".private").mkdir()
            mounts.append(f"mount --bind '{home}.private' '{private}'")
        if may_mount():
            node.place = ["unshare", "--mount", "sh", "-c", " && ".join([*mounts, 'exec "$@"']), "sh"]
        cluster.append(node.start())
    voters = int(options[options.index("--voters") + 1]) if "--voters" in options else min(count, 3)
    nodes.wait_until(lambda: sum(node["votes"] for node in cluster[0].status()["nodes"]) >= voters, "the nodes vote")
    return cluster


def files(node: Any, job: str = "job-*") -> list[pathlib.Path]:
    return list(node.directory.glob(f"streams/{job}/*/shares/*"))


def leftovers(cluster: Sequence[Any], job: dict[str, Any]) -> list[pathlib.Path]:
    """Returns the files of a job's workers that are too old to belong to the newest checkpoints, and that none of them reuses."""
    found = []
    for checkpoint in job.get("checkpoints", []):
        for node in cluster:
            paths = [path for path in files(node, job["id"]) if path.parent.parent.name == checkpoint["stream"]]
            # Nodes also keep the checkpoint before the newest, and remove the one before that after the commit.
            old = [path for path in paths if int(path.name.split("-")[0]) < checkpoint["number"] - 2]
            try:
                named = "".join(path.read_text() for path in paths if path.suffix == ".list" and path not in old)
            except FileNotFoundError:
                return paths
            found += [path for path in old if path.name not in named]
    return found
