# Developers and CI use the same targets. Building and testing need Rust, a C compiler and make. The
# scripts in .ci fetch other tools where they are missing, such as nats-server.

CARGO ?= cargo
# More arguments for `cargo test`, for example --no-fail-fast.
TEST_FLAGS ?=
# The number of tests that run at a time. Tests with real servers mostly wait, on few cores too.
TEST_THREADS ?= 4
# The time after which a test program is ended, so that a test that hangs fails.
TEST_LIMIT ?= 20m
# More arguments for bench-fabric, for example --quick or --delay 40ms.
FABRIC_FLAGS ?=
# More arguments for bench-wan, for example --only outage burst.
WAN_FLAGS ?=
# More arguments for bench-sites, for example --only few many.
SITES_FLAGS ?=
# More arguments for bench-services, for example --nodes 3000.
SERVICES_FLAGS ?=
# The seeds of test-chaos, and more arguments for it, for example --seconds 30 or --without clock.
CHAOS_SEEDS ?= 1 2 3 4 5
CHAOS_FLAGS ?=
# The program for bench-wan, bench-sites, bench-services and test-chaos. Without it, they build one.
ANTIPHON ?=
# More arguments for the benchmark harness, for example --quick or a part of a name.
BENCH_FLAGS ?=
# The time for each fuzz target.
FUZZ_SECONDS ?= 600
# The cargo profile of packages, images and test-regions: release or dev.
PROFILE ?= release
# The name and tag in the container image's file.
IMAGE ?= antiphon:latest
# More arguments for bench-state, for example --quick.
GROWTH_FLAGS ?=
# Builds the command with the profile and the features of its tests, so that nothing is compiled twice.
COMMAND = --profile test --locked --workspace --bin antiphon --features antiphon-tests/as-tested
# The same without optimisation of core and simulator. `demo`, `test` and `test-quick` share this build.
QUICK_COMMAND = $(COMMAND:test=dev)
# Builds the command together with a benchmark (--bin NAME), so that both have the same features.
PROGRAMS = -p antiphon-cli -p antiphon-bench --features antiphon-cli/jemalloc,antiphon-bench/jemalloc --bin antiphon
# The allocator of packages and images, which takes long to compile.
ALLOCATOR = $(if $(filter dev,$(PROFILE)),,--features jemalloc)
# The version of the release.
VERSION = $(shell deploy/package/version package)
# The commit that `antiphon version` shows, with "-dirty" if tracked files have changed.
export ANTIPHON_COMMIT ?= $(shell test -e .git && git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null)
# Runs tests of the workspace, each program within TEST_LIMIT.
TEST = RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO) test --locked \
  --config "target.'cfg(unix)'.runner = 'timeout --foreground --verbose $(TEST_LIMIT)'" --workspace
# Finds or fetches nats-server, for tests and demonstrations with real brokers.
WITH_NATS = NATS_SERVER="$$(.ci/nats-server)" && export NATS_SERVER

.PHONY: help build demo test test-real test-simulations test-all test-quick lint check sim sim-spokes sim-speed soak replay outages bench bench-fabric bench-growth bench-nodes bench-commands bench-audit bench-events bench-hostile nats-server

# Lists the targets whose line ends with "## GROUP: description".
list = printf '$(2)\n'; sed -n 's/^\([a-z-]*\):.*\#\# $(1): /  \1\t/p' Makefile | expand -t 22

help:
	@$(call list,start,Start here)
	@$(call list,build,\nBuild)
	@$(call list,test,\nMore tests)
	@$(call list,package,\nTest packages and deployments)
	@$(call list,simulate,\nSimulate)
	@$(call list,measure,\nMeasure)

build: ## build: Build the antiphon command: target/debug/antiphon
	$(CARGO) build $(COMMAND)

demo: ## start: Demonstrate a fabric of three regions, with failures
	@test -e target/debug/antiphon \
	  || echo "Building Antiphon. The first time, this takes some 13 minutes of processor time."
	$(WITH_NATS) && $(CARGO) build $(QUICK_COMMAND) && target/debug/antiphon lab demo

# The tests with real brokers that `make test` runs: one for each of the main promises.
DOZEN = a_ping_from_any_region audit::every_request buckets::operators_see_copies events::an_event_arrives \
  federated::a_federated_client guide:: lasting_halts::gateways_with_old_files outage::a_killed_gateway \
  own_cas::nodes_of_every_region policy::a_region_refuses protocol2:: services::a_service_request_runs
