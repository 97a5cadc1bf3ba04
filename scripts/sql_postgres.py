"""Runs SQL in a temporary PostgreSQL 15 server, which `scripts/setup --sql` installs."""
import subprocess
from collections.abc import Sequence

import sql_runs
from postgres_server import ENVIRONMENT, Server


def server() -> Server:
    """Returns a server that listens only on a socket in its private folder."""
    return Server(listen_addresses="")


def run(database: Server, setup: str, queries: Sequence[str]) -> list[list[sql_runs.Row] | None]:
    """Returns the header and the rows of each query, or None if it fails. The setup is rolled back afterwards."""
    script = f"\\set ON_ERROR_STOP on\nBEGIN;\n{setup}\nANALYZE t1, t2, t3, t4;\n\\set ON_ERROR_STOP off\n\\set ON_ERROR_ROLLBACK on\n"
    script += "".join(f"COPY ({query}) TO STDOUT (FORMAT csv, HEADER);\n\\echo :ERROR {sql_runs.MARKER}\n" for query in queries)
    done = subprocess.run(database.command("psql", "-qX"), input=script, env=ENVIRONMENT,
                          capture_output=True, text=True, timeout=sql_runs.RUN_SECONDS_LIMIT)
    if done.returncode:
        raise SystemExit(f"PostgreSQL cannot run the script: {done.stderr[-2000:]}")
    outputs = done.stdout.split(f" {sql_runs.MARKER}\n")[:-1]
    return [sql_runs.parse_csv(output.removesuffix("false")) if output.endswith("false") else None for output in outputs]
