"""Counts passed, failed and skipped tests across the processes of a run.

Each process appends its outcomes to the file that WEIR_OUTCOMES names, and scripts/count-tests prints the totals.
"""
import collections
import dataclasses
import enum
import json
import os
import pathlib
from collections.abc import Iterable
from typing import Literal

VARIABLE = "WEIR_OUTCOMES"
SHOWN_NAMES_LIMIT = 20

# Another command runs these tests, so the skip is not counted if the same run includes that command.
LONG = "the test is long, and runs with WEIR_CONTRACT=full"
NO_RELEASE = "WEIR_RELEASED does not name a released executable"
NOT_CUSTOM = "the test needs the custom connectors of make test-custom"
RUN_ELSEWHERE = {LONG, NO_RELEASE, NOT_CUSTOM}

# No installation can provide what these tests need. The Swift tests state their reasons in `.enabled(if:)`.
NO_SUITES = "the folder of outside test suites (SUITES) does not exist"
NO_NAMESPACES = "network namespaces are not permitted"
UNAVAILABLE = {
    NO_SUITES, NO_NAMESPACES, "only root may mount", "root may read everything", "a CPU quota prevents the pinning of threads",
    "only root can connect as another user",
}


class Policy(enum.StrEnum):
    """The skips that a run accepts: those of `make test`, of `make verify` or of `make verify-full`."""

    ANY = "any"
    CHANGE = "change"
    FULL = "full"

    def expects(self, reason: str) -> bool:
        return self is Policy.ANY or reason in UNAVAILABLE or (self is Policy.CHANGE and reason in (LONG, NO_RELEASE))


@dataclasses.dataclass(frozen=True)
class Outcome:
    name: str
    verdict: Literal["passed", "failed", "skipped"]
    reason: str = ""


def record(outcomes: Iterable[Outcome]) -> None:
    """Appends with a single write, so that the lines of concurrent processes do not mix."""
    if path := os.environ.get(VARIABLE):
        with open(path, "ab", buffering=0) as file:
            file.write("".join(json.dumps(dataclasses.asdict(outcome)) + "\n" for outcome in outcomes).encode())


def read(path: pathlib.Path) -> list[Outcome]:
    return [Outcome(**json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []


def skip(name: str, reason: str) -> None:
    print(f"{name}: skipped, because {reason}", flush=True)
    record([Outcome(name, "skipped", reason)])


def has_suite(name: str, folder: pathlib.Path) -> bool:
    """Returns whether the folder of an outside test suite exists, and otherwise reports the check `name` as skipped."""
    if not folder.is_dir():
        skip(name, f"the folder of outside test suites (SUITES) lacks {folder.name}" if folder.parent.is_dir() else NO_SUITES)
    return folder.is_dir()


def with_status(outcomes: list[Outcome], command: str, status: int) -> list[Outcome]:
    """Adds a failure if a command has failed outside its tests, for example in a build."""
    if status == 0 or any(outcome.verdict == "failed" for outcome in outcomes):
        return outcomes
    return [*outcomes, Outcome(f"{command} (exit code {status})", "failed")]


def print_names(label: str, names: set[str]) -> None:
    for name in sorted(names)[:SHOWN_NAMES_LIMIT]:
        print(f"{label}{name}")
    if len(names) > SHOWN_NAMES_LIMIT:
        print(f"{label}and {len(names) - SHOWN_NAMES_LIMIT} more")


def summarise(outcomes: list[Outcome], policy: Policy = Policy.ANY) -> bool:
    """Prints the totals, and returns whether the run has passed. A test that ran several times is counted once."""
    failed = {outcome.name for outcome in outcomes if outcome.verdict == "failed"}
    passed = {outcome.name for outcome in outcomes if outcome.verdict == "passed"} - failed
    skipped: dict[str, set[str]] = collections.defaultdict(set)
    for outcome in outcomes:
        has_run = outcome.name in passed or outcome.name in failed
        if outcome.verdict == "skipped" and not (has_run and outcome.reason in RUN_ELSEWHERE):
            skipped[outcome.reason].add(outcome.name)
    print_names("failed: ", failed)
    for reason, names in sorted(skipped.items()):
        print(f"{len(names)} skipped{'' if policy.expects(reason) else ' unexpectedly'}: {reason}")
        if not policy.expects(reason):
            print_names("    ", names)
    unexpected = sum(len(names) for reason, names in skipped.items() if not policy.expects(reason))
    if not outcomes:
        print("no test has run")
    totals = f"{len(passed)} passed, {len(failed)} failed, {sum(map(len, skipped.values()))} skipped"
    print(totals + (f" ({unexpected} unexpectedly, which fails the run)" if unexpected else ""), flush=True)
    return bool(outcomes) and not failed and not unexpected
