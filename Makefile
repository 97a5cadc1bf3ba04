# The entry point for all commands. `make` without a target lists them. Recipes longer than a line are in scripts/.
# A command changes tracked files only if its help line says "writes".

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c

INPUT  ?= /usr/share/common-licenses/*
FILTER ?=
RUN    ?= run jobs/word-count/job.fl --overwrite
NAME   ?=
FUZZ_SECONDS ?= 60
FRESH_SECONDS ?= 60
DEPTH ?= 1
PROGRAMS ?= 100000
SEED   ?= 0
SEEDS  ?= 10000
BUG    ?=
JOB    ?= word-count
KIND   ?= all
KILLS  ?= 200
LIVES  ?= 100
SOAK_SECONDS ?= 3600
# The folder of outside test suites, such as TPC-H. The checks that need it are reported as skipped if it does not exist.
SUITES ?= ../shared/suites
# The previous release, from which `make verify-full` tests a rolling upgrade.
RELEASED_COMMIT := 4b6192d9f
OPTIMISED_RELEASE := .build-released/$(RELEASED_COMMIT)/weir-optimised

SWIFT_FILES := Sources Tests connectors examples Fuzz Package.swift
# `weir --version` prints this commit.
export WEIR_COMMIT := $(shell [[ ! -e .git ]] || git describe --always --dirty --exclude='*')

# These three goals use the test build, which optimises fewer modules. WEIR_BUILD=release overrides that.
ifndef WEIR_BUILD
WEIR_BUILD := $(if $(filter-out test test-unit verify,$(MAKECMDGOALS)),release,test)
endif
export WEIR_BUILD

OUTPUT := .build-$(WEIR_BUILD)
BUILD := scripts/swift-build -c release --scratch-path $(OUTPUT)
WEIR := $(OUTPUT)/release/weir
SIMULATE := $(OUTPUT)/release/simulate
SIMULATE_LIFE := scripts/simulate-life $(OUTPUT)/release/simulatelife
# The first simulated life cycle that calls Python (`LifePlan.pythonSeeds`).
PYTHON_SEED := 2000000000
# Unlike a line with $(MAKE), a line with this variable does not run under `make -n`.
SUBMAKE := $(MAKE) --no-print-directory

.DEFAULT_GOAL := help
.PHONY: bench-postgres
.PHONY: help setup test-broker build demo demo-live test verify lint layers test-jobs oracle fix fuzz bench flamegraph
.PHONY: chaos-stream demo-stream bench-stream bench-kafka bench-python test-kafka
.PHONY: cluster submit chaos-cluster bench-cluster bench-actors bench-eventual bench-scale soak
.PHONY: simulate simulate-coverage mutants simulate-raft simulate-many mutants-raft
.PHONY: new-connector new-job accept-jobs

help:            ## List the available commands
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):[^#]*## */\1\t/' | expand -t 16

setup:           ## Install the Debian packages that the build needs, and report a missing or outdated Swift
	@scripts/setup

test-broker:     ## Run setup, and install the servers, Python packages and promtool for the tests
	@scripts/setup --test-broker --postgres --s3 --alerts --python

build: setup     ## Build the release binary, .build-release/release/weir
	@$(BUILD) --product weir

.PHONY: install uninstall package
install:         ## Install the stripped binary, manual page, completions and systemd unit (PREFIX=/usr/local DESTDIR=)
	@scripts/install $(WEIR)

uninstall:       ## Remove the installed files (PREFIX=/usr/local DESTDIR=)
	@scripts/install --remove

package: build   ## Build a Debian package and an archive for other systems in .build-release/package/
	@scripts/setup --package
	scripts/package $(WEIR) $(OUTPUT)/package

.PHONY: image
IMAGE ?= localhost/weir:latest
CONTAINER_TOOL ?= podman
image: build     ## Build the container image, on Debian 12 (IMAGE=localhost/weir:latest CONTAINER_TOOL=podman)
	mkdir -p $(OUTPUT)/image
	strip -o $(OUTPUT)/image/weir $(WEIR)
	$(CONTAINER_TOOL) build -t $(IMAGE) -f packaging/Containerfile $(OUTPUT)/image

.PHONY: example
example: setup   ## Build the package in examples/connector (as slow as building Weir) and run its job
	scripts/check-example
	scripts/swift-build -c release --package-path $(CURDIR)/examples/connector --scratch-path $(CURDIR)/.build-example
	.build-example/release/weir-with-directories run examples/connector/job.fl

# A few small input files need no optimisation. Release mode compiles whole modules, which is faster than file by file.
HASTILY := -Xswiftc -Onone -Xswiftc -gnone -Xcc -O0
ifeq ($(wildcard $(WEIR))$(origin INPUT),file)
demo: setup
	@scripts/swift-build -c release $(HASTILY) --scratch-path .build-demo --product weir
	@scripts/demo .build-demo/release/weir '$(INPUT)'
	@echo "This is an unoptimised build of Weir, so it is slow. Run 'make build' for the optimised binary: $(WEIR)"
