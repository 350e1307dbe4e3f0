# The demo: a development L1 and three replicas on a private network of one machine. ./deploy/demo builds the images, writes the
# environment file and starts this; its keys are those of every development chain. For real hosts: compose.operator.yml.
#
# For Compose v2 and docker-compose 1.29 alike.

x-environment: &environment
  DATA_DIRECTORY: /var/lib/data
  KEY_STORE_DIRECTORY: /var/lib/keystore
  LOG_LEVEL: ${DEMO_LOG_LEVEL:-info}
  ETHEREUM_HOSTS: http://l1:8545
  BLOB_FILE_STORE_URLS: http://l1:8546
  L1_CHAIN_ID: "31337"
  REGISTRY_CONTRACT_ADDRESS: ${DEMO_REGISTRY:?start this with ./deploy/demo}
  ETHEREUM_SLOT_DURATION: "1"
  TEST_ACCOUNTS: "true"
  SEQ_BUILD_CHECKPOINT_IF_EMPTY: "true"
  SEQ_MIN_TX_PER_BLOCK: "0"
  AZTEC_PORT: "8080"
  AZTEC_ADMIN_PORT: "8880"
  # The admin ports listen on loopback, so they are reached only from inside their containers.
  AZTEC_DISABLE_ADMIN_API_KEY: "true"
  OLLIN_CLUSTER_DIRECTORY: /var/lib/cluster
  # A line for every signature and transaction that leaves the replica: ./deploy/demo kill-leader reads them.
  OLLIN_OUTLET_RECORD: /var/lib/data/outlets.jsonl

x-limits: &limits
  # A larger share of a busy processor, as in compose.operator.yml. L1 needs it too, because no slot lands without its blocks.
  cpu_shares: 32768
  cgroup_parent: ${DEMO_CGROUP_PARENT:-}
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 20m, max-file: "3"}
  networks: [ollin]

x-replica: &replica
  <<: *limits
  image: ollin:${DEMO_NAME:-demo}
  restart: unless-stopped
  stop_grace_period: 30s
  mem_limit: 1g
  cpus: 1.5
  read_only: true
  tmpfs: [/tmp]
  depends_on:
    l1: {condition: service_healthy}
    certificates: {condition: service_completed_successfully}

services:
  # It keeps its chain in memory: a new container is a new chain, and the data of the replicas is then of no use.
  l1:
    <<: *limits
    image: ollin-dev-l1:${DEMO_NAME:-demo}
    restart: "no"
    mem_limit: 2g
    ports: ["127.0.0.1:${DEMO_L1_PORT:-8545}:8545"]

  # Runs once: one volume for each replica; the authority's key is in a volume that no replica sees. It also gives the replicas a
  # keystore that only they can read, which ./deploy/demo cannot do without root rights.
  certificates:
    <<: *limits
    image: ollin:${DEMO_NAME:-demo}
    restart: "no"
    # New volumes are root's, or already the replicas' own: Compose v2 creates those containers first.
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE]
    entrypoint:
      - bash
      - -euc
      - |
        [ ! -f /made/3/cluster.json ] || exit 0
        rm -rf /made/authority/new /made/keys/keystore.json
        install -m 600 /given/keystore.json /made/keys/
        chown 10001:10001 /made/keys/keystore.json
        ollin cluster certificates --out /made/authority/new \
          --replica 1=replica-1:7000 --replica 2=replica-2:7000 --replica 3=replica-3:7000
        for id in 1 2 3; do
          cp /made/authority/new/replica-$$id/* /made/$$id/
          chown 10001:10001 /made/$$id/*
        done
    volumes:
      - ${DEMO_KEYS:?start this with ./deploy/demo}:/given:ro
      - keys:/made/keys
      - authority:/made/authority
      - cluster-1:/made/1
      - cluster-2:/made/2
      - cluster-3:/made/3

  replica-1:
    <<: *replica
    environment: {<<: *environment, OLLIN_REPLICA_ID: "1"}
    ports: ["127.0.0.1:${DEMO_PORT_1:-8080}:8080"]
    volumes:
      - data-1:/var/lib/data
      - cluster-1:/var/lib/cluster:ro
      - keys:/var/lib/keystore:ro

  replica-2:
    <<: *replica
    environment: {<<: *environment, OLLIN_REPLICA_ID: "2"}
    ports: ["127.0.0.1:${DEMO_PORT_2:-8081}:8080"]
    volumes:
      - data-2:/var/lib/data
      - cluster-2:/var/lib/cluster:ro
      - keys:/var/lib/keystore:ro

  replica-3:
    <<: *replica
    environment: {<<: *environment, OLLIN_REPLICA_ID: "3"}
    ports: ["127.0.0.1:${DEMO_PORT_3:-8082}:8080"]
    volumes:
      - data-3:/var/lib/data
      - cluster-3:/var/lib/cluster:ro
      - keys:/var/lib/keystore:ro

networks:
  ollin:

volumes:
  keys:
  authority:
  cluster-1:
  cluster-2:
  cluster-3:
  data-1:
  data-2:
  data-3:
