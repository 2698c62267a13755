# Patina's everyday commands. `make help` lists them; `make demo` and `make test` are all that a fresh machine with Swift needs.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

SWIFT ?= swift
# `patina version` prints this. A source archive has no .git, and the commit of an enclosing repository would be wrong.
export PATINA_COMMIT ?= $(shell [ -e .git ] && git describe --always --dirty --abbrev=8 --exclude='*' 2>/dev/null)
DEBUG := .build/debug/patina
RELEASE := .build/release/patina
# The README's path. It links to the executable that `make demo`, `make release` or `make test` left last.
PATINA := .build/bin/patina
USE = mkdir -p $(dir $(PATINA)) && ln -sfn $(patsubst .build/%,../%,$(1)) $(PATINA)
# SQLITE=system links the system's library even if it is too old. Every build compiles with the system's header, so a change only relinks.
SQLITE := current
SELECT_SQLITE := python3 scripts/packages/sqlite.py --use $(SQLITE) .build/sqlite
# The chosen SQLite comes first in the search path, and the package manager relinks when its folder changes. See Package.swift.
LIBRARY_PATHS := -Xlinker "-L$$(readlink .build/sqlite)" $$(pkg-config --cflags-only-I --libs-only-L \
	sqlite3 gnutls libngtcp2 libnghttp2 libzstd | sed -E 's/(^| )-I/ -Xcc -I/g; s/(^| )-L/ -Xlinker -L/g')
SWIFT_BUILD := env PATINA_LIBRARY_PATHS=1 $(SWIFT) build $(LIBRARY_PATHS)
# What `swift test` runs. That would wait for a build that is under way.
TESTS := .build/release/patinaPackageTests.xctest --testing-library swift-testing
DEBUG_TESTS := $(subst release,debug,$(TESTS))
# With colours in a terminal and none in a file, these would be two builds, each of which replaces the other.
PLAIN := --no-color-diagnostics
# Line tables are enough for backtraces. Full debug information and the default linker slow down the build.
LINE_TABLES := -debug-info-format none -Xswiftc -gline-tables-only
DEBUGGING := $(PLAIN) $(LINE_TABLES) -Xswiftc -use-ld=lld
# The quickest build from scratch: whole modules, without optimisation or debug information.
QUICK := -c release --scratch-path .build/quick $(PLAIN) -debug-info-format none -Xswiftc -Onone -Xswiftc -use-ld=lld
# The same bytes in whatever folder they are built. It would show in the debug information, in the names of the compiler's cached C modules,
# and in the hash by which the compiler tells an object that is up to date.
ANYWHERE := -Xswiftc -file-prefix-map -Xswiftc "$(CURDIR)=." \
	-Xswiftc -Xfrontend -Xswiftc -no-clang-module-breadcrumbs -Xswiftc -Xfrontend -Xswiftc -disable-incremental-llvm-codegen