demo-live: setup
	@scripts/swift-build -c release $(HASTILY) --scratch-path .build-demo --product weir
	@echo "This is an unoptimised build of Weir, so it is slow. Run 'make build' for the optimised binary: $(WEIR)"
	@scripts/demo-live .build-demo/release/weir
else
demo: build      ## Run a word count and a window over a Kafka topic on three nodes (INPUT='/usr/share/common-licenses/*')
	@scripts/demo $(WEIR) '$(INPUT)'
demo-live: build ## Run a node with generated orders and live views until Ctrl-C, for psql and the dashboard
	@scripts/demo-live $(WEIR)
endif

# `swift test` would re-evaluate the manifests of all packages before it starts the tests.
TEST = WEIR_TEST_DEPTH=$(DEPTH) scripts/run-tests $(ALLOW_EMPTY) $(1)/weirPackageTests.xctest '$(FILTER)'

build-tests: setup
	$(BUILD) --build-tests

.PHONY: test-unit test-scripts test-phases
# A filter may select tests of only one kind. scripts/count-tests fails if it selects none at all.
test:            ## Run the Swift, end-to-end and SQL tests (FILTER='part of a test name'; DEPTH=10 for more seeds; WEIR_BUILD=release)
	@scripts/setup
	@scripts/count-tests --skips $(or $(SKIPS),any) $(SUBMAKE) test-phases $(if $(FILTER),ALLOW_EMPTY=--allow-empty)

# The tests of the binary mostly wait, so the Swift tests are compiled meanwhile. `-o` keeps two builds from running at
# once. A failed test does not stop the others, but a failed compilation does (exit code 3). `make verify` adds its
# checks through the three variables.
BUILT := -o setup -o test-broker -o sql-tools -o build
test-phases:
	@scripts/overlap 'test-broker $(DURING_BUILD)' '-o setup build'
	@status=0; \
	scripts/overlap '-o setup build-tests' '-k $(BUILT) test-scripts test-end-to-end $(DURING_COMPILATION)' || status=$$?; \
	((status == 3)) || $(SUBMAKE) -k $(BUILT) -o build-tests -o simulator test-unit test-models $(AFTER_COMPILATION); \
	exit $$status

test-unit: test-broker build-tests ## Run only the Swift tests (FILTER, DEPTH and WEIR_BUILD as for test)
	$(call TEST,$(OUTPUT)/release)

PYTHON_FILTER = $(ALLOW_EMPTY) $(if $(FILTER),-k '$(FILTER)')
test-scripts:
	PYTHONPATH=scripts scripts/run-unittests Tests/Scripts $(PYTHON_FILTER)

.PHONY: test-scenarios test-models
test-scenarios: simulator ## Run the fixed scenarios of the simulation of streams and views (FILTER=Failpoints)
	WEIR_SIMULATOR=$(OUTPUT)/release/simulatelife PYTHONPATH=scripts scripts/run-unittests Tests/Scenarios $(PYTHON_FILTER)

# The scenarios only compute, so they use the processor time that the contract leaves.
test-models: build-tests
	@scripts/overlap '-o simulator test-scenarios' '-o build-tests test-custom'

.PHONY: test-target
test-target: setup ## Run the tests of one target in an incremental debug build (NAME=RaftCore FILTER='part of a test name')
	@test -n '$(NAME)' || { echo 'test-target: NAME is required, for example: make test-target NAME=RaftCore' >&2; exit 2; }
	WEIR_COMMIT= WEIR_TEST_TARGET=$(NAME)Tests scripts/swift-build --build-tests --scratch-path .build-target \
		--disable-build-manifest-caching
	$(call TEST,.build-target/debug)

.PHONY: demo-shop test-end-to-end bench-services
demo-shop: build ## Run jobs/shop on three nodes under load (SHOP='--kills 5' kills nodes and checks that the totals balance)
	@scripts/demo-shop $(WEIR) $(SHOP)

test-end-to-end: build test-broker ## Run the end-to-end and SQL tests against the release binary (FILTER=CircuitBreakers)
	scripts/test-end-to-end $(WEIR) $(PYTHON_FILTER)

bench-services: build ## Benchmark services against nginx, Node, etcd and Erlang (FILTER=requests selects rows)
	@scripts/setup --bench-cluster
	scripts/bench-services $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

.PHONY: sql-tools check-sql check-sql-memory chaos-sql chaos-sql-stream bench-queries bench-sql bench-nexmark
SQL_PYTHON := .build/sql/bin/python
sql-tools:
	@scripts/setup --sql

