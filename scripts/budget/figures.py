"""What pieces of work cost, and what of it is over a budget."""

import collections
import pathlib
from collections.abc import Mapping, Sequence
from typing import Literal, Required, TypedDict

import callgrind

# Of instructions and bytes, in percent.
TOLERANCE = 2
# Allocations of a row, event or request by which one run differs from the next.
NOISE = 0.05
# A function is in the figures when it takes so much of the instructions of its work, in percent.
LEAST_SHARE = 1
# Functions that are named when a figure has grown.
NAMED = 8


class Figures(TypedDict, total=False):
    """What one piece of work costs: `bytes`, or all the others."""

    unit: Required[str]
    bytes: int
    units: int
    instructions: int
    allocations: float
    functions: dict[str, float]
    allocating: dict[str, float]


def measure(program: pathlib.Path, name: str, kind: str, unit: str, options: Sequence[str] = ()) -> Figures:
    """The figures of one piece of work."""
    if kind == "bytes":
        return {"unit": unit, "bytes": int(callgrind.run([program, name]))}
    output, profile = callgrind.count([program, *options, name])
    units, total, allocations = int(output), profile.instructions, profile.allocations()
    own = {function: cost for function, cost in profile.own.items() if 100 * cost >= LEAST_SHARE * total}
    allocating = {function: count / units for function, count in allocations.items() if count / units >= 0.05}
    names = callgrind.readable(own.keys() | allocating.keys())
    return {
        "unit": unit, "units": units, "instructions": total, "allocations": round(sum(allocations.values()) / units, 2),
        "functions": by_name(names, own), "allocating": by_name(names, allocating),
    }


def by_name(names: Mapping[str, str], values: Mapping[str, float]) -> dict[str, float]:
    """By readable name. Several functions may have the same."""
    result = collections.Counter()
    for function, value in values.items():
        result[names[function]] += value
    return {name: round(value, 2) for name, value in sorted(result.items())}


def excess(name: str, budget: Figures, found: Figures) -> list[str]:
    """What a piece of work takes too much of, in lines for people; none when it keeps its budget."""
    lines = []
    for figure in ("instructions", "bytes"):
        if figure in found and 100 * found[figure] > (100 + TOLERANCE) * budget[figure]:
            more = 100 * found[figure] / budget[figure] - 100
            lines.append(f"{name}: {found[figure]:,} {figure}, {more:.1f}% more than its budget of {budget[figure]:,}")
            lines += grown(budget, found, "functions", "instructions of its own")
    if found.get("allocations", 0) > budget.get("allocations", 0) + NOISE:
        lines.append(f"{name}: {found['allocations']} allocations per {found['unit']}, where its budget has {budget['allocations']}")
        lines += grown(budget, found, "allocating", f"per {found['unit']}")
    return lines


def grown(budget: Figures, found: Figures, figure: Literal["functions", "allocating"], what: str) -> list[str]:
    """The functions that grew most."""
    more = {function: round(value - budget.get(figure, {}).get(function, 0), 2) for function, value in found.get(figure, {}).items()}
    most = sorted((-value, function) for function, value in more.items() if value > 0)[:NAMED]
    return [f"    {-value:+,} {what}: {function}" for value, function in most]
