# Adds Redis to compose.yaml, for shared rate limits, revocations and recent chat.
x-node: &node
  environment:
    RUSHROOM_REDIS_URL: redis://redis:6379
  depends_on:
    redis: {condition: service_healthy}

services:
  node1: *node
  node2: *node
  node3: *node
  redis:
    image: redis:7.2-alpine
    command: [redis-server, --save, "", --maxmemory, 128mb, --maxmemory-policy, volatile-lru]
    restart: unless-stopped
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
