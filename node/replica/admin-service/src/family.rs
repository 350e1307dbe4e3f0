//! Determines the family of official nodes that a cluster signs for. The family is never guessed, because a wrong guess is
//! unsafe. For versions 5 and 6 a setting lets the cluster sign a plain `eth_sign` request, but in 4.x the result would be a
//! valid block signature.

use ollin_consensus::{DropInRefusal, RulesVersion};
use ollin_doppelganger::check::DEVELOPMENT_CHAIN;
use ollin_protocol::official::Family;
use ollin_schema::{CommandRefused, DropInRequest, RefusalCode};

use crate::context::AdminContext;
use crate::refusal::{code, refused};

impl AdminContext {
    /// Returns the family for a cluster that is being created. The rules need not allow official nodes yet, because the creation
    /// raises them. Writes nothing.
    pub(crate) fn family_to_create(&self, named: Option<Family>) -> Result<Family, CommandRefused> {
        if self.log.rules() >= RulesVersion::DROP_IN {
            return self.family(&DropInRequest { family: named, ..DropInRequest::default() });
        }
        let l1 = &self.chain()?.rollup;
        choose(l1.rollup().chain_id, l1.family(), named)
    }

    /// Returns the family of official nodes that the signing log has recorded. If it has none yet, returns the family that should
    /// be recorded for this request. Writes nothing.
    pub(crate) fn family(&self, order: &DropInRequest) -> Result<Family, CommandRefused> {
        let l1 = &self.chain()?.rollup;
        let of_log = |refusal: DropInRefusal| Err(refused(code::of_drop_in(&refusal), refusal.to_string()));
        let family = match (self.log.drop_in().require_family(), order.family) {
            (Ok(bound), Some(requested)) if bound != requested => of_log(DropInRefusal::OtherFamily { bound, requested }),
            (Ok(bound), _) => Ok(bound),
            (Err(DropInRefusal::NoFamily), named) => choose(l1.rollup().chain_id, l1.family(), named),
            (Err(refusal), _) => of_log(refusal),
        }?;
        require_schema(family, order.schema_version)
    }
}

/// Returns `family`, unless the nodes' table has the schema of another.
pub(crate) fn require_schema(family: Family, schema_version: Option<i32>) -> Result<Family, CommandRefused> {
    let expected = family.schema_version();
    match schema_version.filter(|version| *version != expected) {
        None => Ok(family),
        Some(version) => {
            let fault = format!("the table has schema {version}, and nodes of {family} have schema {expected}");
            Err(refused(
                RefusalCode::Family,
                format!("{fault}: its nodes would not start on this cluster. Check --family and the database"),
            ))
        }
    }
}

/// Chooses the family of official nodes from the rollup's release and the operator's `--family` option. The two may differ only
/// on the development chain, where nodes of versions 5 and 6 are tested against a 4.1.2 rollup.
fn choose(chain_id: u64, of_rollup: Option<Family>, named: Option<Family>) -> Result<Family, CommandRefused> {
    match (of_rollup, named) {
        (Some(known), Some(named)) if known != named && chain_id != DEVELOPMENT_CHAIN => Err(refused(
            RefusalCode::Family,
            format!("--family is {named}, but the rollup is one of {known}: leave it out, or check ROLLUP_VERSION"),
        )),
        (_, Some(family)) | (Some(family), None) => Ok(family),
        (None, None) => {
            let remedy =
                "name the family of your official nodes with `--family 4.x` or `--family 5/6`. It cannot be changed later";
            Err(refused(RefusalCode::Family, format!("this program does not know the rollup's release: {remedy}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_protocol_family_comes_from_the_rollup_or_the_operator_and_has_no_default() {
        let [v4, v5] = [Family::V4, Family::V5].map(Some);
        for (chain_id, of_rollup, named, chosen) in
            [(1, v5, None, v5), (1, None, v4, v4), (1, None, None, None), (1, v4, v5, None), (DEVELOPMENT_CHAIN, v4, v5, v5)]
        {
            assert_eq!(choose(chain_id, of_rollup, named).ok(), chosen, "{of_rollup:?} on chain {chain_id}, named {named:?}");
        }
    }
}
