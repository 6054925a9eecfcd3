"""Controls processes that run under Valgrind's callgrind, and parses their profiles.

The file format is described in https://valgrind.org/docs/manual/cl-format.html.
"""

import json
import re
import shutil
import struct
import subprocess
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

#: The entry points of glibc's allocator and of mimalloc. Valgrind reports any one of a function's aliases.
ALLOCATOR = re.compile(
    r"(__libc_|__)?(malloc|calloc|realloc|reallocarray|posix_memalign|memalign|aligned_alloc|p?valloc)"
    r"|_mid_memalign(\.\w+)*"
    r"|mi_(heap_)?(new|malloc|zalloc|calloc|realloc|posix_memalign|memalign|aligned_alloc)"
    r"(_small|_aligned|_nothrow|n|array)*"
    r"|operator new.*"
)
SWIFT_ALLOCATOR = re.compile(r"_?swift_(allocObject|slowAlloc(Typed)?|allocBox|allocError|bufferAllocate)_?")
#: Valgrind hides the vDSO, so these functions enter the kernel only under Valgrind.
VDSO = re.compile(r"_*(clock_gettime|clock_getres|gettimeofday|time|sched_getcpu|getcpu)(_syscall)?")

PRELOAD_SOURCE = Path(__file__).with_name("valgrind_preload.c")
SLOWDOWN = 100
ORIGINS = "clock-origins"
CLOCK_COUNT = 8
#: Linux's CLOCK_MONOTONIC, CLOCK_MONOTONIC_RAW, CLOCK_MONOTONIC_COARSE and CLOCK_BOOTTIME.
MONOTONIC_CLOCKS = (1, 4, 6, 7)

#: A number, and at its first use the name with an optional symbol version and recursion depth.
_NAME = re.compile(r"\((\d+)\)(?: (.*?)(?:@@?[A-Z][\w.]*)?('\d+)?)?")


@dataclass
class Profile:
    """The costs of one process in one interval, by function."""

    instructions: Counter[str] = field(default_factory=Counter)
    #: With those of the functions that a function called, directly or indirectly.
    inclusive_instructions: Counter[str] = field(default_factory=Counter)
    calls: Counter[str] = field(default_factory=Counter)
    allocations: int = 0
    #: The callers of the allocator and of the Swift runtime's allocation functions.
    allocation_sites: Counter[str] = field(default_factory=Counter)
    system_calls: Counter[str] = field(default_factory=Counter)

    def totals(self) -> dict[str, float]:
        return {
            "instructions": self.instructions.total(),
            "allocations": self.allocations,
            "system_calls": self.system_calls.total(),
        }


def parse(lines: Iterable[str]) -> Profile:
    """Parses a file that a process under `launcher` wrote. Raises ValueError if it is incomplete."""
    profile = Profile()
    names: dict[str, tuple[str, bool]] = {}
    events: list[str] = []
    function = callee = ""
    is_recursive = follows_call = False
    total = None
    for line in lines:
        if line[:1].isdigit() or line.startswith(("+", "-", "*")):
            # The first number is the position. Trailing zeros are omitted.
            costs = dict(zip(events, map(int, line.split()[1:]), strict=False))
            if not follows_call:
                profile.instructions[function] += costs.get("Ir", 0)
                if costs.get("sysCount") and not VDSO.fullmatch(function):
                    profile.system_calls[function] += costs["sysCount"]
            # The outermost call includes the recursive ones.
            if not is_recursive:
                profile.inclusive_instructions[function] += costs.get("Ir", 0)
            follows_call = False
        elif line.startswith("fn="):
            function, is_recursive = _function(line[3:], names)
        elif line.startswith("cfn="):
            callee, _ = _function(line[4:], names)
        elif line.startswith("calls="):
            count = int(line[6:].split()[0])
            profile.calls[callee] += count
            if ALLOCATOR.fullmatch(callee) and not ALLOCATOR.fullmatch(function):
                profile.allocations += count
            if _allocates(callee) and not _allocates(function):
                profile.allocation_sites[function] += count
            follows_call = True
        elif line.startswith("events:"):
            events = line.split()[1:]
        elif line.startswith("totals:"):
            total = int(line.split()[1])
    if events[:1] != ["Ir"] or "sysCount" not in events:
        raise ValueError(f"the profile has the events {events}, but Ir and sysCount are required")
    if total != profile.instructions.total():
        raise ValueError(
            f"the profile is incomplete: its total is {total}, "
            f"but its functions have {profile.instructions.total()} instructions"
        )
    return profile


