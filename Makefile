# `make demo` and `make test` do all the set-up by themselves; as root or as a user with sudo.

TARGET := $(or $(CARGO_TARGET_DIR),target)

PREFIX ?= /usr/local

FINDS := $(patsubst finds/%/find.json,%,$(wildcard finds/*/find.json))

# The adapters whose systems `raftq get` downloads; some need micromamba.
DOWNLOADED := consul nomad ovsdb rabbitmq seaweedfs vault
SCENARIOS := sanity clients restart partition slow flaky wan pause membership snapshot storm \
	power disk clock pressure bridge watch workloads ids queue

.PHONY: help setup setup-host setup-test setup-dev setup-labs setup-systems setup-dist build build-raftq build-bench install uninstall dist demo demo-etcd \
	$(FINDS:%=find-%) test test-quick test-docs test-timing test-systems tests-built \
	test-all $(SCENARIOS:%=test-%) test-bugs test-bugs-wire \
	test-upgrade test-healthy test-busy test-bare test-stock test-deaths test-mistakes test-endings test-simulation test-fleet test-labs finds bench-hunt bench-bugs bench-mutants bench-shrink bench-fleet bench-disk bench-long \
	check bench bench-clients bench-check bench-decode bench-table fuzz \
	lint lint-rust lint-text lint-web lint-scripts page pictures clean-host

help:
	@echo 'make setup       install what is missing (apt), put the systems of all adapters into .tools/'
	@echo 'make setup-dev   the same, and a browser, promtool and npm for tests and lints'
	@echo 'make build       release build of raftq, and of the node of the adapter openraft'
	@echo 'make install     put raftq into /usr/local/bin (PREFIX=/usr: into /usr/bin); make uninstall'
	@echo 'make dist        packages for machines without a compiler, into target/dist'
	@echo 'make demo        start a Raft cluster, cut its leader off, kill another; was it right?'
	@echo 'make demo-etcd   the same with etcd'
	@echo '                (DEMO_ARGS="--topology loopback" on one loopback instead)'
	@echo 'make find-NAME   a real bug of a released system, and a control without it; about two minutes:'
	@echo '                $(FINDS)'
	@echo 'make finds       all of them, with their rates; writes docs/finds.md'
	@echo 'make test        the quick tests; what needs root runs as root'
	@echo 'make test-timing  the tests that need an idle machine'
	@echo 'make test-systems whole clusters, outside servers, Docker, Kubernetes, ssh, browser, tutorial'
	@echo 'make test-deaths each death of raftq twenty times under load, with the measured gaps'
	@echo 'make test-mistakes  each wrong name, path, field and port in turn (MISTAKES=n: a sample)'
	@echo 'make test-endings   each signal in each phase on a running cluster'
	@echo 'make test-simulation  random rules and inputs in virtual time, for 30 minutes (SECONDS=n SEED=n)'
	@echo 'make test-labs   only Docker and Kubernetes; nodes get 20 new addresses in a cut (TRIES=n)'
	@echo 'make test-fleet  clusters on several sandboxed hosts; the same verdicts as on one (SEEDS=n)'
	@echo 'make test-NAME   one scenario: $(SCENARIOS)'
	@echo '                (RUN_ARGS="--adapter etcd --seed 7" for another system or seed)'
	@echo 'make test-upgrade     a learner, a downgrade and a rolling upgrade of etcd'
	@echo 'make test-bugs   each deliberate bug of the embedded cluster, and which check catches it'
	@echo 'make test-bugs-wire   those that break Raft itself, caught by what nodes say to each other'
	@echo 'make test-healthy     100 healthy runs (RUNS=n JOBS=n): none violated, at most 2 undecided'
	@echo 'make test-busy   200 longer ones (RUNS=n), half of them on busy CPUs: none violated'
	@echo 'make test-bare   make demo and make test in a minimal Debian with only Rust and make'
	@echo 'make test-stock  the package on Debian 13 with systemd, in QEMU (CASES=names RAFTQ=binary or .deb)'
	@echo 'make test-all    every adapter in every scenario; writes docs/matrix.md (two hours; JOBS=n)'
	@echo 'make check       formatting, lints and the tests that need no root'
	@echo 'make bench       compare with a plain queue and with none'
	@echo 'make bench-clients   a thousand clients beside the verdict loop: how late are packets?'
	@echo 'make bench-fleet what 3, 10 and 30 agents cost, and how soon they adopt rules'
	@echo 'make bench-disk  the speed of the disk of a node, with and without the layer for faults'
	@echo 'make bench-long  memory and files of an attached raftq in an hour at a high rate (SECONDS=n)'
	@echo 'make bench-hunt  how soon raftq hunt finds known bugs (SEEDS=n LIMIT=seconds BUGS=names JOBS=n)'
	@echo 'make bench-bugs  which bugs of examples/own-raft it finds (the same variables)'
	@echo 'make bench-mutants  which mutants of hashicorp/raft it finds (the same variables)'
	@echo 'make bench-shrink  how well raftq shrink reduces five of them (BUGS=names)'
	@echo 'make bench-check how long raftq check takes for each workload, and how much memory'
	@echo 'make bench-decode  what reading a message on the wire costs, on captures of real clusters'
	@echo 'make bench-table what 10,000 rules cost: to compile, and by packet (needs valgrind)'
	@echo 'make fuzz        every parser, ten minutes each (SECONDS=n; TARGETS="rules history")'
	@echo 'make lint        formatting and lints'
	@echo 'make pictures    the pictures in the README, made from a real run'
	@echo 'make page        bundle web/src into crates/report/assets, which is committed (needs npm)'
	@echo 'make clean-host  remove what killed runs left on this host'

setup:
	@tools/setup.sh

setup-host:
	@tools/setup.sh host

setup-dist:
	@tools/setup.sh dist

# Only one of them at a time can use apt.
setup-test: setup-host
	@tools/setup.sh test

setup-dev: setup-test
	@tools/setup.sh dev

# Each target builds only what it runs.
build: build-raftq
	@tools/run.sh user cargo build --release --package raftq-openraft

build-raftq:
	@tools/run.sh user cargo build --release --package raftq --bins

build-bench:
	@tools/run.sh user cargo build --release --package raftq --package raftq-bench --bins

install: build-raftq
	@tools/install.sh $(abspath $(TARGET))/release $(DESTDIR)$(PREFIX)/bin

uninstall:
	@tools/install.sh - $(DESTDIR)$(PREFIX)/bin

dist: setup-dist
	@tools/run.sh user tools/dist.sh $(abspath $(TARGET))

# Only what it runs, and without optimisation, which would double the time until the first result.
demo: setup-host
	@tools/run.sh user cargo build --package raftq --bin raftq --no-default-features
	@tools/run.sh root $(TARGET)/debug/raftq run tests/scenarios/demo.yaml $(RUN_ARGS)

demo-etcd: setup
	@tools/run.sh user cargo build --package raftq --bin raftq --no-default-features
	@tools/run.sh root $(TARGET)/debug/raftq run tests/scenarios/demo.yaml --adapter etcd $(DEMO_ARGS)

$(FINDS:%=find-%): find-%: setup build-raftq
	@finds/get.sh $*
	@tools/run.sh root tools/find.py $(abspath $(TARGET))/release/raftq $(abspath $(TARGET))/finds $* \
		$(RUNS)

finds: setup build-raftq
	@finds/get.sh $(FINDS)
	@tools/run.sh root tools/find.py $(abspath $(TARGET))/release/raftq $(abspath $(TARGET))/finds all

test: tests-built
	@$(MAKE) --no-print-directory --jobs=2 test-quick test-docs

test-quick:
	@tools/test.sh default

# The examples in doc comments.
test-docs:
	@said=$$(tools/run.sh user cargo test --workspace --doc 2>&1) || { echo "$$said"; exit 1; }

test-timing: setup-test
	@tools/test.sh timing

setup-labs: setup-dev
	@tests/labs/setup.sh

setup-systems: setup-labs
	@tools/clients.sh

test-systems: setup-systems tests-built
	@tools/run.sh user $(TARGET)/debug/raftq get $(DOWNLOADED)
	@tools/test.sh systems
	@tools/web.sh test

tests-built: setup-test
	@tools/test.sh built

test-mistakes: setup-test
	@RAFTQ_MISTAKES=$(or $(MISTAKES),all) tools/test.sh long --no-capture proof::mistakes::

test-endings: setup-test
	@RAFTQ_ENDINGS=all tools/test.sh long running::endings::

test-simulation: setup-host
	@tools/run.sh user env RAFTQ_SIMULATION_SECONDS=$(or $(SECONDS),1800) RAFTQ_SIMULATION_SEED=$(or $(SEED),0) \
		cargo test --workspace --test simulation -- --nocapture random_scripts

test-deaths: setup-test
	@RAFTQ_DEATHS=20 tools/test.sh long --no-capture death::

test-labs: setup-labs
	@RAFTQ_TRIES=$(or $(TRIES),20) tools/test.sh systems labs::

test-fleet: setup-dev
	@RAFTQ_FLEET_SEEDS=$(or $(SEEDS),3) tools/test.sh long --no-capture fleet::

$(SCENARIOS:%=test-%) test-upgrade: test-%: setup $(if $(findstring openraft,$(RUN_ARGS)),build,build-raftq)
	@tools/run.sh root $(TARGET)/release/raftq run tests/scenarios/$*.yaml $(RUN_ARGS)

test-bugs: setup build-raftq
	@tools/run.sh root tools/bugs.sh $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/bugs clients $(BUGS)

test-bugs-wire: setup build-raftq
	@tools/run.sh root tools/bugs.sh $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/bugs-wire wire $(BUGS)

# After a failure the root stays, and tools/bare.sh runs further commands in it.
test-bare:
	@tools/run.sh root rm -rf --one-file-system $(TARGET)/bare
	@tools/run.sh user mkdir -p $(TARGET)
	@tools/run.sh root tools/bare.sh $(TARGET)/bare sh -c 'make demo && make test'
	@tools/run.sh root rm -rf --one-file-system $(TARGET)/bare

test-stock: $(if $(RAFTQ),,dist)
	@tools/setup.sh stock
	@tools/run.sh user tests/stock/run.sh $(abspath $(TARGET))/stock \
		$(or $(RAFTQ),$(TARGET)/dist/raftq_*_amd64.deb) $(CASES)

test-healthy: setup build
	@tools/run.sh user $(TARGET)/release/raftq get $(DOWNLOADED)
	@tools/run.sh root tools/healthy.py $(TARGET)/release/raftq $(TARGET)/healthy \
		$(RUNS:%=--runs %) $(JOBS:%=--jobs %)

test-busy: setup build
	@finds/get.sh $(FINDS)
	@tools/run.sh root tools/watched.py $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/busy $(or $(RUNS),200)

test-all: setup build
	@tools/run.sh user $(TARGET)/release/raftq get $(DOWNLOADED)
	@tools/run.sh root env JOBS=$(JOBS) tools/matrix.py $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/matrix docs/matrix.md $(SCENARIOS)

check: lint setup-test
	@tools/test.sh rootless

# Root only measures: files of its own in target/ would be in the user's way.
bench: setup build-bench
	@tools/run.sh user make --silent -C bench OUT=$(abspath $(TARGET))/bench
	@tools/run.sh root env RAFTQ_BENCH_BUILT=1 bench/run

bench-clients: setup build-bench
	@tools/run.sh root env RAFTQ_BENCH_BUILT=1 bench/clients
	@tools/run.sh root tools/sandbox.sh $(TARGET)/release/raftq-bench-requests

bench-fleet: setup build-raftq
	@tools/run.sh root tools/sandbox.sh bench/fleet $(abspath $(TARGET))/release/raftq $(HOSTS)

bench-disk: setup build-raftq
	@tools/run.sh root tools/sandbox.sh bench/disk $(abspath $(TARGET))/release/raftq $(ROUNDS)

bench-long: setup-host build-raftq
	@tools/run.sh root tools/sandbox.sh bench/long.py $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/long/$$(date +%Y%m%dT%H%M%S) --seconds $(or $(SECONDS),3600)

bench-hunt: setup build-raftq
	@finds/get.sh $(FINDS)
	@tools/run.sh root env JOBS=$(JOBS) bench/hunt $(abspath $(TARGET))/release/raftq \
		$(abspath $(TARGET))/hunts $(or $(SEEDS),20) $(or $(LIMIT),45) $(BUGS)

bench-bugs: setup build-raftq
	@tools/run.sh root bench/hunt_bugs.py --raftq $(abspath $(TARGET))/release/raftq \
		--out $(abspath $(TARGET))/hunt-bugs/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),90) \
		--seeds $$(seq -s, $(or $(SEEDS),1)) --parallel $(or $(JOBS),1) $(BUGS)

bench-mutants: setup build-raftq
	@bench/mutants/build.sh
	@tools/run.sh root bench/hunt_bugs.py --mutants --raftq $(abspath $(TARGET))/release/raftq \
		--out $(abspath $(TARGET))/hunt-mutants/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),120) \
		--seeds $$(seq -s, $(or $(SEEDS),3)) --parallel $(or $(JOBS),1) $(BUGS)

bench-shrink: setup build-raftq
	@tools/run.sh root bench/shrink_bugs.py --raftq $(abspath $(TARGET))/release/raftq \
		--out $(abspath $(TARGET))/shrink-bugs/$$(date +%Y%m%dT%H%M%S) $(BUGS)

bench-check: setup-host build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench check --raftq $(TARGET)/release/raftq

bench-decode: setup-host build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench decode

bench-table: setup-host build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench table

fuzz: setup-host
	@tools/run.sh user tools/fuzz.sh $(or $(SECONDS),600) $(TARGETS)

# Two parts, so that `make -j2 lint` installs what tests need while the Rust code is compiled.
lint: lint-rust lint-web lint-scripts

lint-rust: lint-text
	@tools/run.sh user cargo clippy --workspace --all-targets --quiet -- -D warnings

# What needs no compiler.
lint-text: setup-host
	@tools/run.sh user cargo fmt --all --check
	@tools/run.sh user tools/words.sh
	@if tools/run.sh user sh -c 'command -v cargo-deny' >/dev/null; then \
		tools/run.sh user cargo deny --log-level error check; \
	else echo 'lint: cargo deny is not installed, so deny.toml is not checked here'; fi

lint-scripts: setup-dev
	@tools/run.sh user tools/lint-scripts.sh

lint-web: setup-dev
	@tools/web.sh check

pictures: setup-dev build-raftq
	@tools/run.sh user cargo build --release --workspace --bin raftq-picture
	@tools/run.sh root tools/pictures.sh $(abspath $(TARGET))/release

page: setup-dev
	@tools/web.sh build

clean-host: build-raftq
	@tools/run.sh root $(TARGET)/release/raftq clean
