# Three nodes with mutual TLS on one Linux machine, for evaluation. Open http://localhost:8080.
#
#   docker compose up --wait
#   docker compose run --rm admin status
#   docker compose -f compose.yaml -f redis.yaml -f scylla.yaml -f s3.yaml -f backup.yaml up --wait
#
# Browsers receive video from the containers' own addresses, which Docker Desktop does not route.
name: rushroom

x-image: &image
  image: rushroom
  pull_policy: never

x-node: &node
  <<: *image
  depends_on:
    init: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  # The ffmpeg and vips sandbox needs user namespaces and an unmasked /proc.
  security_opt: ["no-new-privileges:true", seccomp=unconfined, apparmor=unconfined, systempaths=unconfined]
  ulimits:
    nofile: 524288
  healthcheck:
    test: [CMD, curl, -fsS, "http://127.0.0.1:8080/readyz"]
    interval: 5s
    start_period: 30s

services:
  # Generates the cluster once, and gives each node only its own files.
  init:
    <<: *image
    build:
      context: ../../..
      dockerfile: node/deploy/Dockerfile
    user: root
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e /srv/cluster/cluster.toml ] || rushroom cluster init --dir /srv/cluster \
          --hosts 172.28.0.11,172.28.0.12,172.28.0.13 --plain-http --url http://localhost:8080 --days 3650 \
          --set auth.guest_sellers=true --set items.store=file:///var/lib/rushroom-items
        for n in 1 2 3; do install -g 10001 -m 640 /srv/cluster/hosts/172.28.0.1$$n/* /srv/config$$n/; done
    volumes: ["cluster:/srv/cluster", "config1:/srv/config1", "config2:/srv/config2", "config3:/srv/config3"]

  node1:
    <<: *node
    ports: ["127.0.0.1:8080:8080"]
    networks: {default: {ipv4_address: 172.28.0.11}}
    volumes: ["config1:/etc/rushroom:ro,nocopy", "data1:/var/lib/rushroom", "items:/var/lib/rushroom-items"]

  node2:
    <<: *node
    ports: ["127.0.0.1:8180:8080"]
    networks: {default: {ipv4_address: 172.28.0.12}}
    volumes: ["config2:/etc/rushroom:ro,nocopy", "data2:/var/lib/rushroom", "items:/var/lib/rushroom-items"]

  node3:
    <<: *node
    ports: ["127.0.0.1:8280:8080"]
    networks: {default: {ipv4_address: 172.28.0.13}}
    volumes: ["config3:/etc/rushroom:ro,nocopy", "data3:/var/lib/rushroom", "items:/var/lib/rushroom-items"]

  admin:
    <<: *image
    profiles: [tools]
    user: root
    entrypoint: [sh, -ec, '. /srv/cluster/operator/admin.env; exec rushroom admin "$$@"', admin]
    command: [status]
    volumes: ["cluster:/srv/cluster:ro"]

networks:
  default:
    ipam:
      config: [{subnet: 172.28.0.0/24, ip_range: 172.28.0.128/25}]

volumes: {cluster: {}, config1: {}, config2: {}, config3: {}, data1: {}, data2: {}, data3: {}, items: {}}
