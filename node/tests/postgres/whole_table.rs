//! Tests that an import refuses a table that is a copy or a part of the nodes' table, and says where it cannot tell.

use super::*;

/// Runs `change` as the superuser on a new database, and then imports as the table's owner. Returns whether the import
/// succeeded, and its output. A refused import must leave the nodes able to write.
fn import_after(change: &str) -> (bool, String) {
    let (server, directory) = (database(), tempfile::tempdir().unwrap());
    server.execute("postgres", change);
    let output = import(&server.url("aztec"), &directory.path().join("duties.json"));
    let is_locked = server.execute("postgres", "SELECT count(*) FROM pg_trigger WHERE tgname = 'ollin_has_taken_over'") != "0";
    assert_eq!(is_locked, output.status.success(), "{}", said(&output));
    (output.status.success(), said(&output))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_is_refused_if_row_level_security_may_hide_rows() {
    let (is_imported, text) = import_after(
        "ALTER TABLE validator_duties ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
         CREATE POLICY early ON validator_duties TO aztec USING (slot < 10)",
    );
    assert!(!is_imported && text.contains("row-level security may hide rows"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_refuses_a_view_or_a_child_table() {
    let view = "ALTER TABLE validator_duties RENAME TO whole;
        CREATE VIEW validator_duties AS SELECT * FROM whole WHERE slot < 10; ALTER VIEW validator_duties OWNER TO aztec";
    let part = "CREATE TABLE whole (slot bigint); ALTER TABLE validator_duties INHERIT whole";
    for (change, expected) in [(view, "is a view"), (part, "only a part of the table whole")] {
        let (is_imported, text) = import_after(change);
        assert!(!is_imported && text.contains(expected), "{text}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_refuses_a_replication_subscriber_and_warns_on_a_publication() {
    let (source, copy, directory) = (database(), database(), tempfile::tempdir().unwrap());
    source.execute("postgres", "CREATE PUBLICATION upgrade FOR TABLE validator_duties");
    let options = "create_slot = false, enabled = false, copy_data = false";
    let url = source.url("postgres");
    copy.execute("postgres", &format!("CREATE SUBSCRIPTION upgrade CONNECTION '{url}' PUBLICATION upgrade WITH ({options})"));
    let refused = import(&copy.url("aztec"), &directory.path().join("copy.json"));
    assert!(!refused.status.success() && said(&refused).contains("a subscription fills"), "{}", said(&refused));
    let imported = import(&source.url("aztec"), &directory.path().join("source.json"));
    assert!(imported.status.success() && said(&imported).contains("warning: the publication upgrade"), "{}", said(&imported));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_is_refused_if_another_schema_has_later_duties_of_the_attester() {
    let copy = r#"CREATE SCHEMA "the nodes" AUTHORIZATION aztec; SET ROLE aztec;
        CREATE TABLE "the nodes".validator_duties AS SELECT * FROM validator_duties;
        UPDATE "the nodes".validator_duties SET slot ="#;
    let (is_imported, text) = import_after(&format!("{copy} slot + 1"));
    assert!(!is_imported && text.contains(r#"the table "the nodes".validator_duties has later duties"#), "{text}");
    for harmless in ["slot - 1", "slot + 1, rollup_address = '0x'"] {
        let (is_imported, text) = import_after(&format!("{copy} {harmless}"));
        assert!(is_imported && text.contains("has another table"), "{text}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_warns_of_a_second_duties_table_and_an_unknown_trigger() {
    let (is_imported, text) = import_after(
        "CREATE SCHEMA signer; CREATE TABLE signer.validator_duties (LIKE validator_duties);
         CREATE TRIGGER mirror BEFORE UPDATE ON validator_duties FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
    );
    assert!(is_imported && text.contains("the schema signer has another") && text.contains("trigger or rule mirror"), "{text}");
    let (is_imported, text) = import_after("ALTER TABLE validator_duties ENABLE ROW LEVEL SECURITY");
    assert!(is_imported && text.contains("cannot tell") && !text.contains("warning"), "the owner sees every row: {text}");
}
