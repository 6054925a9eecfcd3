"""A rollup that is current after every batch, on one node and in ClickHouse: rows per CPU second."""

import argparse
import subprocess
import tempfile
from typing import Any

import pyarrow as pa
from rig.processes import ROOT

from . import space, tables
from .view_case import ON_REQUEST, RESULTS, Failure, new_case, repeat
from .view_loads import CREATE_READINGS, READING_MICROSECONDS, READINGS, ROLLUP, readings

PEER = ROOT / "Benchmarks/peers/clickhouse_views.py"


def marble_seconds(side: str, batch_rows: int, options: argparse.Namespace) -> float:
    with new_case(1, options.limit_seconds) as case:
        case.execute(CREATE_READINGS.format("readings"))
        if side == "rollup":
            case.create_view("per_minute", ROLLUP.format("readings"), ON_REQUEST)
        began = case.cpu_seconds()
        for batch in readings(options.batches * batch_rows, batch_rows):
            case.write("readings", READINGS, [batch])
            if side == "rollup":
                case.refresh("per_minute")
        tables.rest(case.cluster)
        used = case.cpu_seconds() - began
        if side == "rollup":
            case.check("per_minute", ROLLUP.format("readings"))
    return used


def clickhouse_seconds(side: str, batch_rows: int, options: argparse.Namespace) -> float:
    with tempfile.TemporaryDirectory(dir=RESULTS) as folder:
        with pa.ipc.new_file(f"{folder}/batch.arrow", READINGS) as file:
            file.write(next(readings(batch_rows, batch_rows)))
        try:
            command = [space.tools_python(), PEER, folder, options.batches, batch_rows * READING_MICROSECONDS, side]
            return float(subprocess.check_output(list(map(str, command)), timeout=options.limit_seconds))
        except subprocess.SubprocessError as error:
            raise Failure(f"ClickHouse: {error}") from error


def measure_round(options: argparse.Namespace) -> dict[str, Any]:
    def rates(side: str, rows: int) -> dict[str, float]:
        systems = {"marble": marble_seconds, "clickhouse": clickhouse_seconds}
        return {name: options.batches * rows / seconds(side, rows, options) for name, seconds in systems.items()}

    return {str(rows): {side: rates(side, rows) for side in ("no_view", "rollup")} for rows in options.batch_rows}


def run(options: argparse.Namespace) -> dict[str, Any]:
    return {"runs": repeat(measure_round, options)}
