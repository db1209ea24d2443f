# Tests of the Puppet module, the Helm chart and the alert rules.

test-puppet: program ## package: Build two regions with the Puppet module, each on a separate systemd (root)
	$(WITH_NATS) && export DEB_COMPRESS="-Zgzip -z1" \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/test)" \
	  && tests/puppet/run "$$package"

test-rules: ## package: Test the alert rules for Prometheus
	promtool="$$(.ci/promtool)" && cd deploy/prometheus \
	  && "$$promtool" check rules antiphon.rules.yaml && "$$promtool" test rules antiphon.tests.yaml

test-deploy: program ## package: Test the Helm chart: render it, validate the objects, check the configurations, run a fabric
	$(WITH_NATS) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS \
	  && "$$DEPLOY_TOOLS/bin/python" -B tests/deploy/run.py

test-chart-site: program ## package: Follow the chart's page without a cluster, with Vault and Choria's own programs (root)
	@[ "$$(id -u)" = 0 ] || { echo "skipped: test machines need root"; exit 77; }
	.ci/debian-packages ip openssl puppet && $(WITH_CHORIA) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && VAULT="$$(.ci/vault)" \
	  && export DEPLOY_TOOLS VAULT DEB_COMPRESS=-Znone \
	  && package="$$(deploy/debian/build "$(PROGRAM)" target/deb/chart-site)" \
	  && tests/deploy/chart_site/run "$(PROGRAM)" "$$package"

# The first run downloads a Kubernetes of 100 MB (.ci/cluster-tools).
test-kubernetes: ## package: Validate the rendered charts with a real Kubernetes API server
	DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS && CLUSTER_TOOLS="$$(.ci/cluster-tools)" && export CLUSTER_TOOLS \
	  && "$$DEPLOY_TOOLS/bin/python" -B tests/deploy/kubernetes.py

# Containers need root, and all steps take 17 minutes. The image has the same
# files as that of a release.
test-cluster: ## package: Run two regions on a local Kubernetes through an operator's usual tasks and faults (root)
	@[ "$$(id -u)" = 0 ] || { echo "skipped: containers need root"; exit 77; }
	$(MAKE) image-root PROFILE=$(PROFILE)
	$(WITH_NATS) && DEPLOY_TOOLS="$$(.ci/deploy-tools)" && export DEPLOY_TOOLS && CLUSTER_TOOLS="$$(.ci/cluster-tools)" \
	  && export CLUSTER_TOOLS && VAULT="$$(.ci/vault)" && export VAULT && IMAGE_ROOT=target/image PYTHONPATH=tests/deploy:deploy/container \
	  "$$DEPLOY_TOOLS/bin/python" -B -m cluster

deploy-readme: ## build: Generate the chart's README.md from its schema
	python3 -B tests/deploy/readme.py
