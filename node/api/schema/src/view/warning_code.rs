//! The codes of the status warnings. The comment of each code is also its row in a table of the manual, so the comment addresses
//! the operator, and its links are relative to that table's page. The codes that only native mode has are listed in
//! `docs/reference.md`, and all others in `docs/trouble.md`.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! warning_codes {
    ($($(#[doc = $line:literal])+ $variant:ident = $name:literal,)+) => {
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
            #[cfg(test)]
            const DOCUMENTED: &[(Self, &str)] = &[$((Self::$variant, concat!($($line),+))),+];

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
    /// The cluster has not been created yet. Run `ollin cluster create`.
    NotCreated = "not_created",
    /// This replica knows no leader. If the warning persists, check that two replicas can reach each other on port 7000.
    NoLeader = "no_leader",
    /// Duties were missed in three or more slots in a row. The message gives the latest [reason](#missed-duties).
    MissedDuties = "missed_duties",
    /// For 5 s, every follower that responds has been [`unable`](reference.md#fitness) to lead, so duties would stop if the
    /// leader failed. Run `ollin doctor` on the followers' hosts.
    NoSuccessor = "no_successor",
    /// For 8 s, no other replica has connected to this one, although this one reaches them. Open its port 7000, or correct its
    /// address.
    NotReached = "not_reached",
    /// A member is running, but this replica cannot reach it. Open the member's port, or correct its address.
    Unreachable = "unreachable",
    /// Between the named replicas, a new connection does not open or does not carry 10 kB. Check the firewalls, and the MTU of
    /// every tunnel between their hosts.
    PathFails = "path_fails",
    /// A lookup has failed or taken over 2 s, and the log has the name. Its last address is still used. Unless the name is that
    /// of a stopped container, repair DNS before you restart a replica.
    Dns = "dns",
    /// A member is running, but has not stored a committed log entry for 8 s. Read that member's status and log.
    Behind = "behind",
    /// A member's address in `cluster.json` differs from the address that the cluster uses. Run
    /// [`ollin cluster move`](operate.md#change-an-address).
    AddressChanged = "address_changed",
    /// This replica is [waiting for other voters](#after-a-power-cut) after a restart. Start those voters.
    Recovering = "recovering",
    /// The cluster may have lost claims, so it is closing the slots that have begun, and signs nothing in them. If the warning
    /// persists, check the clock.
    Doubtful = "doubtful",
    /// The signing logs of two replicas differ. The replica in the minority stops, and the majority closes the slots that have
    /// begun and continues. [Heal](#heal-a-replica) the stopped replica now. If all replicas have stopped, the
    /// [quorum is lost](#when-the-quorum-is-lost).
    Diverged = "diverged",
    /// The cluster has stopped signing for an attester, because [its key has signed elsewhere](#a-key-signs-elsewhere).
    Frozen = "frozen",
    /// Within the last 128 slots, L1 has shown an attestation by one of your keys that this cluster did not permit. The cluster
    /// keeps signing. [Find the other signer](#a-key-signs-elsewhere) and stop it now.
    OtherSigner = "other_signer",
    /// For three slots, the [search for other signers](reference.md#the-search-for-other-signers) has not been able to follow a
    /// rollup. Another signer of your keys would go unnoticed, and no key is admitted. The message says what L1 lacks.
    SignerSearch = "signer_search",
    /// Slashing votes against one of your attesters have reached a tenth of the quorum.
    /// [See what you can still do](#votes-to-slash-an-attester).
    SlashingVotes = "slashing_votes",
    /// For three minutes, this replica has not been able to read a rollup's slashing contract, so votes against your attesters would
    /// go unnoticed. The [full status](reference.md#status) gives the reason. Check the L1 endpoints.
    SlashingUnreadable = "slashing_unreadable",
    /// This host's clock and the latest L1 block differ by more than a slot, or both were set back. Check NTP and the L1 endpoint.
    /// The skew can cost duties, and a clock that runs ahead [weakens the protection](reliability.md#not-promised) after a loss
    /// of data.
    ClockSkew = "clock_skew",
    /// You have drained this replica. Run `ollin cluster drain --undo` when your work on its host is done.
    Drained = "drained",
    /// The network or the disk is too slow for the configured Raft [timers](reference.md#timers).
    Timers = "timers",
    /// The L1 node is still syncing, or has not responded since this replica started. A replica that only signs
    /// [goes on with another replica's time](reliability.md#time-without-l1) if it can, as the message says. Otherwise it only
    /// votes in Raft until L1 is ready.
    L1Missing = "l1_missing",
    /// No new L1 block has confirmed this host's clock, so the replica
    /// [signs with another replica's time](reliability.md#time-without-l1). Check that the L1 endpoints deliver new blocks.
    TimeBorrowed = "time_borrowed",
    /// An L1 endpoint is failing. The [full status](reference.md#status) shows its error.
    L1Endpoint = "l1_endpoint",
    /// The newest block of an L1 endpoint is more than a slot ahead of this host's clock. The message gives its position in
    /// `ETHEREUM_HOSTS`, and says [whether signing goes on](reliability.md#time-without-l1). Check the clock first. If it is
    /// right, remove the endpoint.
    L1EndpointAhead = "l1_endpoint_ahead",
    /// A certificate of this replica is not valid yet or has expired. The message gives its dates. Check the host's date, or
    /// [replace the certificate](certificates.md).
    Certificate = "certificate",
    /// The certificate of the cluster's authority is not valid yet or has expired. The message gives its dates. Replicas ignore
    /// the dates of the authority's certificate, but other clients may check them. Check the host's date, or
    /// [replace the certificate](certificates.md).
    AuthorityCertificate = "authority_certificate",
    /// The secret file names no node, so no node can log in. Restore
    /// [the lines of your nodes](official-nodes.md#secrets-and-tokens).
    SecretsRevoked = "secrets_revoked",
    /// Within ten minutes, two node ids were stated with one login, or one id with two logins in turns. The
    /// [full status](reference.md#status) names them. Give each node a secret and an id of its own.
    SharedLogin = "shared_login",
    /// This replica cannot read the chain from L1. Check the L1 endpoints, and the sources of blobs and of transaction traces. If
    /// the cause is [an invalid checkpoint on L1](transactions.md#what-a-proposer-can-put-on-l1), you can only wait. For expired
    /// blobs and a full disk, see [The archive](archive.md).
    Archiver = "archiver",
    /// This replica is [reading a long chain, or copying another replica's archive](archive.md). The message gives the progress
    /// and the time left. Wait.
    CatchingUp = "catching_up",
    /// This replica needs [a copy of an archive](archive.md#a-copy-from-another-replica), and cannot get it now. The
    /// [full status](reference.md#status) gives the reason. Start or upgrade another full replica, free disk space, or
    /// [restore a backup](archive.md#restore-a-backup).
    ArchiveCopy = "archive_copy",
    /// This replica cannot sign for an attester. The message says why, for example that the remote signer does not respond or
    /// refuses requests, or that the [outlet record](keys.md#the-audit) cannot be written.
    Signer = "signer",
    /// This replica has closed its ports for official nodes, so the nodes must use another replica. The message gives the reason.
    PortsClosed = "ports_closed",
    /// No replica has heard an official node for three of its periods. [Start it, drain it or remove its
    /// login](#an-official-node-is-silent).
    NodeSilent = "node_silent",
    /// In the last ten minutes, this replica refused an official node's request for a reason that needs your action, such as an
    /// attester that was never added to the cluster. The [full status](reference.md#status) has the text of the refusal.
    OfficialRefused = "official_refused",
    /// The leader's clock is behind the clocks of the official nodes, by the number of seconds in the message. Only the leader
    /// shows this warning. Check NTP on the leader and on the nodes.
    AskedEarly = "asked_early",
    /// The self-test of the [proof verifier](transactions.md#proofs) fails, so this replica takes no new transaction from wallets
    /// or peers. The log gives the reason. Check `BB_BINARY_PATH` and the free disk space.
    Verifier = "verifier",
    /// The verifier has refused twenty proofs and accepted none since the start. Check that wallets make real proofs of 4.1.2.
    ProofsRefused = "proofs_refused",
    /// The cluster does not serve the network's current rollup, and the message says why. Check with `ollin sequencer status`
    /// whether your stake is there. A cluster for [official nodes](official-nodes.md) of 5 and 6 takes the rollup with
    /// `ollin rollup add`. Any other cluster needs a second cluster beside it.
    NotCanonical = "not_canonical",
    /// The committee has members that other nodes sign for, and this replica cannot attest to their checkpoints.
    /// [Switch p2p on](peers.md#switch-it-on). This warning is not shown on the development chain.
    P2pOff = "p2p_off",
    /// This replica has no p2p peer. Check [`BOOTSTRAP_NODES` or `P2P_TRUSTED_PEERS`](peers.md#find-peers), and run
    /// `ollin doctor`.
    NoPeers = "no_peers",
    /// Two replicas have the same peer key, so peers treat them as one peer. Give one of the replicas
    /// [another key](peers.md#addresses), and restart it.
    PeerKeyShared = "peer_key_shared",
    /// A peer in your settings [accepts only validators](peers.md#nodes-that-talk-only-to-validators) and has disconnected this
    /// replica, which does not reconnect for an hour. Check that one of your attesters is staked, or ask the peer's operator to
    /// add your replicas to its list of peers.
    PeerRefused = "peer_refused",
    /// The signing log's rules are older than version 3, so an attester is not frozen when gossip reveals a second signer of its
    /// key. Run [`ollin cluster upgrade --all`](operate.md#upgrade).
    RulesForP2p = "rules_for_p2p",
    /// The settings ask for [votes](votes.md), but the signing log's rules are older than version 4.
    /// Run [`ollin cluster upgrade --all`](operate.md#upgrade).
    RulesForVotes = "rules_for_votes",
    /// L1 has no contract at the address of the governance payload, so no signal is sent.
    /// [Set the right address](votes.md#signal-for-a-payload), or the zero address.
    GovernancePayload = "governance_payload",
    /// A variable of this replica is ignored, because `nodeAdmin_setConfig` has set another value for the cluster. Unset the
    /// variable and restart the replica, or call the method with the variable's value.
    VotePolicy = "vote_policy",
    /// Other users can read the keystore. Run `chmod 600` on its files.
    KeystoreMode = "keystore_mode",
    /// A file of the keystore is invalid or cannot be read. This replica keeps the keys that it has, but would not start again with
    /// all keys. Its log and `ollin keys check` name the fault.
    KeystoreNotReloaded = "keystore_not_reloaded",
    /// A key has left this replica's keystore, although its attester is not released. Put the key back, or run
    /// `ollin attester release`. If the key has moved to the official nodes, restart the replica.
    KeyRemoved = "key_removed",
    /// The [hardware module](keys.md#keys-in-a-hardware-module) does not answer, has refused the PIN, or lacks a key. The message
    /// says which. Keys outside the module still sign.
    HardwareModule = "hardware_module",
    /// The file that ties logins to their keys is invalid or missing, so its earlier restrictions still apply. The replica would
    /// not start again. Its log names the fault.
    LoginKeysFile = "login_keys_file",
    /// Another replica ties logins to other keys than this one, or does not restrict them. Give all replicas the same file.
    LoginKeysDiffer = "login_keys_differ",
    /// A login is in only one of the secrets file and the [login keys file](customers.md), or no login may use an attester. The
    /// [full status](reference.md#status) names it. Correct the file. A listed address that the cluster does not know is only
    /// advice.
    LoginKeysMismatch = "login_keys_mismatch",
    /// Another replica has other logins or secrets, so a node may be refused after a failover. Give all replicas the same
    /// secrets file.
    SecretsDiffer = "secrets_differ",
    /// `OLLIN_AUTO_ADMIT` is set, but a new key was not admitted, for the reason in the message. A follower shows this warning
    /// only for a key in its keystore that has attested elsewhere.
    NotAdmitted = "not_admitted",
    /// A publisher account has less than 0.1 ether. [Send ether to it](#a-publisher-runs-out-of-ether). For a publisher of
    /// official nodes this is advice.
    PublisherBalance = "publisher_balance",
    /// This is advice, and does not count as a warning. The signing log's rules
    /// are older than version 5, so a node can continue another node's slot by stating its id, and a replica that restarts while
    /// L1 is down does not sign. Run [`ollin cluster upgrade --all`](operate.md#upgrade).
    RulesForLogins = "rules_for_logins",
    /// A node's secret appears in its signer's URL, which the node logs. Replace the secret, and write its
    /// [signer token](official-nodes.md#secrets-and-tokens) into the URL. This is advice.
    /// It is also a warning once an L1 transaction was signed for that node.
    SecretInUrl = "secret_in_url",
    /// This is advice. The certificate for a remote signer expires within 30 days, or is not valid. [Replace
    /// it](#a-certificate-expires).
    SignerCertificate = "signer_certificate",
    /// This is advice. An attester [has less stake than it began with](#stake-is-lost).
    StakeFallen = "stake_fallen",
    /// This is advice. An attester [has been ejected or is exiting](#stake-is-lost).
    NotValidating = "not_validating",
}

impl fmt::Display for WarningCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The codes that a replica for official nodes never shows.
    const NATIVE_ONLY: &[WarningCode] = &[
        WarningCode::Archiver,
        WarningCode::CatchingUp,
        WarningCode::ArchiveCopy,
        WarningCode::Verifier,
        WarningCode::ProofsRefused,
        WarningCode::P2pOff,
        WarningCode::NoPeers,
        WarningCode::PeerKeyShared,
        WarningCode::PeerRefused,
        WarningCode::RulesForP2p,
        WarningCode::RulesForVotes,
        WarningCode::GovernancePayload,
        WarningCode::VotePolicy,
    ];

    fn table_of(is_listed: impl Fn(&WarningCode) -> bool) -> String {
        let listed = WarningCode::DOCUMENTED.iter().filter(|(code, _)| is_listed(code));
        let rows = Vec::from_iter(listed.map(|(code, text)| format!("| `{code}` | {} |", text.trim())));
        format!("| Code | Meaning, and what to do |\n|---|---|\n{}", rows.join("\n"))
    }

    #[test]
    fn the_manual_lists_every_warning_code() {
        ollin_manual::assert_current("docs/trouble.md", "warnings", &table_of(|code| !NATIVE_ONLY.contains(code)));
        ollin_manual::assert_current("docs/reference.md", "native warnings", &table_of(|code| NATIVE_ONLY.contains(code)));
    }

    #[test]
    fn every_code_is_written_and_read_as_its_name() {
        for (code, _) in WarningCode::DOCUMENTED {
            assert_eq!(json!(code), code.as_str());
            assert_eq!(WarningCode::deserialize(json!(code.as_str())).unwrap(), *code);
        }
    }

    #[test]
    fn a_code_of_another_release_keeps_its_name() {
        let code = WarningCode::deserialize(json!("added_later")).unwrap();
        assert_eq!(code.to_string(), "added_later");
        assert_eq!(json!(code), "added_later");
    }
}
