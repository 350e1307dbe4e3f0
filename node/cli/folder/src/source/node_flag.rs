//! The flags of an official node that matter to the move. A flag wins over its variable, and only the variable is read or set.
//!
//! Source: npm @aztec/aztec 4.1.2, `src/cli/aztec_start_options.ts`, which offers each option as `--NAMESPACE.OPTION`.

use std::collections::BTreeSet;
use std::fmt;

use FlagEffect::{BuildsKeystore, SelectsSigning, StartsProver};

use super::NodeVariables;

/// The variable that has the effect of `--prover-node`.
const PROVER_VARIABLE: &str = "ENABLE_PROVER_NODE";

/// Each option, with its variable.
const OPTIONS: [(&str, &str, FlagEffect); 15] = [
    ("haSigningEnabled", "VALIDATOR_HA_SIGNING_ENABLED", SelectsSigning),
    ("nodeId", "VALIDATOR_HA_NODE_ID", SelectsSigning),
    ("databaseUrl", "VALIDATOR_HA_DATABASE_URL", SelectsSigning),
    ("keyStoreDirectory", "KEY_STORE_DIRECTORY", SelectsSigning),
    ("web3SignerUrl", "WEB3_SIGNER_URL", SelectsSigning),
    ("validatorPrivateKeys", "VALIDATOR_PRIVATE_KEYS", SelectsSigning),
    ("validatorPrivateKey", "VALIDATOR_PRIVATE_KEYS", SelectsSigning),
    ("validatorAddresses", "VALIDATOR_ADDRESSES", SelectsSigning),
    ("coinbase", "COINBASE", BuildsKeystore),
    ("feeRecipient", "FEE_RECIPIENT", BuildsKeystore),
    ("sequencerPublisherPrivateKeys", "SEQ_PUBLISHER_PRIVATE_KEYS", BuildsKeystore),
    ("publisherPrivateKeys", "SEQ_PUBLISHER_PRIVATE_KEYS", BuildsKeystore),
    ("publisherPrivateKey", "SEQ_PUBLISHER_PRIVATE_KEYS", BuildsKeystore),
    ("sequencerPublisherAddresses", "SEQ_PUBLISHER_ADDRESSES", BuildsKeystore),
    ("publisherAddresses", "SEQ_PUBLISHER_ADDRESSES", BuildsKeystore),
];

/// A flag on a node's command line, or a variable in the place of one. `Display` writes the fault and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeFlag {
    flag: String,
    variable: &'static str,
    pub effect: FlagEffect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlagEffect {
    /// The flag chooses the node's keys or its database, whatever Ollin's variables say.
    SelectsSigning,
    /// The flag counts only while the node has no keystore, so the generated one would silently end its effect.
    BuildsKeystore,
    /// The flag starts a prover in the node. Without a keystore, that has keys in variables, which the generated keystore would lack.
    StartsProver,
}

impl NodeFlag {
    /// Finds the flags in a command line, also inside the quoted command of a shell.
    pub fn all_in(command: &str) -> BTreeSet<Self> {
        command.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-.".contains(letter)).filter_map(Self::parse).collect()
    }

    /// Finds the variable that starts a prover.
    pub fn among(variables: NodeVariables<'_>) -> Option<Self> {
        variables.is_on(PROVER_VARIABLE).then(|| Self::starting_prover(PROVER_VARIABLE))
    }

    fn starting_prover(flag: &str) -> Self {
        Self { flag: flag.to_owned(), variable: "KEY_STORE_DIRECTORY", effect: StartsProver }
    }

    fn parse(word: &str) -> Option<Self> {
        if word == "--prover-node" {
            return Some(Self::starting_prover(word));
        }
        let option =
            if word == "--key-store-directory" { "keyStoreDirectory" } else { word.strip_prefix("--")?.split_once('.')?.1 };
        let (_, variable, effect) = OPTIONS.into_iter().find(|(known, ..)| *known == option)?;
        Some(Self { flag: word.to_owned(), variable, effect })
    }
}

impl fmt::Display for NodeFlag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { flag, variable, effect } = self;
        let (fault, remedy) = match effect {
            SelectsSigning => ("which no variable overrides", format!("use the variable {variable} instead")),
            BuildsKeystore => ("which would have no effect after the move", format!("use the variable {variable} instead")),
            StartsProver => {
                ("whose keys the move would lose", format!("put its attesters and its prover into a keystore in {variable}"))
            }
        };
        let place = if flag == PROVER_VARIABLE { "environment" } else { "command line" };
        write!(f, "the node's {place} has {flag}, {fault}: {remedy}, and restart the node")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_found_in_any_namespace_and_with_any_quoting_but_not_as_a_part_of_another() {
        let variables = |command| Vec::from_iter(NodeFlag::all_in(command).into_iter().map(|flag| flag.variable));
        assert_eq!(variables("start\0--sequencer.coinbase\x000x1"), ["COINBASE"]);
        assert_eq!(variables("sh -c 'aztec start \"--node.feeRecipient=1\"'"), ["FEE_RECIPIENT"]);
        assert_eq!(variables("--proverNode.keyStoreDirectory k"), ["KEY_STORE_DIRECTORY"]);
        assert_eq!(variables("--key-store-directory=k"), ["KEY_STORE_DIRECTORY"]);
        assert_eq!(variables("start --sequencer --prover-node"), ["KEY_STORE_DIRECTORY"]);
        assert!(variables("--sequencer.coinbases --coinbase a.nodeId --sequencer").is_empty());
    }
}