check-sql: build sql-tools ## Compare SQL results with DuckDB's and PostgreSQL's, and run the suites in SUITES (SQL_SEEDS=0-999 generates more queries)
	$(SQL_PYTHON) scripts/check-sql $(WEIR) --suites $(SUITES) --switches $(if $(SQL_SEEDS),--seeds $(SQL_SEEDS))
	scripts/with-suite check-parquet $(SUITES)/parquet $(SQL_PYTHON) scripts/check-parquet $(WEIR) $(SUITES)/parquet

.PHONY: check-sql-clients bench-views bench-views-released
bench-views: build test-broker ## Compare a materialized view with PostgreSQL's (FILTER=lookup selects workloads)
	@scripts/setup --sql-clients
	scripts/bench-layers $(WEIR) --filter '$(FILTER)'
	.build/sql-clients/bin/python scripts/bench-views $(WEIR) --filter '$(FILTER)'
	scripts/build-released --optimised $(RELEASED_COMMIT) $(OPTIMISED_RELEASE)
	scripts/bench-shared-views $(WEIR) --filter '$(FILTER)' --released $(OPTIMISED_RELEASE)

bench-views-released: build test-broker ## Compare views and their layers with the previous release (FILTER=lookup selects workloads)
	@scripts/setup --sql-clients
	scripts/build-released --optimised $(RELEASED_COMMIT) $(OPTIMISED_RELEASE)
	scripts/bench-layers $(WEIR) --filter '$(FILTER)' --released $(OPTIMISED_RELEASE)
	.build/sql-clients/bin/python scripts/bench-views $(WEIR) --filter '$(FILTER)' --seconds 1 --released $(OPTIMISED_RELEASE)

check-sql-clients: build ## Run psql, JDBC and the Python drivers against a table and a view (FILTER=jdbc selects scenarios)
	@scripts/setup --sql-clients
	.build/sql-clients/bin/python scripts/check-sql-clients $(WEIR) --only $(FILTER)

check-sql-memory: build ## Check the peak memory and the results of queries whose data is far larger than --memory
	scripts/check-sql-memory $(WEIR)

chaos-sql: build sql-tools ## Run the TPC-H queries in SUITES on three nodes, and kill a node during each (QUERIES=03,18 selects some)
	scripts/with-suite chaos-sql $(SUITES)/tpch $(SQL_PYTHON) scripts/chaos-sql $(WEIR) --suites $(SUITES) --queries '$(QUERIES)'

chaos-sql-stream: build test-broker ## Kill workers and nodes KILLS=200 times under a SQL stream that maintains a topic and a map
	scripts/chaos-sql-stream $(WEIR) --kills $(KILLS)

.PHONY: check-avro bench-avro
check-avro: build sql-tools ## Compare the Avro reader and writer with fastavro on random schemas
	$(SQL_PYTHON) scripts/check-avro $(WEIR)

bench-avro: build sql-tools ## Benchmark a query over Avro files against fastavro and against JSON
	$(SQL_PYTHON) scripts/bench-avro $(WEIR)

.PHONY: bench-programs
bench-programs: build ## Compare FluentAI jobs with the same logic in Java (FILTER=kmeans selects jobs)
	@scripts/setup --java
	scripts/bench-programs $(WEIR) --filter '$(FILTER)'

.PHONY: bench-s3
bench-s3: build sql-tools ## Benchmark reads from an S3 server on the loopback interface (FILTER=scan selects rows)
	$(SQL_PYTHON) scripts/bench-s3 $(WEIR) --suites $(SUITES) --filter '$(FILTER)'

bench-queries: build sql-tools ## Benchmark everyday queries, TPC-H and TPC-DS against DuckDB and Polars (FILTER=tpch selects rows)
	$(SQL_PYTHON) scripts/bench-queries $(WEIR) --suites $(SUITES) --filter '$(FILTER)'

bench-sql: build sql-tools ## Benchmark TPC-H on CSV, on one core, with little memory and on workers (FILTER=csv selects rows)
	$(SQL_PYTHON) scripts/bench-sql $(WEIR) --suites $(SUITES) $(if $(FILTER),--filter '$(FILTER)')

bench-nexmark: build sql-tools ## Check the Nexmark streams against DuckDB and measure them (FILTER=q05 selects queries; FLINK=DIR adds Flink)
	$(SQL_PYTHON) scripts/bench-nexmark $(WEIR) --filter '$(FILTER)' $(if $(FLINK),--flink $(FLINK))

bench-postgres: build test-broker ## Compare reading, appending and upserting PostgreSQL rows with psql
	scripts/bench-postgres $(WEIR)

.PHONY: check-iceberg bench-iceberg chaos-iceberg
check-iceberg: build test-broker sql-tools ## Compare reading and writing Iceberg tables with pyiceberg
	WEIR=$(abspath $(WEIR)) PYTHONPATH=scripts $(SQL_PYTHON) scripts/run-unittests Tests/EndToEnd --pattern iceberg_peer.py

