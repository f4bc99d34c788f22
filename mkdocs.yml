# Makes a searchable site of docs/: mkdocs build --strict, or mkdocs serve.
site_name: lockd
site_description: Distributed locks, leader election and configuration
site_dir: build-site
use_directory_urls: false
theme:
  name: mkdocs
  nav_style: dark
  highlightjs: false # It would be loaded from another site.
hooks:
  - tools/dev/manual/site_hooks.py
extra_css:
  - site.css
markdown_extensions:
  - toc:
      permalink: true
nav:
  - Contents: README.md
  - Get started: start.md
  - Concepts: concepts.md
  - Guides:
      - Shell: guides/shell.md
      - Python: guides/python.md
      - Go: guides/go.md
      - Java: guides/java.md
      - Node: guides/node.md
      - C: guides/c.md
      - guides/leader-election.md
      - guides/queues.md
      - guides/configuration.md
      - guides/fencing.md
      - guides/transactions.md
      - guides/testing.md
  - Operating:
      - Plan: operating/plan.md
      - Install: operating/install.md
      - operating/containers.md
      - operating/balancers.md
      - Secure and audit: operating/secure.md
      - Access control: operating/access.md
      - TLS: operating/tls.md
      - Monitor and web console: operating/monitor.md
      - operating/backup.md
      - Maintain and upgrade: operating/maintain.md
      - Troubleshoot: operating/troubleshoot.md
      - Repair: operating/repair.md
      - operating/disks.md
      - Second site: operating/sites.md
      - Shard and recover a group: operating/shard.md
      - operating/zookeeper.md
  - Reference:
      - Python: reference/python.md
      - reference/native-clients.md
      - reference/clients.md
      - reference/guarantees.md
      - reference/guarantees-operations.md
      - reference/limits.md
      - reference/performance.md
      - reference/performance-groups.md
      - reference/metrics.md
      - Comparison: reference/comparison.md
      - reference/glossary.md
      - releases.md
      - releases-earlier.md
  - Protocol:
      - reference/protocol/README.md
      - reference/protocol/writing-a-client.md
      - reference/protocol/connections.md
      - reference/protocol/nodes.md
      - reference/protocol/locks.md
      - reference/protocol/watches.md
      - reference/protocol/groups.md
      - reference/protocol/operators.md
      - reference/protocol/errors.md
  - Internals:
      - internals/architecture.md
      - internals/paxos.md
      - internals/membership.md
      - internals/state.md
      - internals/storage.md
      - internals/service.md
      - internals/connections.md
      - internals/zookeeper.md
      - internals/client.md
      - internals/groups.md
      - internals/recovery.md
      - internals/transactions.md
      - internals/testing.md
      - internals/simulator.md
      - internals/checks.md
  - Project:
      - CONTRIBUTING.md
      - SECURITY.md