def _allocates(function: str) -> bool:
    return bool(ALLOCATOR.fullmatch(function) or SWIFT_ALLOCATOR.fullmatch(function))


def _function(text: str, names: dict[str, tuple[str, bool]]) -> tuple[str, bool]:
    """Resolves `(7) name`, which defines a number, or `(7)`: the name, and whether the call is recursive."""
    match = _NAME.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"the profile has a function without a number: {text.strip()}")
    if match[2] is not None:
        names[match[1]] = match[2], match[3] is not None
    return names[match[1]]


def launcher(directory: Path) -> list[str]:
    """The command that runs a program under callgrind. Nothing is counted before `instrument`."""
    if shutil.which("valgrind") is None:
        raise FileNotFoundError("valgrind is not installed; run `Scripts/setup.sh bench`")
    library, origins = directory / "preload.so", directory / ORIGINS
    origins.write_bytes(bytes(8 * CLOCK_COUNT))
    definitions = [f"-DSLOWDOWN={SLOWDOWN}", f"-DORIGINS_PATH={json.dumps(str(origins), ensure_ascii=False)}"]
    subprocess.run(["gcc", "-O2", "-shared", "-fPIC", *definitions, PRELOAD_SOURCE, "-o", library], check=True)
    return [
        "env",
        f"LD_PRELOAD={library}",
        # Valgrind counts `rep movsb` and `rep stosb` once per byte, so glibc must use its vector loops.
        f"GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold={1 << 40}:glibc.cpu.x86_rep_stosb_threshold={1 << 40}",
        "SWIFT_DETERMINISTIC_HASHING=1",
        "valgrind",
        "--tool=callgrind",
        "--quiet",
        "--instr-atstart=no",
        "--collect-systime=yes",
        f"--callgrind-out-file={directory}/callgrind.%p",
    ]


def readable_copy(program: str, directory: Path) -> Path:
    """The program with its symbols, but without debug information: Valgrind 3.19 can abort on clang's DWARF 5."""
    copy = directory / Path(program).name
    subprocess.run(["objcopy", "--strip-debug", program, copy], check=True)
    return copy


def slow_clocks(directory: Path) -> None:
    """From now on, time passes `SLOWDOWN` times more slowly for the processes of `launcher(directory)`."""
    origins = [time.clock_gettime_ns(clock) if clock in MONOTONIC_CLOCKS else 0 for clock in range(CLOCK_COUNT)]
    with (directory / ORIGINS).open("r+b") as file:
        file.write(struct.pack(f"{CLOCK_COUNT}q", *origins))


def instrument(pids: Sequence[int]) -> None:
    _command(pids, "instrumentation", "on")


def zero(pids: Sequence[int]) -> None:
    _command(pids, "zero")


def dump(pids: Sequence[int], directory: Path) -> list[Path]:
    """Writes what each process has counted since `zero`. The caller must move the files before the next dump."""
    _command(pids, "dump")
    paths = []
    for pid in pids:
        (path,) = directory.glob(f"callgrind.{pid}.*")
        paths.append(path)
    return paths


def _command(pids: Sequence[int], *words: str) -> None:
    """Sends a monitor command to all processes at once, and waits until they have executed it."""
    children = [
        subprocess.Popen(["vgdb", f"--pid={pid}", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        for pid in pids
    ]
    try:
        for child in children:
            output, _ = child.communicate(timeout=120)
            if child.returncode != 0:
                raise RuntimeError(f"`vgdb {' '.join(words)}` failed:\n{output}")
    finally:
        for child in children:
            child.kill()


def demangled(names: Sequence[str]) -> list[str]:
    done = subprocess.run(
        ["swift", "demangle", "--simplified"], input="\n".join(names), capture_output=True, text=True, check=True
    )
    return done.stdout.splitlines()
