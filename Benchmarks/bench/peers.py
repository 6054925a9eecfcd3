"""Builds the peers' load generators into .build/peers."""

import os
import shutil
import subprocess
from pathlib import Path

import pyarrow
from rig.processes import ROOT

SOURCES = ROOT / "Benchmarks" / "peers"
BUILD = ROOT / ".build" / "peers"
ROCKSDB_VERSION = "11.8.1"


def _stale(binary, source):
    return not binary.exists() or binary.stat().st_mtime < source.stat().st_mtime


def etcd_load():
    """The etcd load generator, from Debian's packages of Go and of etcd's client."""
    source, binary = SOURCES / "etcd" / "load.go", BUILD / "etcd-load"
    if _stale(binary, source):
        BUILD.mkdir(parents=True, exist_ok=True)
        environment = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        subprocess.run(
            ["go", "build", "-o", binary, source], check=True, env={**os.environ, **environment}
        )
    return binary


def tcp_peer():
    """Messages over plain TCP, in C++."""
    return _cpp_program(SOURCES / "tcp" / "tcp_peer.cc", BUILD / "tcp-peer")


def mesh_peer() -> Path:
    """A node that exchanges messages at a fixed rate over plain TCP, in C++."""
    return _cpp_program(SOURCES / "mesh" / "mesh.cc", BUILD / "mesh")


def _cpp_program(source: Path, binary: Path) -> Path:
    if _stale(binary, source):
        BUILD.mkdir(parents=True, exist_ok=True)
        compiler = shutil.which("g++") or "c++"
        subprocess.run(
            [compiler, "-O3", "-std=c++20", source, "-o", binary, "-lpthread"], check=True
        )
    return binary


def floor_peer():
    """Bare processes that forward, write and sync, in C."""
    source, binary = SOURCES / "floor" / "floor.c", BUILD / "floor"
    if _stale(binary, source):
        BUILD.mkdir(parents=True, exist_ok=True)
        compiler = shutil.which("gcc") or "cc"
        subprocess.run([compiler, "-O2", "-Wall", "-Wextra", "-pthread", source, "-o", binary], check=True)
    return binary


def rocksdb_peer() -> Path:
    """RocksDB's side of `store`. The library is conda-forge's, because Debian builds its own with assertions."""
    source, binary = SOURCES / "rocksdb" / "rocksdb_peer.cc", BUILD / f"rocksdb-peer-{ROCKSDB_VERSION}"
    if _stale(binary, source):
        prefix = BUILD / f"rocksdb-{ROCKSDB_VERSION}"
        if not (prefix / "lib/librocksdb.so").exists():
            if not shutil.which("micromamba"):
                raise FileNotFoundError("the benchmark `store` installs RocksDB with micromamba; install that program")
            create = ["micromamba", "create", "--quiet", "--yes", "--root-prefix", BUILD / "conda", "--prefix", prefix]
            # micromamba writes a list of its environments into the home directory.
            environment = {**os.environ, "HOME": str(BUILD / "conda")}
            subprocess.run([*create, "--channel", "conda-forge", f"rocksdb={ROCKSDB_VERSION}"], check=True, env=environment)
        subprocess.run(
            [
                shutil.which("g++") or "c++", "-O3", "-std=c++20", "-DNDEBUG", f"-I{prefix}/include", source, "-o", binary,
                f"-L{prefix}/lib", f"-Wl,-rpath,{prefix}/lib", "-lrocksdb", "-lpthread",
            ],
            check=True,
        )  # fmt: skip
    return binary


def flight_peer():
    """The C++ Flight peer, against the headers and libraries that pyarrow's wheel carries."""
    source, binary = SOURCES / "flight" / "flight_peer.cc", BUILD / "flight-peer"
    if _stale(binary, source):
        BUILD.mkdir(parents=True, exist_ok=True)
        folder = Path(pyarrow.__file__).parent
        libraries = [
            f"-l:{next(folder.glob(f'{name}.so.*')).name}"
            for name in ("libarrow_flight", "libarrow")
        ]
        subprocess.run(
            [
                shutil.which("g++") or "c++", "-O3", "-std=c++20",
                f"-I{pyarrow.get_include()}",
                source, "-o", binary,
                f"-L{folder}", f"-Wl,-rpath,{folder}", *libraries, "-lpthread",
            ],
            check=True,
        )  # fmt: skip
    return binary
