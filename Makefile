# `make demo` and `make test` do all the set-up by themselves; as root or as a user with sudo.
# docs/contributing.md explains the builds and the groups of tests.

# For recipes: the shell expands it to one word, also if the path has spaces.
TARGET := "$$(tools/target-dir.sh)"

PREFIX ?= /usr/local

FINDS := $(patsubst finds/%/find.json,%,$(wildcard finds/*/find.json))

# The adapters whose systems `raftq get` downloads; some need micromamba.
DOWNLOADED := consul nomad ovsdb rabbitmq seaweedfs vault
# Those that it builds with Go or Maven: for make test-systems, and for make finds-newest.
BUILT := etcd:v3.7 kafka sofajraft
NEWEST := etcd:v3.7 hashicorp:v1.7 nats:v2.15.3
ALL_BUILT := $(sort $(BUILT) $(NEWEST) etcd:v3.6 kafka:v4.0 ratis sofajraft:v1.4.0)
# The tests that CI has no time for: they repeat a mechanism with another large system. It needs
# only Consul of those above.
OUTSIDE_CI := test(/^(labs::systems|adapters::sofajraft)::/) \
	| test(/^labs::kubernetes::(a_laptop|pods_are_judged)/) \
	| test(/^shipped::(current_etcd|kafka|nomad|ovsdb|rabbitmq|seaweedfs|vault)_/)
SCENARIOS := sanity clients restart partition slow flaky wan pause membership snapshot storm \
	power disk clock pressure bridge watch workloads ids queue

# The targets that need each group of tools/setup.sh.
GROUPS := cargo host etcd test user long dev labs bare bench dist fuzz mutants etcd-mutants stock stores go java
need.cargo := build build-raftq build-bench install clean-host test-docs test-simulation test-proposals lint-rust \
	lint-text test-histories bench-check bench-decode bench-table
need.host := setup-host demo bench-long
need.etcd := demo-etcd
need.test := setup-test test test-quick tests-built
need.user := setup finds finds-newest $(FINDS:%=find-%) $(SCENARIOS:%=test-%) test-upgrade test-bugs test-bugs-wire \
	test-healthy test-busy test-all bench bench-clients bench-fleet bench-disk bench-hunt bench-bugs \
	bench-mutants bench-etcd-mutants bench-real bench-systems bench-pairs bench-drawn bench-shrink bench-fixes \
	bench-several bench-busy
need.long := test-disks test-timing test-mistakes test-endings test-deaths test-steady test-evidence
need.dev := setup-dev check lint lint-scripts lint-web test-fleet page pictures
need.labs := setup-labs setup-systems test-labs test-systems test-systems-ci test-systems-rest
need.bare := test-bare
need.bench := setup bench
need.dist := setup-dist dist $(if $(RAFTQ),,test-stock)
need.fuzz := fuzz
need.mutants := bench-mutants bench-drawn
need.etcd-mutants := bench-etcd-mutants bench-drawn
need.stock := test-stock
need.stores := test-stores
ALL_FINDS := finds test-busy bench-hunt bench-real
need.go := $(ALL_FINDS) test-healthy bench-systems finds-newest find-etcd-defrag find-etcd-first-start \
	find-etcd-streams find-hashicorp-vote
need.java := $(ALL_FINDS) test-healthy bench-systems bench-pairs bench-drawn $(need.labs) \
	$(addprefix find-,$(filter kafka-% ratis-% sofajraft-%,$(FINDS)))

goals = $(filter $1,$(MAKECMDGOALS))
NEEDED := $(foreach group,$(GROUPS),$(if $(call goals,$(need.$(group))),$(group))) \
	$(if $(call goals,$(ALL_FINDS)),$(FINDS:%=find-%),$(call goals,find-%)) \
	$(if $(call goals,test-busy),$(ALL_BUILT:%=get-%)) \
	$(if $(call goals,test-systems-ci),get-consul) \
	$(if $(call goals,test-systems test-systems-rest test-healthy),$(BUILT:%=get-%)) $(if $(call goals,finds-newest),sid $(NEWEST:%=get-%)) \
	$(if $(call goals,test-systems test-systems-rest test-steady test-healthy test-all bench-systems),$(DOWNLOADED:%=get-%))
WITH_SETUP := $(sort $(foreach group,$(GROUPS),$(need.$(group))))

.PHONY: help help-all needed uninstall systems-downloaded systems-built $(WITH_SETUP)

help:
	@echo 'make demo             start a Raft cluster, cut its leader off, kill another; was it right?'
	@echo 'make demo-etcd        the same with etcd (DEMO_ARGS="--topology loopback": on one loopback)'
	@echo 'make install          put raftq into /usr/local/bin (PREFIX=/usr: into /usr/bin)'
	@echo 'make find-NAME        a real bug of a released system, and a control without it; names are in finds/'
	@echo 'make test             the quick tests; what needs root runs as root'
	@echo 'make test-systems     whole clusters, outside servers, Docker, Kubernetes, ssh, browser, tutorial'
	@echo 'make check            formatting, lints and the tests that need no root (needs setup-dev)'
	@echo 'make bench            compare with a plain queue and with none'
	@echo 'make dist             packages for machines without a compiler, into target/dist'
	@echo 'make clean-host       remove what killed runs left on this host'
	@printf '\n%s\n' 'Each lists what it has to install, and asks on a terminal. `make help-all` shows all targets.'

help-all: help
	@printf '\nSetup\n'
	@echo 'make setup            put the systems of all adapters into .tools/'
	@echo 'make setup-dev        the same, and what tests and lints need: nextest, a browser, promtool, npm'
	@echo 'make setup-host       only what make demo needs'
	@echo 'make setup-test       only what make test needs'
	@echo 'make setup-labs       setup-dev, Docker and Kubernetes'
	@echo 'make setup-systems    what make test-systems needs'
	@echo 'make setup-dist       what make dist needs'
	@printf '\nBuilds and generated files\n'
	@echo 'make build            release build of raftq, and of the node of the adapter openraft'
	@echo 'make pictures         the pictures in the README, made from a real run'
	@echo 'make page             bundle web/src into crates/report/assets, which is committed (needs npm)'
	@echo 'make build-raftq      release build of raftq alone'
	@echo 'make build-bench      the same with the benchmarks'
	@echo 'make uninstall        remove what make install has installed'
	@printf '\nTests\n'
	@echo 'make finds            every find-NAME, with its rate; writes docs/finds.md'
	@echo '                      $(FINDS)'
	@echo 'make finds-newest     which finds the latest tested releases still have (BUGS=names RUNS=n)'
	@echo 'make test-systems-ci  the part of test-systems that CI runs'
	@echo 'make test-systems-rest  the other part: large servers, alone and in Docker and Kubernetes'
	@echo 'make test-timing      the tests that need an idle machine'
	@echo 'make test-deaths      each death of raftq twenty times under load, with the measured gaps'
	@echo 'make test-mistakes    each wrong name, path, field and port in turn (MISTAKES=n: a sample)'
	@echo 'make test-endings     each signal in each phase on a running cluster'
	@echo 'make test-steady      cut, run and hunt on five running systems, healthy and degraded'
	@echo 'make test-simulation  random rules and inputs in virtual time, for 30 minutes (SECONDS=n SEED=n)'
	@echo 'make test-evidence    generated runs that lose evidence, for 30 minutes (SECONDS=n SEED=n)'
	@echo 'make test-proposals   proposed protocols for 500 generated captures of correct Rafts (CAPTURES=n SEED=n)'
	@echo 'make test-histories   histories of other projects with known verdicts (RAFTQ_HISTORIES=directory)'
	@echo 'make test-labs        only Docker and Kubernetes; nodes get 20 new addresses in a cut (TRIES=n)'
	@echo 'make test-fleet       clusters on several sandboxed hosts; the same verdicts as on one (SEEDS=n)'
	@echo 'make test-NAME        one scenario: $(SCENARIOS)'
	@echo '                      (RUN_ARGS="--adapter etcd --seed 7" for another system or seed)'
	@echo 'make test-upgrade     a learner, a downgrade and a rolling upgrade of etcd'
	@echo 'make test-bugs        each deliberate bug of the embedded cluster, and which check catches it'
	@echo 'make test-bugs-wire   those that break Raft itself, caught by what nodes say to each other'
	@echo 'make test-healthy     100 healthy runs (RUNS=n JOBS=n ADAPTERS=names): none violated, at most 2 undecided'
	@echo 'make test-busy        200 longer ones (RUNS=n), half of them on busy CPUs: none violated'
	@echo 'make test-bare        make demo and make test in a minimal Debian with only Rust and make'
	@echo 'make test-stock       the package on Debian 13 with systemd, in QEMU (CASES=names RAFTQ=binary or .deb)'
	@echo 'make test-disks       random file operations on the disk of a node and on ext4, for 20 minutes (SECONDS=n SEED=n)'
	@echo 'make test-stores      SQLite, LMDB, RocksDB and bbolt under 200 disk faults each (FAULTS=n SEED=n STORES=names)'
	@echo 'make test-all         most adapters in every scenario; writes docs/matrix.md (two hours; JOBS=n)'
	@echo 'make fuzz             every parser, ten minutes each (SECONDS=n; TARGETS="rules history")'
	@echo 'make test-quick       make test without the examples in doc comments'
	@echo 'make test-docs        only those examples'
	@echo 'make tests-built      only build the quick tests (RAFTQ_BUILD=full: all tests)'
	@printf '\nLints\n'
	@echo 'make lint             formatting and lints'
	@echo 'make lint-rust        clippy, and lint-text'
	@echo 'make lint-text        rustfmt, words, licences'
	@echo 'make lint-scripts     shell, Python, Go, Java, and the clients'
	@echo 'make lint-web         the page of the report'
	@printf '\nBenchmarks\n'
	@echo 'make bench-clients    a thousand clients beside the verdict loop: how late are packets?'
	@echo 'make bench-fleet      what 3, 10 and 30 agents cost, and how soon they adopt rules'
	@echo 'make bench-disk       the speed of the disk of a node, with and without the layer for faults'
	@echo 'make bench-long       memory and files of an attached raftq in an hour at a high rate (SECONDS=n)'
	@echo 'make bench-hunt       how soon raftq hunt finds known bugs (SEEDS=n LIMIT=seconds BUGS=names JOBS=n)'
	@echo 'make bench-bugs       which bugs of examples/own-raft it finds (the same variables)'
	@echo 'make bench-mutants    which mutants of hashicorp/raft it finds (the same variables)'
	@echo 'make bench-etcd-mutants  the same for mutants of etcd'
	@echo 'make bench-real       hunts for ten bugs of unmodified releases (LIMIT=seconds BUGS=names)'
	@echo 'make bench-systems    ten minutes in each shipped system: file points, finds (LIMIT=seconds ADAPTERS=names)'
	@echo 'make bench-drawn      a bug for each thing that a run draws, against an earlier binary (BASELINE=path, LIMIT)'
	@echo 'make bench-pairs      the pairs that hunts reach, against an earlier binary (BASELINE=path, and the same)'
	@echo 'make bench-shrink     how well raftq shrink reduces five of them (BUGS=names)'
	@echo 'make bench-fixes      ten of them from the hunt to the proof of their fix (SEED=n BUGS=names)'
	@echo 'make bench-several    the finds of hunts with three of them at once (BUGS=names)'
	@echo 'make bench-busy       the finds of hunts beside twenty busy processes'
	@echo 'make bench-check      how long raftq check takes for each workload, and how much memory'
	@echo 'make bench-decode     what reading a message on the wire costs, on captures of real clusters'
	@echo 'make bench-table      what 10,000 rules cost: to compile, and by packet (needs valgrind)'

# One setup for all targets on the command line, so that it asks once.
needed:
	@tools/setup.sh $(or $(strip $(NEEDED)),cargo)

$(WITH_SETUP): needed

# Each target builds only what it runs.
build: build-raftq
	@tools/run.sh user cargo build --release --package raftq-openraft --package raftq-kafka

build-raftq:
	@tools/run.sh user cargo build --release --package raftq --bins

build-bench:
	@tools/run.sh user cargo build --release --package raftq --package raftq-bench --bins

install:
	@tools/run.sh user cargo build --release --package raftq --package raftq-kafka --bins
	@tools/dist/install.sh $(TARGET)/release "$(DESTDIR)$(PREFIX)/bin"

uninstall:
	@tools/dist/install.sh - "$(DESTDIR)$(PREFIX)/bin"

dist:
	@tools/run.sh user tools/dist/dist.sh $(TARGET)

# With --examples, cargo chooses the features that it chooses for tests, so they reuse this build.
demo:
	@tools/run.sh user cargo build --bin raftq --examples
	@tools/run.sh root $(TARGET)/debug/raftq run tests/scenarios/demo.yaml $(RUN_ARGS)

demo-etcd:
	@tools/run.sh user cargo build --bin raftq --examples
	@tools/run.sh root $(TARGET)/debug/raftq run tests/scenarios/demo.yaml --adapter etcd $(DEMO_ARGS)

$(FINDS:%=find-%): find-%: build-raftq
	@finds/get.sh $*
	@tools/run.sh root tools/experiments/find.py $(TARGET)/release/raftq $(TARGET)/finds $* \
		$(RUNS)

finds: build-raftq
	@finds/get.sh $(FINDS)
	@tools/run.sh root tools/experiments/find.py $(TARGET)/release/raftq $(TARGET)/finds all

finds-newest: build-raftq
	@tools/run.sh user $(TARGET)/release/raftq get $(NEWEST)
	@finds/unpack-sid.sh
	@tools/run.sh root tools/experiments/newest.py $(TARGET)/release/raftq $(TARGET)/newest \
		$(BUGS) $(RUNS:%=--runs %)

test: tests-built
	@$(MAKE) --no-print-directory --jobs=2 --old-file=needed test-quick test-docs

test-quick:
	@tools/test.sh default

# The examples in doc comments.
test-docs:
	@tools/test.sh docs

test-timing:
	@tools/test.sh timing

test-systems test-systems-rest:
	@RAFTQ_BUILD=full tools/test.sh built
	@$(MAKE) --no-print-directory --jobs=2 systems-downloaded systems-built
	@tools/test.sh systems $(if $(filter %-rest,$@),-E '$(OUTSIDE_CI)')
	@tools/web.sh test

test-systems-ci:
	@RAFTQ_BUILD=full tools/test.sh built
	@tools/run.sh user $(TARGET)/systems/raftq get consul
	@tools/test.sh systems -E 'not ($(OUTSIDE_CI))'
	@tools/web.sh test

# Parts of test-systems. One waits for the network, while the other one compiles.
systems-downloaded:
	@tools/run.sh user $(TARGET)/systems/raftq get $(DOWNLOADED)

systems-built:
	@tools/run.sh user $(TARGET)/systems/raftq get $(BUILT)

tests-built:
	@tools/test.sh built

test-mistakes:
	@RAFTQ_MISTAKES=$(or $(MISTAKES),all) tools/test.sh long --no-capture proof::mistakes::

test-endings:
	@RAFTQ_ENDINGS=all tools/test.sh long running::endings::

test-steady:
	@RAFTQ_BUILD=full tools/test.sh built
	@tools/run.sh user $(TARGET)/systems/raftq get consul nomad vault
	@RAFTQ_STEADY=all tools/test.sh long --no-capture running::states:: fleet::running::

test-simulation:
	@tools/run.sh user env RAFTQ_SIMULATION_SECONDS=$(or $(SECONDS),1800) RAFTQ_SIMULATION_SEED=$(or $(SEED),0) \
		cargo test --workspace --profile systems --test simulation -- --nocapture random_scripts

test-proposals:
	@tools/run.sh user env RAFTQ_CAPTURES=$(or $(CAPTURES),500) RAFTQ_FIRST_SEED=$(or $(SEED),0) \
		cargo test --workspace --profile systems --test proposals -- --nocapture no_proposal_accuses

test-evidence:
	@RAFTQ_EVIDENCE_SECONDS=$(or $(SECONDS),1800) RAFTQ_EVIDENCE_SEED=$(or $(SEED),0) tools/test.sh evidence

test-histories:
	@test -s "$(RAFTQ_HISTORIES)/expected.tsv" || \
		{ echo 'Set RAFTQ_HISTORIES to a directory with an expected.tsv; see docs/contributing.md' >&2; exit 1; }
	@tools/run.sh user cargo build --bin raftq --examples
	@tools/run.sh user tools/testing/histories.sh $(TARGET)/debug/raftq "$(RAFTQ_HISTORIES)"

test-deaths:
	@RAFTQ_DEATHS=20 tools/test.sh long --no-capture death::

test-labs:
	@RAFTQ_TRIES=$(or $(TRIES),20) tools/test.sh systems labs::

test-fleet:
	@RAFTQ_FLEET_SEEDS=$(or $(SEEDS),3) tools/test.sh long --no-capture fleet::

$(SCENARIOS:%=test-%) test-upgrade: test-%: $(if $(findstring openraft,$(RUN_ARGS)),build,build-raftq)
	@tools/run.sh root $(TARGET)/release/raftq run tests/scenarios/$*.yaml $(RUN_ARGS)

test-bugs: build-raftq
	@tools/run.sh root tools/experiments/bugs.sh $(TARGET)/release/raftq \
		$(TARGET)/bugs clients $(BUGS)

test-bugs-wire: build-raftq
	@tools/run.sh root tools/experiments/bugs.sh $(TARGET)/release/raftq \
		$(TARGET)/bugs-wire wire $(BUGS)

# After a failure the root stays, and tools/testing/minimal-debian.sh runs further commands in it.
test-bare:
	@tools/run.sh root rm -rf --one-file-system $(TARGET)/bare
	@tools/run.sh user mkdir -p $(TARGET)
	@tools/run.sh root tools/testing/minimal-debian.sh $(TARGET)/bare sh -c 'make demo && make test'
	@tools/run.sh root rm -rf --one-file-system $(TARGET)/bare

test-stock: $(if $(RAFTQ),,dist)
	@tools/run.sh user tests/stock/run.sh $(TARGET)/stock \
		$(or $(RAFTQ),$(TARGET)/dist/raftq_*_amd64.deb) $(CASES)

test-disks: build-raftq
	@tools/run.sh root tools/sandbox.sh python3 -B tests/disks/main.py $(TARGET)/release/raftq \
		--seconds $(or $(SECONDS),1200) --seed $(or $(SEED),0)

test-stores: build-raftq
	@tools/run.sh user tests/stores/bbolt/build.sh $(TARGET)/stores/bbolt
	@tools/run.sh root tools/sandbox.sh python3 -B tests/stores/run.py $(TARGET)/release/raftq \
		$(TARGET)/stores/bbolt $(TARGET)/stores/$$(date +%Y%m%dT%H%M%S) \
		$(FAULTS:%=--faults %) $(SEED:%=--seed %) $(if $(STORES),--stores $(STORES))

test-healthy: build
	@tools/run.sh user $(TARGET)/release/raftq get $(DOWNLOADED) $(ALL_BUILT)
	@tools/run.sh root tools/experiments/healthy.py $(TARGET)/release/raftq $(TARGET)/healthy \
		$(RUNS:%=--runs %) $(JOBS:%=--jobs %) $(if $(ADAPTERS),--only $(ADAPTERS))

test-busy: build
	@tools/run.sh user $(TARGET)/release/raftq get $(ALL_BUILT)
	@finds/get.sh $(FINDS)
	@tools/run.sh root tools/experiments/watched.py $(TARGET)/release/raftq \
		$(TARGET)/busy $(or $(RUNS),200)

test-all: build
	@tools/run.sh user $(TARGET)/release/raftq get $(DOWNLOADED)
	@tools/run.sh root env JOBS=$(JOBS) tools/experiments/matrix.py $(TARGET)/release/raftq \
		$(TARGET)/matrix docs/matrix.md $(SCENARIOS)

check: lint
	@tools/test.sh rootless

# Root only measures: files of its own in target/ would be in the user's way.
bench: build-bench
	@tools/run.sh user make --silent -C bench OUT=$(TARGET)/bench
	@tools/run.sh root env RAFTQ_BENCH_BUILT=1 bench/run

bench-clients: build-bench
	@tools/run.sh root env RAFTQ_BENCH_BUILT=1 bench/clients
	@tools/run.sh root tools/sandbox.sh $(TARGET)/release/raftq-bench-requests

bench-fleet: build-raftq
	@tools/run.sh root tools/sandbox.sh bench/fleet $(TARGET)/release/raftq $(HOSTS)

bench-disk: build-raftq
	@tools/run.sh root tools/sandbox.sh bench/disk $(TARGET)/release/raftq $(ROUNDS)

bench-long: build-raftq
	@tools/run.sh root tools/sandbox.sh bench/long.py $(TARGET)/release/raftq \
		$(TARGET)/long/$$(date +%Y%m%dT%H%M%S) --seconds $(or $(SECONDS),3600)

bench-hunt: build-raftq
	@finds/get.sh $(FINDS)
	@tools/run.sh root env JOBS=$(JOBS) bench/hunt $(TARGET)/release/raftq \
		$(TARGET)/hunts $(or $(SEEDS),20) $(or $(LIMIT),45) $(BUGS)

bench-bugs: build-raftq
	@tools/run.sh root bench/hunt_bugs.py --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/hunt-bugs/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),90) \
		--seeds $$(seq -s, $(or $(SEEDS),1)) --parallel $(or $(JOBS),1) $(BUGS)

bench-mutants: build-raftq
	@bench/mutants/build.sh
	@tools/run.sh root bench/hunt_bugs.py --mutants --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/hunt-mutants/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),120) \
		--seeds $$(seq -s, $(or $(SEEDS),3)) --parallel $(or $(JOBS),1) $(BUGS)

bench-etcd-mutants: build-raftq
	@bench/mutants/etcd/build.sh
	@tools/run.sh root bench/hunt_bugs.py --etcd --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/hunt-etcd-mutants/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),300) \
		--seeds $$(seq -s, $(or $(SEEDS),1)) --parallel $(or $(JOBS),1) $(BUGS)

bench-real: build-raftq
	@finds/get.sh $(FINDS)
	@tools/run.sh root bench/real_bugs.py --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/real-bugs/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),600) $(BUGS)

bench-systems: build
	@tools/run.sh user $(TARGET)/release/raftq get $(DOWNLOADED) $(ALL_BUILT)
	@tools/run.sh root bench/hunt_systems.py --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/hunt-systems/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),600) $(ADAPTERS)

bench-pairs: build
	@tools/run.sh user $(TARGET)/release/raftq get $(or $(ADAPTERS),etcd nats sofajraft)
	@tools/run.sh root bench/hunt_pairs.py --raftq $(TARGET)/release/raftq --baseline '$(BASELINE)' \
		--out $(TARGET)/hunt-pairs/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),300) $(ADAPTERS)

bench-drawn: build-raftq
	@bench/mutants/build.sh && bench/mutants/etcd/build.sh
	@tools/run.sh user $(TARGET)/release/raftq get sofajraft:v1.4.0
	@tools/run.sh root bench/hunt_drawn.py --raftq $(TARGET)/release/raftq --baseline '$(BASELINE)' \
		--out $(TARGET)/hunt-drawn/$$(date +%Y%m%dT%H%M%S) --for $(or $(LIMIT),1200)

bench-shrink: build-raftq
	@tools/run.sh root bench/shrink_bugs.py --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/shrink-bugs/$$(date +%Y%m%dT%H%M%S) $(BUGS)

bench-fixes: build-raftq
	@tools/run.sh root bench/fix_bugs.py --raftq $(TARGET)/release/raftq --seed $(or $(SEED),1) \
		--out $(TARGET)/fix-bugs/$$(date +%Y%m%dT%H%M%S) $(BUGS)

bench-several bench-busy: bench-%: build-raftq
	@tools/run.sh root bench/hunt_finds.py $* --raftq $(TARGET)/release/raftq \
		--out $(TARGET)/hunt-finds/$$(date +%Y%m%dT%H%M%S) $(BUGS)

bench-check: build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench check --raftq $(TARGET)/release/raftq

bench-decode: build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench decode

bench-table: build-bench
	@tools/run.sh user $(TARGET)/release/raftq-bench table

fuzz:
	@tools/run.sh user tools/testing/fuzz.sh $(or $(SECONDS),600) $(TARGETS)

lint: lint-rust lint-web lint-scripts

# --all-targets has the unit tests, but not the suites with `test = false`.
lint-rust: lint-text
	@tools/run.sh user cargo clippy --workspace --lib --bins --test '*' --quiet -- -D warnings
	@tools/run.sh user cargo clippy --workspace --all-targets --quiet -- -D warnings

# What needs no compiler.
lint-text:
	@tools/run.sh user cargo fmt --all --check
	@tools/run.sh user tools/lint/words.sh
	@if tools/run.sh user sh -c 'command -v cargo-deny' >/dev/null; then \
		tools/run.sh user cargo deny --log-level error check; \
	else echo 'lint: cargo deny is not installed, so deny.toml is not checked here'; fi

lint-scripts:
	@tools/run.sh user tools/lint/scripts.sh
	@tools/run.sh user tools/lint/go.sh

lint-web:
	@tools/web.sh check

pictures: build-raftq
	@tools/run.sh user cargo build --release --package raftq-testkit --bin raftq-picture
	@tools/run.sh root tools/docs/pictures.sh $(TARGET)/release

page:
	@tools/web.sh build

clean-host: build-raftq
	@tools/run.sh root $(TARGET)/release/raftq clean
