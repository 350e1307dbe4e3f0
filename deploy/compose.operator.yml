# One replica on this host, the others on hosts of their own: docs/native/first-cluster.md leads through it. The environment file is the one of
# Aztec's guide with some lines more (deploy/example.env); names, ports and folders are the guide's.
#
# For Compose v2 and docker-compose 1.29 alike.

services:
  aztec-sequencer:
    image: ${OLLIN_IMAGE:-ollin:latest}
    container_name: aztec-sequencer
    restart: always
    stop_grace_period: 30s
    mem_limit: ${OLLIN_MEMORY:-4g}
    cpus: ${OLLIN_CPUS:-2}
    # A larger share of a busy processor. Under cgroup v2, a value below about 2,600 can be less than the default.
    cpu_shares: 32768
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ports:
      # Like the three folders, the address is the host's: in the container the replica listens on all.
      - ${OLLIN_LISTEN_ADDRESS:-127.0.0.1}:${AZTEC_PORT:-8080}:${AZTEC_PORT:-8080}
      # The guide publishes the admin port to everybody. Here it is for this host.
      - 127.0.0.1:${AZTEC_ADMIN_PORT:-8880}:${AZTEC_ADMIN_PORT:-8880}
      # For peers, once P2P_ENABLED is true (docs/native/peers.md). A router forwards its P2P_BROADCAST_PORT to this port.
      - ${P2P_PORT:-40400}:${P2P_PORT:-40400}
      - ${P2P_PORT:-40400}:${P2P_PORT:-40400}/udp
      # Between the replicas; mutual TLS.
      - ${OLLIN_CLUSTER_PORT:-7000}:${OLLIN_CLUSTER_PORT:-7000}
    volumes:
      - ${DATA_DIRECTORY:-./data}:/var/lib/data
      - ${KEY_STORE_DIRECTORY:-./keys}:/var/lib/keystore:ro
      - ${OLLIN_CLUSTER_DIRECTORY:-./cluster}:/var/lib/cluster:ro
      # The host's own memory, which outlives the container and not the machine: by it a restarted replica proves that its disk is the
      # one that it left, and need not wait for the others (docs/trouble.md#after-a-power-cut).
      - /dev/shm:/dev/shm
    env_file: .env
    environment:
      OLLIN_REPLICA_ID: ${OLLIN_REPLICA_ID:?the number of this replica in cluster.json}
      ETHEREUM_HOSTS: ${ETHEREUM_HOSTS:?your L1 execution endpoints}
      P2P_PORT: ${P2P_PORT:-40400}
      AZTEC_PORT: ${AZTEC_PORT:-8080}
      AZTEC_ADMIN_PORT: ${AZTEC_ADMIN_PORT:-8880}
      # In .env, these describe the host. A witness must have no keystore, so its .env sets OLLIN_CONTAINER_KEYSTORE to nothing.
      KEY_STORE_DIRECTORY: ${OLLIN_CONTAINER_KEYSTORE-/var/lib/keystore}
      DATA_DIRECTORY: /var/lib/data
      OLLIN_CLUSTER_DIRECTORY: /var/lib/cluster
      OLLIN_LISTEN_ADDRESS: ""
      OLLIN_ADMIN_LISTEN_ADDRESS: 0.0.0.0
      # Only this file reads these. An empty variable counts as unset.
      OLLIN_CONTAINER_KEYSTORE: ""
      OLLIN_CLUSTER_PORT: ""
      OLLIN_IMAGE: ""
      OLLIN_MEMORY: ""
      OLLIN_CPUS: ""
      # The .env of an official node may hold these secrets, which a replica does not use.
      VALIDATOR_PRIVATE_KEY: ""
      VALIDATOR_PRIVATE_KEYS: ""
      SEQ_PUBLISHER_PRIVATE_KEY: ""
      SEQ_PUBLISHER_PRIVATE_KEYS: ""
      PROVER_PUBLISHER_PRIVATE_KEY: ""
      PROVER_PUBLISHER_PRIVATE_KEYS: ""
      L1_PRIVATE_KEY: ""
      MNEMONIC: ""
      VALIDATOR_HA_DATABASE_URL: ""
    command: [start, --node, --archiver, --sequencer, --network, "${NETWORK:-local}"]
    networks: [aztec]

networks:
  aztec:
    name: aztec