# The simulations that take too long without optimisation.
LONG = scenarios::every_scenario_holds scenarios::the_same_seed swarm::the_same_seed swarm::seeds_that_once_failed \
  folding::folding_pings slow_region::a_stopped_region trust::nodes_run_only buckets::copies_converge_after_faults
# The tests of `cli` make cargo build the command, which the tests with real brokers run too.
test: ## start: Run the quick tests, and a dozen with real brokers
	$(WITH_NATS) || exit; failed=0; \
	$(TEST) --profile dev $(TEST_FLAGS) -- $(addprefix --skip ,real:: $(LONG)) || failed=1; \
	$(TEST) --profile dev --test workspace $(TEST_FLAGS) -- $(addprefix real::,$(DOZEN)) || failed=1; exit $$failed

test-simulations: ## test: Run the long simulations: all scenarios, and the seeds that once failed
	$(TEST) --test sim $(TEST_FLAGS) -- $(LONG)

# `make test` skips `real::` everywhere, so each test program with such a module must be named here.
test-real: ## test: Run the other tests with real brokers
	$(WITH_NATS) && $(CARGO) build $(COMMAND) \
	  && $(TEST) --test workspace --test client $(TEST_FLAGS) -- real:: $(addprefix --skip real::,$(DOZEN))

test-all: test test-real test-simulations ## start: Run all tests, including the long simulations and all with real brokers

# Tests that start a broker, and those that compute for several seconds each.
NOT_QUICK = real:: nats::tests simulation:: answers::healthy:: schemas::simulations_fit tests::random:: \
  explain_reports_what_handle_does false_positives daemon::tests::renewed:: restarted_2000_times mesh_of_32 \
  any_frames_survive matter_stay_one_order questions_of_many_commands memory_with_large_lines nothing_between_spokes
QUICK_PROGRAMS = --test cli --test client --test proto --test wire
# Huge pages save rustc most of its page faults. The tests then run in two halves, because cargo runs
# one program at a time, which leaves cores idle at the end of each.
test-quick: ## start: Run the unit tests and compare the golden files, without brokers
	MALLOC_CONF=thp:always $(TEST) --profile dev --no-run --lib $(QUICK_PROGRAMS) --test workspace
	@$(MAKE) --jobs=2 --output-sync --no-print-directory quick-units quick-programs \
	  || { echo "A test failed. Its error is above, possibly before the output of tests that passed."; exit 1; }

.PHONY: quick-units quick-programs
quick-units:
	$(TEST) --profile dev --quiet --lib $(TEST_FLAGS) -- $(addprefix --skip ,$(NOT_QUICK))

quick-programs:
	$(TEST) --profile dev --quiet --test workspace $(TEST_FLAGS) -- architecture:: traces::
	$(TEST) --profile dev --quiet $(QUICK_PROGRAMS) $(TEST_FLAGS) -- $(addprefix --skip ,$(NOT_QUICK))

.PHONY: image-root test-image deb test-package
# Builds the program of packages and images without any path of this machine. PROFILE=dev keeps them,
# and so reuses what `make demo` has compiled. The flag keeps other builds apart from these.
PORTABLE = $(if $(filter dev,$(PROFILE)),,RUSTC_WRAPPER="$(CURDIR)/deploy/release/rustc" RUSTFLAGS="--cfg=portable") $(CARGO)

# Linked statically with the C library of this machine, which contains the resolvers for files and
# DNS since 2.34. musl would need another toolchain, while all tests run with this one. Cost: a
# larger binary. Only the last step of the build differs, so the static binary stays in target until
# the next build.
image-root: ## build: Write the files of the container image to target/image
	$(PORTABLE) rustc --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli --bin antiphon \
	  -- -C target-feature=+crt-static
	deploy/container/root target/$(PROFILE:dev=debug)/antiphon target/image

test-image: ## package: Test the container's files: run a lab's gateway from them (root)
	$(WITH_NATS) && $(CARGO) build $(COMMAND) && $(MAKE) image-root PROFILE=$(PROFILE) \
	  && { tests/package/image target/image target/debug/antiphon || [ $$? = 77 ]; }

# The time in packages and images, so that equal files give equal packages.
PACKAGED = SOURCE_DATE_EPOCH="$$(git log -1 --format=%ct 2>/dev/null || echo 0)"

.PHONY: image package-program rpmbuild rpm test-rpm
image: image-root ## build: Pack the container image as a file for docker load, podman load and skopeo
	$(PACKAGED) python3 -B deploy/container/pack.py target/image target/antiphon-image.tar $(IMAGE)

