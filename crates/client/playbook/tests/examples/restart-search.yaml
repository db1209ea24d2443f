playbook: 1
name: restart-search
about: Restart one node after the other, never two of a cluster at the same time
lock: search
nodes:
  search: {list: search-nodes.txt, at_least: 3}
steps:
  - {name: green before, on: search, task: "search::health", expect: [cluster = green]}
  - name: restart
    on: search
    rollout: {batch: 1, confirm: each}
    steps:
      - name: keep shards where they are
        task: search::allocation
        inputs: {enable: primaries}
        undo: {task: "search::allocation", inputs: {enable: all}}
      - {name: restart the service, action: service.restart, inputs: {service: elasticsearch}, after_crash: again}
      - {name: green again, task: "search::health", expect: [cluster = green], retry: {times: 30, every: 20s}}
