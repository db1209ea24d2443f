# Checks that read the source.

# Scripts have no file extension. Their first line names the shell.
SCRIPTS = $$(git grep --untracked -lE '^\#!.*\b(ba|da)?sh\b' -- ':!*.md' ':!*.rs' ':!*.py')

check-scripts: ## test: Check shell scripts and Python
	tools="$$(.ci/lint-tools)" && python="$$tools/python/bin/python" && "$$tools/bin/shellcheck" $(SCRIPTS) \
	  && "$$python" -m ruff check --quiet && "$$python" -m ruff format --check --quiet \
	  && MYPYPATH=tests/network "$$python" -B -m mypy --strict --cache-dir /dev/null bench/*.py bench/wan tests/network/lines tests/chaos \
	    tests/network/predictions tests/release/check tests/release/test_inputs.py tests/release/test_filters.py \
	    tests/release/search.py deploy/release/image_index.py tests/nats/slow_routes.py
	"$$(.ci/lint-tools)/python/bin/python" -B -m mypy --strict --cache-dir /dev/null --follow-imports skip --ignore-missing-imports \
	  --disable-error-code import-untyped tests/deploy/chart_site tests/deploy/page.py tests/deploy/peers.py \
	  tests/deploy/cluster/third.py tests/deploy/memory.py

check-workflows: ## test: Check the workflows in .github
	tools="$$(.ci/lint-tools)/bin" && "$$tools/actionlint" -shellcheck "$$tools/shellcheck" .github/workflows/*.yml

lint: check-scripts check-workflows ## test: Check format, lints and documentation
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	$(CARGO) clippy --workspace --locked --test vault --test console --test mutants -- -D warnings # not among "all targets"
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --locked

check: lint ## start: Check format, lints, documentation and dependencies
	$(TEST) --profile dev --test workspace -- architecture:: dependencies::

check-advisories: ## test: Look for the dependencies in RustSec's advisories (ADVISORY_DB=FOLDER works offline)
	.ci/advisories
