//! Statements like those of official nodes, for tests. Schema 3 is schema 2 with an expiry column.

pub(crate) const UPDATE: &str = "UPDATE validator_duties SET status = 'signed', signature = $1, completed_at = CURRENT_TIMESTAMP \
    WHERE rollup_address = $2 AND validator_address = $3 AND slot = $4 AND duty_type = $5 AND block_index_within_checkpoint = $6 \
    AND status = 'signing' AND lock_token = $7;";
pub(crate) const GIVE_BACK: &str = "DELETE FROM validator_duties WHERE rollup_address = $1 AND validator_address = $2 \
    AND slot = $3 AND duty_type = $4 AND block_index_within_checkpoint = $5 AND status = 'signing' AND lock_token = $6;";
pub(crate) const HEARTBEAT: &str = "DELETE FROM validator_duties WHERE node_id = $1 AND status = 'signing' \
    AND started_at < CURRENT_TIMESTAMP - ($2 || ' milliseconds')::INTERVAL;";
pub(crate) const EXPIRY: &str = "CURRENT_TIMESTAMP + ($11::double precision * INTERVAL '1 millisecond')";

pub(crate) fn claim(schema: u8) -> String {
    let (numbers, values, index, kind) = match schema {
        1 => ("block_number", "'signing', $7, $8, $9", 5, 6),
        _ => ("block_number, checkpoint_number", "$7, 'signing', $8, $9, $10", 6, 7),
    };
    let (expires_at, expiry) = if schema == 3 { (", expires_at", format!(", {EXPIRY}")) } else { ("", String::new()) };
    let front = format!(
        "rollup_address, validator_address, slot, {numbers}, block_index_within_checkpoint, duty_type, status, message_hash"
    );
    let row = |token, is_new| {
        format!("{front}, signature, node_id, {token}, started_at, completed_at, error_message, {is_new} as is_new")
    };
    let (new, existing) = (row("lock_token", "TRUE"), row("'' as lock_token", "FALSE"));
    format!(
        "WITH inserted AS (INSERT INTO validator_duties ({front}, node_id, lock_token, started_at{expires_at}) \
         VALUES ($1, $2, $3, $4, $5, $6, {values}, CURRENT_TIMESTAMP{expiry}) \
         ON CONFLICT (rollup_address, validator_address, slot, duty_type, block_index_within_checkpoint) DO NOTHING \
         RETURNING {new}) SELECT * FROM inserted UNION ALL SELECT {existing} FROM validator_duties WHERE rollup_address = $1 \
         AND validator_address = $2 AND slot = $3 AND duty_type = ${kind} AND block_index_within_checkpoint = ${index} \
         AND NOT EXISTS (SELECT 1 FROM inserted);"
    )
}

pub(crate) fn all() -> impl Iterator<Item = String> {
    let fixed = super::fixed::STATEMENTS.iter().map(|(_, text)| *text);
    (1..=3).map(claim).chain([UPDATE, GIVE_BACK, HEARTBEAT].into_iter().chain(fixed).map(str::to_owned))
}
