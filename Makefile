# The main targets are `make demo`, `make test` and `make test-full`. `make help` lists all of them. ARGS goes to the command.
ARGS ?=
CARGO ?= cargo
# Where cargo puts things, wherever that is (CARGO_TARGET_DIR, workspace config …).
TARGET = $(shell $(CARGO) metadata --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

# A target that others need takes ARGS only when it was asked for by name.
own = $(if $(filter $@,$(MAKECMDGOALS)),$(ARGS))

.PHONY: help demo demo-full test test-full web demo-build build dist fix lint api alerts bench bench-peers bench-audience bench-media bench-hls bench-sides bench-archive chaos roll sim fuzz FORCE

help: ## this list (ARGS: only the lines with that word)
	@sed -n 's/^\([a-z-]*\):.*## /  make \1\t/p' $(MAKEFILE_LIST) | grep -iF -- "$(own)"

demo: demo-build ## a local cluster of three nodes in two regions, with live auctions, bots and simulated payments
	$(TARGET)/demo/rushroom demo $(ARGS)

demo-full: demo-build ## the same with Redis, Cassandra, an S3 server and an OIDC provider (installs what is missing)
	.ci/full out/services $(TARGET)/demo/rushroom demo $(ARGS)

test: ## the default suite: web, lint, unit, compat, e2e, sim, smoke (ARGS: the stages to run)
	.ci/stages $(ARGS)

test-full: ## the default suite with latency limits and Cassandra, plus build, api, pages, chaos, roll, video, deploy, install (ARGS: stages)
	.ci/stages --full $(ARGS)

web: router/web/dist/favicon.svg ## the web app in router/web/dist; cargo builds its own copy to embed (ARGS go to vite: "--sourcemap")

# What `make web` was given; another way of building is another result, whatever the sources' age.
web_args = $(if $(filter web,$(MAKECMDGOALS)),$(ARGS))

router/web/dist/favicon.svg: $(shell find router/web/src router/web/public router/web/index.html router/web/package-lock.json router/web/vite.config.ts -type f 2>/dev/null) $(if $(web_args),FORCE)
	cd router/web && npm ci --no-audit --no-fund && $(if $(web_args),npm run check && npx vite build $(web_args),npm run build)

FORCE:

demo-build: ## rushroom alone, in the profile that compiles fastest
	$(CARGO) build --profile demo --locked -p node $(own)

build: ## the two binaries, optimised
	$(CARGO) build --release --locked -p node -p chaos $(own)

# Packages the binary that the full suite tests and the benchmarks measure.
dist: build ## a stripped tarball and a Debian package in out/dist
	[ router/web/node_modules/.package-lock.json -nt router/web/package-lock.json ] || npm --prefix router/web ci --no-audit --no-fund
	rm -rf out/dist
	node/deploy/package $(TARGET)/release/rushroom out/dist

lint: ## what CI's first stage says
	.ci/stages lint $(ARGS)

fix: ## formats the code
	$(CARGO) fmt --all $(ARGS)

bench: build ## a bench: ARGS="core", "bids --clients 64 --seconds 10", "failover --kills 20"
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos bench $(ARGS)

bench-peers: build ## ours beside etcd and a Redis job queue (builds them into out/peers): ARGS="--rounds 3 --seconds 8"
	chaos/peers/install out/peers log
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos bench baselines --peers out/peers $(ARGS)

bench-audience: build ## 100,000 viewers on edge-only nodes, and the cost of a viewer beside Centrifuge: ARGS="--parts crowd,peer"
	chaos/peers/install out/peers audience
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns $(TARGET)/release/chaos bench audience $(ARGS)

bench-sides: build ## bids while Redis, Cassandra, S3 or the sign-in provider hangs or is dead: ARGS="--rounds 3"
	APART=1 CASSANDRA_DURABLE=0 RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/full out/services $(TARGET)/release/chaos bench dependency-outage --services out/services $(ARGS)

bench-archive: build ## an archive in Cassandra, also while it is away: ARGS="--auctions 100000 --away 60" (of the nodes' own: make bench ARGS=archive)
	CASSANDRA_JIT=c2 CASSANDRA_HEAP=2G RUSHROOM_BIN=$(TARGET)/release/rushroom WITH=cassandra .ci/full out/services $(TARGET)/release/chaos bench archive --services out/services $(ARGS)

# $(call default,FLAG,VALUE): the flag with that value, unless ARGS sets it.
default = $(if $(findstring $(1),$(ARGS)),,$(1) $(2))

# Media servers offer every address that the machine has: here there is only loopback.
bench-media: build ## the SFU beside LiveKit, MediaMTX, Medooze, Janus and str0m (builds them into out/peers): ARGS="--only livekit --measure cost"
	chaos/peers/install out/peers media
	$(CARGO) build --release --locked -p benchmarks --example forwarder
	install -D $(TARGET)/release/examples/forwarder out/peers/bin/forwarder
	RUSHROOM_BIN=$(TARGET)/release/rushroom ADDRESS=192.0.2.1 .ci/netns $(TARGET)/release/chaos bench media --beside out/peers --ip 192.0.2.1 \
	  $(call default,--rounds,1) $(call default,--seconds,8) $(call default,--joining,32) $(ARGS)

bench-hls: build ## HLS delay in Chromium beside MediaMTX (installs it into out/peers): ARGS="--part-ms 500 --rounds 3"
	chaos/peers/install out/peers hls
	[ router/web/node_modules/.package-lock.json -nt router/web/package-lock.json ] || npm --prefix router/web ci --no-audit --no-fund
	RUSHROOM_BIN=$(TARGET)/release/rushroom ADDRESS=192.0.2.1 .ci/netns node router/web/tests/hls-delay.bench.mjs --peers out/peers $(ARGS)

chaos: build ## 20 minutes of random faults, then 10,000 card sales; or one run: ARGS="--seed 2", ARGS="chaos/plans/smoke.toml"
	RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos run $(ARGS)
	$(if $(ARGS),,RUSHROOM_BIN=$(TARGET)/release/rushroom $(TARGET)/release/chaos run chaos/plans/payments.toml)

api: build ## the HTTP API held against its own description, so many cases of each operation: ARGS="1000"
	RUSHROOM_BIN=$(TARGET)/release/rushroom .ci/netns .ci/api $(ARGS)

alerts: ## every alert fired once for real against a real Prometheus; needs root, prometheus, strace (ARGS: "--only slow-fsync,full-disk")
	$(CARGO) build --release --locked -p node --features next
	mkdir -p out && cp $(TARGET)/release/rushroom out/rushroom-next
	$(CARGO) build --release --locked -p node -p chaos
	RUSHROOM_BIN=$(TARGET)/release/rushroom RUSHROOM_NEXT_BIN=$(CURDIR)/out/rushroom-next unshare --mount .ci/netns $(TARGET)/release/chaos alerts --out out/alerts $(ARGS)

# Two builds of this tree: with the feature `next` the node knows one version more.
roll: ## a roll from this build to one with other rules and log entries, under bids (ARGS: "--seed 7")
	$(CARGO) build --release --locked -p node --features next
	mkdir -p out && cp $(TARGET)/release/rushroom out/rushroom-next
	$(CARGO) build --release --locked -p node -p chaos
	RUSHROOM_BIN=$(TARGET)/release/rushroom RUSHROOM_NEXT_BIN=$(CURDIR)/out/rushroom-next $(TARGET)/release/chaos run chaos/plans/roll.toml --out out/chaos-roll $(ARGS)

SEEDS ?= 200

sim: ## the shards' real code in a simulated world: SEEDS=5000, ARGS="--from 1000 --twice", ARGS="--seed 17 --out out/sim", ARGS="--mutant all"
	$(CARGO) build --release --locked -p sim --features world
	$(TARGET)/release/chaos-sim $(if $(findstring --seed ,$(ARGS) ),,--seeds $(SEEDS)) $(ARGS)

# Runs until it finds something or is told to stop. What it runs (raft-store/auction/fuzz/drive.rs) is a plain test, too, and the
# lint stage compiles the target on the pinned compiler. Once: `rustup toolchain install nightly && cargo install cargo-fuzz`.
# The parser targets (chaos/fuzz) use the pinned compiler, and the dev profile for its overflow checks.
fuzz: ## the auction core, with cargo-fuzz and nightly (ARGS="-max_total_time=60"); FUZZ=parsers or FUZZ=stun: all parsers or one (ARGS="--seconds 60")
ifeq ($(FUZZ),)
	cd raft-store/auction && $(CARGO) +nightly fuzz run apply -- $(ARGS)
else
	$(CARGO) run --locked -p fuzz -- $(FUZZ) $(ARGS)
endif
