//! Derives a node's keystore without the attesters that another node's old keys hold back.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Context, Result};

use crate::source::node_keystore::{KeyHolder, KeystoreRecipient};
use crate::source::{NODE_KEYS, RenderedCluster, SourceFolder, logins};

impl SourceFolder {
    /// Takes `attesters` out of the generated keystore of the node `name`.
    ///
    /// # Errors
    /// If the node has no generated keystore, or the folder's keystores are invalid.
    pub fn hold_back(&mut self, rendered: &mut RenderedCluster, name: &str, attesters: &BTreeSet<Address>) -> Result<()> {
        let keys = self.read_keys(&mut Vec::new())?;
        let login_keys = rendered.replicas.values().next().and_then(logins::login_keys);
        let node = rendered.nodes.get_mut(name).with_context(|| format!("{name} gets no files"))?;
        let of_login = login_keys.and_then(|mut allowed| allowed.remove(&node.login));
        let allowed = Some(&of_login.unwrap_or_else(|| &keys.attesters | &keys.senders) - attesters);
        let signer_url = node.signer_url.clone().with_context(|| format!("{name} has no generated keystore"))?;
        node.signing_files.retain(|path, _| !path.starts_with(NODE_KEYS));
        node.attesters.clear();
        node.publishers.clear();
        let holder = KeyHolder::Replicas { signer_url };
        KeystoreRecipient { keys: &keys, name, ssh: None, allowed, holder }.write(&self.account_owners()?, node);
        Ok(())
    }
}
