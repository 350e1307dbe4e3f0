//! The catalogue of everything that the doctor can diagnose, each with its severity, subject and fix.

use serde::{Deserialize, Serialize};

/// The severity of a line in the report. The variants are ordered from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Ok,
    /// The check was inconclusive, or no duty depends on its result.
    Note,
    /// The cluster can work, but is more likely to miss a duty if something else goes wrong.
    Warn,
    /// The problem keeps this replica from performing a duty.
    Fail,
}

/// Defines the `CheckCode` enum from a table with one row per variant, so that no variant can lack a fix or be missing from
/// [`CheckCode::ALL`].
macro_rules! diagnoses {
    ($($subject:literal { $($verdict:ident $name:ident: $cure:literal,)* })*) => {
        /// A problem, or an inconclusive result, that a check can report. The variant's name in snake case is its code in the
        /// JSON output.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum CheckCode {
            $($(#[doc = concat!("Suggested fix: ", $cure, ".")] $name,)*)*
        }

        impl CheckCode {
            pub const ALL: &[Self] = &[$($(Self::$name,)*)*];

            /// Returns this diagnosis's severity, the area that it concerns (such as `disk`), and the suggested fix.
            pub(crate) const fn row(self) -> (Severity, &'static str, &'static str) {
                match self {
                    $($(Self::$name => (Severity::$verdict, $subject, $cure),)*)*
                }
            }
        }
    };
}

diagnoses! {
    "settings" {
        Fail Setting: "correct it in the environment or the settings file; nothing else is examined until then",
        Warn NetworkSetting: "correct the setting that the line names; for the network's file, check NETWORK_CONFIG_LOCATION",
    }
    "disk" {
        Fail DiskUnwritable: "let the replica's user (10001 in the image) write there, and run the doctor as that user",
        Fail DiskFull: "free some space now, or move DATA_DIRECTORY to a larger disk",
        Warn DiskLow: "free some space before it runs out",
        Fail DiskSlow: "check the disk and what else writes to it, or move DATA_DIRECTORY to a local SSD",
        Warn DiskVolatile: "put DATA_DIRECTORY on a disk: the signing log has to outlive a restart of the host",
    }
    "keystore" {
        Fail KeystoreUnreadable: "point KEY_STORE_DIRECTORY at the keystore and let the replica's user read it; `ollin keys new` makes one",
        Fail KeystoreInvalid: "correct that field, until `ollin keys check` passes; give it --sequencer if the replica runs with that flag",
        Warn KeystoreExposed: "let only the replica's user read the file",
        Note FeesLost: "nothing needs to be done; feeRecipient may also hold the address of your Aztec account",
        Fail SignerSilent: "start the remote signer, load the key into it and let it accept this URL (Web3Signer: --http-host-allowlist), or correct remoteSignerUrl",
        Warn SignerCertificateExpires: "get a new certificate that the remote signer accepts",
        Fail SignerCertificateDates: "check this host's date; if it is right, get a new certificate that the remote signer accepts",
        Fail ModuleFaulty: "fix what the message names; a running replica then uses the module again by itself",
        Fail ModuleLacksKey: "import the key into the token, or correct the address in the keystore; `ollin keys list` shows the token's addresses",
    }
    "clock" {
        Fail ClockBehind: "keep this host's clock by NTP: `timedatectl set-ntp true`",
        Fail ClockAhead: "keep this host's clock by NTP; if it is right, all endpoints lag: add one that does not",
    }
    "L1" {
        Warn L1Unreachable: "start the client, make it reachable from this host, or correct its URL and key in ETHEREUM_HOSTS",
        Warn L1WrongChain: "make ETHEREUM_HOSTS and L1_CHAIN_ID name the same network",
        Warn L1Syncing: "wait for the client, and add a synced endpoint to ETHEREUM_HOSTS meanwhile",
        Warn L1Stalled: "see that its consensus client runs, and that both have peers",
        Warn L1Behind: "check the client's peers and disk, or take it out of ETHEREUM_HOSTS",
        Warn L1Throttled: "use a node of your own, or a plan that allows more requests a second",
        Warn L1ShortRanges: "raise the endpoint's limit for eth_getLogs: catching up is slow with it",
        Warn L1NoLogs: "allow eth_getLogs there, or use another endpoint",
        Warn L1NoHistory: "add an endpoint that keeps receipts since then: a replica with an empty store needs them",
        Warn L1NoBlobFees: "update the client, or allow eth_blobBaseFee, eth_feeHistory and eth_maxPriorityFeePerGas there",
        Note L1NoTraces: "enable the client's debug or trace API, unless another endpoint gives traces",
        Warn L1TracesMissing: "enable a client's debug or trace API, or name an endpoint that has one in ETHEREUM_DEBUG_HOSTS",
        Fail L1Missing: "fix one of the endpoints above",
        Fail L1Unread: "run the doctor again; if it stays, use another endpoint",
    }
    "rollup" {
        Fail RollupDiffers: "check ETHEREUM_HOSTS; if L1 is right, move the attesters to a new cluster",
        Fail RollupMissing: "take REGISTRY_CONTRACT_ADDRESS and ROLLUP_VERSION from the network's operators",
        Fail RollupIncompatible: "set what the line names, or run the release of Ollin that is made for this rollup",
        Fail SlotDuration: "set ETHEREUM_SLOT_DURATION to the time between L1 blocks: 12 on Ethereum, 1 on the development L1",
    }
    "consensus" {
        Warn BeaconUnreachable: "start the beacon node with its HTTP API, or correct L1_CONSENSUS_HOST_URLS and its key",
        Warn BeaconSyncing: "wait for it, and see that it reaches its execution client",
        Warn BeaconWrongChain: "make L1_CONSENSUS_HOST_URLS and L1_CHAIN_ID name the same network",
    }
    "blobs" {
        Warn BlobSourceLacks: "correct its URL; a beacon node needs --semi-supernode or --supernode",
        Fail BlobsMissing: "name a source that has them in L1_CONSENSUS_HOST_URLS or BLOB_FILE_STORE_URLS",
        Note BlobsUntried: "run the doctor again when the rollup has a new checkpoint",
    }
    "registration" {
        Fail Unregistered: "`ollin sequencer register`, or move the attester from the keystore to a backup",
        Warn Queued: "wait; if nobody moves the queue, `ollin sequencer flush`",
        Warn Slashed: "find the cause before it is ejected: `ollin duties missed`, `ollin sequencer status`",
        Fail Zombie: "claim the stake with `ollin sequencer exit`; to validate again, register new keys",
        Warn Exiting: "`ollin sequencer finalize` from that date on, then move the attester from the keystore to a backup",
    }
    "funds" {
        Warn FundsLow: "send it ether, and keep it above 0.1 ETH",
        Fail FundsGone: "send one of them at least 0.1 ETH",
    }
    "stake" {
        Note StakeUntold: "ask `ollin sequencer status ADDRESS`, with --rollup-version unless the rollup is the canonical one, or the official tools where it cannot read the rollup",
    }
    "certificates" {
        Fail ClusterFiles: "copy this replica's folder of `ollin cluster certificates` to OLLIN_CLUSTER_DIRECTORY, for its user to read",
        Fail NotListed: "set OLLIN_REPLICA_ID and OLLIN_WITNESS as cluster.json has them for this host",
        Fail CertificateForeign: "copy the folder that was made for this OLLIN_REPLICA_ID",
        Fail CertificateInvalid: "copy ca.pem, cert.pem and key.pem again from one folder, and check this host's date",
        Fail CertificateDates: "check this host's date; if it is right, replace the certificate and restart the replica",
        Warn ClusterKeyExposed: "`chmod 600 key.pem`, and move ca-key.pem to a safe place off the replicas: it may be the only copy",
    }
    "ports" {
        Fail PortTaken: "stop what listens there, or set another port; if it is this replica, it is starting or hangs: see its log",
        Fail PortsRefused: "correct the OLLIN_PORTS_ setting or the file that the line names",
        Warn PeerUnreachable: "start that replica, and open its port to this host in every firewall on the way",
        Warn PeerForeign: "give that host its own folder of certificates, or correct what its name and port lead to",
        Fail NoInbound: "open and forward that port to the other replicas, and check OLLIN_CLUSTER_LISTEN",
        Note InboundUntold: "run the doctor again when two replicas run, and on the other hosts",
        Note OutsideUntold: "if wallets are to reach it, check P2P_IP and the port's forwarding, and try `ollin status --url` from outside",
    }
    "proofs" {
        Fail VerifierBroken: "set BB_BINARY_PATH to a bb 4.1.2 that runs on this host; docs/install.md says where to get one",
    }
    "p2p" {
        Fail PeerKeyUnusable: "restore the file and let the replica's user read it, or move it to a backup: the replica then makes a new key, and gets a new peer id",
        Fail P2pPortTaken: "stop what listens there, or set another P2P_PORT; if it is this replica, it is starting or hangs: see its log",
        Warn P2pNotServed: "restart the replica with these settings; if it waits for L1, fix the L1 problems above",
        Note P2pPortUntold: "check P2P_IP and P2P_BROADCAST_PORT, open and forward the port for TCP and UDP, and try it from another host",
        Warn NobodyToDial: "set BOOTSTRAP_NODES and leave discovery on, or list a node's record in P2P_TRUSTED_PEERS",
        Warn ListedPeerUnreachable: "start that node and open its p2p port to this host, or list its current record: node_getEncodedEnr returns it",
        Warn NoPeers: "check that BOOTSTRAP_NODES or P2P_TRUSTED_PEERS name running nodes of this network, and that the firewall lets TCP and UDP out",
    }
    "replica" {
        Warn NotRunning: "start it; if it ends by itself, the last lines of its log say why",
        Fail NotCreated: "when all replicas run, `ollin cluster migrate` for official nodes, or else `ollin cluster create`",
        Fail Hindered: "do what the line says; docs/trouble.md explains each warning",
        Warn ReplicaWarns: "see `ollin status`; docs/trouble.md explains each warning",
        Note AdminKeyUnusable: "give this replica's admin key with --api-key-file, to see the details of all warnings",
        Note SaferSetup: "do what the line says; docs/trouble.md#warnings explains this advice",
        Fail NotSynced: "wait if its checkpoint number rises; if not, fix the L1 and blob problems above",
    }
    "cluster" {
        Fail NoQuorum: "do what the line says; docs/trouble.md#no-quorum explains each cause",
        Fail TakesNoPart: "do what the line says; docs/trouble.md explains a halt, and the wait after a power cut",
        Warn MemberSilent: "do what the line says; docs/trouble.md#a-replica-is-down explains each cause",
    }
    "versions" {
        Warn VersionsDiffer: "run one release everywhere: restart the replicas with it, one at a time",
        Note VersionsUntold: "run `ollin --version` on the other replicas' hosts",
    }
}
