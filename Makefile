# Developers and CI use the same targets. Building and testing need Rust, a C compiler and make. The
# scripts in .ci fetch other tools where they are missing, such as nats-server. A target that cannot
# run on this machine ends with "Error 77", which .ci/run and release-check report as skipped.

CARGO ?= cargo
# Recipes and scripts take the program from this folder, so they would test and pack an old one if the
# user's settings made cargo build elsewhere.
export CARGO_TARGET_DIR = $(CURDIR)/target
# More arguments for `cargo test`, for example --no-fail-fast.
TEST_FLAGS ?=
# The number of tests that run at a time. Tests with real servers mostly wait, on few cores too.
TEST_THREADS ?= 4
# The time after which a test program is ended, so that a test that hangs fails. It includes the time
# for which tests wait while another has the machine to itself.
TEST_LIMIT ?= 28m
# The cargo profile of `build` and of the tests that start its program. `test` optimises core and simulator.
# `dev` reuses what `make test` has compiled, but is too slow under load: test-real then omits its long tests.
TEST_PROFILE ?= test
ifeq ($(filter test dev,$(TEST_PROFILE)),)
$(error TEST_PROFILE must be test or dev, found "$(TEST_PROFILE)")
endif
# The cargo profile of packages, images and test-regions: release or dev.
PROFILE ?= release
# ANTIPHON=FILE names the program that tests with real servers and benchmarks start. Without it, they build one.
ifdef ANTIPHON
override export ANTIPHON := $(abspath $(ANTIPHON))
endif
PROGRAM = $(or $(ANTIPHON),target/debug/antiphon)
# Builds the command with the profile and the features of its tests, so that nothing is compiled twice.
COMMAND = --profile test --locked --workspace --bin antiphon --features antiphon-tests/as-tested
# The same without optimisation of core and simulator. `demo`, `test` and `test-quick` share this build.
QUICK_COMMAND = $(COMMAND:test=dev)
# The commit that `antiphon version` shows, with "-dirty" if tracked files have changed.
export ANTIPHON_COMMIT ?= $(shell test -e .git && git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null)
# Huge pages save rustc most of its page faults. Antiphon's own allocator does not read this variable.
export MALLOC_CONF ?= thp:always
# Runs tests, and fails if a filter selects none. Filters must follow `--`.
CARGO_TEST = .ci/cargo-test $(CARGO) test --locked
# Runs tests of the workspace, each program within TEST_LIMIT.
TEST = RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO_TEST) \
  --config "target.'cfg(unix)'.runner = 'timeout --foreground --verbose $(TEST_LIMIT)'" --workspace
# Finds or fetches nats-server, for tests and demonstrations with real brokers.
WITH_NATS = NATS_SERVER="$$(.ci/nats-server)" && export NATS_SERVER

# Lists the targets whose line ends with "## GROUP: description".
list = printf '$(2)\n'; sed -n 's/^\([a-z0-9-]*\):.*\#\# $(1): /  \1\t/p' $(MAKEFILE_LIST) | expand -t 22

help:
	@$(call list,start,Start here)
	@$(call list,build,\nBuild)
	@$(call list,test,\nMore tests)
	@$(call list,package,\nTest packages and deployments)
	@$(call list,simulate,\nSimulate)
	@$(call list,measure,\nMeasure)

build: ## build: Build the antiphon command: target/debug/antiphon
	$(CARGO) build $(COMMAND:test=$(TEST_PROFILE))

program: $(if $(ANTIPHON),,build)

demo: ## start: Demonstrate a fabric of three regions, with failures
	@test -e target/debug/antiphon \
	  || echo "Building Antiphon. The first build takes a while: see \"Build times\" in bench/README.md."
	$(WITH_NATS) && $(CARGO) build $(QUICK_COMMAND) && target/debug/antiphon lab demo

# A test's module decides its tier: see CONTRIBUTING.md. The tests of `cli` make cargo build the
# command, which the tests with real brokers run too.
test: ## start: Run the quick tests, and a dozen with real brokers
	$(WITH_NATS) || exit; failed=0; \
	$(TEST) --profile dev $(TEST_FLAGS) -- --skip real:: --skip long:: || failed=1; \
	$(TEST) --profile dev --test workspace $(TEST_FLAGS) -- smoke:: || failed=1; exit $$failed

QUICK_PROGRAMS = --test cli --test client --test proto --test wire
# The tests run in two halves, because cargo runs one program at a time, which leaves cores idle at the
# end of each.
test-quick: ## start: Run the unit tests and compare the golden files, without brokers
	$(TEST) --profile dev --no-run --lib $(QUICK_PROGRAMS) --test workspace
	@$(MAKE) --jobs=2 --output-sync --no-print-directory quick-units quick-programs \
	  || { echo "A test failed. Its error is above, possibly before the output of tests that passed."; exit 1; }

quick-units:
	$(TEST) --profile dev --quiet --lib $(TEST_FLAGS) -- --skip real:: --skip slow:: --skip long::

quick-programs:
	$(TEST) --profile dev --quiet --test workspace $(TEST_FLAGS) -- architecture:: traces::
	$(TEST) --profile dev --quiet $(QUICK_PROGRAMS) $(TEST_FLAGS) -- --skip real:: --skip slow::

test-manual: ## test: Check the manual: its links, commands, configurations and generated pages
	$(TEST) --profile dev --lib --test cli $(TEST_FLAGS) -- manual::

test-node-memory: ## test: Check the memory that a gateway's node list needs for each node
	$(TEST) --profile dev --quiet --lib $(TEST_FLAGS) -- --ignored --nocapture tests::each_node_takes_little_memory

test-real: program ## test: Run the other tests with real brokers
	$(WITH_NATS) && $(TEST) --profile $(TEST_PROFILE) --test workspace --test client $(TEST_FLAGS) \
	  -- real:: --skip smoke:: $(if $(filter dev,$(TEST_PROFILE)),--skip long::)

test-simulations: ## test: Run the long simulations: all scenarios, and the seeds that once failed
	$(TEST) --test sim $(TEST_FLAGS) -- long::

test-all: test test-real test-simulations ## test: Run test, test-real and test-simulations

nats-server: ## build: Print the path of nats-server, and fetch it if it is missing
	@.ci/nats-server

include $(sort $(wildcard mk/*.mk))

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))
