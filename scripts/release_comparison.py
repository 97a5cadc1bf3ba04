"""Compares a binary with a release in pairs of measurements, because the speed of a machine drifts between runs."""
import concurrent.futures
import dataclasses
import math
import statistics
from collections.abc import Callable, Iterable

GREATEST_RATIO = 1.1


@dataclasses.dataclass
class Row:
    """A time that can be measured repeatedly. If it mostly waits, both binaries are measured simultaneously."""

    name: str
    measure: Callable[[], float]
    pair_count: int = 20
    mostly_waits: bool = False


def measure_pairs(own: Row, released: Row) -> list[tuple[float, float]]:
    pairs = []
    with concurrent.futures.ThreadPoolExecutor(2 if own.mostly_waits else 1) as pool:
        for number in range(own.pair_count):
            order = -1 if number % 2 else 1
            first, second = list(pool.map(lambda row: row.measure(), [own, released][::order]))[::order]
            pairs.append((first, second))
    return pairs


def compare(own_rows: Iterable[Row], released_rows: Iterable[Row]) -> bool:
    """Prints the geometric means of each row, and their ratio with two standard errors. Returns whether all meet the goal."""
    is_met = True
    for own, released in zip(own_rows, released_rows, strict=True):
        pairs = measure_pairs(own, released)
        new, old = (statistics.geometric_mean(times) for times in zip(*pairs, strict=True))
        error = 2 * statistics.stdev(math.log(first / second) for first, second in pairs) / math.sqrt(len(pairs))
        is_missed = new / old > GREATEST_RATIO
        is_met &= not is_missed
        print(f"{own.name:24} {new * 1e3:10.3f} ms  release {old * 1e3:10.3f} ms  ratio {new / old:5.2f} ± {error * new / old:4.2f}"
              f"  goal {GREATEST_RATIO}" + "  MISSED" * is_missed, flush=True)
    return is_met