bench-iceberg: build test-broker sql-tools ## Compare reading one partition among 10,000 files with pyiceberg
	$(SQL_PYTHON) scripts/bench-iceberg $(WEIR)

chaos-iceberg: build test-broker sql-tools ## Kill nodes KILLS=200 times while a topic is written to an Iceberg table
	$(SQL_PYTHON) scripts/chaos-iceberg $(WEIR) --kills $(KILLS)

.PHONY: bench-postgres-changes chaos-postgres demo-postgres
bench-postgres-changes: build test-broker ## Compare reading PostgreSQL's changes with pg_recvlogical, and check the memory bound
	scripts/bench-postgres-changes $(WEIR) --filter '$(FILTER)'

chaos-postgres: build test-broker ## Kill nodes and PostgreSQL KILLS=200 times under a join of two tables and an Avro topic
	scripts/chaos-postgres $(WEIR) --kills $(KILLS)

.PHONY: chaos-life
chaos-life: build test-broker ## Take LIVES=100 pipelines, from SEED, through restarts, outages, migrations and restores
	scripts/chaos-life $(WEIR) --parallel 6 $$(seq $(SEED) $$(($(SEED) + $(LIVES) - 1)))

.PHONY: chaos-views
chaos-views: build test-broker ## Kill nodes and replace a materialized view KILLS=200 times while pandas and JDBC read it
	@scripts/setup --sql-clients
	.build/sql-clients/bin/python scripts/chaos-views $(WEIR) --drivers --kills $(KILLS)

demo-postgres: build ## Start PostgreSQL, pgbench and a job, and show the job's table of totals changing
	@scripts/setup --postgres
	@scripts/demo-postgres $(WEIR)

demo-stream: build test-broker ## Run the clickstream job between two Kafka topics, and show events produced, windows written and lag
	scripts/demo-stream $(WEIR)

lint: docs       ## Check the formatting and style of the Swift files, lint the scripts and the workflows, and build the site
	@scripts/setup --lint
	scripts/lint-scripts
	scripts/generate-message-codecs --check
	scripts/generate-help-topics --check
	scripts/generate-python-package --check
	swift format lint --strict --recursive --parallel $(SWIFT_FILES)

.PHONY: docs reference
docs:            ## Build the manual as a site with search in .build-docs/, and check its links
	@scripts/setup --docs
	.build/docs/bin/mkdocs build
	@echo "To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory .build-docs"

reference: build ## Regenerate the commands, settings and metrics in docs/reference (writes)
	scripts/generate-reference $(WEIR)

layers:          ## Check that imports respect the layers
	scripts/check-layers

# These fuzz targets require a second build of most of Weir, so only `make fuzz` runs them.
NIGHT_FUZZ := Backups History Messages

# `make verify` runs one of these parts. scripts/parts.py lists the files that select each.
PARTS := simulation cluster actors data streams savepoints jobs dashboard soak store sql sql-server sql-streams connectors postgres \
	s3-input s3-output iceberg backups kubernetes views view-failures view-sources
COMMIT_NUMBER := 0x$(shell git rev-parse --short=7 HEAD 2>/dev/null || echo 0)

.PHONY: verify-full verify-binary verify-simulation build-tests $(PARTS:%=verify-part-%)
.NOTPARALLEL:
# The simulations run last, because the simulator is built with the tests.
verify:          ## Run the CI checks: make test, linters, 80 s of simulation, and one part of the long checks (PART=actors)
	@scripts/setup
	@part=$$(scripts/parts.py --base '$(BASE)' $(if $(PART),--part $(PART))); \
	if [[ $$part == simulation ]]; then early= late=verify-part-$$part; else early=verify-part-$$part late=; fi; \
	WEIR_ROTATION=$(COMMIT_NUMBER) $(SUBMAKE) test SKIPS=$(or $(SKIPS),change) DURING_BUILD='sql-tools lint layers' \
		DURING_COMPILATION="verify-binary $$early" AFTER_COMPILATION="verify-simulation $$late"; \
	echo "verify: passed, with the part $$part of the long checks"

# The steps of `make verify-full` (see scripts/run-steps). The parallel steps mostly wait, and the longest come first.
# The serial steps keep the processors busy or measure the binary. `check-sql` includes the part `sql`.
REMAINDER := $(addprefix verify-,finished-jobs restart-outages punctual-records postgres-18 view-drivers replacement \
	python sql-process health separate-disks unusable-nodes tolerated-faults kept-output many-rounds)
SERIAL_PARTS := connectors jobs soak
PARALLEL_STEPS := $(REMAINDER) $(addprefix verify-part-,$(filter-out simulation sql $(SERIAL_PARTS),$(PARTS))) \
	verify-life verify-compatibility check-sql-clients
FIRST_STEPS := test-scripts verify-unit
SERIAL_STEPS := test-end-to-end test-jobs check-sql check-avro check-sql-memory chaos-sql verify-sql-crashes \
	verify-changes-memory $(SERIAL_PARTS:%=verify-part-%)
