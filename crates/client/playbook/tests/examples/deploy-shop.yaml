playbook: 1
name: deploy-shop
about: Run a Puppet task in a canary region, ask for confirmation, then run it in two large regions together
inputs:
  version: {match: "[0-9]+[.][0-9]+[.][0-9]+"}
  chat: {secret: true, from: {env: CHAT_HOOK}}
nodes:
  web: {agents: [bolt_tasks], classes: ["roles::web"]}
steps:
  - name: deploy
    on: web
    rollout:
      regions: [ap, [eu, us]]
      batch: 10%
      stop_at: 1%
      settle: 15m
      check:
        - name: the shop answers
          command: [curl, -fsS, "https://shop.${region}.example.net/health"]
          retry: {times: 10, every: 30s}
      confirm: first
    steps:
      - {name: release, task: "shop::deploy", inputs: {version: "${inputs.version}"}, timeout: 20m}
      - {name: smoke test, task: "shop::check", expect: [status = ok]}
on_success:
  - {name: tell, webhook: "${inputs.chat}", body: {text: "shop ${inputs.version} is deployed in all regions"}}
on_failure:
  - {name: tell of failure, webhook: "${inputs.chat}", body: {text: "${run.id} stopped: ${error}; ${failed}"}}