# The one build for the executable, the tests and the programs in Tests. Package.swift says what PATINA_OPTIMISED adds.
OPTIMISED := -c release $(PLAIN) $(LINE_TABLES) $(ANYWHERE) -Xswiftc -enable-testing
BUILD := PATINA_OPTIMISED=1 $(SWIFT_BUILD) $(OPTIMISED)
# For the builds that include the executable.
BUILD_RELEASE := scripts/release-stamp.sh record env $(BUILD)
RUN := PATINA_OPTIMISED=1 PATINA_LIBRARY_PATHS=1 $(SWIFT) run $(LIBRARY_PATHS) $(OPTIMISED)
# Tests that wait for sockets, threads and processes. In one process with whole simulations, they would wait for its threads in vain.
WAITING := ^(IO|Logging|Runtime|Web|HTTP|Client|Templates|Services|Consul|Agent|Live)Tests\.
UNIT_TESTS := scripts/unit-tests.sh '$(WAITING)'
PHASE := PHASES=.build/phases.txt scripts/phase.sh
# Has a folder of its own, because `make test` does not need it.
SCHEMATHESIS := .venv/schemathesis-4.32.5
# The Python environment of `make docs`, which needs neither Swift nor the tools of the tests.
MKDOCS := .build-docs
PACKAGE = DENO="$(abspath .venv/bin/deno)" .venv/bin/python3 scripts/packages/run.py
# Comes with the toolchain. The library has no `main`, because the fuzzer has one.
LIBFUZZER = $(wildcard $(dir $(realpath $(shell command -v $(SWIFT))))../lib/clang/*/lib/linux/libclang_rt.fuzzer_no_main-$(shell uname -m).a)
COMMA := ,
FORMATTED := Package.swift Sources Tests Benchmarks/Package.swift Benchmarks/Sources

# No target is a file, except those that install Schemathesis and MkDocs.
.PHONY: $(shell sed -nE 's/^([a-z][a-z0-9-]*):.*/\1/p' Makefile)

##@ Everyday

help: ## List the everyday targets, and the others in groups (ALL=1 describes those too)
	@awk -v all="$(ALL)" -f scripts/help.awk Makefile

demo: deps-build ## Run a simulated and a live cluster, with a quick, unoptimised build unless the optimised one is up to date
	@# The README uses psql next.
	@command -v psql >/dev/null || scripts/install-dependencies.sh --for build postgresql-client
	@if scripts/release-stamp.sh check; then $(call USE,$(RELEASE)); else \
		echo 'make demo: building without optimisation; `make release` builds the executable for production'; \
		$(SWIFT_BUILD) $(QUICK) --product patina; $(call USE,.build/quick/release/patina); fi
	$(PATINA) dev demo

release: deps-build ## Build the optimised executable, .build/release/patina
	$(BUILD_RELEASE) --product patina
	@$(call USE,$(RELEASE))

test: deps ## Lint, and run the unit tests, the end-to-end tests and the tests of the client libraries
	@mkdir -p .build && rm -f .build/phases.txt
	@$(PHASE) lint $(MAKE) --no-print-directory lint
	@$(PHASE) build $(MAKE) --no-print-directory build-tests
	@$(PHASE) 'unit tests' $(UNIT_TESTS) $(TESTS)
	@$(PHASE) 'end-to-end and client tests' python3 scripts/e2e/run.py --patina $(RELEASE)
	@echo && cat .build/phases.txt

check: deps ## Build and run some test targets for debugging (SUITE=Store or SUITE=Store,Feeds; FILTER=regex picks tests)
	@[ -n "$(SUITE)" ] || { echo 'make check: name a folder of Tests, for example: make check SUITE=Store' >&2; exit 1; }
	@for suite in $(subst $(COMMA), ,$(SUITE)); do grep -q "name: \"$${suite}Tests\"" Package.swift || \
		{ echo "make check: Package.swift has no test target $${suite}Tests" >&2; exit 1; }; done
	@PATINA_SUITE=$(SUITE) scripts/phase.sh build $(SWIFT_BUILD) $(DEBUGGING) --product patinaPackageTests
	@scripts/phase.sh tests $(DEBUG_TESTS) $(if $(FILTER),--filter '$(FILTER)') \
		$$(printf '%sTests.\n' $(subst $(COMMA), ,$(SUITE)) | grep -qE '$(WAITING)' && echo --no-parallel)

e2e: deps release ## Run the end-to-end and client tests (ONLY=name selects some, nightly ones too; OPTIONS=--list)
	$(BUILD) --product budget
	python3 scripts/e2e/run.py --patina $(RELEASE) $(OPTIONS) $(ONLY)

# The runner first installs the further packages that need sudo. Each part builds what it needs.
test-nightly: deps ## Run what `make test` leaves out, which takes hours (ONLY="fuzz year"; OPTIONS=--list or --tenth)
	@python3 scripts/nightly/run.py $(OPTIONS) $(ONLY)

lint: deps ## Check the formatting of Swift files; lint and type-check the Python files that are newer than those checks
	$(SWIFT) format lint --strict --recursive --parallel $(FORMATTED)
	.venv/bin/ruff check --quiet
	scripts/check-types.sh

format: ## Format all Swift files in place
	$(SWIFT) format --in-place --recursive --parallel $(FORMATTED)

docs: $(MKDOCS)/installed.txt ## Build the manual as a static site with search, in .build/site (SOURCE_URL=URL links to source code)
	@$(MKDOCS)/bin/python3 scripts/docs/build.py --source-url "$(SOURCE_URL)"

packages: release deps-packages docs ## Write Debian packages, an archive, an image, the manual and the client libraries to dist (ONLY="debian image")
	@$(PACKAGE) $(ONLY)

clean: ## Delete what was built, and the Python environments
	rm -rf .build .build-previous $(MKDOCS) Benchmarks/.build .venv dist runs
	git worktree prune

##@ Building and set-up

deps: ## Install missing Debian packages and the Python environment of the tests (nothing missing: no network)
	@scripts/install-dependencies.sh
	@$(SELECT_SQLITE)

deps-build:
	@scripts/install-dependencies.sh --for build
	@$(SELECT_SQLITE)

deps-nightly:
	@scripts/install-dependencies.sh --for nightly

deps-containers:
	@scripts/install-dependencies.sh podman crun conmon netavark iptables busybox-static
	@scripts/install-consul-programs.sh traefik

deps-packages:
	@scripts/install-dependencies.sh --for packages

$(MKDOCS)/installed.txt: scripts/docs/requirements.txt
	python3 -m venv --clear $(MKDOCS)
	$(MKDOCS)/bin/python3 -m pip install --quiet --disable-pip-version-check --no-deps --requirement $<
	@cp $< $@

build: deps ## Build everything for debugging
	$(SWIFT_BUILD) $(DEBUGGING)

build-tests: deps ## Build the tests, with the optimised modules of `make release`
	$(BUILD_RELEASE) --build-tests
	@$(call USE,$(RELEASE))

screenshots: deps-nightly release ## Regenerate the screenshots in docs/images
	python3 scripts/screenshots/run.py --patina $(RELEASE)

##@ Parts of `make test`

unit: build-tests ## Run the unit tests alone
	$(UNIT_TESTS) $(TESTS)

e2e-debug: deps ## Run end-to-end tests against the debug executable, which builds much faster (ONLY=name picks some)
	$(SWIFT_BUILD) $(DEBUGGING) --product patina
	python3 scripts/e2e/run.py --patina $(DEBUG) $(ONLY)

test-clients: deps release ## Check the client libraries, with agents that their tests start
	python3 scripts/e2e/run.py --patina $(RELEASE) client_libraries.python client_libraries.typescript

budget: deps ## Compare what rows, events and requests cost with Tests/Budget/figures.json (OPTIONS=--write makes that the budget)
	$(BUILD) --product budget
	python3 scripts/budget/run.py $(OPTIONS)

##@ Long tests

test-debug: deps ## Run the unit tests in the debug build, with its assertions
	$(SWIFT_BUILD) $(DEBUGGING) --build-tests
	$(UNIT_TESTS) $(DEBUG_TESTS)

# Their scripts need git, which `release` does not install.
test-scale test-upgrade: deps

test-packages: packages test-packaged-ngtcp2 ## Install, upgrade and purge them on hosts with bare Debians; run the archive and the image (PREVIOUS=commit; needs root)
	@scripts/install-dependencies.sh --for packages mmdebstrap iproute2 lintian
	@$(PACKAGE) --out .build-packages/again >/dev/null
	@python3 scripts/installing/run.py --previous "$(or $(PREVIOUS),f7fdc83)" --again .build-packages/again $(OPTIONS)

test-packaged-ngtcp2: build-tests deps-packages ## Run the runtime's tests and the rule-breaking peer with the ngtcp2 of the packages
	library=$$(python3 scripts/packages/ngtcp2.py) && export LD_LIBRARY_PATH="$$library" && \
		$(TESTS) --no-parallel --filter '^RuntimeTests\.' && python3 scripts/e2e/run.py --patina $(RELEASE) quic_rules.

test-postgres-random: deps release ## Compare 50,000 random statements on the PostgreSQL port with Debian's PostgreSQL (OPTIONS="--seed 2")
	python3 scripts/e2e/postgres_random.py --patina $(RELEASE) $(OPTIONS)
	python3 scripts/e2e/postgres_random.py --patina $(RELEASE) --indexed --count 10000 $(OPTIONS)

test-postgres-histories: deps release ## Compare 2,000 random histories of DDL, writes and transactions with Debian's PostgreSQL (OPTIONS="--help")
	python3 scripts/e2e/postgres_histories.py --patina $(RELEASE) $(OPTIONS)

test-sqlalchemy: deps release ## Run SQLAlchemy's suite for dialects against an agent
	@PATINA="$(abspath $(RELEASE))" clients/python/suite/run.sh $(OPTIONS)

test-capture: deps release ## Capture 12 real agents behind delayed links, and a simulated cluster of 1,000 hosts
	python3 scripts/e2e/run.py --patina $(RELEASE) capturing.

test-callers: release ## Play Coolify, Uncloud and others that install and call `corrosion`, on three hosts each; needs root (ONLY=uncloud; ARCHIVE=file)
	@scripts/install-dependencies.sh iproute2 openssl socat sqlite3-tools
	python3 scripts/callers/run.py --patina $(RELEASE) $(if $(ARCHIVE),--archive "$(ARCHIVE)") $(OPTIONS) $(ONLY)

test-consul-programs: deps release ## Run real Traefik, Nomad, HAProxy, nginx and consul against agents; needs root and micromamba (ONLY=nomad)
	@scripts/install-consul-programs.sh
	python3 scripts/e2e/run.py --patina $(RELEASE) $(if $(ONLY),consul_programs.$(ONLY),consul_programs.)

test-applications: deps release ## Run PowerDNS, Gitea and JupyterHub on two hosts, through an upgrade of their schemas; needs micromamba (ONLY=gitea)
	@scripts/install-applications.sh
	python3 scripts/e2e/run.py --patina $(RELEASE) application_$(ONLY)

test-containers: deps-containers release ## Run the guide to containers with real Podman and Traefik on two hosts; needs root and micromamba
	python3 scripts/e2e/run.py --patina $(RELEASE) podman_guide.

test-discovery: deps release ## Five agents under random deployments and faults serve no dead instance and lose no live one; needs root and micromamba (OPTIONS="--seconds 600 --seed 1")
	@scripts/install-consul-programs.sh
	python3 scripts/soak/discovery_faults.py --patina $(RELEASE) $(OPTIONS)

test-fleet: deps ## Up to 30 hosts from the Debian package in three regions go through the manual's procedures; needs root (45 minutes; OPTIONS="--help")
	@scripts/install-dependencies.sh --for packages mmdebstrap iproute2
	@$(MAKE) --no-print-directory packages ONLY=debian
	.venv/bin/python3 scripts/fleet/run.py --patina $(RELEASE) --package dist/patina_*deb$$(. /etc/os-release && echo $$VERSION_ID)_*.deb \
		$(if $(PREVIOUS),--previous "$(PREVIOUS)") $(OPTIONS)

test-scale: release ## Run scenarios/scale and sweep the size of a cluster; writes results/scale.md (over an hour; the largest takes 18 GiB; OPTIONS="--help")
	python3 scripts/scale/run.py --patina $(RELEASE) $(OPTIONS)

test-networks: deps release ## Run scenarios/networks with 20 seeds each and its swarm with 1,000, and print their figures (OPTIONS="--live")
	python3 scripts/networks/run.py --patina $(RELEASE) $(OPTIONS)

test-subscriptions: deps release ## Kill agents under 1,000 subscribers for 10 minutes: nobody misses a change (OPTIONS="--seconds 60")
	python3 scripts/soak/subscriptions.py --patina $(RELEASE) $(OPTIONS)

test-year: deps release ## Five agents go through renewals, a CA rotation, lost, replaced and ephemeral hosts (7 minutes; OPTIONS="--previous EXECUTABLE")
	python3 scripts/e2e/year.py --patina $(RELEASE) $(OPTIONS)
	python3 scripts/e2e/run.py --patina $(RELEASE) lost_writes.half_a_transaction

test-thin-link: deps release ## A new agent gets 20 MB over 1 Mbit/s while its connections are reset every 20 s (4 minutes; OPTIONS="--help")
	python3 scripts/e2e/thin_link.py --patina $(RELEASE) $(OPTIONS)

soak: deps release ## Five agents under writes while machines, files and paths misbehave: no acknowledged row is lost (MINUTES=30, OPTIONS=--without-faults)
	python3 scripts/soak/cluster.py --patina $(RELEASE) --minutes $(or $(MINUTES),30) $(OPTIONS)

soak-small: deps release $(SCHEMATHESIS) ## One agent with 192 MiB, 1,024 descriptors and a read-only root outlives drawn requests, hungry queries and slow clients (MINUTES=60)
	PYTHONPATH=$(SCHEMATHESIS) .venv/bin/python3 scripts/soak/small.py --patina $(RELEASE) --minutes $(or $(MINUTES),60) $(OPTIONS)

test-upgrade: release ## Run clusters of this build and an earlier one in every mixture (PREVIOUS=commit)
	@[ -n "$(PREVIOUS)" ] || { echo 'make test-upgrade: say which commit: PREVIOUS=commit' >&2; exit 1; }
	@python3 scripts/upgrade/run.py --patina $(RELEASE) --previous "$(PREVIOUS)" $(OPTIONS)

test-api: deps ## Compare the public declarations with an earlier build's, and build the manual's programs from outside (PREVIOUS=commit)
	@[ -n "$(PREVIOUS)" ] || { echo 'make test-api: say which commit: PREVIOUS=commit' >&2; exit 1; }
	@python3 scripts/api/run.py --previous "$(PREVIOUS)" $(OPTIONS)

test-random: build-tests ## Run 100,000 random schemas and workloads beside plain SQLite (CASES="5000 1": how many, from which), 50,000 random queries that are followed (QUERIES), both for a token with few rights (RIGHTS), and 10,000 power losses
	$(RUN) random-cases $(or $(CASES),100000)
	$(RUN) random-queries $(or $(QUERIES),50000)
	$(RUN) random-cases $(or $(RIGHTS),2000) rights
	$(RUN) random-queries $(or $(QUERIES),50000) rights
	PATINA_CHECK_INVARIANTS=1 CRASH_POINTS=$(or $(CRASHES),5000) $(TESTS) --filter 'SimTests\.CrashPointTests'

test-store-seeds: build-tests ## Run more seeds of the store's oracle and convergence tests (SEEDS=10000, CONVERGENCE_SEEDS=1000)
	PATINA_SEEDS=$(or $(SEEDS),10000) STORE_SEEDS=$(or $(CONVERGENCE_SEEDS),1000) $(TESTS) --filter '^StoreTests\.(Oracle|Convergence)Tests'

test-exhaustive: build-tests ## Run all short histories of the merge, and measure sync against its bound for every width of a sketch
	PATINA_EXHAUSTIVE=1 SYNC_SESSIONS=1 $(TESTS) --filter 'SmallScope|SyncCostTests/everyWidth'

test-migrations: deps ## Run 5,000 random histories of schema and data changes on 3 to 5 stores (CASES="100 1": how many, from which)
	$(RUN) random-cases $(or $(CASES),5000) migrations

test-first-run: deps ## Run `make demo` and the README's commands in a fresh clone on a bare Debian 12, and print their times; needs root
	@scripts/install-dependencies.sh mmdebstrap
	@python3 scripts/installing/first_run.py

test-system-sqlite: ## Run the unit tests with the system's SQLite, which a plain `swift build` links
	$(MAKE) --no-print-directory unit SQLITE=system

test-debian13: ## Build on Debian 13, and run the tests of QUIC and of PostgreSQL's parser and a live scenario with its libraries
	@scripts/install-dependencies.sh mmdebstrap
	@scripts/test-debian13.sh

test-debian-unstable: deps ## Run the store's tests with the SQLite of Debian unstable
	@scripts/install-dependencies.sh mmdebstrap
	@scripts/test-sqlite.sh unstable

##@ Fuzzers

# Those that are unit tests use the debug build, because only that checks the bounds of unsafe buffers.
CHECK = $(MAKE) --no-print-directory check

fuzz: deps ## Look with libFuzzer for bytes that end, hang or swell whatever reads them: 10 million for all decoders together (RUNS=1000 ONLY="peers http")
	PATINA_FUZZ=1 $(SWIFT_BUILD) $(PLAIN) -c release --product fuzz --scratch-path .build/fuzz -Xswiftc -enable-testing \
		-Xswiftc -Xfrontend -Xswiftc -sanitize=fuzzer -Xlinker $(LIBFUZZER) -Xlinker -lstdc++
	python3 scripts/fuzz/decoders.py --program .build/fuzz/release/fuzz --runs $(or $(RUNS),1250000) $(ONLY)

fuzz-sql: deps ## Call every SQL function and table-valued function with hostile values, a million times in 2 GiB (CALLS="5000 1": how many, first seed)
	$(BUILD) --product random-cases
	ulimit -v 2097152 && .build/release/random-cases $(or $(CALLS),1000000) sql

fuzz-dns: ## Answer a million mutated DNS packets
	DNS_FUZZ_PACKETS=$(or $(RUNS),1000000) $(CHECK) SUITE=DNS FILTER=fuzz

fuzz-postgres: deps release ## Send a million mutated frames to the PostgreSQL protocol's state machine, and to an agent that may use 256 MiB
	POSTGRES_FUZZ_FRAMES=$(or $(RUNS),1000000) $(CHECK) SUITE=PostgresWire FILTER=WireFuzzTests
	POSTGRES_FUZZ_FRAMES=$(or $(RUNS),1000000) python3 scripts/e2e/run.py --patina $(RELEASE) postgres_server.fuzzed_frames

fuzz-http: ## Send a million random and mutated requests, cut at random places, to the HTTP/1.1 and HTTP/2 sessions
	WEB_FUZZ_CONNECTIONS=$(or $(RUNS),235000) $(CHECK) SUITE=Web FILTER='\.FuzzTests'

fuzz-openapi: deps release $(SCHEMATHESIS) ## Send requests that are drawn from /v1/openapi.json to an agent (OPTIONS="--examples 1000")
	@PYTHONPATH=$(SCHEMATHESIS) .venv/bin/python3 scripts/fuzz/openapi.py --patina $(RELEASE) $(OPTIONS)

$(SCHEMATHESIS): | deps
	@.venv/bin/python3 -m pip install --quiet --disable-pip-version-check --target $@ $(subst -,==,$(notdir $@))

fuzz-scripts: ## Run a million mutated scripts and templates within small limits
	RHAI_FUZZ_SCRIPTS=$(or $(RUNS),1000000) $(CHECK) SUITE=Rhai FILTER=ScriptFuzzTests

fuzz-json: deps ## Give parse_json of templates a million seeded inputs, in 256 MiB (INPUTS="1000 5": how many, from which)
	$(BUILD) --product random-json
	ulimit -v 262144 && .build/release/random-json $(or $(INPUTS),1000000)

##@ Benchmarks

bench-clients: deps release ## Set each client library beside a bare HTTP client of its language
	@$(BUILD) --product client-benchmark >&2
	@for bench in clients/*/bench.sh .build/release/client-benchmark; do PATINA="$(abspath $(RELEASE))" "$$bench"; done

measure: deps release ## Print the figures of results/agent.md, and some others, as measured on this machine
	python3 scripts/measure/run.py --patina $(RELEASE) $(ONLY)

measure-capture: deps release ## Compare ten runs of 12 agents with their captured scenario: results/sim-to-live.md (15 minutes; needs an idle machine)
	python3 scripts/measure/capture.py --patina $(RELEASE) $(OPTIONS)

bench-postgres: deps release ## Compare with PostgreSQL and Consul (OPTIONS="--only rows,literals --seconds 1 --consul PATH")
	@python3 scripts/measure/postgres.py --patina $(RELEASE) $(OPTIONS)

measure-postgres-regression: deps release ## Count how the PostgreSQL port answers 40 of PostgreSQL's regression files (ONLY="join with")
	python3 scripts/measure/postgres_regression.py --patina $(RELEASE) $(ONLY)

measure-postgres-sqlalchemy: deps release ## Count the tests of SQLAlchemy's suite that pass on the PostgreSQL port (OPTIONS="-k JSONTest")
	.venv/bin/python3 scripts/measure/postgres_sqlalchemy.py --patina $(RELEASE) $(OPTIONS)

measure-containers: deps-containers release ## Measure the time from a container's start to DNS on another host; needs root and micromamba (OPTIONS="--containers 100")
	python3 scripts/measure/container_start.py --patina $(RELEASE) $(OPTIONS)

measure-rebuild: deps release ## Measure how long writes wait during schema changes of a million rows, beside plain SQLite (OPTIONS="--rows 100000")
	python3 scripts/measure/rebuild.py --patina $(RELEASE) $(OPTIONS)

measure-ddl: deps release ## Measure single DDL statements on a schema of 500 tables, beside plain SQLite (OPTIONS="--tables 100")
	python3 scripts/measure/ddl.py --patina $(RELEASE) $(OPTIONS)

measure-guided: deps release ## Count the seeds that swarms need to find mistakes, with guidance and without: results/guided.md (OPTIONS="--help")
	python3 scripts/measure/guided.py --patina $(RELEASE) $(OPTIONS)

measure-why: release ## Ask `patina sim why` about every mutant, and print the tables of results/why.md (ONLY="cell-dropped foreign-hand"; OPTIONS="--help")
	python3 scripts/measure/why.py --patina $(RELEASE) $(OPTIONS) $(ONLY)

bench-store: deps ## Measure the store beside plain SQLite, one JSON object a line (OPTIONS="--only write8 --rounds 3"; --instructions)
	@$(SWIFT_BUILD) $(PLAIN) -c release --package-path Benchmarks --product StoreBenchmark >&2
	@Benchmarks/.build/release/StoreBenchmark $(OPTIONS)

bench-store-beside: deps ## The same for this store and that of an earlier commit, in turn (PREVIOUS=commit, OPTIONS="--only write8,merge8")
	@$(SWIFT) build $(PLAIN) -c release --package-path Benchmarks --product StoreBenchmark >&2
	@python3 scripts/measure/store_beside.py --previous "$(or $(PREVIOUS),a156ff9)" $(OPTIONS)

bench-subscriptions: release ## Measure how soon subscribers hear of a write, and what they cost (OPTIONS="--seconds 5")
	python3 scripts/measure/subscriptions.py --patina $(RELEASE) $(OPTIONS)

bench-tracing: deps release ## Measure what tracing costs, off and sampled (OPTIONS="--previous EXECUTABLE")
	python3 scripts/measure/tracing.py --patina $(RELEASE) $(OPTIONS)

bench-http: deps release ## Measure the HTTP API beside nginx (OPTIONS="--seconds 10 --rounds 5")
	@scripts/install-dependencies.sh wrk nghttp2-client
	@python3 scripts/measure/beside_nginx.py --patina $(RELEASE) $(OPTIONS)

bench-services: release ## Measure how fast services are found, over DNS and HTTP (OPTIONS="--only dns")
	@scripts/install-dependencies.sh dnsperf wrk
	@python3 scripts/measure/discovery.py --patina $(RELEASE) $(OPTIONS)

bench-templates: deps release ## Measure what templates cost, and how soon a file and an nginx follow a write (OPTIONS="--moves 100")
	@python3 scripts/measure/templates.py --patina $(RELEASE) $(OPTIONS)

bench-operate: release ## Measure what metrics and the page of the cluster cost, and an idle agent with all doors open (OPTIONS="--rounds 30")
	@scripts/install-dependencies.sh wrk
	@python3 scripts/measure/operate.py --patina $(RELEASE) $(OPTIONS)
