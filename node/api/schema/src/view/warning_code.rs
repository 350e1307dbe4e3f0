//! The table of the status warnings. Each row has a code and the columns of [`WarningMeaning`].
//!
//! The comment of each code is also its row in a table of the manual, so the comment addresses
//! the operator, and its links are relative to that table's page, `docs/trouble.md`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::warning_meaning::DoctorVerdict::{DoctorFails, DoctorHasOwnCheck, DoctorWarns};
use super::warning_meaning::MessageAudience::{AdminOnly, Public};
use super::warning_meaning::ReadinessEffect::{Ready, Unready, UnreadyIfL1IsNeeded};
use super::warning_meaning::RestartEffect::{AllowsRestart, HoldsRestart};
use super::warning_meaning::SigningEffect::{CanSign, CannotSign, CannotSignUnlessDrained};
use super::warning_meaning::WarningCause::{
    BusyHost, BusyHostAtL1, L1Down, OldL1Head, OutOfService, Outage, OwnKeyFault, Warning,
};
use super::warning_meaning::WarningMeaning;
use super::warning_meaning::WarningModes::{BothModes, NativeOnly};

macro_rules! warning_codes {
    ($(
        $(#[doc = $line:literal])+ $variant:ident = $name:literal:
        $readiness:expr, $signing:expr, $doctor:expr, $restart:expr, $audience:expr, $modes:expr, $causes:expr, $alerts:expr;
    )+) => {
        /// The kind of a status warning. Its name appears in JSON and as a metric's label, so a name never changes.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum WarningCode {
            $($(#[doc = $line])+ #[serde(rename = $name)] $variant,)+
            /// A code that only another release knows, with the name that was received.
            #[serde(untagged)]
            Unknown(String),
        }

        impl WarningCode {
            /// Every code of this release, with its text in the manual.
            const DOCUMENTED: &[(Self, &str)] = &[$((Self::$variant, concat!($($line),+))),+];

            /// Returns the code's row in the table.
            pub const fn meaning(&self) -> WarningMeaning {
                match self {
                    $(Self::$variant => WarningMeaning {
                        readiness: $readiness,
                        signing: $signing,
                        doctor: $doctor,
                        restart: $restart,
                        audience: $audience,
                        modes: $modes,
                        explained_by: const { &$causes },
                        alerts: &$alerts,
                    },)+
                    Self::Unknown(_) => WarningMeaning::UNKNOWN,
                }
            }

            /// Returns the code's name, as used in JSON.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::Unknown(name) => name,
                }
            }
        }
    };
}

