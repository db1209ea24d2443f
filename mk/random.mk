# Searches for faults: random simulations, random faults of real processes, and fuzzing.

# The seeds of test-chaos, and more arguments for it, for example --seconds 30 or --without clock.
CHAOS_SEEDS ?= 1
CHAOS_FLAGS ?=
# The time for each fuzz target.
FUZZ_SECONDS ?= 600
# The budget of `search`, without the time for its builds.
MINUTES ?= 60
# Runs the tests with planted defects and lying regions. They share the build of test-simulations.
MUTANTS = $(CARGO_TEST) --workspace --test mutants
# Runs the core's unit tests with optimisation. With --workspace, cargo would compile those of all crates.
CORE_UNITS = $(CARGO_TEST) -p antiphon-core --lib

search: program ## simulate: Search for new faults for MINUTES=60: random worlds, faults of real processes, fuzzing
	$(MUTANTS) --no-run
	$(WITH_NATS) && fuzzer="$$(CARGO="$(CARGO)" tests/fuzz/build)" \
	  && PYTHONPATH=tests:tests/network python3 -B tests/release/search.py --minutes $(MINUTES) --antiphon "$(PROGRAM)" \
	  --nats-server "$$NATS_SERVER" --mutants "$(MUTANTS)" --fuzzer "$$fuzzer"

sim: ## simulate: Run random simulations, which must find planted defects, and the long unit tests
	$(MUTANTS) -- --nocapture
	$(CORE_UNITS) -- long::

# The second part has a twentieth of the seeds. It runs even if the first part fails.
soak: ## simulate: Simulate new random worlds: SOAK_SEEDS of them, from seed SOAK_FROM on; then some with a region that lies
	$(if $(ANTIPHON),,$(CARGO) build --locked --release --features jemalloc -p antiphon-cli)
	$(MUTANTS) --no-run
	from=$${SOAK_FROM:-$$(date +%s)}; seeds=$${SOAK_SEEDS:-2000}; lying=$$(( (seeds + 19) / 20 )); failed=0; \
	echo "Part 1 of 2: $$seeds random worlds"; \
	"$(or $(ANTIPHON),target/release/antiphon)" sim swarm --seeds $$from..$$((from + seeds - 1)) --minimise target/soak || failed=1; \
	echo "Part 2 of 2: $$lying random worlds with a region that lies"; \
	LIAR_FROM=$$from LIAR_SEEDS=$$lying $(MUTANTS) \
	  -- a_malicious_region --nocapture || failed=1; \
	exit $$failed

replay: ## simulate: Replay the golden traces (UPDATE=1 records them again)
	$(CARGO) build $(COMMAND)
	$(CARGO_TEST) --workspace --test workspace -- traces::

CHAOS = PYTHONPATH=tests:tests/network python3 -B -m chaos --nats-server "$$NATS_SERVER" --antiphon "$(PROGRAM)"
# Each seed takes three minutes in each layout. The two runs with planted faults show that the test finds copies and false verdicts.
test-chaos: program ## test: Run real gateways through random faults, as a mesh and with a hub
	PYTHONPATH=tests:tests/network python3 -B -m unittest chaos.test_main chaos.test_halts
	$(WITH_NATS) && $(CHAOS) --plant-double --script probe | tail -n 1 | grep 'FAILED.*request-twice'
	$(WITH_NATS) && $(CHAOS) --plant-loss --script commands | tail -n 1 | grep 'FAILED.*false-success'
	$(WITH_NATS) && failed=0 && for layout in mesh hub; do for seed in $(CHAOS_SEEDS); do \
	  $(CHAOS) --layout $$layout --seed $$seed $(CHAOS_FLAGS) || failed=1; done; done && exit $$failed

# It compiles with instrumentation, and each target takes FUZZ_SECONDS.
fuzz: ## test: Fuzz the readers of untrusted bytes and stored files (FUZZ_TARGETS selects some)
	CARGO="$(CARGO)" tests/fuzz/run $(FUZZ_SECONDS) $(FUZZ_TARGETS)
