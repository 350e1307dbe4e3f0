//! Explains the flags of `aztec start` that `ollin start` does not have.
//!
//! Source: npm @aztec/aztec 4.1.2, `src/cli/aztec_start_options.ts`.

/// The flags that start other programs than a node.
const OTHER_PROGRAMS: [&str; 8] =
    ["local-network", "prover-node", "prover-broker", "prover-agent", "p2p-bootstrap", "bot", "pxe", "txe"];
/// The parts before the dot in the flags of those programs.
const OTHER_PROGRAM_GROUPS: [&str; 4] = ["proverNode", "proverBroker", "proverAgent", "p2pBootstrap"];
/// The parts before the dot in the flags of a node's components.
const NODE_GROUPS: [&str; 4] = ["archiver", "sequencer", "p2p", "tel"];
/// The flags whose setting Ollin reads from the environment, each with its variable.
const IN_THE_ENVIRONMENT: [(&str, &str); 2] = [
    ("l1-consensus-host-api-keys", "L1_CONSENSUS_HOST_API_KEYS"),
    ("l1-consensus-host-api-key-headers", "L1_CONSENSUS_HOST_API_KEY_HEADERS"),
];
/// The flags of a node that have no equivalent.
const WITHOUT_EQUIVALENT: [&str; 8] = [
    "sync-mode",
    "snapshots-urls",
    "enable-version-check",
    "api-prefix",
    "data-store-map-size-kb",
    "world-state-data-directory",
    "world-state-db-map-size-kb",
    "world-state-checkpoint-history",
];
/// The flags, without their group, that keep an official node from signing or make it ask its database first. An operator who
/// merely left one out could end up with two signers for one key.
const SIGNING_RESTRICTIONS: [&str; 5] =
    ["fisherman-mode", "fishermanMode", "disableValidator", "disabledValidators", "haSigningEnabled"];

/// Returns advice for a flag that Ollin does not know, if the official node has it.
pub(crate) fn advice(flag: &str) -> Option<String> {
    let name = flag.strip_prefix("--")?;
    let (group, setting) = name.split_once('.').unwrap_or((name, name));
    if SIGNING_RESTRICTIONS.contains(&setting) {
        Some(format!(
            "{flag} restricts what an official node signs, but a cluster takes all duties of its attesters: leave it out only if \
             nobody else signs with these keys, and see docs/keys.md"
        ))
    } else if OTHER_PROGRAMS.contains(&group) || OTHER_PROGRAM_GROUPS.contains(&group) {
        Some(format!("{flag} is a flag of the official software for a program that Ollin does not replace: leave it out"))
    } else if let Some((_, variable)) = IN_THE_ENVIRONMENT.iter().find(|(known, _)| *known == name) {
        Some(format!("{flag} is a flag of the official node: set {variable} instead"))
    } else if WITHOUT_EQUIVALENT.contains(&name) {
        Some(format!("{flag} is a flag of the official node, and Ollin has no such setting: leave it out, with its value"))
    } else {
        NODE_GROUPS.contains(&group).then(|| {
            format!(
                "Ollin has only some of the official node's flags for {group}: set the official variable instead if \
                 `ollin start --help` lists it, and leave {flag} out"
            )
        })
    }
}
