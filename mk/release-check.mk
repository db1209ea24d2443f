# The checks of a release, and the builds that they run first. tests/release/check/steps.py lists their steps.

# CORES is the number of cores to schedule for, if the machine has more than the check may use.
RELEASE_CHECK = PYTHONPATH=tests/release python3 -B -m check --steps $(STEPS) --excuse $(EXCUSE) $(if $(CORES),--cores $(CORES))

release-check: ## start: Run the checks that a release must pass (STEPS selects some, EXCUSE lets some be skipped)
	@$(RELEASE_CHECK)

platform-check: ## package: Check arm64, macOS, cargo install, a cluster and reproducible builds (STEPS, EXCUSE)
	@$(RELEASE_CHECK) --platforms

test-release-check: ## test: Test the scripts behind the checks: resuming, inputs, schedule, filters and the search's budget
	PYTHONPATH=tests/release python3 -B -m unittest test_check test_inputs test_filters test_search

build-quick-tests:
	$(CARGO_TEST) --workspace --profile dev --no-run

build-real-tests:
	$(CARGO_TEST) --workspace --no-run --test workspace --test client --test jetstream --test vault --test console

build-simulations:
	$(CARGO_TEST) --workspace --no-run --test sim --test mutants
	$(CORE_UNITS) --no-run

build-choria:
	.ci/choria

build-previous:
	.ci/earlier-release
