# Adds ScyllaDB to compose.yaml, as the shared archive for search and history.
x-node: &node
  environment:
    RUSHROOM_ARCHIVE_URL: cql://scylla/rushroom?replicas=1
  depends_on:
    scylla: {condition: service_healthy}

services:
  node1: *node
  node2: *node
  node3: *node
  scylla:
    image: scylladb/scylla:6.2
    command: [--smp, "1", --memory, 1G, --overprovisioned, "1", --developer-mode, "1"]
    restart: unless-stopped
    volumes: ["scylla:/var/lib/scylla"]
    healthcheck:
      test: [CMD, cqlsh, scylla, -e, SELECT key FROM system.local]
      interval: 5s
      start_period: 120s

volumes: {scylla: {}}