SERIAL_STEPS += test-custom verify-upgrade verify-part-simulation verify-new-seeds verify-fuzz verify-view-goals verify-waiting-join
SERIAL_STEPS += test-scenarios verify-simulated-lives

RELEASED := $(abspath $(or $(WEIR_RELEASED),.build-released/$(RELEASED_COMMIT)/weir))
QUICK_FUZZ := FUZZ_BUILD=debug FUZZ_SKIP='$(NIGHT_FUZZ)'
LONG_TESTS := WEIR_CONTRACT=full scripts/test-end-to-end $(WEIR)

.PHONY: verify-steps verify-remainder build-released $(filter verify-%,$(PARALLEL_STEPS) $(SERIAL_STEPS) $(FIRST_STEPS))
verify-full: DEPTH = 3
verify-full:     ## Run all tests, all long checks and a rolling upgrade on the release build; continues after an interruption (JOBS=3)
	@scripts/setup --sql-clients --browser --kubernetes
	@$(if $(WEIR_RELEASED),$(RELEASED) --version,scripts/build-released --check $(RELEASED_COMMIT) $(RELEASED))
	@scripts/count-tests --skips $(or $(SKIPS),full) $(SUBMAKE) verify-steps DEPTH=$(DEPTH)
	@echo 'verify-full: passed'

# A step is repeated if one of these variables has changed.
STEP_SETTINGS := DEPTH FILTER NAME QUERIES SQL_SEEDS FRESH_SECONDS FUZZ_SECONDS RELEASED WEIR_POSTGRES WEIR_CONTRACT
verify-steps:
	@$(SUBMAKE) lint layers test-target NAME=Tidy FILTER=
	@scripts/overlap 'test-broker sql-tools' '-o setup build'
	@scripts/run-steps $(OUTPUT)/verify-full $(if $(JOBS),--jobs $(JOBS)) \
		--settings '$(foreach name,$(STEP_SETTINGS),$(name)=$($(name))) $(wildcard $(SUITES)/*)' \
		--builds 'build-tests build-released' --first '$(FIRST_STEPS)' --parallel '$(PARALLEL_STEPS)' \
		--serial '$(SERIAL_STEPS)' -- $(BUILT) -o simulator

build-released:
	$(if $(WEIR_RELEASED),$(RELEASED) --version,scripts/build-released $(RELEASED_COMMIT) $(RELEASED))

verify-fuzz: setup
	$(QUICK_FUZZ) scripts/fuzz $(FUZZ_SECONDS)

verify-unit: test-broker build-tests build-released
	WEIR_RELEASED=$(RELEASED) $(call TEST,$(OUTPUT)/release)

verify-upgrade: build build-released
	scripts/upgrade-cluster $(RELEASED) $(WEIR) --catalog
	scripts/upgrade-cluster $(RELEASED) $(WEIR) --secured --actors
	WEIR_RELEASED=$(RELEASED) $(LONG_TESTS) -k LargeCluster.test_released -k test_released_versions.Upgrade

# Timings vary between machines, so only a threefold miss fails.
verify-view-goals: build test-broker
	@scripts/setup --sql-clients
	.build/sql-clients/bin/python scripts/bench-views $(WEIR) --filter 'visible|topic|idle' --tolerance 3

verify-waiting-join: build
	scripts/bench-waiting-join $(WEIR)

verify-remainder: $(REMAINDER) verify-sql-crashes verify-changes-memory
$(REMAINDER) verify-sql-crashes verify-changes-memory: build test-broker

verify-finished-jobs verify-restart-outages verify-punctual-records verify-sql-crashes verify-separate-disks \
		verify-unusable-nodes verify-tolerated-faults verify-kept-output verify-many-rounds:
	$(LONG_TESTS) -k test_$(subst -,_,$(@:verify-%=%))

verify-sql-process:
	$(LONG_TESTS) -k SQLProcess

verify-python:
	$(LONG_TESTS) -k test_python_contract -k PythonPipeline

verify-health:
	$(LONG_TESTS) -k LongHealth

verify-postgres-18:
	WEIR_POSTGRES=18 scripts/test-end-to-end $(WEIR) -k test_postgres

verify-view-drivers: KILLS = 9
verify-view-drivers: chaos-views

verify-replacement:
	scripts/test-replacement $(WEIR)

verify-changes-memory:
	scripts/bench-postgres-changes $(WEIR) --filter memory

verify-new-seeds: simulator
	scripts/simulate $(SIMULATE) --first $$(date +%s%N) --seconds $(FRESH_SECONDS) --seeds 1000000

