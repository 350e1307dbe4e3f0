# On top of compose.operator.yml: the replica builds nothing and signs for official nodes (docs/official-nodes.md).

services:
  aztec-sequencer:
    command: [start, --node, --network, "${NETWORK:-local}"]
    ports:
      - ${OLLIN_PORTS_LISTEN_ADDRESS:-127.0.0.1}:${OLLIN_DATABASE_PORT:?the port for official nodes}:${OLLIN_DATABASE_PORT}
      - ${OLLIN_PORTS_LISTEN_ADDRESS:-127.0.0.1}:${OLLIN_SIGNER_PORT:-9000}:${OLLIN_SIGNER_PORT:-9000}
    environment:
      # The address in .env is the host's.
      OLLIN_PORTS_LISTEN_ADDRESS: 0.0.0.0