# Linked with the C library of EL 8, because a program runs with this library and all later ones. A
# static program would not do: it loads the system's modules for host names, and aborts if they belong
# to another version of the library.
SYSROOT_FLAGS = --sysroot=target/sysroot -Btarget/sysroot/usr/lib64/ -Ltarget/sysroot/usr/lib64
package-program:
	sysroot="$$(.ci/sysroot)" && mkdir -p target && ln -sfn "$$sysroot" target/sysroot
	$(PORTABLE) rustc --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli --bin antiphon \
	  -- $(addprefix -C link-arg=,$(SYSROOT_FLAGS))
	install -D target/$(PROFILE:dev=debug)/antiphon target/package/antiphon

# Reports a missing tool before the long build, not after it.
rpmbuild:
	@command -v rpmbuild >/dev/null || { echo "rpmbuild is missing: install the package rpm (Debian) or rpm-build" >&2; exit 1; }

rpm: rpmbuild package-program ## build: Build the package for EL 8, EL 9 and SUSE in target/rpm
	$(PACKAGED) deploy/rpm/build target/package/antiphon target/rpm

test-rpm: rpm ## package: Install the RPM package into an empty folder (root)
	$(WITH_NATS) && tests/package/rpm "$$(ls -t target/rpm/*.rpm | head -1)" target/sysroot || [ $$? = 77 ]

deb: ## build: Build the Debian package in target/deb (PROFILE=dev builds faster)
	$(PORTABLE) build --locked --profile $(PROFILE) $(ALLOCATOR) -p antiphon-cli
	$(PACKAGED) deploy/debian/build target/$(PROFILE:dev=debug)/antiphon target/deb

.PHONY: release release-files test-release test-install test-reproducible
release: ## build: Write packages, image, chart, Puppet module, list of components and checksums to target/dist
	deploy/release/committed
	$(MAKE) release-files

release-files: rpmbuild
	$(MAKE) package-program
	$(MAKE) image-root
	$(PACKAGED) deploy/release/build target/package/antiphon target/image target/dist $(ALLOCATOR)

test-release: ## package: Pack a release twice under different conditions, which must give the same files
	@command -v rpmbuild >/dev/null || { echo "the release was not tested: rpmbuild is not installed"; exit 0; }; \
	$(CARGO) build $(COMMAND) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS \
	  && SCHEMAS="$$(.ci/cyclonedx)" && export SCHEMAS && $(PACKAGED) tests/release/files target/debug/antiphon

# Not part of .ci/run, because some crates are compiled again: 9 minutes of processor time.
test-install: ## package: Install a release from its packages, its image, a folder and git, and run each (root)
	export DEB_COMPRESS="-Zgzip -z1" RPM_COMPRESS=w1.gzdio && $(MAKE) release-files PROFILE=dev
	$(WITH_NATS) && tests/release/install target/dist || [ $$? = 77 ]

# Not part of .ci/run, because it compiles everything twice: some 45 minutes of processor time.
test-reproducible: ## package: Build a release of this commit in two folders, and compare the files
	tests/release/twice

test-package: ## package: Install, upgrade and remove the package on a separate systemd, and set up two regions (root)
	$(WITH_NATS) && $(CARGO) build $(COMMAND) \
	  && export DEB_COMPRESS="-Zgzip -z1" && binary=target/debug/antiphon folder=target/deb/test \
	  && old="$$(DEB_VERSION=$(VERSION)~test1 deploy/debian/build $$binary $$folder)" \
	  && new="$$(DEB_VERSION=$(VERSION)~test2 deploy/debian/build $$binary $$folder)" \
	  && tests/package/run "$$old" "$$new" && tests/package/two-regions "$$new" \
	  && tests/package/rpm-scripts "$$binary" || [ $$? = 77 ]

.PHONY: test-puppet
test-puppet: ## package: Build two regions with the Puppet module, each on a separate systemd (root)
	$(WITH_NATS) && $(CARGO) build $(COMMAND) && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build target/debug/antiphon target/deb/test)" \
	  && tests/puppet/run "$$package" || [ $$? = 77 ]

.PHONY: test-network
test-network: ## test: Test links behind firewalls, through a proxy, without IPv4 and on bad lines, in network namespaces (root)
	$(WITH_NATS) && $(CARGO) build $(COMMAND) && { tests/network/run || [ $$? = 77 ]; } \
	  && { python3 -B tests/network/bad_lines.py target/debug/antiphon || [ $$? = 77 ]; }