verify-simulated-lives: simulator
	$(SIMULATE_LIFE) --shape local --seeds 200 --twice
	$(SIMULATE_LIFE) --shape rounds --seeds 40
	$(SIMULATE_LIFE) --shape words --seeds 40
	$(SIMULATE_LIFE) --shape timing --seeds 150
	$(SIMULATE_LIFE) --seeds 40 --twice
	$(SIMULATE_LIFE) --first 40 --seeds 500
	$(SIMULATE_LIFE) --first $(PYTHON_SEED) --seeds 40

# Each commit has its own range of seeds, and a rerun starts with the same seeds.
verify-simulation: simulator
	scripts/simulate $(SIMULATE) --first $$(($(COMMIT_NUMBER) * 100000)) --seeds 100000 --seconds 20
	$(SIMULATE_LIFE) --first $$(($(COMMIT_NUMBER) * 1000)) --seconds 60

verify-binary: build test-broker sql-tools verify-life verify-compatibility
	$(WEIR) test jobs --python $(CURDIR)/.build/python/bin/python
	scripts/test-jobs $(WEIR) --quick
	$(SQL_PYTHON) scripts/check-sql $(WEIR) --suites $(SUITES) --only 'generated|family-.*|combined-.*|tpch|tpcds' --seeds 6-7
	$(if $(WEIR_RELEASED),scripts/upgrade-cluster $(WEIR_RELEASED) $(WEIR) --catalog,@$(SKIP_UPGRADE))

SKIP_UPGRADE := PYTHONPATH=scripts python3 -c 'import reporting; reporting.skip("upgrade-cluster", reporting.NO_RELEASE)'

verify-life: build test-broker
	scripts/chaos-life $(WEIR) 0 8

verify-compatibility: build
	scripts/check-released $(WEIR)
	scripts/check-offers $(WEIR)

# Each part takes about a minute of processor time in the test build.
$(PARTS:%=verify-part-%): build test-broker

verify-part-simulation: simulator
	scripts/simulate $(SIMULATE) --first 0 --seeds $$((500 * $(DEPTH)))

verify-part-cluster:
	scripts/chaos-cluster $(WEIR) --nodes 5 --faults 10 --network auto
	scripts/eval-cluster $(WEIR)

verify-part-kubernetes:
	@scripts/setup --kubernetes
	.build/kubernetes/bin/python scripts/test-kubernetes $(WEIR)
	$(LONG_TESTS) -k LargeCluster

verify-part-actors:
	scripts/chaos-actors $(WEIR) --faults 5 --tokens 500 --hops 10 --network auto
	scripts/guarantees-actors $(WEIR)
	scripts/demo-shop $(WEIR) --port 0 --kills 3

verify-part-data:
	scripts/actors-cluster $(WEIR)
	scripts/chaos-data $(WEIR) --faults 8

verify-part-streams:
	scripts/chaos-stream $(WEIR) --kills 5 --events 10000 --seed 1
	scripts/chaos-cluster-stream $(WEIR) --kills 5 --events 6000 --workers 3

verify-part-savepoints:
	scripts/savepoint-cluster $(WEIR)

verify-part-backups:
	$(LONG_TESTS) -k test_backups

verify-part-jobs:
	scripts/rebalance-cluster $(WEIR) --stay 5
	scripts/chaos-jobs $(WEIR) --jobs 4 --mib 128
	scripts/trace-cluster $(WEIR)
	scripts/check-example

verify-part-dashboard:
	scripts/files-cluster $(WEIR)
	@scripts/setup --browser && scripts/test-dashboard $(WEIR)
	scripts/test-service-pages $(WEIR)

verify-part-soak:
	scripts/soak $(WEIR) --seconds 60

verify-part-store:
	scripts/chaos-store $(WEIR)

verify-part-views:
	scripts/chaos-views $(WEIR) --seed 1

verify-part-view-failures:
	$(LONG_TESTS) -k test_views.LongViews -k test_a_result_of_very_wide_rows -k test_ten_jobs_with

verify-part-view-sources:
	$(LONG_TESTS) -k LongViewsOfSources -k test_view_layers.RandomGraphs -k when_its_column_returns -k test_thirty_views \
		-k why_a_table_cannot_be_copied

verify-part-postgres:
	scripts/chaos-postgres $(WEIR) --seed 1

verify-part-iceberg: check-iceberg
	$(LONG_TESTS) -k IcebergCommits
	$(SQL_PYTHON) scripts/chaos-iceberg $(WEIR) --seed 1

verify-part-sql: sql-tools
	$(SQL_PYTHON) scripts/check-sql $(WEIR) --suites $(SUITES) --only generated

verify-part-sql-server:
	$(LONG_TESTS) -k SQLConnections
	$(LONG_TESTS) -k CatalogOnCluster

verify-part-sql-streams: sql-tools
	$(SQL_PYTHON) scripts/bench-nexmark $(WEIR) --only check --events 50000
	scripts/chaos-sql-stream $(WEIR) --kills 4 --seed 1
	scripts/chaos-eventual $(WEIR) --faults 3

