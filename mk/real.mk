# Tests with real servers that need other programs, root, or minutes.

# Runs the ignored tests of the modules that follow.
IGNORED = $(CARGO_TEST) --profile $(TEST_PROFILE) --workspace --test workspace -- --ignored --nocapture
# Builds Choria's own programs with Go.
WITH_CHORIA = CHORIA="$$(.ci/choria)" && export CHORIA

test-choria: program ## test: Follow docs/workstation.md and join.md, and test events and buckets, with Choria's own programs (root)
	$(WITH_NATS) && $(WITH_CHORIA) && RATE=20 $(IGNORED) real::choria::
	.ci/debian-packages && .ci/puppetserver && $(WITH_CHORIA) && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/test)" && tests/choria/workstation "$$package" \
	  && tests/choria/walk "$$package"

test-choria-cluster: program ## test: Cut the power of one of three Choria brokers, and restart their gateways under load (root)
	.ci/debian-packages ip openssl puppet && $(WITH_CHORIA) && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/cluster)" && tests/choria/cluster "$$package"

test-choria-layout: program ## test: Convert, extend and rebuild a fabric with a hub and firewalls, with Choria's own programs (root)
	.ci/debian-packages ip openssl puppet && $(WITH_CHORIA) && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/layout)" && tests/choria/layout "$$package"

test-choria-smoke: program ## test: Run one short test with Choria's own programs
	$(WITH_NATS) && $(WITH_CHORIA) && RATE=20 $(IGNORED) real::choria::smoke::

# PREVIOUS is the program of the last release. It is built from git unless it is given.
test-upgrade: program ## test: Upgrade a fabric under load from the last release, and downgrade it
	$(WITH_NATS) && PREVIOUS="$(or $(abspath $(PREVIOUS)),$$(.ci/earlier-release))" \
	  && export PREVIOUS && $(IGNORED) ::upgrade:: --test-threads 1

soak-real: program ## test: Run real fabrics under load for minutes
	$(WITH_NATS) && $(IGNORED) ::soak:: --test-threads 1

test-rollouts: program ## test: Roll out Puppet while nodes stop and reboot, and a command of four minutes
	$(WITH_NATS) && $(IGNORED) real::rollouts::

# The profile of the tests under load. A given program needs no release build of the tests.
TESTED = $(if $(ANTIPHON),test,$(PROFILE:dev=test))
BUILD_TESTED = $(if $(ANTIPHON),true,$(CARGO) build $(COMMAND:test=$(TESTED)))
# At 100 requests a second. PROFILE=dev sends 20, because two processors carry only some 50 without
# optimisation.
test-regions: ## test: Follow docs/regions.md under load: change regions, gateways, CAs and keys
	$(WITH_NATS) && $(BUILD_TESTED) && $(if $(filter dev,$(PROFILE)),RATE=20) \
	  $(TEST) --profile $(TESTED) --test workspace -- --ignored real::regions:: --nocapture

test-sites: ## test: Run a hub with SITES=50 real sites, of which twelve are off, with and without a list; and alerts in Prometheus
	$(WITH_NATS) && PROMETHEUS="$$(.ci/promtool prometheus)" && export PROMETHEUS \
	  && $(BUILD_TESTED) && SITES=$(or $(SITES),50) \
	  $(TEST) --profile $(TESTED) --test workspace -- --ignored real::sites:: --nocapture --test-threads 1

test-network: program ## test: Test links behind firewalls, through a proxy, without IPv4 and on bad lines, in network namespaces (root)
	$(WITH_NATS) && tests/network/run \
	  && python3 -B tests/network/bad_lines.py "$(PROGRAM)"

# FAULTS="down:eu broker:us" selects some of the faults.
test-predictions: program ## test: Compare what `sim run --what-if` predicts with the same faults in real fabrics (root)
	$(WITH_NATS) && PYTHONPATH=tests/network python3 -B -m predictions "$(PROGRAM)" $(FAULTS)

# The second part runs the other tests of buckets with the nats-server of Debian.
test-buckets: program ## test: Copy large key-value buckets through faults, simulated and real, and print the figures
	$(WITH_NATS) && $(CARGO_TEST) --workspace --test sim --test workspace -- --ignored buckets:: --skip ::upgrade:: --nocapture --test-threads 1
	NATS_SERVER="$$(.ci/nats-server --debian)" && export NATS_SERVER RUST_TEST_THREADS=$(TEST_THREADS) \
	  && $(CARGO_TEST) --workspace --test workspace -- real::buckets::

# The second part runs the tests of `antiphon check` and of buckets with the nats-server of Debian, which answers differently.
test-causes: program ## test: Make faults in running fabrics: `antiphon check` must name the cause of each first
	$(WITH_NATS) && $(IGNORED) causes::
	NATS_SERVER="$$(.ci/nats-server --debian)" && export NATS_SERVER \
	  && RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO_TEST) --workspace --test workspace -- real::doctor:: \
	  && RUST_TEST_THREADS=$(TEST_THREADS) $(CARGO_TEST) --workspace --test jetstream

# Builds with the features of the whole workspace, so that nothing is compiled twice.
test-vault: program ## test: Test certificates from a real Vault (OPENBAO=PROGRAM selects another server)
	$(WITH_NATS) && VAULT="$$(.ci/vault)" && export VAULT \
	  && $(TEST) --test vault $(TEST_FLAGS)

# The tests need a quarter of an hour in real time. They run in parallel.
soak-vault: program ## test: Renew certificates from a real Vault for 15 minutes, 10 of them sealed
	$(WITH_NATS) && VAULT="$$(.ci/vault)" && export VAULT \
	  && $(CARGO_TEST) --workspace --test vault -- --ignored --nocapture lasting:: --test-threads 3

test-puppet-rollout: program ## test: Roll out a broken change and its repair with a real Puppet Server, which it installs from Debian (root)
	$(WITH_NATS) && .ci/debian-packages ip openssl puppet && .ci/puppetserver && tests/puppet/rollout "$(PROGRAM)"

test-balancer: program ## test: Restart four servers behind a real HAProxy under load, as the manual shows; it installs HAProxy from Debian
	.ci/debian-packages haproxy socat curl
	[ -x /usr/sbin/haproxy ] && command -v socat && command -v curl || { echo "skipped: installing haproxy, socat and curl needs root"; exit 77; }
	$(WITH_NATS) && $(IGNORED) real::playbooks::balancer::

# It installs PuppetDB with 150 packages.
test-puppetdb: program ## test: Test `antiphon find` with a real PuppetDB, which it installs from Debian (root)
	.ci/puppetdb && tests/puppetdb/run "$(PROGRAM)"

# The first run installs Debian 13 in the cache folder (.ci/debian-13).
test-debian-13: program ## test: Run the tests with Puppet and PuppetDB on Debian 13, which has Puppet 8 (root)
	$(WITH_NATS) && system="$$(.ci/debian-13)" && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/debian-13)" \
	  && tests/debian-13/run "$$system" "$(PROGRAM)" "$$package"

test-console: program ## test: Test the console in a headless Chromium, on a lab with failures
	$(WITH_NATS) && CONSOLE_TOOLS="$$(.ci/console-tools)" && export CONSOLE_TOOLS \
	  && $(CARGO_TEST) --workspace --test console $(TEST_FLAGS)
