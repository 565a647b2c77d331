# Build from the root of the repository:
#   docker build -f node/deploy/Dockerfile --build-arg COMMIT=$(git rev-parse HEAD) -t rushroom .

FROM node:26-bookworm-slim AS web
WORKDIR /web
COPY router/web/.npmrc router/web/package.json router/web/package-lock.json ./
RUN npm ci --ignore-scripts
COPY router/web ./
RUN npm exec --no -- vite build

FROM rust:1.100.1-bookworm AS build
WORKDIR /src
COPY . .
COPY --from=web /web/dist /web
# The build context has no git history, so `rushroom --version` reports this.
ARG COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    if [ -n "$COMMIT" ]; then echo "$COMMIT" > node/COMMIT; fi \
    && RUSHROOM_WEB_DIST=/web cargo build --locked --release -p node \
    && strip -o /rushroom target/release/rushroom

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        bubblewrap ca-certificates curl ffmpeg libsrt1.5-gnutls libvips-tools tini \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 rushroom \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/rushroom --shell /usr/sbin/nologin rushroom \
    && install -d -o rushroom -g rushroom -m 750 /var/lib/rushroom /var/lib/rushroom-items /var/backups/rushroom
COPY --from=build /rushroom /usr/bin/rushroom
COPY node/deploy/debian/rushroom.toml /etc/rushroom/rushroom.toml
COPY LICENSE /usr/share/doc/rushroom/LICENSE
USER 10001:10001
WORKDIR /var/lib/rushroom
EXPOSE 8080 8081 8082 5000 5000/udp 5001/udp 5100-5163/udp
# For the command `gateway`: RTMP, RTMPS and SRT.
EXPOSE 1935 1936 8890/udp
# tini reaps the sandbox's orphaned processes.
ENTRYPOINT ["tini", "--", "rushroom"]
CMD ["node", "--config", "/etc/rushroom/rushroom.toml"]