verify-part-s3-output:
	$(LONG_TESTS) -k S3BatchOutput -k S3StreamOutput -k S3ClusterOutput

verify-part-s3-input: sql-tools
	$(LONG_TESTS) -k S3Input -k ParquetInBucket
	scripts/with-suite bench-s3 $(SUITES)/tpch $(SQL_PYTHON) scripts/bench-s3 $(WEIR) --suites $(SUITES) --filter cluster --scale 0.01

verify-part-connectors:
	$(LONG_TESTS) -k Contract

.PHONY: test-custom
test-custom: build-tests ## Run the connector contract against a build of Weir with custom connectors and the models
	scripts/test-end-to-end $(OUTPUT)/release/customweir $(ALLOW_EMPTY) -k '*.Custom*Contract.*$(if $(FILTER),$(FILTER)*)'

test-jobs: build test-broker ## Run the golden jobs with the release binary (NAME=word-count selects one)
	$(WEIR) test jobs/$(NAME) --python $(CURDIR)/.build/python/bin/python
	scripts/test-jobs $(WEIR) $(NAME)

.PHONY: test-dashboard
test-dashboard: build ## Test the dashboard in headless Chromium
	@scripts/setup --browser
	scripts/test-dashboard $(WEIR)

chaos-stream: build test-broker ## Kill a Kafka-to-Kafka stream KILLS=200 times, and compare its output with a recomputed result
	scripts/chaos-stream $(WEIR) --kills $(KILLS) --events $$((300 * $(KILLS)))

test-kafka: build ## Check Weir against your own Kafka cluster (BROKERS=host:port, PROPERTIES=file for TLS or SASL, FILTER=lag)
	@scripts/setup --kafka-client
	.build/kafka-client/bin/python scripts/test-kafka $(WEIR) '$(BROKERS)' --filter '$(FILTER)' $(if $(PROPERTIES),--properties '$(PROPERTIES)')

cluster: build   ## Run three local nodes until Ctrl-C; the first listens on 127.0.0.1:8401, and data is stored in .cluster/
	@scripts/cluster $(WEIR)

submit: build    ## Submit a job to the local cluster (JOB=word-count)
	@$(WEIR) submit $(CURDIR)/jobs/$(JOB)/job.fl --wait --overwrite \
		-D input='$(CURDIR)/jobs/$(JOB)/input/*' -D output=$(CURDIR)/.cluster/$(JOB)

chaos-cluster: build test-broker ## Kill and partition nodes under client load (KILLS=200), and kill workers and nodes during jobs and streams
	scripts/chaos-cluster $(WEIR) --nodes 5 --faults $(KILLS) --network auto
	scripts/chaos-actors $(WEIR) --nodes 5 --faults $(KILLS) --actors 10000 --tokens 10000 --hops 50 --network auto
	scripts/chaos-data $(WEIR) --nodes 5 --faults $(KILLS) --network auto
	scripts/chaos-eventual $(WEIR) --faults $(KILLS)
	scripts/chaos-jobs $(WEIR) --jobs 30
	scripts/chaos-jobs $(WEIR) --jobs 30 --mib 1024 --nodes 5 --any --network auto
	scripts/chaos-cluster-stream $(WEIR) --kills 30 --events 30000 --nodes 5 --workers 3 --any --network auto
	scripts/chaos-cluster-stream $(WEIR) --kills $(KILLS) --events $$((1000 * $(KILLS)))
	scripts/chaos-cluster-stream $(WEIR) --kills $(KILLS) --events $$((1000 * $(KILLS))) --workers 3

soak: build      ## Run jobs, a stream, maps and restarts; fail if memory, file or disk usage grows (SOAK_SECONDS=3600)
	scripts/soak $(WEIR) --seconds $(SOAK_SECONDS)

bench-cluster: build ## Benchmark replicated writes against etcd, and data exchange against iperf3 (FILTER=put-64 selects rows)
	@scripts/setup --bench-cluster
	@$(BUILD) --product exchange
	scripts/bench-cluster $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

bench-actors: build ## Benchmark actors against Erlang and etcd, and measure failover (FILTER=send selects rows)
	@scripts/setup --bench-cluster
	scripts/bench-actors $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

bench-scale: build simulator ## Measure joins, failure detection and idle costs with up to 50 real and 500 simulated nodes
	scripts/bench-scale $(WEIR) --simulator $(SIMULATE)

bench-eventual: build ## Benchmark calls per second on eventually consistent data, and the idle cost of a large map
	scripts/bench-eventual $(WEIR)

oracle: setup    ## Compare interpreter, VM, native code and kernels on generated programs (PROGRAMS=100000 SEED=0 KIND=programs, maps or loops, STRESS=1)
	$(BUILD) --product oracle
	scripts/oracle $(OUTPUT)/release/oracle --programs $(PROGRAMS) --seed $(SEED) --kind $(KIND) $(if $(STRESS),--stress)

