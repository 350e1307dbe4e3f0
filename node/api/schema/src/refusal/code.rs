//! The table of the refusals of all commands. Each row has a code, a [`RefusalExit`] and a [`RetryRule`].
//!
//! The comment of each code is also its row in the manual, so the comment addresses the operator, and its links are relative to
//! `docs/refusals.md`.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{RefusalExit, RetryRule};

macro_rules! refusal_codes {
    ($($heading:literal { $($(#[doc = $line:literal])+ $variant:ident = $name:literal: $exit:ident, $retry:ident;)+ })+) => {
        /// The kind of a refusal. Operators' scripts and other replicas read its name, so a name never changes.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum RefusalCode {
            $($($(#[doc = $line])+ $variant,)+)+
            /// A code that only another release knows, with the name that was received. It counts as a final refusal, so a
            /// replica must never report an unknown outcome under a new code.
            OfOtherRelease(String),
        }

        impl RefusalCode {
            /// The manual's headings, each with its codes and their texts.
            #[cfg(test)]
            const DOCUMENTED: &[(&str, &[(Self, &str)])] = &[$(($heading, &[$((Self::$variant, concat!($($line),+))),+])),+];

            /// Returns the way in which a command ends with this code.
            pub const fn exit(&self) -> RefusalExit {
                match self {
                    $($(Self::$variant => RefusalExit::$exit,)+)+
                    Self::OfOtherRelease(_) => RefusalExit::Refused,
                }
            }

            /// Returns the condition under which a request is repeated after this code.
            pub const fn retry(&self) -> RetryRule {
                match self {
                    $($(Self::$variant => RetryRule::$retry,)+)+
                    Self::OfOtherRelease(_) => RetryRule::Never,
                }
            }

            /// Returns the code's name, as used in JSON.
            pub fn as_str(&self) -> &str {
                match self {
                    $($(Self::$variant => $name,)+)+
                    Self::OfOtherRelease(name) => name,
                }
            }

            fn from_name(name: String) -> Self {
                match name.as_str() {
                    $($($name => Self::$variant,)+)+
                    _ => Self::OfOtherRelease(name),
                }
            }
        }
    };
}

refusal_codes! {
    "Any command" {
        /// The command has failed, for example because no replica answers or a file cannot be read.
        Failed = "failed": Failed, Never;
        /// The command line is invalid. `ollin status` exits with 1 instead.
        Usage = "usage": Usage, Never;
        /// The command may have taken effect, or may still do so.
        Unknown = "unknown": Failed, IfHarmless;
        /// The replica has halted. Ask another one.
        Halted = "halted": Failed, Never;
        /// The replica is stopping. Ask another one.
        Stopping = "stopping": Failed, Never;
        /// A learner has not caught up within `--timeout` (600 s), or a drained node keeps building.
        TooLong = "too_long": TimedOut, Never;
        /// Another command is in progress.
        Busy = "busy": Refused, Briefly;
        /// A change of the members is in progress.
        UnderWay = "under_way": Refused, Briefly;
        /// Leadership is changing, or the command cannot be forwarded to the leader.
        NotLeader = "not_leader": Refused, Briefly;
        /// No leader is known.
        NoLeader = "no_leader": Refused, Briefly;
        /// A replica does not respond.
        Unreachable = "unreachable": Refused, Never;
        /// Ollin [cannot tell who else uses a key](keys.md#move-a-key), and needs `--accept unheard`. For `cluster upgrade`, a
        /// member does not respond.
        Unheard = "unheard": Refused, Never;
        /// The request is invalid, or too new for the replica's release.
        Malformed = "malformed": Refused, Never;
        /// An Ethereum address or a replica's address is invalid.
        Address = "address": Refused, Never;
        /// The cluster has not been created yet.
        Sealed = "sealed": Refused, Never;
        /// What the command would create or add already exists.
        Exists = "exists": Refused, Never;
        /// A witness replica cannot perform this command, lead, or be the survivor of a recovery. A replica that has not reached L1
        /// since its start gives this code too.
        Witness = "witness": Refused, Never;
        /// The command needs newer rules, so run `ollin cluster upgrade --all` first. For `apply`, the release is too old for the rules.
        Rules = "rules": Refused, Never;
        /// A replica or a companion [is too old](upgrading.md#from-an-earlier-release) to work with this release.
        OldRelease = "old_release": Refused, Never;
        /// L1 cannot be read.
        L1 = "l1": Refused, Never;
        /// The replica's clock disagrees with L1.
        Clock = "clock": Refused, Never;
        /// The command acts on the replica that it asks. Name one with `--via`.
        Via = "via": Refused, Never;
        /// The data directory is in use. Stop its replica.
        Running = "running": Refused, Never;
        /// The data directory belongs to another user. Run the command as that user.
        OtherUser = "other_user": Refused, Never;
        /// `cluster.json` is missing, cannot be written, or does not list the replica.
        ClusterFile = "cluster_file": Refused, Never;
        /// A keystore cannot be read, or is invalid.
        Keystore = "keystore": Refused, Never;
        /// A file in the cluster's folder is invalid.
        Folder = "folder": Refused, Never;
        /// You have not agreed to `cluster apply`, `migrate` or `migrate-back`, or `--confirm-lost` does not name exactly the other voters.
        Unconfirmed = "unconfirmed": Refused, Never;
        /// For `archive save`, the archive is damaged. For `cluster recover`, a member runs a release that this one cannot
        /// understand: use that release, or stop the member.
        Unreadable = "unreadable": Refused, Never;
    }
    "Members and leadership" {
        /// The new cluster has elected no leader in time.
        NotElected = "not_elected": Failed, Never;
        /// Raft has failed while the cluster was being created.
        Raft = "raft": Failed, Never;
        /// A member that the change needs is down, or is more than 64 log entries behind.
        Lags = "lags": Refused, UntilTimeout;
        /// The replica to heal has worked within the last 3 s.
        Recent = "recent": Refused, Briefly;
        /// The moved replica does not respond at its new address.
        NotThere = "not_there": Refused, Briefly;
        /// The other replica has not taken the leadership over.
        NotTaken = "not_taken": Refused, IfHarmless;
        /// Another command has cancelled the hand-over.
        CalledOff = "called_off": Refused, Never;
        /// The replica that should lead lacks log entries.
        Behind = "behind": Refused, Never;
        /// The replica that should lead is not [fit](failover.md#fitness).
        Unfit = "unfit": Refused, Never;
        /// There is no other voter to lead.
        NoVoter = "no_voter": Refused, Never;
        /// The replica that should lead does not vote.
        NotAVoter = "not_a_voter": Refused, Never;
        /// The change concerns the leader, which has not handed over.
        Leads = "leads": Refused, Never;
        /// No member has that number.
        UnknownReplica = "unknown_replica": Refused, Never;
        /// The command needs a learner, and the replica votes.
        Voter = "voter": Refused, Never;
        /// The command needs a voter. If only a learner survives, export its duties and import them into a new cluster.
        Learner = "learner": Refused, Never;
        /// A replica cannot replace itself. Use `cluster heal`.
        Itself = "itself": Refused, Never;
        /// Another member has that address or certificate.
        Shared = "shared": Refused, Never;
        /// The certificate's fingerprint is invalid.
        Order = "order": Refused, Never;
        /// The moved replica still responds at its old address.
        RunsTwice = "runs_twice": Refused, Never;
        /// The change would leave no working majority, or [the quorum is lost](trouble.md#when-the-quorum-is-lost) already.
        QuorumLost = "quorum_lost": Refused, Never;
        /// The change would leave no full replica that votes.
        LastVoter = "last_voter": Refused, Never;
        /// The change would leave a majority of witness replicas.
        Witnesses = "witnesses": Refused, Never;
        /// The replica to heal works.
        Alive = "alive": Refused, Never;
        /// The store of the replica to heal must be discarded first.
        InDoubt = "in_doubt": Refused, Never;
        /// The replica to heal already has its new Raft id.
        Renewed = "renewed": Refused, Never;
        /// A replica is still waiting for others after its start.
        Recovering = "recovering": Refused, Never;
        /// The replica is not waiting for the one that you named.
        NotWaiting = "not_waiting": Refused, Never;
        /// A member does not support the next version of the rules.
        Unsupported = "unsupported": Refused, Never;
    }
    "Attesters, duties, rollups and nodes" {
        /// The [search](keys.md#the-search-for-other-signers) has found another signer of a key.
        AtWork = "at_work": Refused, Never;
        /// `--accept` has an unknown word.
        Accept = "accept": Refused, Never;
        /// The replica's keystore lacks the attester's key.
        NoKey = "no_key": Refused, Never;
        /// A replica without `--sequencer` adds attesters only with `--drop-in`.
        Native = "native": Refused, Never;
        /// The last slot of the attester to release is out of range.
        LastSlot = "last_slot": Refused, Never;
        /// The signing log does not allow the change, as for a released attester.
        Rejected = "rejected": Refused, Never;
        /// The interchange file is invalid, or is for other attesters or another rollup.
        File = "file": Refused, Never;
        /// The duties cannot be imported.
        Import = "import": Refused, Never;
        /// The duties cannot be exported.
        Export = "export": Refused, Never;
        /// The nodes' table cannot be [imported](move.md#import-from-postgresql).
        Postgres = "postgres": Refused, Never;
        /// The cluster does not know that attester.
        UnknownAttester = "unknown_attester": Refused, Never;
        /// `--family` is missing, or does not match the rollup or the table. Ollin detects it for rollups of 4.1.2, and for
        /// those of 5 and 6 on mainnet and testnet. For `rollup add`, the cluster or the rollup is of 4.x.
        Family = "family": Refused, Never;
        /// The cluster serves official nodes of the other family.
        OtherFamily = "other_family": Refused, Never;
        /// The cluster serves no official nodes.
        NoFamily = "no_family": Refused, Never;
        /// The replica casts no [votes](native/votes.md).
        NoVotes = "no_votes": Refused, Never;
        /// Automatic admission cannot search a rollup of that release for other signers.
        Release = "release": Refused, Never;
        /// The cluster does not serve that rollup.
        UnknownRollup = "unknown_rollup": Refused, Never;
        /// The cluster already serves that rollup.
        Served = "served": Refused, Never;
        /// No contract at the address reports a schedule.
        NotARollup = "not_a_rollup": Refused, Never;
        /// A slot is no multiple of an L1 slot or is longer than an hour, or slot 0 is more than an hour away, or the first
        /// rollup's recorded schedule differs from L1's.
        Schedule = "schedule": Refused, Never;
        /// The cluster has not recorded its first rollup's schedule yet.
        NoSchedule = "no_schedule": Refused, Never;
        /// Two L1 endpoints disagree about the rollup.
        Disagreement = "disagreement": Refused, Never;
        /// The cluster has no unreleased attester.
        NoAttesters = "no_attesters": Refused, Never;
        /// The cluster has 64 rollups, or 256 drained nodes.
        TooMany = "too_many": Refused, Never;
        /// No replica has heard the node. Check its name, or add `--unseen`.
        UnknownNode = "unknown_node": Refused, Never;
        /// Another command has ended the node's drain.
        Undone = "undone": Refused, Never;
    }
    "The folder and its hosts" {
        /// `cluster init` or `extend` cannot use its arguments or files.
        Init = "init": Refused, Never;
        /// The certificates cannot be made.
        Certificates = "certificates": Refused, Never;
        /// Somebody has changed a file on a host. `--fetch` or `--fetch-keys` takes it into the folder, and `--overwrite`
        /// discards it. A replica's file that the folder has changed too is not fetched. Of a node's files, only the companion's
        /// settings can be fetched.
        EditedOnHost = "edited_on_host": Refused, Never;
        /// A newer copy of the folder has been applied. Use that copy, or update this one with `--fetch` or `--fetch-keys`.
        StaleFolder = "stale_folder": Refused, Never;
        /// The hosts have different versions of a file that is fetched. Give them the same file.
        HostsDisagree = "hosts_disagree": Refused, Never;
        /// A key, a login or a login's key would be removed. Name it with `--remove`.
        InUse = "in_use": Refused, Never;
        /// A host would get a released or frozen key. Take it out of `keys`.
        Released = "released": Refused, Never;
        /// A member is missing in `cluster.toml`. List it, or remove the member first.
        UnlistedMember = "unlisted_member": Refused, Never;
        /// A replica's data folder or ports for nodes would change, its certificate without a renewal, its admin key's hash without `admin.key`, or a companion's port that a
        /// node's own keystore names. Make that change by hand, as the message says.
        ByHand = "by_hand": Refused, Never;
        /// A host has another cluster's or replica's files. Correct its `ssh`, or finish the [recovery](recover.md).
        OtherCluster = "other_cluster": Refused, Never;
        /// Another run of `cluster apply` is working.
        Locked = "locked": Refused, Never;
        /// `cluster migrate` needs `cluster apply` first.
        NotApplied = "not_applied": Refused, Never;
        /// A node's release has failed its rehearsal, or does not fit the table or `all-hosts/schemas`. Nothing was locked, and
        /// the message has the remedy. `--accept rehearsal` overrides only a failed rehearsal.
        NodeRelease = "node_release": Refused, Never;
        /// A node is not known to be stopped or to sign through the table that would be locked. Correct its database, or stop it.
        /// If it cannot be examined, `--vouch-for` gives your word for it.
        NodeUnsafe = "node_unsafe": Refused, Never;
        /// A node could not use its new keystore, its companion or a replica, or too few replicas could sign. The message has the cause.
        NodeAccess = "node_access": Refused, Never;
        /// The move would lose an attester or change a coinbase. Correct the folder's keys, or add `--remove` or
        /// `--accept coinbases`.
        NodeKeys = "node_keys": Refused, Never;
        /// A check of `cluster migrate-back` has failed. The message has the remedy.
        WayBack = "way_back": Refused, Never;
        /// The nodes are leaving this cluster, or have left it. Finish that with `cluster migrate-back`.
        MovedBack = "moved_back": Refused, Never;
    }
    "Recovery and backups" {
        /// Enough voters respond, so the quorum is not lost. Start this replica.
        QuorumReachable = "quorum_reachable": Refused, Never;
        /// This replica is the only voter. Start it.
        Alone = "alone": Refused, Never;
        /// A replica that you named as lost still responds. Stop it.
        LostAnswer = "lost_answer": Refused, Never;
        /// The cluster has continued without this replica. Add this host to it.
        WentOn = "went_on": Refused, Never;
        /// A recovery has replaced this replica's cluster. Add this host to the new one.
        Retired = "retired": Refused, Never;
        /// This replica is no member any more. Add this host to the running cluster.
        NoMember = "no_member": Refused, Never;
        /// The audit files have later records than the signing log. If you are sure that the log was not restored from a backup,
        /// add `--accept-audit-ahead`.
        AuditAhead = "audit_ahead": Refused, Never;
        /// The replica stopped while it was installing a snapshot. Start it, stop it, and repeat the command.
        Halfway = "halfway": Refused, Never;
        /// The signing log is out of date. Recover from another replica.
        Outdated = "outdated": Refused, Never;
        /// The signing log has been rolled back. Recover from another replica.
        RolledBack = "rolled_back": Refused, Never;
        /// The data directory is a copy. Recover from another replica.
        Copied = "copied": Refused, Never;
        /// The audit is damaged, or does not match the signing log. Recover from another replica.
        Audit = "audit": Refused, Never;
        /// The signing log is empty. Recover from another replica.
        Empty = "empty": Refused, Never;
        /// The signing log is damaged. Recover from another replica.
        Store = "store": Refused, Never;
        /// A file of the replica cannot be used. Repair the one that the message names.
        Setup = "setup": Refused, Never;
        /// The store cannot be discarded.
        Discard = "discard": Refused, Never;
        /// The data directory has no archive to save.
        NoArchive = "no_archive": Refused, Never;
        /// The backup's directory holds files.
        NotEmpty = "not_empty": Refused, Never;
        /// The backup's disk has too little room.
        DiskFull = "disk_full": Refused, Never;
    }
    "Key files, stake and rewards" {
        /// A file does not hold what its flag expects.
        Content = "content": Refused, Never;
        /// The staker output would be in the keystore's directory, where a node fails to load it.
        BesideKeystore = "beside_keystore": Refused, Never;
        /// An attester's BLS key is missing or unusable.
        BlsKey = "bls_key": Refused, Never;
        /// A setting is missing or invalid.
        Setting = "setting": Refused, Never;
        /// You have not agreed. Type `yes`, or add `--yes`.
        NotConfirmed = "not_confirmed": Refused, Never;
        /// The account has too little ETH, or too few tokens.
        Funds = "funds": Refused, Never;
        /// The account is a publisher, whose nonces the cluster manages.
        Publisher = "publisher": Refused, Never;
        /// The account has a pending transaction.
        Pending = "pending": Refused, Never;
        /// The transaction reverts in a simulation, and was not sent.
        Reverted = "reverted": Refused, Never;
        /// Every attester of the file has its deposit.
        Registered = "registered": Refused, Never;
        /// The attester was registered before, and no address is admitted twice.
        Used = "used": Refused, Never;
        /// The entry queue can admit nobody now.
        NothingToFlush = "nothing_to_flush": Refused, Never;
        /// The attester has no stake on this rollup.
        NoStake = "no_stake": Refused, Never;
        /// The account is not the attester's withdrawer.
        NotWithdrawer = "not_withdrawer": Refused, Never;
        /// The exit has begun. `sequencer finalize` comes next.
        Exiting = "exiting": Refused, Never;
        /// `sequencer exit` comes first.
        NotExiting = "not_exiting": Refused, Never;
        /// The exit's delay has not passed.
        TooEarly = "too_early": Refused, Never;
        /// L1 shows no delegation to that provider.
        NoDelegation = "no_delegation": Refused, Never;
        /// An L1 endpoint does not serve the logs that the command needs.
        EndpointLimits = "endpoint_limits": Refused, Never;
        /// The L1 endpoints show different delegations, or one is behind.
        EndpointsDisagree = "endpoints_disagree": Refused, Never;
    }
}

impl fmt::Display for RefusalCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

// A derived form would be the variant's position in postcard, in which replicas send each other the name.
impl Serialize for RefusalCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for RefusalCode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::from_name)
    }
}

#[cfg(test)]
mod tests;
