//! Builds the status section and the warnings about official nodes. Those nodes log a refused duty only at the `verbose` level,
//! so the status is where an operator sees it.

use std::time::Duration;

use ollin_consensus::{SigningLog, Usage};
use ollin_drop_in::{
    LoginMismatch, NodeLastSeen, PortActivity, PortActivitySnapshot, RefusalSummary, SharedId, SharedLogin, database_name,
};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{
    ClusterStatus, OfficialNode, OfficialNodesSection, OfficialRefusal, StandbyNode, StatusWarning, WarningCode,
};
use ollin_text::comma_separated;

/// The codes of the refusals of official nodes' duties that recur until an operator acts, and therefore cause a status warning.
/// Other refusals are temporary, have their own warning, or can be triggered by anyone who connects.
const PERSISTENT_REFUSALS: [&str; 14] = [
    "login_keys",
    "transaction",
    "unbound",
    "native",
    "released",
    "same_hash",
    "quota",
    "keystore",
    "statement",
    "parameters",
    "other_rollup",
    "other_database",
    "secret_file",
    "schema_file",
];
/// The time for which the status keeps warning after an official node's duty was last refused for a reason that only an operator
/// can fix, in milliseconds.
const WARNING_DURATION_MS: u64 = 600_000;
/// The same time for a faulty file. Its fault is noted anew every second, so the warning can end soon after the file is corrected.
const FILE_WARNING_DURATION_MS: u64 = 10_000;

/// Returns the status section about official nodes. Returns `None` if no port for them is configured and the cluster does not
/// sign for any.
pub(crate) fn section(
    log: &SigningLog,
    chain: Option<&ChainHandles>,
    activity: Option<&PortActivity>,
) -> Option<OfficialNodesSection> {
    let family = log.drop_in().family();
    let off = |_| {
        let closed_because = Some("neither OLLIN_DATABASE_PORT nor OLLIN_SIGNER_PORT is set".to_owned());
        PortActivitySnapshot { closed_because, ..PortActivitySnapshot::default() }
    };
    let PortActivitySnapshot {
        closed_because,
        lacks_leader,
        mut nodes,
        reaching_logins,
        refusals,
        asked_early,
        exposed_logins,
        standby,
        ..
    } = activity.map(PortActivity::snapshot).or_else(|| family.map(off))?;
    nodes.sort_by_key(|node| node.ago);
    let at_ms = |ago| millis(ollin_clock::now().saturating_sub(ago));
    let refusal = |RefusalSummary { reason, count, last, ago }| OfficialRefusal {
        reason: reason.to_owned(),
        count,
        last,
        last_ms: at_ms(ago),
    };
    let standby = standby.into_iter().filter_map(|(node, reason)| {
        reason.map(|reason| StandbyNode { node, reason: reason.code().to_owned(), message: reason.to_string() })
    });
    let attesters = log.attesters().into_iter().filter(|(_, state)| state.usage == Usage::DropIn && state.released.is_none());
    Some(OfficialNodesSection {
        family,
        releases: family.map(|family| family.releases().to_owned()),
        database: database_name(&log.view().cluster_id),
        attesters: attesters.map(|(attester, _)| attester).collect(),
        ports_open: closed_because.is_none(),
        closed_because,
        lacks_leader,
        nodes: nodes.into_iter().map(|NodeLastSeen { node, ago }| OfficialNode { node, last_asked_ms: at_ms(ago) }).collect(),
        reaching_logins,
        liveness: Vec::new(),
        without_node: None,
        drained: log.drop_in().drained_nodes().iter().map(ToString::to_string).collect(),
        standby: standby.collect(),
        refusals: refusals.into_iter().map(refusal).collect(),
        asked_early_ms: asked_early.map(millis),
        looks_for_foreign: chain.is_some_and(|chain| {
            chain.rollups.all().iter().all(|rollup| chain.signers.is_following(rollup.address(), ollin_clock::now().as_secs()))
        }),
        advice: Vec::from_iter(secret_advice(exposed_logins.len())),
    })
}

/// Returns the advice for `exposed` secrets that nodes have used in their signer's URL.
fn secret_advice(exposed: usize) -> Option<StatusWarning> {
    (exposed > 0).then(|| StatusWarning {
        code: WarningCode::SecretInUrl,
        message: format!(
            "a signer's URL contains {exposed} of the nodes' secrets. An official node logs that URL, so a reader of its log can \
             claim duties. This replica's log names them: replace each, and write its signer token into the URL"
        ),
    })
}

/// Returns the status warnings about official nodes, such as refused duties. Call it only if this replica has a port for them and
/// the cluster is created.
pub(crate) fn warnings(section: &OfficialNodesSection, now_ms: u64) -> Vec<StatusWarning> {
    let closed = section.closed_because.iter().map(|reason| {
        (WarningCode::PortsClosed, format!("official nodes cannot connect here: {reason}. If this lasts, run `ollin doctor`"))
    });
    let is_warned = |refusal: &&OfficialRefusal| {
        let reason = refusal.reason.as_str();
        let duration_ms =
            if matches!(reason, "secret_file" | "schema_file") { FILE_WARNING_DURATION_MS } else { WARNING_DURATION_MS };
        PERSISTENT_REFUSALS.contains(&reason) && now_ms.saturating_sub(refusal.last_ms) < duration_ms
    };
    let refused = section.refusals.iter().filter(is_warned).map(|refusal| (WarningCode::OfficialRefused, refusal.last.clone()));
    let early = section.asked_early_ms.map(|early_ms| {
        let seconds = early_ms.saturating_add(500) / 1000;
        (
            WarningCode::AskedEarly,
            format!("official nodes ask {seconds} s too early for this replica's clock: set the clocks of both by NTP"),
        )
    });
    closed.chain(refused).chain(early).map(|(code, message)| StatusWarning { code, message }).collect()
}

