//! The advice that an operator gets when the official signers' table, or a file, holds nothing to import.
//!
//! An import needs at least one row, because the rows name the attesters. Without one, the operator locks the table with a check
//! constraint and names the attesters by hand. PostgreSQL validates a new constraint while it blocks all writers, so the
//! statement fails if a node has signed in the meantime. After it has succeeded no role can insert a row, and an official node
//! signs only after an insert.

use alloy_primitives::Address;
use ollin_protocol::official::Family;

/// The advice for a file that holds no interchange document.
pub(super) const NO_FILE: &str = "Write an interchange file with `ollin duties export --out FILE`, or take the official nodes' table \
    over with `ollin duties import --from-postgres URL`. That command also says what to do if the table is empty";

/// Returns the instructions for migrating when the official signers' table is empty.
pub(super) fn empty_table(family: Family) -> String {
    format!(
        "the table validator_duties is empty, so there is nothing to import. Nodes of version 6 keep rows for only 24 hours.\n\
         Check that this is the database in the nodes' VALIDATOR_HA_DATABASE_URL. If it is:\n{}",
        steps("ADD CHECK (false)", family)
    )
}

/// Returns the instructions for migrating when the table has no rows of `rollup`, only rows of the rollups in `others`.
///
/// Like an import, the suggested table lock stops the nodes of every rollup. Otherwise a mistyped `--rollup` would leave the real
/// nodes signing.
pub(super) fn absent_rollup(rollup: Address, others: &[String], family: Family) -> String {
    format!(
        "the table validator_duties holds no duty of rollup {rollup}, only of {}. Nodes of version 6 keep rows for only 24 hours.\n\
         Check that --rollup names the cluster's rollup, and that this is the database in the nodes' VALIDATOR_HA_DATABASE_URL. If so:\n{}",
        others.join(", "),
        steps(&format!("ADD CHECK (lower(rollup_address) <> '{rollup:#x}'), ADD CHECK (false) NOT VALID"), family)
    )
}

/// Returns the advice to pass `--rollup`, for a table that has rows of the several rollups in `found`.
pub(super) fn choose_rollup(found: &[String]) -> String {
    format!(
        "the table holds duties of {}. Give the command again with `--rollup ADDRESS` for the cluster's rollup, even if it is not listed here",
        found.join(", ")
    )
}

/// Returns the advice for when a replica has refused to import the duties of `found`, the only rollup in the table.
pub(super) fn only_rollup(found: Address) -> String {
    format!(
        "The table holds duties only of rollup {found}. If the cluster is for another one, give the command again with `--rollup ADDRESS` \
         for that one"
    )
}

/// Returns the numbered steps for migrating without an import. `lock` is the part of `ALTER TABLE` that adds the constraints.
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
         cluster exists"
    )
}
