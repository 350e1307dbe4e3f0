# The companion of one official node (docs/official-nodes.md). Copy this file beside the node's docker-compose.yml as
# docker-compose.override.yml. The folder `companion` beside it holds companion.env, ca.pem and secret.
#
# For Compose v2 and docker-compose 1.29 alike.

services:
  # A service of its own, because the node's network namespace vanishes when the node restarts.
  ollin-companion:
    image: ${OLLIN_IMAGE:-ollin:latest}
    command: [companion]
    restart: always
    stop_grace_period: 30s
    mem_limit: 256m
    # A larger share of a busy processor. Under cgroup v2, a value below about 2,600 can be less than the default.
    cpu_shares: 32768
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    working_dir: /etc/ollin/companion
    volumes: ["./companion:/etc/ollin/companion:ro"]
    env_file: companion/companion.env
    environment:
      # The ports have no TLS, so none of them is published: only the services of this file and of the node's can reach them.
      OLLIN_PORTS_LISTEN_ADDRESS: 0.0.0.0
      AZTEC_PORT: "18080"
    # Aztec's guide puts the node on the network `aztec`. A node without a network of its own is on `default`.
    networks: [aztec, default]

networks:
  # As in the guide. docker-compose 1.29 puts this in the place of the definition in the node's file.
  aztec: {name: aztec}