.PHONY: test-upgrade
# Gets PREVIOUS from a package: dpkg-deb --fsys-tarfile antiphon_OLD.deb | tar -x ./usr/bin/antiphon
# With OUTDATED, a binary of 0.1.0, it also tests that such a gateway is refused.
test-upgrade: ## test: Upgrade a fabric under load from PREVIOUS, the binary of the last release, and downgrade it
	$(if $(PREVIOUS),,$(error set PREVIOUS to the antiphon binary of the previous release))
	$(WITH_NATS) && $(CARGO) build $(COMMAND) \
	  && PREVIOUS="$(abspath $(PREVIOUS))" OUTDATED="$(abspath $(OUTDATED))" $(CARGO) test --locked --workspace --test workspace \
	  -- --ignored real::upgrade buckets::previous_release --nocapture --test-threads 1 $(if $(OUTDATED),,--skip outdated)

.PHONY: test-regions
# At 100 requests a second. PROFILE=dev sends 20, because two processors carry only some 50 without
# optimisation.
TESTED = $(PROFILE:dev=test)
test-regions: ## test: Follow docs/regions.md under load: change regions, gateways, CAs and keys
	$(WITH_NATS) && $(CARGO) build $(COMMAND:test=$(TESTED)) && $(if $(filter dev,$(PROFILE)),RATE=20) \
	  $(TEST) --profile $(TESTED) --test workspace -- --ignored real::regions:: --nocapture

.PHONY: test-sites
test-sites: ## test: Run a hub with SITES=50 real sites, of which twelve are off, with and without a list
	$(WITH_NATS) && $(CARGO) build $(COMMAND:test=$(TESTED)) && SITES=$(or $(SITES),50) \
	  $(TEST) --profile $(TESTED) --test workspace -- --ignored real::sites:: --nocapture --test-threads 1

.PHONY: test-choria
# Not part of .ci/run: it needs Go and tmux, and compiles Choria's modules: 2 minutes of processor time.
test-choria: build ## test: Follow docs/choria.md, and test events and buckets, with Choria's own programs, which it builds with Go
	$(WITH_NATS) && go build -C tests/choria -o "$(CURDIR)/target/choria" . \
	  && RATE=20 CHORIA="$(CURDIR)/target/choria" $(CARGO) test --locked --workspace --test workspace -- --ignored real::choria:: --nocapture

.PHONY: test-buckets
# The second part runs the other tests of buckets with the nats-server of Debian.
test-buckets: build ## test: Copy large key-value buckets through faults, simulated and real, and print the figures
	$(WITH_NATS) && $(CARGO) test --locked --workspace --test sim --test workspace -- --ignored buckets:: --skip previous_release --nocapture --test-threads 1
	NATS_SERVER="$$(.ci/nats-server --debian)" || { [ $$? = 77 ]; exit; }; export NATS_SERVER RUST_TEST_THREADS=$(TEST_THREADS) \
	  && $(CARGO) test --locked --workspace --test workspace -- real::buckets::

.PHONY: fuzz
# Not part of .ci/run: it compiles with instrumentation, and each target takes FUZZ_SECONDS.
fuzz: ## test: Fuzz the readers of untrusted bytes and stored files (FUZZ_TARGETS selects some)
	CARGO="$(CARGO)" tests/fuzz/run $(FUZZ_SECONDS) $(FUZZ_TARGETS)

.PHONY: test-causes
# The second part runs the tests of `antiphon check` and of buckets with the nats-server of Debian, which answers differently.
test-causes: ## test: Make faults in running fabrics: `antiphon check` must name the cause of each first
	$(WITH_NATS) && $(CARGO) build $(COMMAND) \
	  && $(CARGO) test --locked --workspace --test workspace -- --ignored causes:: --nocapture
	NATS_SERVER="$$(.ci/nats-server --debian)" || { [ $$? = 77 ]; exit; }; export NATS_SERVER \
	  && RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO) test --locked --workspace --test workspace -- real::doctor:: \
	  && RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO) test --locked --workspace --test jetstream

.PHONY: test-chaos
CHAOS = PYTHONPATH=tests:tests/network python3 -B -m chaos --nats-server "$$NATS_SERVER" \
  --antiphon "$(or $(ANTIPHON),target/debug/antiphon)"
