//! The advice that an operator gets when the official signers' table holds nothing to import.
//!
//! The rows or a keystore name the attesters of an import. Without either, the operator locks the table with a check
//! constraint and names the attesters by hand. PostgreSQL validates a new constraint while it blocks all writers, so the
//! statement fails if a node has signed in the meantime. After it has succeeded no role can insert a row, and an official node
//! signs only after an insert.

use alloy_primitives::Address;
use ollin_protocol::official::Family;

/// Returns instructions for moving attesters to this cluster when the official nodes' PostgreSQL table is empty, so that nothing
/// can be imported.
pub(crate) fn empty_table(family: Family) -> String {
    format!(
        "the table validator_duties is empty, so there is nothing to import. Nodes of version 6 keep rows for only 24 hours.\n\
         Check that this is the database in the nodes' VALIDATOR_HA_DATABASE_URL. If it is:\n{}",
        steps("ADD CHECK (false)", family)
    )
}

/// Returns instructions for moving attesters to this cluster when the official nodes' PostgreSQL table has no rows of `rollup`,
/// only rows of the rollups in `others`.
///
/// The instructions block all inserts into the table, not just those for `rollup`. Otherwise a mistyped `--rollup` would leave
/// the nodes of the intended rollup signing.
pub(crate) fn absent_rollup(rollup: Address, others: &[String], family: Family) -> String {
    format!(
        "the table validator_duties holds no duty of rollup {rollup}, only of {}. Nodes of version 6 keep rows for only 24 hours.\n\
         Check that --rollup names the cluster's rollup, and that this is the database in the nodes' VALIDATOR_HA_DATABASE_URL. If so:\n{}",
        others.join(", "),
        steps(&format!("ADD CHECK (lower(rollup_address) <> '{rollup:#x}'), ADD CHECK (false) NOT VALID"), family)
    )
}

/// Returns the advice to pass `--rollup` when the official nodes' PostgreSQL table holds duties of several rollups. `found` lists
/// their addresses.
pub(crate) fn choose_rollup(found: &[String]) -> String {
    format!(
        "the table holds duties of {}. Give the command again with `--rollup ADDRESS` for the cluster's rollup, even if it is not listed here",
        found.join(", ")
    )
}

/// Returns the advice that follows a refused import when the official nodes' PostgreSQL table holds duties of only one rollup,
/// `found`. The cluster may be meant for another rollup.
pub(crate) fn only_rollup(found: Address) -> String {
    format!(
        "The table holds duties only of rollup {found}. If the cluster is for another one, give the command again with `--rollup ADDRESS` \
         for that one"
    )
}

/// Returns the warning about a rollup whose rows are not imported, although the import locks the table for its nodes too.
pub(crate) fn other_rollup(rollup: Address, family: Family) -> String {
    let remedy = if family.allows_several_rollups() {
        format!("run `ollin rollup add {rollup:#x} --accept unheard` once the cluster is created")
    } else {
        "import them into a second cluster".to_owned()
    };
    format!(
        "the duties of rollup {rollup:#x} are not imported, and its nodes are locked out too. If they still have duties, {remedy}"
    )
}

/// Returns the numbered steps by which an operator moves attesters from official nodes to this cluster when there are no duties
/// to import. `lock` is the end of the `ALTER TABLE` statement that blocks further inserts by those nodes.
fn steps(lock: &str, family: Family) -> String {
    let options = format!("--family {family} --accept unheard");
    format!(
        "1. Lock the table, so that no node of any rollup can sign by it any more. As the same role, run \
         `ALTER TABLE validator_duties {lock}`. If that fails because of a row, a node has signed meanwhile: \
         skip the other steps and repeat the import.\n\
         2. To keep the nodes, bind the attesters of their keystores with `ollin cluster create --drop-in ADDRESS,... {options}`, \
         or each with `ollin attester add ADDRESS --drop-in {options}` if the cluster exists. Then set up the companions and the \
         nodes with the settings that `create` prints.\n\
         3. To replace the nodes instead, stop them for good and run `ollin cluster create`, or `ollin attester add ADDRESS` if the \
         cluster exists.\n\
         Instead of steps 1 and 2, you can add `--keystore PATH --rollup ADDRESS --accept unheard` to this command"
    )
}