warning_codes! {
    /// The cluster has not been created yet. Run `ollin cluster migrate` for official nodes, or else `ollin cluster create`.
    NotCreated = "not_created":
        Ready, CanSign, DoctorHasOwnCheck, HoldsRestart, Public, BothModes, [OutOfService], ["OllinWarning"];
    /// This replica knows no leader. If the warning persists, check that two replicas can reach each other on port 7000.
    NoLeader = "no_leader":
        Ready, CanSign, DoctorHasOwnCheck, AllowsRestart, Public, BothModes, [OutOfService], ["OllinNoQuorum"];
    /// Duties were missed in three or more slots in a row. The message gives the latest [reason](#missed-duties).
    MissedDuties = "missed_duties":
        Ready, CanSign, DoctorFails, AllowsRestart, Public, BothModes, [], ["OllinDutiesMissedInARow"];
    /// For 5 s, every follower that responds has been [`unable`](failover.md#fitness) to lead, so duties would stop if the
    /// leader failed. Run `ollin doctor` on the followers' hosts.
    NoSuccessor = "no_successor":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [BusyHost], ["OllinWarning"];
    /// The cluster has so few voters that the loss of one more host would stop all signing. [Add a
    /// host](operate.md#add-replace-or-move-a-host), or run `ollin cluster apply` if a renewal was interrupted.
    NoSpare = "no_spare":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [OutOfService], ["OllinWarning"];
    /// For 8 s, no other replica has connected to this one, although this one reaches them. Open its port 7000, or correct its
    /// address.
    NotReached = "not_reached":
        Unready, CanSign, DoctorFails, HoldsRestart, Public, BothModes, [BusyHost], ["OllinWarning"];
    /// A member is running, but this replica cannot reach it. Open the member's port, or correct its address.
    Unreachable = "unreachable":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [BusyHost], ["OllinWarning"];
    /// Between the named replicas, a new connection does not open or does not carry 10 kB. Check the firewalls, and the MTU of
    /// every tunnel between their hosts.
    PathFails = "path_fails":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [BusyHost], ["OllinWarning"];
    /// A lookup has failed or taken over 2 s, and the log has the name. Its last address is still used. Repair DNS before
    /// you restart a replica. The name of a member that is down does not count.
    Dns = "dns":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A member is running, but has not stored a committed log entry for 8 s. Read that member's status and log.
    Behind = "behind":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A member's address in `cluster.json` differs from the address that the cluster uses. Run
    /// [`ollin cluster move`](operate.md#add-replace-or-move-a-host).
    AddressChanged = "address_changed":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// This replica is [waiting for other voters](#after-a-power-cut) after a restart. Start those voters.
    Recovering = "recovering":
        Unready, CanSign, DoctorFails, HoldsRestart, Public, BothModes, [Outage], ["OllinWarning"];
    /// The cluster may have lost claims, so it is closing the slots that have begun, or [outwaits](clocks.md#restored-hosts)
    /// them after a reboot. If the warning persists, check the clock.
    Doubtful = "doubtful":
        Ready, CannotSign("the slots that have begun are being closed or outwaited"), DoctorWarns,
        HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The signing logs of two replicas differ. The replica in the minority stops, and the majority closes the slots that have
    /// begun and continues. [Heal](#heal-a-replica) the stopped replica now. If all replicas have stopped, the
    /// [quorum is lost](#when-the-quorum-is-lost).
    Diverged = "diverged":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The cluster has stopped signing for an attester, because [its key has signed elsewhere](#a-key-signs-elsewhere).
    Frozen = "frozen":
        Ready, CannotSign("an attester is frozen"), DoctorFails, AllowsRestart, Public, BothModes, [], ["OllinAttesterFrozen"];
    /// L1 has shown an attestation by one of your keys that this cluster did not permit. The message says whether the key's
    /// proposals are stopped. If not, the warning ends after 128 slots. [Find the other signer](#a-key-signs-elsewhere) and stop it now.
    OtherSigner = "other_signer":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinOtherSigner"];
    /// For three slots, the [search for other signers](keys.md#the-search-for-other-signers) has not been able to follow a
    /// rollup. Another signer of your keys would go unnoticed, and no key is admitted. The message says what L1 lacks.
    SignerSearch = "signer_search":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [L1Down, BusyHostAtL1], ["OllinWarning"];
    /// Slashing votes against one of your attesters have reached a tenth of the quorum.
    /// [See what you can still do](#votes-to-slash-an-attester).
    SlashingVotes = "slashing_votes":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinSlashingVotes"];
    /// For three minutes, this replica has not been able to read a rollup's slashing contract, so votes against your attesters would
    /// go unnoticed. The [full status](status.md#fields) gives the reason. Check the L1 endpoints.
    SlashingUnreadable = "slashing_unreadable":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [L1Down, BusyHostAtL1], ["OllinWarning"];
    /// This host's clock and the latest L1 block differ by more than a slot, or both were set back. Check NTP and the L1 endpoint.
    /// The skew can cost duties, and a clock that runs ahead [weakens the protection](clocks.md#wrong-clocks) after a loss
    /// of data.
    ClockSkew = "clock_skew":
        UnreadyIfL1IsNeeded, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [OldL1Head], ["OllinWarning"];
    /// You have drained this replica. Run `ollin cluster drain --undo` when your work on its host is done.
    Drained = "drained":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// This replica [waits for the processor](#a-replica-is-slow) again and again. Give it a larger share, or move other work
    /// off its host.
    BusyHost = "busy_host":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// This replica [waits for the processor](#a-replica-is-slow), and its checks of the network or of L1 fail. Relieve its host
    /// first, and see whether they still do.
    StarvedHost = "starved_host":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The L1 node is still syncing, or has not responded since this replica started. A drop-in replica
    /// [goes on with another replica's time](clocks.md#time-without-l1) if it can, as the message says. Otherwise it only
    /// votes in Raft until L1 is ready.
    L1Missing = "l1_missing":
        UnreadyIfL1IsNeeded, CanSign, DoctorFails, HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// No new L1 block has confirmed this host's clock, so the replica
    /// [signs with another replica's time](clocks.md#time-without-l1). Check that the L1 endpoints deliver new blocks.
    TimeBorrowed = "time_borrowed":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [BusyHostAtL1], ["OllinWarning"];
    /// An L1 endpoint is failing. The [full status](status.md#fields) shows its error.
    L1Endpoint = "l1_endpoint":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [BusyHostAtL1], ["OllinWarning"];
    /// The newest block of an L1 endpoint is more than a slot ahead of this host's clock. The message gives its position in
    /// `ETHEREUM_HOSTS`, and says [whether signing goes on](clocks.md#time-without-l1). Check the clock first. If it is
    /// right, remove the endpoint.
    L1EndpointAhead = "l1_endpoint_ahead":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A certificate of this replica is not valid yet or has expired. The message gives its dates. Check the host's date, or
    /// [replace the certificate](certificates.md).
    Certificate = "certificate":
        Unready, CanSign, DoctorFails, HoldsRestart, Public, BothModes, [], ["OllinWarning", "OllinMostReplicasCannotSign"];
    /// The certificate of the cluster's authority is not valid yet or has expired. The message gives its dates. Replicas ignore
    /// the dates of the authority's certificate, but other clients may check them. Check the host's date, or
    /// [replace the certificate](certificates.md).
    AuthorityCertificate = "authority_certificate":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The secret file names no node, so no node can log in. Restore
    /// [the lines of your nodes](by-hand.md#secrets-and-tokens).
    SecretsRevoked = "secrets_revoked":
        Ready, CanSign, DoctorFails, HoldsRestart, Public, BothModes, [], ["OllinWarning", "OllinMostReplicasCannotSign"];
    /// Within ten minutes, two node ids were stated with one login, or one id with two logins in turns. The
    /// [full status](status.md#fields) names them. Give each node a secret and an id of its own.
    SharedLogin = "shared_login":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// This replica cannot read the chain from L1. Check the L1 endpoints, and the sources of blobs and of transaction traces. If
    /// the cause is [an invalid checkpoint on L1](native/transactions.md#what-a-proposer-can-put-on-l1), you can only wait. For
    /// expired blobs and a full disk, see [The archive](native/archive.md).
    Archiver = "archiver":
        Unready, CanSign, DoctorFails, AllowsRestart, AdminOnly, NativeOnly, [], ["OllinWarning"];
    /// This replica has just started and has not read L1 yet, or it is [reading a long chain, or copying another replica's
    /// archive](native/archive.md). In the last two cases, the message gives the progress and the time left. Wait.
    CatchingUp = "catching_up":
        Unready, CanSign, DoctorWarns, HoldsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// This replica needs [a copy of an archive](native/archive.md#a-copy-from-another-replica), and cannot get it now. The
    /// [full status](status.md#fields) gives the reason. Start or upgrade another full replica, free disk space, or
    /// [restore a backup](native/archive.md#restore-a-backup).
    ArchiveCopy = "archive_copy":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, NativeOnly, [], ["OllinWarning"];
    /// This replica cannot sign for an attester. The message says why, for example that the remote signer does not respond or
    /// refuses requests, or that the [outlet record](keys.md#the-audit) cannot be written.
    Signer = "signer":
        Unready, CannotSign("a key or its signer fails at this replica"), DoctorFails,
        HoldsRestart, AdminOnly, BothModes, [], ["OllinWarning", "OllinMostReplicasCannotSign"];
    /// This replica has closed its ports for official nodes, so the nodes must use another replica. The message gives the reason.
    /// If all replicas show this warning, [nothing is signed](#all-ports-for-nodes-are-closed).
    PortsClosed = "ports_closed":
        Unready, CannotSignUnlessDrained("this replica's ports for official nodes are closed, so ask another"), DoctorFails,
        HoldsRestart, Public, BothModes, [OutOfService, Warning(WarningCode::Drained)], ["OllinWarning", "OllinPortsClosed"];
    /// No replica has heard an official node for three of its periods, or a node of the folder has never connected. [Start it,
    /// drain it or remove its login](#an-official-node-is-silent).
    NodeSilent = "node_silent":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinNodeSilent"];
    /// An official node runs, but [cannot work](companion.md#the-nodes-state). The message says what it lacks.
    NodeCannotWork = "node_cannot_work":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// An official node signs, but its companion no longer reaches its public port. Correct `OLLIN_NODE_URL`, or give a node of 7
    /// in a container `AZTEC_HOST=0.0.0.0`.
    NodePortSilent = "node_port_silent":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// A price on L1 is above an official node's [fee ceiling](fees.md#size-the-caps), so that node publishes no checkpoint. Wait,
    /// or raise the setting that the message names.
    FeeCeiling = "fee_ceiling":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// In the last ten minutes, this replica refused an official node's request for a reason that needs your action, such as an
    /// attester that was never added to the cluster. The [full status](status.md#fields) has the text of the refusal.
    OfficialRefused = "official_refused":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// The leader's clock is behind the clocks of the official nodes, by the number of seconds in the message. Only the leader
    /// shows this warning. Check NTP on the leader and on the nodes.
    AskedEarly = "asked_early":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The self-test of the [proof verifier](native/transactions.md#proofs) fails, so this replica takes no new transaction from
    /// wallets or peers. The log gives the reason. Check `BB_BINARY_PATH` and the free disk space.
    Verifier = "verifier":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// The verifier has refused twenty proofs and accepted none since the start. Check that wallets make real proofs of 4.1.2.
    ProofsRefused = "proofs_refused":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// The cluster does not serve the network's current rollup, and the message says why. Check with `ollin sequencer status`
    /// whether your stake is there. A cluster for [official nodes](official-nodes.md) of 5 and 6 takes the rollup with
    /// `ollin rollup add`. Any other cluster needs a second cluster beside it.
    NotCanonical = "not_canonical":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The committee has members that other nodes sign for, and this replica cannot attest to their checkpoints.
    /// [Switch p2p on](native/peers.md#switch-it-on). This warning is not shown on the development chain.
    P2pOff = "p2p_off":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// This replica has no p2p peer. Check [`BOOTSTRAP_NODES` or `P2P_TRUSTED_PEERS`](native/peers.md#find-peers), and run
    /// `ollin doctor`.
    NoPeers = "no_peers":
        Ready, CanSign, DoctorHasOwnCheck, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// Two replicas have the same peer key, so peers treat them as one peer. Give one of the replicas
    /// [another key](native/peers.md#addresses), and restart it.
    PeerKeyShared = "peer_key_shared":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// A peer in your settings [accepts only validators](native/peers.md#nodes-that-talk-only-to-validators) and has disconnected
    /// this replica, which does not reconnect for an hour. Check that one of your attesters is staked, or ask the peer's operator
    /// to add your replicas to its list of peers.
    PeerRefused = "peer_refused":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// L1 has no contract at the address of the governance payload, so no signal is sent.
    /// [Set the right address](native/votes.md#signal-for-a-payload), or the zero address.
    GovernancePayload = "governance_payload":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// A variable of this replica is ignored, because `nodeAdmin_setConfig` has set another value for the cluster. Unset the
    /// variable and restart the replica, or call the method with the variable's value.
    VotePolicy = "vote_policy":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, NativeOnly, [], ["OllinWarning"];
    /// Other users can read the keystore. Run `chmod 600` on its files.
    KeystoreMode = "keystore_mode":
        Ready, CanSign, DoctorHasOwnCheck, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A file of the keystore is invalid or cannot be read. This replica keeps the keys that it has, but would not start again with
    /// all keys. Its log and `ollin keys check` name the fault.
    KeystoreNotReloaded = "keystore_not_reloaded":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A key has left this replica's keystore, although its attester is not released. Put the key back, or run
    /// `ollin attester release`. If the key has moved to the official nodes, remove it on all hosts, and then restart them.
    KeyRemoved = "key_removed":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [Warning(WarningCode::KeyLost)], ["OllinWarning"];
    /// The replicas have held an attester's key, and no running replica can sign with it now. Put the key back, or run
    /// `ollin attester release`. If the key has moved to the official nodes, the warning ends with the first duty that a node signs
    /// with it. To end it sooner, delete `held-keys` in each replica's data directory, and restart that replica.
    KeyLost = "key_lost":
        Ready, CannotSign("no running replica has an attester's key"), DoctorFails,
        AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// For 75 s, a running replica has been unable to sign for an attester or a publisher whose key another replica has. The
    /// message names the key and the replica. Give all replicas the same keystore, or repair that replica's signer.
    /// A publisher in native mode has 30 minutes.
    KeysDiffer = "keys_differ":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [OwnKeyFault], ["OllinWarning"];
    /// The [hardware module](hardware.md) does not answer, has refused the PIN, or lacks a key. The message
    /// says which. Keys outside the module still sign.
    HardwareModule = "hardware_module":
        Ready, CanSign, DoctorWarns, HoldsRestart, Public, BothModes, [], ["OllinWarning"];
    /// The file that ties logins to their keys is invalid or missing, so its earlier restrictions still apply. The replica would
    /// not start again. Its log names the fault.
    LoginKeysFile = "login_keys_file":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinWarning"];
    /// Another replica ties logins to other keys than this one, or does not restrict them. Give all replicas the same file.
    LoginKeysDiffer = "login_keys_differ":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A login is in only one of the secrets file and the [login keys file](customers.md), or no login may use an attester. The
    /// [full status](status.md#fields) names it. Correct the file. A listed address that the cluster does not know is only
    /// advice.
    LoginKeysMismatch = "login_keys_mismatch":
        Ready, CanSign, DoctorWarns, AllowsRestart, AdminOnly, BothModes, [], ["OllinLoginsDisagree"];
    /// Another replica has other logins or secrets, so a node may be refused after a failover. Give all replicas the same
    /// secrets file.
    SecretsDiffer = "secrets_differ":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinLoginsDisagree"];
    /// `OLLIN_AUTO_ADMIT` is set, but a new key was not admitted, for the reason in the message. A follower shows this warning
    /// only for a key in its keystore that has attested elsewhere.
    NotAdmitted = "not_admitted":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A publisher account has less than 0.1 ether. [Send ether to it](#a-publisher-runs-out-of-ether). For a publisher of
    /// official nodes this is advice.
    PublisherBalance = "publisher_balance":
        Ready, CanSign, DoctorHasOwnCheck, AllowsRestart, Public, BothModes, [], ["OllinPublisherLow"];
    /// The signing log's rules are not the newest, so some protections are off. Below version 8, the attesters, the rollups and the
    /// drained nodes cannot be changed either. [Raise the rules](upgrading.md#raise-the-rules).
    OldRules = "old_rules":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A member's release is too old to run beside this one. [Stop everything and exchange it](upgrading.md#from-an-earlier-release).
    OldMember = "old_member":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// A node's secret appears in its signer's URL, which the node logs. Replace the secret, and write its
    /// [signer token](by-hand.md#secrets-and-tokens) into the URL. This is advice.
    /// It is also a warning once an L1 transaction was signed for that node.
    SecretInUrl = "secret_in_url":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWarning"];
    /// This is advice. The certificate for a remote signer expires within 30 days, or is not valid. [Replace
    /// it](#a-certificate-expires).
    SignerCertificate = "signer_certificate":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinCertificateExpires"];
    /// This is advice. An attester [has less stake than it began with](#stake-is-lost).
    StakeFallen = "stake_fallen":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinStakeFell"];
    /// This is advice. A checkpoint has [paid its reward to an unexpected address](rewards.md#the-clusters-check).
    WrongCoinbase = "wrong_coinbase":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinWrongCoinbase"];
    /// This is advice. An attester [has been ejected or is exiting](#stake-is-lost).
    NotValidating = "not_validating":
        Ready, CanSign, DoctorWarns, AllowsRestart, Public, BothModes, [], ["OllinAttesterStopped"];
}

impl WarningCode {
    /// Returns the code's text in the manual without the targets of its links, or `None` for a code of another release.
    pub fn remedy(&self) -> Option<String> {
        let (_, text) = Self::DOCUMENTED.iter().find(|(code, _)| code == self)?;
        let without_target = |part: &'static str| match part.split_once("](") {
            Some((label, rest)) => [label, rest.split_once(')').map_or("", |(_, after)| after)],
            None => [part, ""],
        };
        Some(text.trim().split('[').flat_map(without_target).collect())
    }
}

impl fmt::Display for WarningCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests;
