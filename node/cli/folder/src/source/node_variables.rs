//! The meaning of an official node's variables.
//!
//! Source: npm @aztec/aztec-node 4.1.2, `src/aztec-node/config.ts` and `server.ts`; @aztec/foundation, `src/config/parse-env.ts`.

use super::env_file::EnvVariables;

/// A node's variables, as that node understands them. An empty one counts as unset.
#[derive(Clone, Copy)]
pub struct NodeVariables<'a>(pub &'a EnvVariables);

/// A variable that lists private keys or addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountList<'a> {
    pub variable: &'static str,
    pub items: Vec<&'a str>,
}

impl<'a> NodeVariables<'a> {
    /// The variables that decide with which keys and through which database a node signs.
    pub const SIGNING: [&'static str; 4] =
        ["KEY_STORE_DIRECTORY", "VALIDATOR_HA_DATABASE_URL", "VALIDATOR_HA_NODE_ID", "VALIDATOR_HA_SIGNING_ENABLED"];

    /// The variables that a keystore replaces. Nodes up to 6.2 ignore them then, but a later one may refuse to start if they differ.
    pub const REPLACED_BY_KEYSTORE: [&'static str; 12] = [
        "COINBASE",
        "FEE_RECIPIENT",
        "PROVER_PUBLISHER_ADDRESSES",
        "PROVER_PUBLISHER_PRIVATE_KEY",
        "PROVER_PUBLISHER_PRIVATE_KEYS",
        "SEQ_PUBLISHER_ADDRESSES",
        "SEQ_PUBLISHER_PRIVATE_KEY",
        "SEQ_PUBLISHER_PRIVATE_KEYS",
        "VALIDATOR_ADDRESSES",
        "VALIDATOR_PRIVATE_KEY",
        "VALIDATOR_PRIVATE_KEYS",
        "WEB3_SIGNER_URL",
    ];

    pub fn get(self, name: &str) -> Option<&'a str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub fn is_on(self, name: &str) -> bool {
        self.get(name).is_some_and(|value| ["true", "TRUE", "1"].contains(&value))
    }

    pub fn node_id(self) -> Option<&'a str> {
        self.get("VALIDATOR_HA_NODE_ID")
    }

    /// Returns the database's URL, whether or not the node uses it.
    pub fn database_url(self) -> Option<&'a str> {
        self.get("VALIDATOR_HA_DATABASE_URL")
    }

    /// Returns the URL of the database through which the node signs. A URL has no effect while HA is off, as it is with `True`.
    pub fn database_in_use(self) -> Option<&'a str> {
        self.database_url().filter(|_| self.is_on("VALIDATOR_HA_SIGNING_ENABLED"))
    }

    /// Checks whether the database's URL leads to any cluster of Ollin.
    pub fn names_a_cluster(self) -> bool {
        let name = self.database_url().and_then(|url| url.rsplit_once("/ollin-"));
        name.is_some_and(|(_, id)| id.len() == 8 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
    }

    /// Returns the path of the node's keystores. A node that has one ignores the accounts and the rewards in its variables.
    pub fn keystore_path(self) -> Option<&'a str> {
        self.get("KEY_STORE_DIRECTORY")
    }

    pub fn remote_signer(self) -> Option<&'a str> {
        self.get("WEB3_SIGNER_URL")
    }

    /// Returns the attesters with which a node without a keystore signs.
    pub fn attesters(self) -> Option<AccountList<'a>> {
        match self.remote_signer() {
            Some(_) => self.first_list(&["VALIDATOR_ADDRESSES"]),
            None => self.first_list(&["VALIDATOR_PRIVATE_KEYS", "VALIDATOR_PRIVATE_KEY"]),
        }
    }

    /// Returns each variable that names attesters, including those that another variable or a keystore hides for now.
    pub fn all_attesters(self) -> impl Iterator<Item = AccountList<'a>> {
        ["VALIDATOR_PRIVATE_KEYS", "VALIDATOR_PRIVATE_KEY", "VALIDATOR_ADDRESSES"]
            .into_iter()
            .filter_map(move |name| self.list(name))
    }

    /// Returns the publishers of a node without a keystore.
    pub fn publishers(self) -> Option<AccountList<'a>> {
        match self.remote_signer() {
            Some(_) => self.first_list(&["SEQ_PUBLISHER_ADDRESSES"]),
            None => self.first_list(&["SEQ_PUBLISHER_PRIVATE_KEYS", "SEQ_PUBLISHER_PRIVATE_KEY"]),
        }
    }

    /// Returns the coinbase of a node without a keystore. By default, its first attester gets the rewards of all.
    pub fn coinbase(self) -> Option<&'a str> {
        self.get("COINBASE")
    }

    pub fn fee_recipient(self) -> Option<&'a str> {
        self.get("FEE_RECIPIENT")
    }

    fn first_list(self, names: &[&'static str]) -> Option<AccountList<'a>> {
        names.iter().find_map(|name| self.list(name))
    }

    fn list(self, variable: &'static str) -> Option<AccountList<'a>> {
        let items = Vec::from_iter(self.get(variable)?.split(',').map(str::trim).filter(|item| !item.is_empty()));
        (!items.is_empty()).then_some(AccountList { variable, items })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::env_file::parse;

    #[test]
    fn only_three_spellings_switch_the_database_on() {
        for (value, is_on) in [("true", true), ("TRUE", true), ("1", true), ("True", false), ("yes", false), ("", false)] {
            let variables = parse(&format!("VALIDATOR_HA_DATABASE_URL=u\nVALIDATOR_HA_SIGNING_ENABLED={value}"));
            assert_eq!(NodeVariables(&variables).database_in_use().is_some(), is_on, "{value}");
        }
    }

    #[test]
    fn a_remote_signer_hides_the_private_keys_and_the_plural_hides_the_singular() {
        let all = "VALIDATOR_PRIVATE_KEYS=a, b,\nVALIDATOR_PRIVATE_KEY=c\nVALIDATOR_ADDRESSES=d\n";
        assert_eq!(NodeVariables(&parse(all)).attesters().unwrap().items, ["a", "b"]);
        assert_eq!(NodeVariables(&parse(&format!("{all}WEB3_SIGNER_URL=u"))).attesters().unwrap().items, ["d"]);
        assert_eq!(NodeVariables(&parse(all)).all_attesters().count(), 3);
    }
}