/// Returns the status warnings about the logins of official nodes.
pub(crate) fn login_warnings(activity: &PortActivitySnapshot) -> Vec<StatusWarning> {
    let revoked = activity.all_revoked.then(|| {
        let message = "OLLIN_PORTS_SECRET_FILE names no node, so no node can sign here: write a line `NAME SECRET` for each";
        StatusWarning { code: WarningCode::SecretsRevoked, message: message.to_owned() }
    });
    let shared = activity.shared_logins.iter().map(|SharedLogin { login, ids: [first, second] }| StatusWarning {
        code: WarningCode::SharedLogin,
        message: format!(
            "the nodes {first} and {second} both log in as {login}, so either could continue the other's slot by stating its id: \
             give each node a line of its own in OLLIN_PORTS_SECRET_FILE"
        ),
    });
    let shared = shared.chain(activity.shared_id.iter().map(|SharedId { id, logins: [first, second] }| StatusWarning {
        code: WarningCode::SharedLogin,
        message: format!(
            "the logins {first} and {second} both state the node id {id}, so draining one node would drain both: give each node \
             a VALIDATOR_HA_NODE_ID of its own"
        ),
    }));
    let exposed = activity.has_exposed_publisher.then(|| {
        let message = "L1 transactions were signed for a node whose secret appears in its signer's URL, so a reader of that node's \
                       log can claim duties and spend OLLIN_MAX_DAILY_FEES_ETH. This replica's log names the node: replace its \
                       secret, and write its signer token into the URL of a companion";
        StatusWarning { code: WarningCode::SecretInUrl, message: message.to_owned() }
    });
    let invalid = activity.login_keys_fault.iter().map(|fault| StatusWarning {
        code: WarningCode::LoginKeysFile,
        message: format!(
            "{fault}. The earlier restrictions stay in effect, but correct the file, or this replica cannot start again"
        ),
    });
    let differing = (!activity.other_login_keys.is_empty()).then(|| StatusWarning {
        code: WarningCode::LoginKeysDiffer,
        message: format!(
            "the logins do not have the same keys here as at replica {}, or it does not say which they have: give all replicas the \
             same OLLIN_PORTS_LOGIN_KEYS_FILE, and a release that knows this setting",
            comma_separated(&activity.other_login_keys)
        ),
    });
    let other_secrets = (!activity.other_secrets.is_empty()).then(|| StatusWarning {
        code: WarningCode::SecretsDiffer,
        message: format!(
            "the logins or their secrets differ from those of replica {}: give all replicas the same OLLIN_PORTS_SECRET_FILE",
            comma_separated(&activity.other_secrets)
        ),
    });
    revoked.into_iter().chain(shared).chain(exposed).chain(invalid).chain(differing).chain(other_secrets).collect()
}

/// Adds a warning for each mismatch of the login keys that will cost a duty, and advice for each that may be harmless.
pub(crate) fn add_login_mismatches(status: &mut ClusterStatus, activity: &PortActivitySnapshot) {
    for mismatch in &activity.login_mismatches {
        let list = if matches!(mismatch, LoginMismatch::UnknownAddress(_)) { &mut status.advice } else { &mut status.warnings };
        list.push(StatusWarning { code: WarningCode::LoginKeysMismatch, message: mismatch.to_string() });
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::ClusterStatus;

    use super::*;

    #[test]
    fn a_refused_official_node_raises_a_temporary_warning_whose_details_are_not_public() {
        let refusal = |reason: &str| OfficialRefusal {
            reason: reason.to_owned(),
            count: 1,
            last: format!("{reason} at 192.0.2.1"),
            last_ms: 5,
        };
        let section = OfficialNodesSection {
            refusals: ["login", "floor", "unbound"].map(refusal).into(),
            ..OfficialNodesSection::default()
        };
        assert_eq!(warnings(&section, 5 + WARNING_DURATION_MS), []);
        let corrected = OfficialNodesSection { refusals: ["secret_file", "schema_file"].map(refusal).into(), ..section.clone() };
        assert_eq!([6, 5 + FILE_WARNING_DURATION_MS].map(|now_ms| warnings(&corrected, now_ms).len()), [2, 0]);
        let warnings = warnings(&section, 6);
        assert_eq!(warnings, [StatusWarning { code: WarningCode::OfficialRefused, message: "unbound at 192.0.2.1".to_owned() }]);
        let public = ClusterStatus { official_nodes: Some(section), warnings, ..ClusterStatus::default() }.summary();
        assert!(!format!("{public:?}").contains("192.0.2.1"));
    }
}
