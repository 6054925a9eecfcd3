"""Probes of the disk without a database, which show the limits and the stalls of the machine itself."""

import os
import random
import statistics
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

MEBIBYTE = 1 << 20


def _quantiles(name: str, seconds: Sequence[float]) -> dict[str, float]:
    ordered = sorted(seconds)
    positions = {"p50": len(ordered) // 2, "p99": len(ordered) * 99 // 100, "max": len(ordered) - 1}
    return {f"{name}_{quantile}_us": ordered[position] * 1e6 for quantile, position in positions.items()}


def _write(file: int, data: bytes | memoryview, offset: int) -> None:
    if os.pwrite(file, data, offset) != len(data):
        raise OSError("a write of the disk probe was incomplete; check the free disk space")


@dataclass(frozen=True)
class SyncLatency:
    """An ideal log: writes all entries that are due into a preallocated file, syncs it, and repeats."""

    payload_bytes: int
    rate: int
    seconds: float
    file_bytes: int = 64 * MEBIBYTE

    def measure(self, directory: Path) -> dict[str, float]:
        """The time of a write with its sync, and an entry's latency from its scheduled time."""
        data = memoryview(random.Random(1).randbytes(self.file_bytes))
        syncs: list[float] = []
        entries: list[float] = []
        total, offset = int(self.rate * self.seconds), 0
        with tempfile.TemporaryFile(dir=directory) as file:
            _write(file.fileno(), bytes(self.file_bytes), 0)
            os.fsync(file.fileno())
            start = time.perf_counter()
            while (done := len(entries)) < total:
                if (early := start + done / self.rate - time.perf_counter()) > 0:
                    time.sleep(early)
                began = time.perf_counter()
                due = max(int((began - start) * self.rate) + 1 - done, 1)
                count = min(due, total - done, (self.file_bytes - offset) // self.payload_bytes)
                end = offset + count * self.payload_bytes
                _write(file.fileno(), data[offset:end], offset)
                os.fdatasync(file.fileno())
                ended = time.perf_counter()
                syncs.append(ended - began)
                entries.extend(ended - start - number / self.rate for number in range(done, done + count))
                offset = end if end + self.payload_bytes <= self.file_bytes else 0
        return {"entries": len(entries), **_quantiles("sync", syncs), **_quantiles("entry", entries)}

    def table(self, runs: Sequence[dict[str, float]]) -> str:
        lines = [
            f"**the disk alone: {self.payload_bytes:,} bytes at {self.rate:,}/s** (median and range of the rounds)",
            "",
            "| latency of | p50 µs | p99 µs | max µs |",
            "|---|---|---|---|",
        ]
        for name, title in ("sync", "a write with its sync"), ("entry", "an entry, from its scheduled time"):
            cells = [_spread([run[f"{name}_{quantile}_us"] for run in runs]) for quantile in ("p50", "p99", "max")]
            lines.append(f"| {title} | {' | '.join(cells)} |")
        return "\n".join([*lines, ""])


@dataclass(frozen=True)
class SyncedBandwidth:
    """Appends to a new file, with a sync after every block."""

    seconds: float
    block_bytes: int = 4 * MEBIBYTE
    file_bytes_max: int = 2048 * MEBIBYTE

    def measure(self, directory: Path) -> dict[str, float]:
        block = random.Random(1).randbytes(self.block_bytes)
        written = 0
        with tempfile.TemporaryFile(dir=directory) as file:
            start = time.perf_counter()
            while True:
                _write(file.fileno(), block, written)
                os.fdatasync(file.fileno())
                written += len(block)
                elapsed = time.perf_counter() - start
                if elapsed >= self.seconds or written >= self.file_bytes_max:
                    return {"bytes": written, "mb_per_s": written / elapsed / 1e6}

    def table(self, runs: Sequence[dict[str, float]]) -> str:
        rates = [run["mb_per_s"] for run in runs]
        entries = statistics.median(rates) * 1e6 / (3 * 1024)
        return (
            f"**the disk alone: sequential writes, synced every {self.block_bytes // MEBIBYTE} MiB**\n\n"
            f"{_spread(rates)} MB/s, which is three copies of {entries:,.0f} entries/s of 1 KiB\n"
        )


def _spread(values: Sequence[float]) -> str:
    return f"{statistics.median(values):,.0f} ({min(values):,.0f}–{max(values):,.0f})"
