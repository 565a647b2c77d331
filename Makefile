# The main targets are `make demo`, `make quick`, `make test` and `make test-release`. `make help` lists all of them.
# ARGS is passed to the target's command.
ARGS ?=
CARGO ?= cargo
# Cargo's target directory, which CARGO_TARGET_DIR or a Cargo config file may have moved.
TARGET = $(shell $(CARGO) metadata --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

# ARGS if the current target was named on the command line, and nothing if it runs as a prerequisite.
goal_args = $(if $(filter $@,$(MAKECMDGOALS)),$(ARGS))

.PHONY: help demo demo-full quick dev test test-deep test-full test-release web demo-build build dist fix lint advisories api alerts bench bench-report bench-compare bench-peers bench-audience bench-media bench-links bench-hls bench-gateway bench-sides chaos roll sim fuzz FORCE

help: ## list the targets (ARGS: a word to filter by)
	@sed -n 's/^\([a-z-]*\):.*## /  make \1\t/p' $(MAKEFILE_LIST) | grep -iF -- "$(goal_args)"

demo: demo-build ## run a local cluster of three nodes in two regions, with live auctions, bots and simulated payments
	$(TARGET)/demo/rushroom demo $(ARGS)

demo-full: ## run the demo with Redis, Cassandra, an S3 server and an OIDC provider (installs them if missing)
	$(CARGO) build --profile demo --locked -p node
	.ci/full out/services $(TARGET)/demo/rushroom demo $(ARGS)

quick: ## build and run one crate's tests incrementally: ARGS=auction, ARGS=raft-store/placement, ARGS="raft-store wal::"
	.ci/quick $(ARGS)

dev: ## build target/debug/rushroom incrementally, web app included
	.ci/dev $(ARGS)

test: ## run the default suite: layout, web, lint, unit, interfaces, sim, e2e, smoke (ARGS: the stages to run)
	.ci/stages $(ARGS)

test-release: ## run the long suite: real services, faults, latency limits, upgrades and packages; needs root (ARGS: stages)
	.ci/stages --long $(ARGS)

DEEP_STAGES = tooling integration compat guides gateway sim chaos pages
FULL_STAGES = layout web lint tooling unit compat guides e2e gateway build sim api pages smoke chaos video deploy

test-deep: ## run the long suite's stages for storage, replication, integrations and the web app (ARGS: other stages)
	.ci/stages --long $(or $(ARGS),$(DEEP_STAGES))

test-full: ## run the long suite up to the deploy stage, as the nightly run does (ARGS: other stages)
	.ci/stages --long $(or $(ARGS),$(FULL_STAGES))

web: router/web/dist/favicon.svg ## build the web app into router/web/dist; cargo embeds its own build (ARGS go to Vite: "--sourcemap")

# The arguments of `make web`. They change the output, so they force a rebuild even if the sources are unchanged.
web_args = $(if $(filter web,$(MAKECMDGOALS)),$(ARGS))

router/web/dist/favicon.svg: $(shell find router/web/src router/web/public router/web/index.html router/web/package-lock.json router/web/vite.config.ts -type f 2>/dev/null) $(if $(web_args),FORCE)
	cd router/web && npm ci --no-audit --no-fund && $(if $(web_args),npm run check && npx vite build $(web_args),npm run build)

FORCE:

# Cargo refuses a repeated --no-default-features.
demo_features = $(if $(findstring -features,$(goal_args)),,--no-default-features --features demo)

demo-build: ## build only rushroom, in the profile that compiles fastest and without the Cassandra driver
	$(CARGO) build --profile demo --locked -p node $(demo_features) $(goal_args)

build: ## build rushroom and chaos in release mode
	$(CARGO) build --release --locked -p node -p chaos $(goal_args)

# This is the binary that the long suite tests and the benchmarks measure: .ci/features checks that building `chaos` with
# it changes no feature.
dist: ## build only rushroom in release mode, and package a stripped tarball and a Debian package in out/dist
	$(CARGO) build --release --locked -p node
	[ router/web/node_modules/.package-lock.json -nt router/web/package-lock.json ] || npm --prefix router/web ci --no-audit --no-fund
	rm -rf out/dist
	node/deploy/package $(TARGET)/release/rushroom out/dist

lint: ## run the format checks and linters
	.ci/stages lint $(ARGS)

advisories: ## check the dependencies against the RustSec and npm advisories; needs the internet
	.ci/stages advisories $(ARGS)

fix: ## format the Rust, TypeScript, JavaScript and Python code
	$(CARGO) fmt --all $(ARGS)
	.ci/lint-scripts --format

bench: build ## run a benchmark: ARGS="bids --clients 64 --seconds 10", "failover --kills 20"; ARGS="--help" lists them
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos bench $(ARGS)

# The script runs `make build` itself, after it has checked that the tree has no uncommitted changes.
bench-report: ## measure the figures of the README and docs/benchmarks.md; allow 90 minutes after the builds; needs root (ARGS: "--short", "--help")
	PYTHONPATH=chaos/bench python3 -B -m report --target-dir $(TARGET) $(ARGS)

bench-compare: build ## compare the CPU per bid, sale and video viewer with the last release (built once per machine): ARGS="--costs sale --rounds 6"
	.ci/release out/rushroom-released
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns $(TARGET)/release/chaos bench compare --baseline out/rushroom-released $(ARGS)

bench-peers: build ## compare bid throughput with etcd and BullMQ (builds them into out/peers): ARGS="--rounds 3 --seconds 8"
	chaos/peers/install out/peers log
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos bench baselines --peers out/peers $(ARGS)

bench-audience: build ## benchmark 100,000 viewers on edge-only nodes, and compare the cost per viewer with Centrifuge: ARGS="--parts crowd,peer"
	chaos/peers/install out/peers audience
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns $(TARGET)/release/chaos bench audience $(ARGS)

bench-sides: build ## measure bid latency while Redis, Cassandra, S3 or the identity provider hangs or is down: ARGS="--rounds 3"
	APART=1 CASSANDRA_DURABLE=0 RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/full out/services $(TARGET)/release/chaos bench dependency-outage --services out/services $(ARGS)

# $(call default,FLAG,VALUE): the flag with that value, unless ARGS sets it.
default = $(if $(findstring $(1),$(ARGS)),,$(1) $(2))

# Media servers offer every local address as an ICE candidate, so they run in a network namespace with only loopback.
bench-media: build ## compare the SFU with LiveKit, MediaMTX, Medooze, Janus and str0m (builds them into out/peers): ARGS="--only livekit --measure cost"
	chaos/peers/install out/peers media
	$(CARGO) build --release --locked -p forwarder
	install -D $(TARGET)/release/forwarder out/peers/bin/forwarder
	RUSHROOM_BIN=$(TARGET)/release/rushroom ADDRESS=192.0.2.1 .ci/netns $(TARGET)/release/chaos bench media --beside out/peers --ip 192.0.2.1 \
	  $(call default,--rounds,1) $(call default,--seconds,8) $(call default,--joining,32) $(ARGS)

bench-links: build ## compare playback in Chromium over slow and lossy links with LiveKit (builds it into out/peers): ARGS="--cases single_2m --save out/links"
	chaos/peers/install out/peers links
	bash -c '. .ci/lib/tools.sh && npm_ready && whip_ffmpeg_ready'
	RUSHROOM_BIN=$(TARGET)/release/rushroom ADDRESS=192.0.2.1 .ci/netns $(TARGET)/release/chaos bench links --beside out/peers $(ARGS)

bench-hls: build ## compare HLS latency in Chromium with MediaMTX (installs it into out/peers): ARGS="--part-ms 500 --rounds 3"
	chaos/peers/install out/peers hls
	[ router/web/node_modules/.package-lock.json -nt router/web/package-lock.json ] || npm --prefix router/web ci --no-audit --no-fund
	RUSHROOM_BIN=$(TARGET)/release/rushroom ADDRESS=192.0.2.1 .ci/netns node router/web/tests/hls-delay.bench.mjs --peers out/peers $(ARGS)

bench-gateway: build ## measure the gateway's CPU per stream, in about 2 minutes: ARGS="--streams 6 --rounds 5"
	bash -c '. .ci/lib/tools.sh && gateway_ready'
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns node router/web/tests/gateway-cpu.bench.mjs $(ARGS)

chaos: build ## inject random faults for 20 minutes, then during 10,000 card sales; or do one run: ARGS="--seed 2", ARGS="chaos/plans/smoke.toml"
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos run $(ARGS)
	$(if $(ARGS),,RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos run chaos/plans/payments.toml)

api: build ## fuzz the HTTP API against its OpenAPI description (ARGS: test cases per operation, such as "1000")
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns .ci/api $(ARGS)

alerts: ## trigger every alert rule in a real Prometheus; needs root (ARGS: "--only slow-fsync,full-disk")
	ALERTS_ARGS="$(ARGS)" .ci/stages alerts

# Builds this tree twice. The `next` feature makes the node support one more cluster version.
roll: ## test a rolling upgrade under bid load, from this build to one with newer rules and log entries (ARGS: "--seed 7")
	$(CARGO) build --release --locked -p node --features next
	mkdir -p out && cp $(TARGET)/release/rushroom out/rushroom-next
	$(CARGO) build --release --locked -p node -p chaos
	RUSHROOM_BIN=$(TARGET)/release/rushroom RUSHROOM_NEXT_BIN=$(CURDIR)/out/rushroom-next $(TARGET)/release/chaos run chaos/plans/roll.toml --out out/chaos-roll $(ARGS)

SEEDS ?= 200

sim: ## run the deterministic simulation of the shards: SEEDS=5000, ARGS="--from 1000 --twice", ARGS="--seed 17 --out out/sim", ARGS="--mutant all"
	$(CARGO) build --release --locked -p sim --features world
	$(TARGET)/release/chaos-sim $(if $(findstring --seed ,$(ARGS) ),,--seeds $(SEEDS)) $(ARGS)

# Runs until it finds a failure or is interrupted. The driver (raft-store/auction/fuzz/drive.rs) also runs as an
# ordinary test, and the lint stage compiles the fuzz target on the pinned compiler.
# Setup: `rustup toolchain install nightly && cargo install cargo-fuzz`.
# The parser targets (chaos/fuzz) use the pinned compiler, and the dev profile for its overflow checks.
fuzz: ## fuzz the auction state machine with cargo-fuzz on nightly (ARGS="-max_total_time=60"); FUZZ=parsers fuzzes all parsers and FUZZ=stun one (ARGS="--seconds 60")
ifeq ($(FUZZ),)
	cd raft-store/auction && $(CARGO) +nightly fuzz run apply -- $(ARGS)
else
	$(CARGO) run --locked -p fuzz -- $(FUZZ) $(ARGS)
endif