# Not part of .ci/run: each seed takes three minutes in each layout. The first run shows that the test finds copies.
test-chaos: $(if $(ANTIPHON),,build) ## test: Run real gateways through random faults, as a mesh and with a hub
	$(WITH_NATS) && $(CHAOS) --plant-double --script probe | tail -n 1 | grep 'FAILED.*request-twice'
	$(WITH_NATS) && failed=0 && for layout in mesh hub; do for seed in $(CHAOS_SEEDS); do \
	  $(CHAOS) --layout $$layout --seed $$seed $(CHAOS_FLAGS) || failed=1; done; done && exit $$failed

.PHONY: test-rules test-deploy test-vault deploy-readme
test-rules: ## package: Test the alert rules for Prometheus
	promtool="$$(.ci/promtool)" && cd deploy/prometheus \
	  && "$$promtool" check rules antiphon.rules.yaml && "$$promtool" test rules antiphon.tests.yaml

test-deploy: build ## package: Test the Helm chart: render it, validate the objects, check the configurations, run a fabric
	$(WITH_NATS) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS \
	  && "$$DEPLOY_TOOLS/bin/python" -B tests/deploy/run.py

.PHONY: test-kubernetes
# Not part of .ci/run: the first run downloads a Kubernetes of 100 MB (.ci/cluster-tools).
test-kubernetes: ## package: Validate the rendered charts with a real Kubernetes API server
	DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS && CLUSTER_TOOLS="$$(.ci/cluster-tools)" && export CLUSTER_TOOLS \
	  && "$$DEPLOY_TOOLS/bin/python" -B tests/deploy/kubernetes.py

.PHONY: test-cluster
# Not part of .ci/run: containers need root, and all steps take 12 minutes. The image has the same
# files as that of a release.
test-cluster: ## package: Run two regions on a local Kubernetes through an operator's usual tasks and faults (root)
	$(MAKE) image-root PROFILE=$(PROFILE)
	$(WITH_NATS) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS && CLUSTER_TOOLS="$$(.ci/cluster-tools)" \
	  && export CLUSTER_TOOLS && VAULT="$$(.ci/vault)" && export VAULT && IMAGE_ROOT=target/image PYTHONPATH=tests/deploy:deploy/container \
	  "$$DEPLOY_TOOLS/bin/python" -B -m cluster

# Builds with the features of the whole workspace, so that nothing is compiled twice.
test-vault: build ## test: Test certificates from a real Vault (OPENBAO=PROGRAM selects another server)
	$(WITH_NATS) && VAULT="$$(.ci/vault)" && export VAULT \
	  && $(TEST) --test vault $(TEST_FLAGS)

.PHONY: test-puppetdb
# Not part of .ci/run: it installs PuppetDB with 150 packages.
test-puppetdb: build ## test: Test `antiphon find` with a real PuppetDB, which it installs from Debian (root)
	.ci/puppetdb && tests/puppetdb/run target/debug/antiphon || [ $$? = 77 ]

.PHONY: test-console
test-console: build ## test: Test the console in a headless Chromium, on a lab with failures
	$(WITH_NATS) && CONSOLE_TOOLS="$$(.ci/console-tools)" && export CONSOLE_TOOLS \
	  && $(CARGO) test --workspace --locked --test console $(TEST_FLAGS)

.PHONY: soak-vault
# Not part of .ci/run: the two tests need a quarter of an hour in real time. They run in parallel.
soak-vault: build ## test: Renew certificates from a real Vault for 15 minutes, 10 of them sealed
	$(WITH_NATS) && VAULT="$$(.ci/vault)" && export VAULT \
	  && $(CARGO) test --workspace --locked --test vault -- --ignored --nocapture lasting

deploy-readme: ## build: Generate the chart's README.md from its schema
	python3 -B tests/deploy/readme.py

# Scripts have no file extension. Their first line names the shell.
SCRIPTS = $$(git grep --untracked -lE '^\#!.*\b(ba|da)?sh\b' -- ':!*.md' ':!*.rs' ':!*.py')

