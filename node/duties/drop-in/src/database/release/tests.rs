use ollin_fuzz::Fuzz;

use super::*;
use crate::database::classifier::samples::{GIVE_BACK, UPDATE, claim};

fn release(schema: u8) -> String {
    format!(
        "/** It's the `schema`. */ export const SCHEMA_VERSION = {schema};\nconst TABLE = 'validator_duties' // A name.\n\
         export const CREATE = `CREATE TABLE ${{TABLE}} ()`;\nexport const SET = `INSERT INTO schema_version VALUES ($1)`;\n\
         export const CLAIM: string = `{}`.trim();\nexport const SIGNED = \"{UPDATE}\\n\";\nexports.GIVE_BACK = `{GIVE_BACK}`;\n\
         export const STUCK = `SELECT * FROM validator_duties WHERE started_at < $1`;",
        claim(schema).replace("validator_duties", "${TABLE}")
    )
}

#[test]
fn a_release_with_a_claim_an_update_and_a_give_back_passes() {
    for schema in 1..=3 {
        let check = ReleaseCheck::of(&release(schema));
        assert!(check.supported && check.schema_version == Some(schema.into()), "{check:?}");
        assert!(check.statements.iter().map(|statement| &statement.name).eq(["CLAIM", "SIGNED", "GIVE_BACK", "STUCK"]));
    }
}

#[test]
fn a_release_fails_with_the_name_and_the_fault_of_its_changed_statement() {
    for (from, to, expected) in [
        (" AND lock_token = $7", "", "SIGNED is not understood: the condition lacks the column lock_token"),
        ("expires_at", "owner_token", "CLAIM is not understood: it has the column owner_token"),
        (" AND lock_token = $6", "", "no give-back"),
        ("lock_token = $6", "lock_token = $6 AND node_id = $7", "GIVE_BACK is not understood"),
        ("export const SIGNED", "// export const SIGNED", "no update"),
        (".trim()", " /* more */ + ' LIMIT 0'", "computes its text"),
        (".trim()", ".replace(a, b)", "computes its text"),
        ("DO NOTHING", "DO NOTHING ${more()}", "computes its text"),
        ("SELECT * FROM validator_duties WHERE", "UPDATE validator_duties SET node_id = $2 WHERE", "STUCK is not understood"),
        ("VERSION = 3", "VERSION = 1", "do not fit the schema version"),
        ("VERSION = 3", "VERSION = 3 + 1", "does not set SCHEMA_VERSION"),
        ("VERSION = 3", "VERSION = 0", "does not set SCHEMA_VERSION"),
        ("< $1`;", "", "line 8 does not end"),
        ("// A name.", &"'',".repeat(300), "more than 256"),
    ] {
        let check = ReleaseCheck::of(&release(3).replace(from, to));
        assert!(!check.supported && check.faults[0].contains(expected), "{to}: {:?}", check.faults);
    }
}

#[test]
fn a_fuzzed_release_passes_only_with_a_schema_version_and_three_statements() {
    Fuzz::new("node-release").seeds([release(3).into_bytes()]).dictionary(&["`", "${CLAIM}", "\\", "/*", "//", "é"]).run(
        |bytes| {
            let check = ReleaseCheck::of(&String::from_utf8_lossy(bytes));
            assert!(!check.supported || (check.schema_version >= Some(1) && check.statements.len() >= 3));
        },
    );
}
