#!/usr/bin/env bash
# Plants the bugs of Tests/Mutants, one at a time, in a copy of the sources under .build/mutants, and prints
# what catches each: the tests of the consensus core, or the simulator. Fails if nothing does, or if a
# patch doesn't apply any more.
#
#   Scripts/mutants.sh          all of them
#   Scripts/mutants.sh NAME…    only these
#
# The simulator runs where the tests have caught nothing, for up to DURATION=120 seconds; with BOTH=1 always.
# A bug whose name begins with shards- runs in the simulation of partitioned tables, and one with engine- under the
# generated workload, for up to DURATION=300 seconds: the rarest needs about 100 seeds. One with healing- runs
# with partial failures.
set -uo pipefail
cd "$(dirname "$0")/.."

seconds=${DURATION:-120}
work=.build/mutants
tree=$work/tree
log=$work/output.txt
export SWIFT_BACKTRACE=enable=no

# Brings the copy in line with the sources, and leaves alone what is the same, so that builds stay short.
copy() {
    local file
    mkdir -p "$tree"
    find Package.* Sources Tests Examples Fuzz -type f | while read -r file; do
        cmp -s "$file" "$tree/$file" && continue
        mkdir -p "$tree/$(dirname "$file")"
        cp "$file" "$tree/$file"
    done
    (cd "$tree" && find . -type f) | while read -r file; do
        [ -e "$file" ] || rm "$tree/$file"
    done
}

# Prints the manifest of a package that has only the consensus core and its tests, which need nothing else: it
# is built much sooner than the whole.
manifest() {
    cat <<'SWIFT'
// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

let package = Package(
    name: "mutant", platforms: [.macOS(.v15)],
    targets: [
        .target(name: "MarbleRaft", swiftSettings: settings),
        .testTarget(
            name: "MarbleRaftTests", dependencies: ["MarbleRaft"], exclude: ["Scenarios"],
            swiftSettings: settings),
    ]
)
SWIFT
}

# Lines as "a, b, c and 4 more".
join() {
    awk '{ if (NR <= 3) text = text (NR > 1 ? ", " : "") $0 }
        END { if (NR > 3) text = text " and " NR - 3 " more"; if (NR) print text }'
}

trap_message() { sed -n 's/.*Fatal error: //p' "$log" | head -n 1; }

# What the tests of the core catch; nothing when all pass. Random schedules are left to the simulator.
run_tests() {
    local package=$work/raft trap
    mkdir -p "$package"
    ln -sfn ../tree/Sources "$package/Sources"
    ln -sfn ../tree/Tests "$package/Tests"
    manifest >"$package/Package.swift"
    if ! swift build --package-path "$package" -j 2 --build-tests >"$log" 2>&1; then
        echo "doesn't build"
        return
    fi
    # Not by way of `swift test`, whose test process would outlive it.
    timeout --kill-after=5 "$seconds" "$package/.build/debug/mutantPackageTests.xctest" \
        --testing-library swift-testing --skip RandomScheduleTests >"$log" 2>&1
    case $? in
    0) return ;;
    124 | 137) echo "tests without end" && return ;;
    esac
    trap=$(trap_message)
    {
        grep -o 'at [a-z0-9-]*\.txt:' "$log" | sed 's/at \(.*\)\.txt:/\1/'
        sed -n 's/^[^ ]* *Test \("[^"]*"\|[^ ]*()\) \(with .*\)\{0,1\}failed after .*/\1/p' "$log" |
            grep -v '^"Scenario"$'
        [ -z "$trap" ] || echo "trap: $trap"
    } | awk '!seen[$0]++' | join
}

# What the simulator catches; nothing when all promises are kept.
run_simulator() { # NAME
    local trap seeds options=(--steps 3000)
    [[ $1 != shards-* ]] || options=(--shards --steps 20000)
    [[ $1 != healing-* ]] || options=(--shards --distributed --partial-failures --steps 15000)
    [[ $1 != engine-* ]] || options=(--workload --steps 20000)
    [[ $1 != engine-* ]] || local seconds=${DURATION:-300}
    if ! swift build --package-path "$tree" --scratch-path "$work/scratch" -j 2 \
        -c release -debug-info-format none --product marble-sim >"$log" 2>&1; then
        echo "doesn't build"
        return
    fi
    # It begins no further run after so many seconds, and the last ones end soon after.
    timeout --kill-after=5 $((seconds + 60)) "$work/scratch/release/marble-sim" \
        --duration "$seconds" "${options[@]}" >"$log" 2>&1
    case $? in
    0) return ;;
    124 | 137) echo "a run without end" && return ;;
    esac
    trap=$(trap_message)
    if [ -n "$trap" ]; then
        seeds=$(sed -n 's/.*run these seeds one by one: --seed //p' "$log" | sed 's/ --seed/ or/g')
        echo "trap: $trap, seed $seeds"
    else
        sed -n 's/^seed \([0-9]*\), step [0-9]*: \(.*\)/\2, seed \1/p' "$log" | head -n 1
    fi
}

is_of_core() { grep -q '^+++ b/Sources/MarbleRaft/' "Tests/Mutants/$1.patch"; }

change() { git apply --directory="$tree" "$@"; }

# Plants a bug, prints what catches it, and takes it out again.
catch() { # NAME
    local patch=Tests/Mutants/$1.patch caught="" found
    if ! change "$patch" 2>"$log"; then
        echo "the patch doesn't apply"
        return 1
    fi
    if is_of_core "$1"; then caught=$(run_tests); fi
    if [ -z "$caught" ] || [ -n "${BOTH:-}" ]; then
        found=$(run_simulator "$1")
        [ -z "$found" ] || caught="$caught${caught:+; }simulator: $found"
    fi
    change --reverse "$patch"
    echo "${caught:-NOT CAUGHT}"
    [[ -n $caught && $caught != *"doesn't build"* ]]
}

names=("$@")
if [ $# -eq 0 ]; then
    for patch in Tests/Mutants/*.patch; do names+=("$(basename "$patch" .patch)"); done
fi
copy
for name in "${names[@]}"; do
    is_of_core "$name" 2>/dev/null || continue
    failed=$(run_tests)
    [ -z "$failed" ] || { echo "the tests fail without a bug, too: $failed" >&2; exit 1; }
    break
done
for name in "${names[@]}"; do
    [[ $name == engine-* ]] || continue
    failed=$(run_simulator "$name")
    [ -z "$failed" ] || { echo "the workload fails without a bug, too: $failed" >&2; exit 1; }
    break
done
missed=0
for name in "${names[@]}"; do
    printf '%-36s ' "$name"
    catch "$name" || missed=$((missed + 1))
done
echo "${#names[@]} planted, $missed not caught"
[ "$missed" -eq 0 ]
