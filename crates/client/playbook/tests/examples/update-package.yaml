playbook: 1
name: update-package
about: Update a package region by region in batches of 50, with Puppet disabled in the meantime
inputs:
  package: {match: "[a-z0-9][a-z0-9.+-]*"}
  version: {about: as the package manager prints it}
  reason: {}
nodes:
  fleet: {agents: [puppet, package], facts: [os.family=Debian], at_least: 100}
steps:
  - name: disable puppet
    on: fleet
    action: puppet.disable
    inputs: {message: "${inputs.reason} (${run.id})"}
    allow_failed: 100%                 # already disabled for another reason: not changed
    undo: {action: puppet.enable}      # at the end, on nodes where this playbook disabled it
  - name: no catalog runs
    on: fleet
    action: puppet.status
    expect: [applying = false]         # not "idling", which needs a daemon
    retry: {times: 20, every: 15s}
    allow_failed: 1%
  - name: update
    on: fleet
    rollout: {regions: [ap, rest], batch: 50, pause: 10s, stop_at: 2%, settle: 5m}
    steps:
      - name: install
        action: package.install
        inputs: {package: "${inputs.package}", version: "${inputs.version}"}
        after_crash: again
      - name: verify
        action: package.status
        inputs: {package: "${inputs.package}"}
        expect: ["ensure = ${inputs.version}"]
