# One replica on this host, the others on hosts of their own: docs/first-cluster.md leads through it. The environment file is the one of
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
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: {max-size: 50m, max-file: "5"}
    ports:
      # Like the three folders, the address is the host's: in the container the replica listens on all.
      - ${OLLIN_LISTEN_ADDRESS:-0.0.0.0}:${AZTEC_PORT:-8080}:${AZTEC_PORT:-8080}
      # The guide publishes the admin port to everybody. Here it is for this host.
      - 127.0.0.1:${AZTEC_ADMIN_PORT:-8880}:${AZTEC_ADMIN_PORT:-8880}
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
    environment:
      # A witness must have no keystore: its .env sets this variable to nothing.
      KEY_STORE_DIRECTORY: ${OLLIN_CONTAINER_KEYSTORE-/var/lib/keystore}
      DATA_DIRECTORY: /var/lib/data
      OLLIN_CLUSTER_DIRECTORY: /var/lib/cluster
      OLLIN_REPLICA_ID: ${OLLIN_REPLICA_ID:?the number of this replica in cluster.json}
      LOG_LEVEL: ${LOG_LEVEL:-info}
      ETHEREUM_HOSTS: ${ETHEREUM_HOSTS:?your L1 execution endpoints}
      L1_CONSENSUS_HOST_URLS: ${L1_CONSENSUS_HOST_URLS-}
      BLOB_FILE_STORE_URLS: ${BLOB_FILE_STORE_URLS-}
      REGISTRY_CONTRACT_ADDRESS: ${REGISTRY_CONTRACT_ADDRESS:?the registry of the network}
      L1_CHAIN_ID: ${L1_CHAIN_ID:-31337}
      ETHEREUM_SLOT_DURATION: ${ETHEREUM_SLOT_DURATION:-12}
      P2P_IP: ${P2P_IP-}
      P2P_PORT: ${P2P_PORT:-40400}
      AZTEC_PORT: ${AZTEC_PORT:-8080}
      AZTEC_ADMIN_PORT: ${AZTEC_ADMIN_PORT:-8880}
      AZTEC_ADMIN_API_KEY_HASH: ${AZTEC_ADMIN_API_KEY_HASH-}
      AZTEC_DISABLE_ADMIN_API_KEY: ${AZTEC_DISABLE_ADMIN_API_KEY-}
      AZTEC_RESET_ADMIN_API_KEY: ${AZTEC_RESET_ADMIN_API_KEY-}
      # Of the official node: refused here, and not passed over.
      VALIDATOR_HA_SIGNING_ENABLED: ${VALIDATOR_HA_SIGNING_ENABLED-}
      VALIDATOR_DISABLED: ${VALIDATOR_DISABLED-}
      FISHERMAN_MODE: ${FISHERMAN_MODE-}
      # Empty: the default.
      L1_GAS_PRICE_MAX: ${L1_GAS_PRICE_MAX-}
      L1_BLOB_FEE_PER_GAS_MAX: ${L1_BLOB_FEE_PER_GAS_MAX-}
      L1_FEE_PER_GAS_GWEI_MAX: ${L1_FEE_PER_GAS_GWEI_MAX-}
      L1_BLOB_FEE_PER_GAS_GWEI_MAX: ${L1_BLOB_FEE_PER_GAS_GWEI_MAX-}
      OLLIN_L1_TX_FEE_CAP: ${OLLIN_L1_TX_FEE_CAP-}
      L1_TX_MONITOR_STALL_TIME_MS: ${L1_TX_MONITOR_STALL_TIME_MS-}
      L1_TX_MONITOR_MAX_ATTEMPTS: ${L1_TX_MONITOR_MAX_ATTEMPTS-}
      SEQ_BUILD_CHECKPOINT_IF_EMPTY: ${SEQ_BUILD_CHECKPOINT_IF_EMPTY-}
      SEQ_MIN_TX_PER_BLOCK: ${SEQ_MIN_TX_PER_BLOCK-}
      SEQ_MAX_TX_PER_BLOCK: ${SEQ_MAX_TX_PER_BLOCK-}
      SEQ_MAX_TX_PER_CHECKPOINT: ${SEQ_MAX_TX_PER_CHECKPOINT-}
      TEST_ACCOUNTS: ${TEST_ACCOUNTS-}
      SPONSORED_FPC: ${SPONSORED_FPC-}
      PREFUND_ADDRESSES: ${PREFUND_ADDRESSES-}
      TRANSACTIONS_DISABLED: ${TRANSACTIONS_DISABLED-}
      P2P_MAX_PENDING_TX_COUNT: ${P2P_MAX_PENDING_TX_COUNT-}
      P2P_MIN_TX_POOL_AGE_MS: ${P2P_MIN_TX_POOL_AGE_MS-}
      P2P_RPC_PRICE_BUMP_PERCENTAGE: ${P2P_RPC_PRICE_BUMP_PERCENTAGE-}
      TX_PUBLIC_SETUP_ALLOWLIST: ${TX_PUBLIC_SETUP_ALLOWLIST-}
      SEQ_BLOCK_DURATION_MS: ${SEQ_BLOCK_DURATION_MS-}
      SEQ_PER_BLOCK_ALLOCATION_MULTIPLIER: ${SEQ_PER_BLOCK_ALLOCATION_MULTIPLIER-}
      SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT: ${SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT-}
      SEQ_ATTESTATION_PROPAGATION_TIME: ${SEQ_ATTESTATION_PROPAGATION_TIME-}
      L1_CONSENSUS_HOST_API_KEYS: ${L1_CONSENSUS_HOST_API_KEYS-}
      L1_CONSENSUS_HOST_API_KEY_HEADERS: ${L1_CONSENSUS_HOST_API_KEY_HEADERS-}
      RPC_MAX_BATCH_SIZE: ${RPC_MAX_BATCH_SIZE-}
      RPC_MAX_BODY_SIZE: ${RPC_MAX_BODY_SIZE-}
      OLLIN_SNAPSHOT_EVERY: ${OLLIN_SNAPSHOT_EVERY-}
      ROLLUP_VERSION: ${ROLLUP_VERSION-}
      ROLLUP_CONTRACT_ADDRESS: ${ROLLUP_CONTRACT_ADDRESS-}
      OLLIN_L1_REQUEST_TIMEOUT_MS: ${OLLIN_L1_REQUEST_TIMEOUT_MS-}
      LOG_JSON: ${LOG_JSON-}
      OLLIN_OUTLET_RECORD: ${OLLIN_OUTLET_RECORD-}
      OLLIN_TIMER_PROFILE: ${OLLIN_TIMER_PROFILE-}
      OLLIN_HEARTBEAT_INTERVAL_MS: ${OLLIN_HEARTBEAT_INTERVAL_MS-}
      OLLIN_ELECTION_TIMEOUT_MS: ${OLLIN_ELECTION_TIMEOUT_MS-}
      OLLIN_HAND_OVER_PATIENCE_MS: ${OLLIN_HAND_OVER_PATIENCE_MS-}
      OLLIN_WITNESS: ${OLLIN_WITNESS-}
      OLLIN_CLUSTER_LISTEN: ${OLLIN_CLUSTER_LISTEN-}
      OLLIN_ANCHOR_DIRECTORY: ${OLLIN_ANCHOR_DIRECTORY-}
      OLLIN_DATABASE_PORT: ${OLLIN_DATABASE_PORT-}
      OLLIN_SIGNER_PORT: ${OLLIN_SIGNER_PORT-}
      OLLIN_PORTS_LISTEN_ADDRESS: ${OLLIN_PORTS_LISTEN_ADDRESS-}
      OLLIN_PORTS_SECRET_FILE: ${OLLIN_PORTS_SECRET_FILE-}
      OLLIN_PORTS_CERTIFICATE: ${OLLIN_PORTS_CERTIFICATE-}
      OLLIN_PORTS_KEY: ${OLLIN_PORTS_KEY-}
      NETWORK: ${NETWORK-}
    command: [start, --node, --archiver, --sequencer, --network, "${NETWORK:-local}"]
    networks: [aztec]

networks:
  aztec:
    name: aztec