.PHONY: check-scripts
check-scripts: ## test: Check shell scripts and Python
	tools="$$(.ci/lint-tools)/bin" && "$$tools/shellcheck" $(SCRIPTS) \
	  && "$$tools/ruff" check --quiet && "$$tools/ruff" format --check --quiet \
	  && MYPYPATH=tests/network "$$tools/../mypy/bin/python" -B -m mypy --strict --cache-dir /dev/null bench/*.py tests/network/lines tests/chaos

lint: check-scripts ## test: Check format, lints and documentation
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	$(CARGO) clippy --workspace --locked --test vault --test console -- -D warnings # not among "all targets"
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --locked

check: lint ## start: Check format, lints, documentation and dependencies
	$(TEST) --profile dev --test workspace -- architecture:: dependencies::

sim: ## simulate: Run random simulations, which must find planted defects
	$(CARGO) test --locked --release -p antiphon-sim --test mutants -- --nocapture

sim-spokes: ## measure: Simulate a hub with two gateways and SITES=1000 sites: their bytes, and three nights
	SITES=$(or $(SITES),1000) $(CARGO) test --locked --release -p antiphon-sim --test sim spokes:: -- --ignored --nocapture

sim-speed: ## measure: Measure simulated seconds per real second: 30 gateways, all linked
	$(CARGO) bench --locked -p antiphon-bench --bench speed

# The second part has a twentieth of the seeds. It runs even if the first part fails.
soak: ## simulate: Simulate new random worlds: SOAK_SEEDS of them, from seed SOAK_FROM on; then some with a region that lies
	$(CARGO) build --locked --release --features jemalloc -p antiphon-cli
	$(CARGO) test --locked --release -p antiphon-sim --test mutants --no-run
	from=$${SOAK_FROM:-$$(date +%s)}; seeds=$${SOAK_SEEDS:-2000}; lying=$$(( (seeds + 19) / 20 )); failed=0; \
	echo "Part 1 of 2: $$seeds random worlds"; \
	target/release/antiphon sim swarm --seeds $$from..$$((from + seeds - 1)) --minimise target/soak || failed=1; \
	echo "Part 2 of 2: $$lying random worlds with a region that lies"; \
	LIAR_FROM=$$from LIAR_SEEDS=$$lying $(CARGO) test --locked --release -p antiphon-sim --test mutants \
	  a_malicious_region -- --nocapture || failed=1; \
	exit $$failed

replay: ## simulate: Replay the golden traces (UPDATE=1 records them again)
	$(CARGO) build $(COMMAND)
	$(CARGO) test --locked --workspace --test workspace traces::

outages: ## measure: Measure how long outages last on a real fabric of three regions
	$(WITH_NATS) && $(CARGO) build $(COMMAND) --bin outages && target/debug/outages

bench: ## measure: Measure single parts: messages, events, routes, filters, batches (BENCH_FLAGS=--quick)
	$(CARGO) bench --locked -p antiphon-bench -- $(BENCH_FLAGS)

bench-fabric: ## measure: Compare the fabric with a flat broker, NATS gateways and a leaf node (FABRIC_FLAGS=--quick)
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-fabric \
	  && target/release/bench-fabric $(FABRIC_FLAGS)

.PHONY: bench-wan
bench-wan: ## measure: Compare the fabric with NATS gateways and a leaf node on bad lines (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/wan.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(WAN_FLAGS)

.PHONY: bench-state bench-sites
# One after the other, because both measure CPU time.
bench-growth: bench-state ## measure: Measure how cost grows: bench-state, then bench-sites (root)
	$(MAKE) bench-sites

bench-sites: ## measure: Measure an idle hub with 10 and 100 sites, its restart, and a mesh of 32 (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/sites.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(SITES_FLAGS)

.PHONY: bench-services
bench-services: ## measure: Measure what service requests cost a broker with one node and with 15,000 (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/services.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(SERVICES_FLAGS)

bench-state: ## measure: Measure one gateway as nodes, regions, collectives and identities grow
	$(CARGO) build --locked --release $(PROGRAMS) --bin bench-growth && target/release/bench-growth $(GROWTH_FLAGS)

bench-nodes: ## measure: Measure 2,000 emulated nodes on one broker
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-nodes \
	  && target/release/bench-nodes

bench-commands: ## measure: Measure the operator's read-only commands on six gateways
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-commands \
	  && target/release/bench-commands

bench-audit: ## measure: Measure what the audit log costs a gateway
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-audit \
	  && target/release/bench-audit

bench-events: ## measure: Measure the registration data of 2,000 nodes in each of three regions
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-events \
	  && target/release/bench-events

bench-hostile: ## measure: Measure requests while one node sends 10 MB/s of the most expensive messages
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-hostile \
	  && target/release/bench-hostile

.PHONY: bench-targets
bench-targets: ## measure: Measure a request to 50,000 named nodes, in turn with PREVIOUS, the binary of 0.1.0
	$(if $(PREVIOUS),,$(error set PREVIOUS to the antiphon binary of 0.1.0))
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-targets \
	  && target/release/bench-targets "$(PREVIOUS)"

nats-server: ## build: Print the path of nats-server, and fetch it if it is missing
	@.ci/nats-server
