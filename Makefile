# What a person types here; each target installs what it needs (Scripts/setup.sh says what).

.DEFAULT_GOAL := help
# Swift's dynamic exclusivity checks take a fifth of the instructions of a commit. The tests' build keeps them.
RELEASE := swift build -c release -Xswiftc -enforce-exclusivity=unchecked
# The same, unless MARBLE_BIN names the programs to test.
RELEASE_TO_TEST := $(if $(MARBLE_BIN),@:,$(RELEASE))
# A variable of the environment must not narrow the tests unnoticed.
SELECTED_AREA := $(if $(findstring command,$(origin AREA)),$(AREA))
.PHONY: help demo build build-all test test-all test-unit test-e2e pipelines overload test-partitioned test-rdma package package-build test-install test-wheel test-package release-check upgrade simulate mutants model sanitize fuzz chaos bench figures docs reference format clean

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /  make \1	/p' Makefile | expand -t 25
	@echo "docs/internals/testing.md describes the variables of each target."

demo: ## run three local nodes, without TLS and authentication
	@exec Scripts/demo.sh $(ARGS)

build: ## build the full program, .build/release/marble
	@Scripts/setup.sh build
	$(RELEASE) --product marble
	@Scripts/setup.sh demo
	@Scripts/duckdb-copy.sh

build-all: ## also build the simulator, the load generator and the examples
	@Scripts/setup.sh build
	$(RELEASE)
	@Scripts/setup.sh demo
	@Scripts/duckdb-copy.sh

test: ## run the linters, unit tests, simulator and end-to-end tests
	@Scripts/test.sh usual $(SELECTED_AREA)

test-all: ## run `make test` and the slow tests; AREA=views selects one area
	@Scripts/test.sh all $(SELECTED_AREA)

test-unit: ## run the unit tests that FILTER selects
	@Scripts/test.sh unit '$(FILTER)'

test-e2e: ## run the end-to-end tests that ARGS selects
	@Scripts/test.sh e2e $(ARGS)

pipelines: ## run the model test of pipelines with fresh seeds
	@SEED=$(or $(SEED),$$(date +%s)) COUNT=$(or $(COUNT),100) Scripts/test.sh e2e pipelines -m slow --numprocesses 3 $(ARGS)

overload: ## run greedy clients against nodes with a memory limit, with fresh seeds
	@SEED=$(or $(SEED),$$(date +%s)) COUNT=$(or $(COUNT),12) Scripts/test.sh e2e overload/test_overload.py -m slow $(ARGS)

TABLE_TESTS := $(patsubst %,test_%.py,tables writing reading streams changes types backups archived_log restarts sql_transactions) \
	cluster/test_leader_changes.py
test-partitioned: ## run the end-to-end tests of tables, with partitioning
	@MARBLE_TEST_PARTITIONED=1 Scripts/test.sh e2e -m 'not slow' --numprocesses 3 --dist loadfile $(or $(ARGS),$(TABLE_TESTS))

test-rdma: ## test RDMA in three virtual machines
	@Scripts/rdma.sh $(ARGS)

package: package-build ## build the Linux packages and wheels; as root, also run test-install
	@Scripts/package-check.sh --if-possible

package-build: ## only build the Linux packages and wheels, in .build/packages
	@Scripts/setup.sh package
	$(RELEASE) --product marble
	@Scripts/package.sh

test-install: ## install the built packages in a fresh Debian (requires root)
	@Scripts/setup.sh package
	@Scripts/package-check.sh

test-wheel: ## time the path from pip install to a live view in a fresh Debian (requires root)
	@Scripts/setup.sh package
	@Scripts/wheel-check.sh

test-package: ## run the end-to-end tests against the built archive
	@Scripts/setup.sh test
	@Scripts/setup.sh engines
	@Scripts/setup.sh drivers
	@Scripts/setup.sh seaweedfs
	$(RELEASE_TO_TEST)
	@Scripts/package-test.sh $(ARGS)

release-check: ## run every check that a release requires, in a fresh clone
	@exec $(or $(PYTHON),python3) Scripts/release_check.py $(if $(COMMIT),--commit '$(COMMIT)') \
		$(if $(SINCE),--since '$(SINCE)') $(if $(DUCKDB),--duckdb '$(DUCKDB)') $(if $(STEPS),--steps $(STEPS)) $(ARGS)

simulate: ## run clusters under faults in virtual time
	@Scripts/setup.sh build
	$(RELEASE) --product marble-sim
	@.build/release/marble-sim --shards --seeds 300 --seed $(or $(SEED),1) --steps 20000
	@.build/release/marble-sim --shards --distributed --seeds 100 --seed $(or $(SEED),1) --steps 20000
	@.build/release/marble-sim --shards --distributed --partial-failures --seeds 60 --seed $(or $(SEED),1) --steps 15000
	@.build/release/marble-sim --workload --partial-failures --seeds 60 --seed $(or $(SEED),1) --steps 15000
	@.build/release/marble-sim --workload --windows --seeds 200 --seed $(or $(SEED),1) --steps 20000
	@.build/release/marble-sim --workload --connectors --seeds 200 --seed $(or $(SEED),1) --steps 20000
	@.build/release/marble-sim --workload --duration $(or $(DURATION),600) --seed $(or $(SEED),1) --steps 20000
	@.build/release/marble-sim --duration $(or $(DURATION),600) --seed $(or $(SEED),1) --steps 5000

mutants: ## check that the tests detect planted bugs
	@Scripts/setup.sh check
	@$(or $(PYTHON),python3) Scripts/mutants.py $(NAME)

model: ## check the protocol models with Spin
	@Scripts/model.sh $(NAME)

sanitize: ## run the unit tests under the thread and address sanitizers
	@Scripts/setup.sh test
	@Scripts/sanitize.sh $(NAME)

upgrade: ## test rolling upgrades from the earlier releases
	@Scripts/setup.sh test
	$(RELEASE_TO_TEST) --product marble
	@Scripts/upgrade.sh $(ARGS)

fuzz: ## run the fuzz targets
	@Scripts/setup.sh build
	@DURATION=$(or $(DURATION),60) Scripts/fuzz.sh $(NAME)

chaos: ## inject faults into real nodes (requires root)
	@Scripts/setup.sh chaos
	$(RELEASE_TO_TEST) --product marble
	$(RELEASE_TO_TEST) --product marble-bench
	@PYTHONPATH=Scripts .venv/bin/python -m chaos --duration $(or $(DURATION),60) --nodes $(or $(NODES),3) --grow-to $(or $(GROW_TO),7) --paths $(or $(PATHS),2) $(if $(SEED),--seed $(SEED))

bench: ## run benchmarks; ARGS=--help lists them
ifeq ($(filter -h --help,$(ARGS)),)
	@Scripts/setup.sh bench
	$(RELEASE)
else
	@Scripts/setup.sh python
endif
	@.venv/bin/python Benchmarks/run.py $(NAME) $(ARGS)

figures: ## update the benchmarks' tables and plots in docs/ from bench-results/
	@Scripts/setup.sh figures
	@.venv/bin/python Benchmarks/figures.py

docs: ## generate the API reference
	@Scripts/setup.sh build
	@Scripts/docs.sh

reference: ## update the generated tables in docs/
	@Scripts/setup.sh build
	$(RELEASE) --product marble
	@python3 Scripts/reference.py .build/release/marble
	@python3 Scripts/module_table.py

format: ## format the Swift code
	@Scripts/format.sh

clean: ## remove builds, results and the Python environment
	rm -rf .build Fuzz/.build .venv bench-results