# Returns the value of a variable if the user has set it.
given = $(if $(filter-out file undefined,$(origin $(1))),$($(1)))
LIFE_OPTIONS = --first $(SEED) $(if $(SHAPE),--shape $(SHAPE)) $(if $(FAULT),--fault $(FAULT))

simulate: simulator ## Simulate SEEDS=500 life cycles of streams and views from SEED; SEED=42 alone prints one (EVENTS=3,7 SHAPE=views)
	$(SIMULATE_LIFE) $(LIFE_OPTIONS) $(if $(EVENTS),--events $(EVENTS)) \
		$(if $(call given,SEEDS),--seeds $(SEEDS),$(if $(call given,SEED),--show))

mutants: simulator ## Restore thirteen corrected faults of streams and views, and require that the seeds find eleven (FAULT=COMMIT selects one)
	$(SIMULATE_LIFE) $(LIFE_OPTIONS) --seeds 1000 --mutants 10
	$(SIMULATE_LIFE) $(LIFE_OPTIONS) --first $(PYTHON_SEED) --seeds 100 --mutants 1

simulate-coverage: setup ## Measure which lines of the life cycle's shells SEEDS=60 simulated life cycles reach
	WEIR_BUILD=test WEIR_COVERAGE=1 scripts/swift-build -c release --scratch-path .build-coverage --product simulatelife
	scripts/simulate-life .build-coverage/release/simulatelife $(LIFE_OPTIONS) --seeds $(or $(call given,SEEDS),60) --coverage

simulate-raft: simulator ## Simulate Raft with one seed and print its events (SEED=42; WHAT=data or the name of a planted bug)
	$(SIMULATE) show $(SEED) $(or $(WHAT),$(BUG))

simulate-many: simulator ## Simulate Raft with SEEDS=10000 seeds from SEED in child processes, and stop at the first violation
	scripts/simulate $(SIMULATE) --first $(SEED) --seeds $(SEEDS) $(if $(SERVICE),--service $(SERVICE)) $(if $(BUG),--bug $(BUG))

mutants-raft: simulator ## Report how many seeds the simulation of Raft needs to find each planted bug (at most SEEDS=10000)
	$(SIMULATE) mutants $(SEED) $(SEEDS)

.PHONY: simulator
simulator: setup
	@$(BUILD) --product simulate
	@$(BUILD) --product simulatelife

fuzz: setup      ## Fuzz all parsers for FUZZ_SECONDS=60 in total
	@scripts/fuzz $(FUZZ_SECONDS)

fix:             ## Format the Swift files in place (writes)
	swift format --in-place --recursive --parallel $(SWIFT_FILES)

bench-stream: build ## Benchmark streams against reference programs (FILTER=sliding selects rows)
	@scripts/setup --bench
	scripts/bench-stream $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

.PHONY: bench-scale-out
bench-scale-out: build test-broker sql-tools ## Estimate the speed-up of each kind of job on eight nodes (FILTER=sort selects rows)
	$(SQL_PYTHON) scripts/bench-scale-out $(WEIR) --filter '$(FILTER)'

.PHONY: bench-growth
bench-growth: build ## Benchmark the cost of small updates at ten times the state (FILTER=session selects rows)
	scripts/bench-growth $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

.PHONY: check-aging
check-aging: build ## Check that a node's disk and memory level off during 20,000 checkpoints (about 40 minutes)
	scripts/check-aging $(WEIR)

bench-kafka: build test-broker ## Benchmark the throughput and latency of Kafka-to-Kafka streams (FILTER=latency selects rows)
	@scripts/setup --bench --kafka-client
	.build/kafka-client/bin/python scripts/bench-kafka $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

bench-python: build test-broker ## Benchmark Python functions and sources against DuckDB, Bytewax and ADBC (FILTER=plain selects rows)
	@scripts/setup --bench-python
	.build/bench-python/bin/python scripts/bench-python $(WEIR) --filter '$(FILTER)'

bench: build     ## Benchmark Weir against the reference programs (FILTER=word-count selects rows)
	@scripts/setup --bench
	scripts/bench $(WEIR) $(if $(FILTER),--filter '$(FILTER)')

flamegraph: build  ## Profile a command into .flamegraph/weir.svg (RUN='run jobs/word-count/job.fl --overwrite')
	scripts/flamegraph --output .flamegraph/weir.svg -- $(WEIR) $(RUN)

new-connector:   ## Create a connector skeleton that passes verify (NAME=redis; writes)
	scripts/new-connector '$(NAME)'

new-job:         ## Create a job skeleton that passes verify (NAME=my-job; writes)
	scripts/new-job '$(NAME)'

accept-jobs:     ## Recompute jobs/*/expected without Weir (writes; review the diff)
	scripts/golden-expected
