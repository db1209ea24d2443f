# Benchmarks. bench/README.md describes them.

# More arguments for bench-fabric, for example --quick or --delay 40ms.
FABRIC_FLAGS ?=
# More arguments for bench-wan, for example --only outage burst.
WAN_FLAGS ?=
# More arguments for bench-sites, for example --only few many.
SITES_FLAGS ?=
# More arguments for bench-services, for example --nodes 3000.
SERVICES_FLAGS ?=
# More arguments for bench-missed, for example --only end.
MISSED_FLAGS ?=
# More arguments for bench-group, for example --only screens.
GROUP_FLAGS ?=
# More arguments for bench-state, for example --quick.
GROWTH_FLAGS ?=
# More arguments for the benchmark harness, for example --quick or a part of a name.
BENCH_FLAGS ?=
# Builds the command together with a benchmark (--bin NAME), so that both have the same features.
PROGRAMS = -p antiphon-cli -p antiphon-bench --features antiphon-cli/jemalloc,antiphon-bench/jemalloc --bin antiphon

bench: ## measure: Measure single parts: messages, events, routes, filters, batches (BENCH_FLAGS=--quick)
	$(CARGO) bench --locked -p antiphon-bench -- $(BENCH_FLAGS)

# Without Go, .ci/choria exits with 77, and the benchmark skips Choria Federation.
bench-fabric: ## measure: Compare the fabric with one broker, NATS gateways, a leaf node, Choria Federation
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-fabric \
	  && { $(WITH_CHORIA) || [ $$? = 77 ]; } && target/release/bench-fabric $(FABRIC_FLAGS)

bench-wan: ## measure: Compare the fabric with NATS gateways and a leaf node on bad lines (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network:bench python3 -B -m wan --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(WAN_FLAGS)

# One after the other, because both measure CPU time.
bench-growth: bench-state ## measure: Measure how cost grows: bench-state, then bench-sites (root)
	$(MAKE) bench-sites

bench-sites: ## measure: Measure an idle hub with 10 and 100 sites, its restart, and a mesh of 32 (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/sites.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(SITES_FLAGS)

bench-services: ## measure: Measure what service requests cost a broker with one node and with 15,000 (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/services.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(SERVICES_FLAGS)

# PREVIOUS is the program of the last release, which is built from git unless it is given.
bench-reach: ## measure: Measure the client's question to gateways: false alarms on slow lines, its time, a flood (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/reach.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" --previous "$(or $(PREVIOUS),$$(.ci/earlier-release))"

# The program that is built without PREVIOUS is not optimised. Without Go, Choria's client is left out.
bench-missed: ## measure: Measure the time of commands, the names of missed nodes, and a search at a hub with 50 sites (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && { $(WITH_CHORIA) || [ $$? = 77 ]; } \
	  && PYTHONPATH=tests/network python3 -B bench/missed.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" --previous "$(or $(PREVIOUS),$$(.ci/earlier-release))" \
	  $${CHORIA:+--choria "$$CHORIA"} $(MISSED_FLAGS)

bench-group: ## measure: Measure what --group costs with 50,000 replies, and show its table for 300 and 5,000 (root)
	$(if $(ANTIPHON),,$(CARGO) build --locked --release $(PROGRAMS))
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B bench/grouping.py --nats-server "$$NATS_SERVER" \
	  --antiphon "$(or $(ANTIPHON),target/release/antiphon)" $(GROUP_FLAGS)

bench-broker: ## measure: Measure what 10,000 nodes and two stopped gateways cost a broker (needs 5 GiB)
	$(WITH_NATS) && python3 -B bench/broker.py --nats-server "$$NATS_SERVER"

bench-state: ## measure: Measure one gateway as nodes, regions, collectives and identities grow
	$(CARGO) build --locked --release $(PROGRAMS) --bin bench-growth && target/release/bench-growth $(GROWTH_FLAGS)

bench-nodes: ## measure: Measure 2,000 emulated nodes on one broker
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-nodes \
	  && target/release/bench-nodes

bench-events: ## measure: Measure the registration data of 2,000 nodes in each of three regions
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-events \
	  && target/release/bench-events

bench-hostile: ## measure: Measure requests while one node sends 10 MB/s of the most expensive messages
	$(WITH_NATS) && $(CARGO) build --locked --release $(PROGRAMS) --bin bench-hostile \
	  && target/release/bench-hostile

outages: ## measure: Measure how long outages last on a real fabric of three regions
	$(WITH_NATS) && $(CARGO) build $(COMMAND) --bin outages && target/debug/outages

sim-spokes: ## measure: Simulate a hub with two gateways and SITES=1000 sites: their bytes, and three nights
	SITES=$(or $(SITES),1000) $(CARGO_TEST) --release -p antiphon-sim --test sim -- spokes:: --ignored --nocapture

sim-speed: ## measure: Measure simulated seconds per real second: 30 gateways, all linked
	$(CARGO) bench --locked -p antiphon-bench --bench speed
