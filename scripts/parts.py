#!/usr/bin/env python3
"""Prints the part of the long checks that `make verify` runs, and explains the choice on standard error.

usage: scripts/parts.py [--base COMMIT] [--part NAME]

The part that covers the most changed files is selected. The commit decides between equal parts, and between all parts
if none covers a changed file. --part overrides the choice.
"""
import argparse
import fnmatch
import subprocess
import sys

MAIN_BRANCHES = ("origin/main", "main")
JOBS, SQL = "Sources/Services/Jobs", "Sources/Services/SQL"
VIEWS = [f"{SQL}/ViewService/*", "Sources/Query/ViewSnapshots/*", f"{SQL}/*/View*"]

# The files that each part covers. In a pattern, `*` also matches a slash.
PARTS = {
    "simulation": ["Sources/Consensus/Raft*", "Sources/Simulation/*", "Sources/Services/Data/DataCore/*", "Tests/Simulate/*"],
    "cluster": ["Sources/Cluster/*", "Sources/Consensus/*", "Sources/Services/RaftKV/*", "scripts/chaos-cluster", "scripts/eval-cluster"],
    "actors": ["Sources/Services/Actors/*", "Sources/Engine/Actors/*", "jobs/shop/*", "scripts/*-actors", "scripts/demo-shop"],
    "data": ["Sources/Services/Data/*", "Sources/Engine/Data/*", "scripts/actors-cluster", "scripts/chaos-data"],
    "streams": ["Sources/Engine/Streams/*", "connectors/kafka/Sources/*", f"{JOBS}/*/Stream*", "scripts/chaos-stream",
                "scripts/chaos-cluster-stream"],
    "savepoints": [f"{JOBS}/Storage/*", "Sources/*Savepoint*", "scripts/savepoint-cluster"],
    "jobs": [f"{JOBS}/Job*", f"{JOBS}/WorkerService/Batch/*", "Sources/Engine/Batch/*", "examples/*", "scripts/chaos-jobs",
             "scripts/rebalance-cluster", "scripts/trace-cluster"],
    "dashboard": ["Sources/Program/WebAssets/*", "Sources/Program/ControlAPI/*", "Sources/Services/Serving/*", "scripts/files-cluster",
                  "scripts/test-dashboard", "scripts/test-service-pages"],
    "soak": ["Sources/Runtime/NodeRuntime/*", "Sources/Base/Platform/*", "scripts/soak"],
    "store": ["Sources/Runtime/ProgramRuntime/*", "Sources/Services/Data/DataService/*", "scripts/chaos-store"],
    "sql": ["Sources/Query/SQL*", "Sources/Query/Query*", "Sources/Query/Columns/*", "Sources/Query/Expressions/*",
            "scripts/sql_generator.py", "scripts/sql_combinations.py", "scripts/check-sql"],
    "sql-server": [f"{SQL}/SQLServer/*", f"{SQL}/PostgresProtocol/*", f"{SQL}/CatalogCore/*", "Sources/Runtime/SQLProcess/*",
                   "Tests/EndToEnd/test_sql_connections.py", "Tests/EndToEnd/test_sql_catalog.py"],
    "sql-streams": ["Sources/Query/Stream*", f"{SQL}/StreamingSQL/*", "Sources/Formats/StreamFormats/*", "Sources/Services/Eventual/*",
                    "Benchmarks/nexmark/*", "scripts/chaos-sql-stream", "scripts/chaos-eventual"],
    "connectors": ["Sources/IO/ConnectorKit/*", "Sources/Formats/Table*", "Sources/Program/ConnectorCatalog/*",
                   "connectors/files/Sources/*", "connectors/http/Sources/*", "Tests/EndToEnd/*contract.py"],
    "postgres": ["connectors/postgres/*", "scripts/chaos-postgres"],
    "s3-input": ["Sources/IO/ObjectStorage/*", "Sources/Services/Outbound/RemoteStorage/*", "connectors/files/Sources/BucketInput/*",
                 "Tests/EndToEnd/test_s3_input.py"],
    "s3-output": ["Sources/IO/ObjectStorage/*", "Sources/Services/Outbound/RemoteStorage/*", "connectors/files/Sources/BucketOutput/*",
                  "Tests/EndToEnd/test_s3_output.py"],
    "iceberg": ["connectors/iceberg/*", "Sources/Formats/Parquet/*", "Tests/EndToEnd/*iceberg*", "scripts/chaos-iceberg"],
    "backups": ["Sources/Services/Backups/*", "Tests/EndToEnd/test_backups.py"],
    "kubernetes": ["packaging/kubernetes/*", "Sources/*Formation*", "Tests/EndToEnd/test_formation.py", "scripts/test-kubernetes"],
    "views": [*VIEWS, "scripts/chaos-views"],
    "view-failures": [*VIEWS, "Tests/EndToEnd/test_views.py", "Tests/EndToEnd/test_node_memory.py"],
    "view-sources": [*VIEWS, "Tests/EndToEnd/test_view_jobs.py"],
}


def git(*arguments: str) -> str:
    """Returns the output of git, which is empty outside a repository and for an unknown commit."""
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    return "" if done.returncode else done.stdout.rstrip("\n")


def changed_paths(base: str) -> list[str]:
    """Returns the files that differ from the fork point with `base` or the main branch, or else those of the last commit."""
    untracked = git("ls-files", "-z", "--others", "--exclude-standard", "--", "Sources", "connectors", "Tests", "scripts")
    fork = next(filter(None, (git("merge-base", "HEAD", name) for name in (base, *MAIN_BRANCHES) if name)), "HEAD")
    names = git("diff", "-z", "--name-only", fork, "--") + untracked or git("diff", "-z", "--name-only", "HEAD^", "HEAD", "--")
    return [name for name in names.split("\0") if name]


def select(paths: list[str], commit_number: int) -> tuple[str, int]:
    """Returns a part, and the number of the paths that it covers."""
    counts = {part: sum(any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns) for path in paths)
              for part, patterns in PARTS.items()}
    best = [part for part, count in counts.items() if count == max(counts.values())]
    part = best[commit_number % len(best)]
    return part, counts[part]


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--base", default="")
    parser.add_argument("--part", choices=PARTS)
    options = parser.parse_args()
    if options.part:
        print(options.part)
        return
    if options.base and not git("merge-base", "HEAD", options.base):
        print(f"parts: the base {options.base} is not in this clone's history, so the main branch is used", file=sys.stderr)
    paths = changed_paths(options.base)
    part, count = select(paths, int(git("rev-parse", "HEAD")[:7] or "0", 16))
    reason = f"it covers {count} of {len(paths)} changed files" if count else "no part covers a changed file, so the commit selects it"
    print(f"parts: the long part is {part}; {reason}", file=sys.stderr)
    print(part)


if __name__ == "__main__":
    main()
