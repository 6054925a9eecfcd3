"""The plots of docs/internals/benchmarks.md, as SVG. The same reports always give the same bytes."""

import io
import statistics
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from . import comparisons, nodes, round_goals
from .results import Parts

#: The background is transparent, so every color has enough contrast on both white and black.
GRAY, BLUE, ORANGE, RED = "#777777", "#2f7fd8", "#c26a00", "#dc4446"
STYLE = {
    **dict.fromkeys(("text.color", "axes.labelcolor", "axes.edgecolor", "xtick.color", "ytick.color"), GRAY),
    "axes.spines.top": False,
    "axes.spines.right": False,
    "font.family": "sans-serif",
    "font.sans-serif": ["DejaVu Sans"],
    "font.size": 9,
    "axes.titlesize": 9,
    "grid.color": GRAY,
    "grid.alpha": 0.2,
    "legend.frameon": False,
    "svg.fonttype": "none",
    "svg.hashsalt": "marbledb",
}


@contextmanager
def drawing(output: io.StringIO, height: float) -> Iterator[Any]:
    """A figure with one legend for all its axes, which is saved at the end."""
    # The benchmarks and the tests run without matplotlib.
    from matplotlib import figure, style

    with style.context(["default", STYLE]):
        canvas = figure.Figure(figsize=(8, height), layout="constrained")
        yield canvas
        legend: dict[str, Any] = {}
        for axes in canvas.axes:
            handles, labels = axes.get_legend_handles_labels()
            legend.update(zip(labels, handles, strict=True))
        canvas.legend(legend.values(), legend.keys(), loc="outside lower center", ncols=len(legend))
        canvas.savefig(output, format="svg", transparent=True, metadata={"Date": None, "Creator": None})


def error_bars(points: Sequence[Sequence[float]]) -> tuple[list[float], list[list[float]]]:
    """The median of each point's rounds, and its distances to their minimum and maximum."""
    medians = [statistics.median(each) for each in points]
    below = [median - min(each) for median, each in zip(medians, points, strict=True)]
    above = [max(each) - median for median, each in zip(medians, points, strict=True)]
    return medians, [below, above]


def scaling(parts: Parts) -> str:
    """One panel per load of `nodes`."""
    output = io.StringIO()
    with drawing(output, 3.2) as canvas:
        panels = canvas.subplots(1, len(parts), sharey=True, squeeze=False)[0]
        for axes, (name, part) in zip(panels, parts.items(), strict=True):
            speedups, goals = nodes.speedups(part), nodes.goals_of(name)
            sizes = list(speedups)
            axes.plot(sizes, [size / sizes[0] for size in sizes], "--", color=GRAY, label="Linear scaling")
            axes.plot(list(goals), list(goals.values()), "_", color=RED, markersize=18, mew=2, label="Goal")
            medians, errors = error_bars(list(speedups.values()))
            axes.errorbar(sizes, medians, errors, fmt="o-", color=BLUE, markersize=4, capsize=3, label="MarbleDB")
            axes.set(title=nodes.SCENARIOS[name].title, xlabel="Nodes", xticks=sizes)
            axes.margins(x=0.1)
            axes.grid(axis="y")
        panels[0].set(ylabel="Throughput relative to three nodes", ylim=(0, None))
        panels[0].yaxis.set_major_formatter("{x:g}×")
    return output.getvalue()


def latency_panel(axes: Any, lines: Sequence[tuple[str, str, Sequence[float], Sequence[float]]]) -> None:
    """Each line has a title, a color, and the rounds' p50 and p99 in milliseconds."""
    for position, (_, color, p50, p99) in enumerate(lines):
        if not p50:
            axes.text(0.01, position, "No entry completed", va="center", transform=axes.get_yaxis_transform())
            continue
        for values, offset, marker, fill in (p50, -0.15, "o", color), (p99, 0.15, "D", "none"):
            medians, errors = error_bars([values])
            axes.errorbar(medians, [position + offset], xerr=errors, fmt=marker, color=color, mfc=fill, ms=5, capsize=2)
    axes.plot([], [], "o", color=GRAY, label="p50")
    axes.plot([], [], "D", color=GRAY, mfc="none", label="p99")
    axes.set_yticks(range(len(lines)), [line[0] for line in lines])
    axes.set(xscale="log", xlabel="Commit latency, ms", ylim=(len(lines) - 0.5, -0.5))
    axes.xaxis.set_major_formatter("{x:,g}")
    axes.minorticks_off()
    axes.grid(axis="x")


def floor_latency(parts: Parts) -> str:
    """The open-loop loads of `rounds`, beside the floor."""
    lines = []
    for name, part in parts.items():
        ours = ([each[metric] for each in part["runs"]["MarbleDB"]] for metric in ("p50_ms", "p99_ms"))
        floor = (round_goals.lower_floor(part["runs"], metric) for metric in ("p50_ms", "p99_ms"))
        title = round_goals.title_of(name)
        lines += [(f"{title}: MarbleDB", BLUE, next(ours), next(ours)), ("Floor", GRAY, next(floor), next(floor))]
    output = io.StringIO()
    with drawing(output, 3.2) as canvas:
        latency_panel(canvas.subplots(), lines)
    return output.getvalue()


def etcd_latency(parts: Parts) -> str:
    """The loads of `latency`, beside etcd."""
    lines = []
    for row in parts["latency"]["rows"]:
        for title, side, color in (f"{row['name']}: MarbleDB", "MarbleDB", BLUE), ("etcd", "etcd", ORANGE):
            p50, p99 = (comparisons.milliseconds(row[side]["runs"], each) for each in ("p50", "p99"))
            lines.append((title, color, p50, p99))
    output = io.StringIO()
    with drawing(output, 2.5) as canvas:
        latency_panel(canvas.subplots(), lines)
    return output.getvalue()
