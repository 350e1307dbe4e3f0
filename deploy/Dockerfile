# The image of a replica, and that of the development L1 for the demo.
#
#   docker build -f deploy/Dockerfile -t ollin .                        builds everything inside (needs the crates and npm registries)
#   docker build -f deploy/Dockerfile --target prebuilt --build-arg BINARIES=bin --build-arg BB=bb -t ollin DIR
#                                                                       takes DIR/bin/ollin, built on this host, and DIR/bb, a copy of
#                                                                       the directory that deploy/setup/bb prints
#   docker build -f deploy/Dockerfile --target dev-l1 --build-arg ...   likewise; ./deploy/demo has the arguments
#
# The classic builder, the only one that Debian 12 has, runs every stage up to the target. So those that take what was built outside stand
# first (they need no network), and their folders default to ones that are in every checkout: then nobody uses what they make.
#
# The proof verifier bb needs glibc 2.39, which Debian 12 does not have.
ARG RUNTIME_IMAGE=debian:trixie-slim
ARG NODE_IMAGE=node:26-bookworm-slim
ARG RUST_IMAGE=rust:1.100-slim-bookworm

FROM ${RUNTIME_IMAGE} AS base
RUN [ -f /etc/ssl/certs/ca-certificates.crt ] || { \
        apt-get update && apt-get install --yes --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*; }
# Volumes take over the owner of these directories when they are first used.
RUN useradd --uid 10001 --user-group --no-create-home --home-dir /var/lib/data --shell /usr/sbin/nologin ollin \
    && install -d -o 10001 -g 10001 -m 0700 /var/lib/data /var/lib/keystore /var/lib/cluster \
    && rm -f /var/log/lastlog /var/log/faillog
# The official image is started as `node --no-warnings .../index.js start ...`: with this, that entry point starts Ollin.
RUN printf '%s\n' '#!/bin/sh' 'while [ $# -gt 0 ] && [ "$1" != start ]; do shift; done' 'exec ollin "$@"' > /usr/local/bin/node \
    && chmod 755 /usr/local/bin/node
ENV DATA_DIRECTORY=/var/lib/data KEY_STORE_DIRECTORY=/var/lib/keystore OLLIN_CLUSTER_DIRECTORY=/var/lib/cluster
USER 10001:10001
WORKDIR /var/lib/data
EXPOSE 8080 8880 7000 40400/tcp 40400/udp
VOLUME ["/var/lib/data"]
# No HTTP client is in a slim image; bash is.
HEALTHCHECK --interval=5s --timeout=3s --retries=3 --start-period=60s CMD ["bash", "-c", \
    "port=8080; ! grep -qxz companion /proc/1/cmdline || port=18080; exec 3<> /dev/tcp/127.0.0.1/${AZTEC_PORT:-$port} && printf 'GET /status HTTP/1.0\\r\\n\\r\\n' >&3 && read -r line <&3 && [[ $line == *' 200 '* ]]"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["ollin"]
CMD ["start", "--node", "--archiver", "--sequencer"]

FROM base AS prebuilt
ARG BINARIES=deploy/setup
# Without this argument the image is still built, but has no bb.
ARG BB=${BINARIES}
COPY ${BB}/ /usr/lib/ollin/
COPY ${BINARIES}/ /usr/local/bin/

# Keys of this chain are public: it is for the demo and for tests.
FROM base AS dev-l1
ARG L1_BINARIES=deploy/setup
ARG L1_CACHE=deploy/setup
COPY ${L1_BINARIES}/ /usr/local/bin/
COPY --chown=10001:10001 ${L1_CACHE}/ /var/cache/ollin/
# The directory below cache/npm that holds anvil.
ARG L1_PACKAGES
ENV OLLIN_CACHE=/var/cache/ollin OLLIN_L1_PACKAGES=/var/cache/ollin/npm/${L1_PACKAGES}
EXPOSE 8545 8546
HEALTHCHECK --interval=2s --timeout=3s --retries=5 --start-period=60s CMD ["bash", "-c", \
    "[ -f /tmp/l1.json ] && exec 3<> /dev/tcp/127.0.0.1/8545"]
ENTRYPOINT ["ollin-dev-l1"]
CMD ["--profile", "demo", "--funded", "test-accounts", "--prover", "--listen", "0.0.0.0", "--out", "/tmp/l1.json"]

FROM ${NODE_IMAGE} AS bb
COPY deploy/setup/bb deploy/setup/bb.copyright deploy/setup/npm-into /setup/
RUN directory=$(/setup/bb) && mv "$directory" /out

FROM ${RUST_IMAGE} AS builder
RUN apt-get update \
    && apt-get install --yes --no-install-recommends build-essential clang libclang-dev pkg-config \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
RUN ROCKSDB_OPTIMIZE=2 deploy/setup/rocksdb > /tmp/rocksdb \
    && ROCKSDB_LIB_DIR=$(cat /tmp/rocksdb) ROCKSDB_STATIC=1 cargo build --release --locked --package ollin \
    && install -D -t /out target/release/ollin \
    && strip --strip-debug /out/ollin

FROM base AS runtime
COPY --from=bb /out/ /usr/lib/ollin/
COPY --from=builder /out/ollin /usr/local/bin/ollin
