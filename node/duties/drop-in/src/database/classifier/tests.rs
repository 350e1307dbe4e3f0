use std::assert_matches;

use ollin_fuzz::Fuzz;
use ollin_protocol::official::Family;

use super::samples::{self, EXPIRY, GIVE_BACK, HEARTBEAT, UPDATE, claim};
use super::syntax::MAX_TOKENS;
use super::*;
use crate::database::column::DutyColumn;

fn changed(text: &str, from: &str, to: &str) -> String {
    assert!(text.contains(from), "{from}");
    text.replace(from, to)
}

fn assert_refused(text: &str, changes: &[(&str, &str, &str)]) {
    for (from, to, reason) in changes {
        let said = classify(&changed(text, from, to)).expect_err("a changed statement was accepted").to_string();
        assert!(said.contains(reason), "{from} to {to}: {said}");
    }
}

#[test]
fn the_claims_of_schemas_1_and_2_and_of_a_schema_with_an_expiry_column_are_understood() {
    for (schema, family, parameters, columns) in [(1, Family::V4, 9, 15), (2, Family::V5, 10, 16), (3, Family::V5, 11, 16)] {
        let claim = classify(&claim(schema)).unwrap();
        assert_eq!((claim.parameters().count(), claim.columns().len()), (parameters, columns));
        assert_eq!(Vec::from_iter(Family::ALL.into_iter().filter(|other| claim.fits(*other))), [family]);
    }
    assert_matches!([UPDATE, GIVE_BACK].map(classify), [Ok(Statement::Update(_)), Ok(Statement::GiveBack(_))]);
}

#[test]
fn another_spelling_has_the_same_meaning() {
    for text in samples::all() {
        let padded = format!("/* a /* b */ */ -- c\r{}\u{c}{} ;\u{a0}", text.replace(", ", ",\r\n\t"), ";".repeat(1000));
        assert_eq!(classify(&padded), Ok(classify(&text).unwrap()));
    }
    let version = r#"select "version" from public.schema_version order by VERSION desc limit 1"#;
    assert_eq!(classify(version), Ok(Statement::SchemaVersion));
    let aliased = changed(&changed(UPDATE, " SET", " AS d SET"), "slot", "d.slot");
    for update in [aliased, changed(UPDATE, "AND status = 'signing'", ""), changed(UPDATE, "CURRENT_TIMESTAMP", "now()")] {
        assert_eq!(classify(&update), classify(UPDATE), "{update}");
    }
    for expiry in [
        "$11",
        "to_timestamp($11 / 1000.0) AT TIME ZONE 'UTC'",
        "NOW() + ($11 || ' milliseconds')::INTERVAL",
        "now() + make_interval(secs => CAST($11 AS int))",
    ] {
        assert_eq!(classify(&changed(&claim(3), EXPIRY, expiry)), classify(&claim(3)), "{expiry}");
    }
}

#[test]
fn a_claim_with_another_key_conflict_action_condition_row_count_or_result_is_refused_with_the_reason() {
    assert_refused(
        &claim(3),
        &[
            (" ON CONFLICT", ", ($12) ON CONFLICT", "($12)"),
            (" ON CONFLICT", " LIMIT 0 ON CONFLICT", "LIMIT 0"),
            (" ON CONFLICT", " UNION VALUES (1) ON CONFLICT", "one value for each column"),
            ("DO NOTHING", "DO UPDATE SET lock_token = $10", "`UPDATE SET"),
            ("DO NOTHING", "WHERE slot > 0 DO NOTHING", "WHERE slot > 0"),
            ("slot, duty_type", "duty_type", "ON CONFLICT lacks the column slot"),
            ("slot, duty_type", "slot, node_id, duty_type", "only the five columns"),
            ("expires_at", "owner_token", "the column owner_token"),
            ("expires_at", "\"Expires_At\"", "Expires_At"),
            ("expires_at", "started_at", "started_at twice"),
            ("error_message,", "error_message, $10 AS owner_token,", "the column owner_token"),
            ("$3", "$3::int", "plain parameter of its own for slot"),
            ("$8", "$10", "plain parameter of its own"),
            ("$11", "$0", "from $1 to $255"),
            ("'signing'", "'SIGNING'", "'signing' for status"),
            (EXPIRY, "to_timestamp(generate_series(1, 2))", "for expires_at"),
            (EXPIRY, "now() OVER ()", "for expires_at"),
            (EXPIRY, "(SELECT now())", "for expires_at"),
            ("FALSE as", "TRUE as", "FALSE AS is_new"),
            ("TRUE as", "\"true\" as", "TRUE AS is_new"),
            ("'' as lock_token", "lock_token", "'' AS lock_token"),
            ("message_hash, signature", "$8 AS message_hash, signature", "expected `message_hash`"),
            ("message_hash, signature", "signature", "lacks the column message_hash"),
            ("node_id, '' as lock_token", "'' as lock_token, node_id", "first side of the union"),
            ("slot = $3", "slot = $4", "inserted as slot"),
            ("AND slot = $3", "", "lacks the column slot"),
            ("AND slot", "OR slot", "expected a condition"),
            ("NOT EXISTS", "EXISTS", "NOT EXISTS"),
            ("UNION ALL", "EXCEPT", "EXCEPT"),
            ("inserted", "validator_duties", "hide the table"),
            ("INTO validator_duties", "INTO other.validator_duties", "expected the table"),
            (") SELECT *", "), gone AS (DELETE FROM validator_duties) SELECT *", "gone"),
            (";", "; DELETE FROM validator_duties", "single statement"),
            (";", " END", "single statement"),
        ],
    );
}

#[test]
fn an_update_with_another_effect_or_condition_is_refused_with_the_reason() {
    assert_refused(
        UPDATE,
        &[
            (" AND lock_token = $7", "", "lacks the column lock_token"),
            ("slot =", "slot <=", "slot <= $4"),
            ("slot =", "other.slot =", "other.slot"),
            ("'signing'", "'signed'", "'signing' for status"),
            ("status = 'signed',", "", "SET lacks the column status"),
            ("$1,", "$1, message_hash = $8,", "no change of message_hash"),
            (";", " AND node_id = $8", "only the key"),
            (";", " OR TRUE", "column = value"),
            (";", " RETURNING lock_token", "expected nothing more"),
            (" WHERE", " FROM other WHERE", "FROM other"),
        ],
    );
}

#[test]
fn a_delete_that_compares_the_lock_token_and_is_no_give_back_is_refused_with_the_reason() {
    assert_refused(
        GIVE_BACK,
        &[
            (" AND slot = $3", "", "lacks the column slot"),
            (";", " AND node_id = $7", "only the key"),
            (";", " OR TRUE", "column = value"),
            (";", " RETURNING slot", "expected nothing more"),
            (" WHERE", " USING other WHERE", "USING other"),
            ("= $6", "= $6::text", "plain parameter of its own for lock_token"),
            ("lock_token = $6", "\"lock_token\" IN ($6)", "column = value"),
            ("lock_token = $6", "ctid IN (SELECT ctid FROM validator_duties WHERE LOCK_TOKEN = $6)", "column = value"),
            ("DELETE", "WITH one AS (SELECT 1) DELETE", "a plain DELETE"),
        ],
    );
}

#[test]
fn no_single_word_or_symbol_of_a_claim_update_or_give_back_goes_unread() {
    for text in [&claim(2), UPDATE, GIVE_BACK] {
        let spelling = SqlTokens::read(text).unwrap().spelling();
        assert_eq!(classify(&spelling), classify(text));
        let words: Vec<_> = spelling.split(' ').collect();
        for index in 0..words.len() {
            let text = [&words[..index], &["other"], &words[index + 1..]].concat().join(" ");
            assert_matches!(classify(&text), Err(_) | Ok(Statement::DeleteOld(_)), "{text}");
        }
    }
}

#[test]
fn any_other_delete_from_the_table_is_a_rollup_check_a_heartbeat_or_without_effect() {
    let delete = |rest: &str| classify(&format!("DELETE FROM validator_duties {rest}"));
    for condition in ["WHERE rollup_address != $1;", "WHERE ($1 <> rollup_address)"] {
        assert_matches!(delete(condition), Ok(Statement::DeleteOtherRollups(_)), "{condition}");
    }
    assert_matches!(classify(HEARTBEAT), Ok(Statement::DeleteStuck(parameters)) if parameters.count() == 2);
    for (statement, count) in [
        (delete(""), 0),
        (delete("WHERE expires_at <= CURRENT_TIMESTAMP"), 0),
        (delete("WHERE status = 'signed' AND started_at < CURRENT_TIMESTAMP - ($1 || ' milliseconds')::INTERVAL"), 1),
        (delete("WHERE ctid IN (SELECT ctid FROM validator_duties LIMIT $1 FOR UPDATE SKIP LOCKED)"), 1),
        (classify("WITH old AS (SELECT $1 AS last) DELETE FROM validator_duties USING old WHERE slot < last"), 1),
        (classify(&changed(GIVE_BACK, " AND lock_token = $6", "")), 5),
        (delete("WHERE expires_at <= CURRENT_TIMESTAMP RETURNING lock_token"), 0),
    ] {
        assert_eq!(statement, Ok(Statement::DeleteOld(ParameterMap::new(count))));
    }
    classify("DELETE FROM schema_version").unwrap_err();
    classify("WITH new AS (INSERT INTO validator_duties VALUES ($1)) DELETE FROM validator_duties").unwrap_err();
}

#[test]
fn the_deepest_statements_within_the_limits_need_less_than_half_of_the_parsers_stack() {
    let chains = ["+1", "::int", "[1]", " AND 1", " IS NULL", " AT TIME ZONE 1", " UNION SELECT 1", " JOIN a", "[]", ".a"];
    let nests =
        ["(", "now(", "(SELECT ", "CAST(", "(SELECT 1 FROM ", "1 IN (", "(WITH a AS ", "position(", "(DELETE FROM a WHERE "];
    let prefixes = ["NOT ", "- ", "INTERVAL ", "CASE WHEN ", "ARRAY[", "[", "1::ARRAY<"];
    let shapes = (chains.map(|link| ("", link)).into_iter())
        .chain(nests.map(|open| (open, ")")))
        .chain(prefixes.map(|prefix| (prefix, "")));
    let check = move || {
        for (before, after) in shapes {
            let size = SqlTokens::read(&format!("{before} {after}")).unwrap().spelling().split(' ').count();
            let value = |count: usize| format!("{}1::int{}", before.repeat(count), after.repeat(count));
            let count = (MAX_TOKENS - 60) / size;
            let table = format!("(SELECT 1 FROM {}a{})", before.repeat(count), after.repeat(count));
            for value in [value(7), value(20), value(count), table] {
                drop(classify_write(SqlTokens::read(&changed(UPDATE, "CURRENT_TIMESTAMP", &value)).unwrap()));
            }
            let too_long = classify(&changed(UPDATE, "CURRENT_TIMESTAMP", &value(5000)));
            assert_matches!(too_long, Err(StatementFault::TooLarge { .. }));
        }
    };
    thread::Builder::new().stack_size(PARSER_STACK_BYTES / 2).spawn(check).unwrap().join().unwrap();
}

#[test]
fn a_fuzzed_statement_permits_signing_only_if_it_names_a_whole_duty_and_yields_to_an_existing_row() {
    let words =
        [";", "--", "/*", "\"", "'", "(", ")", ", ", "$12", " OR ", " AND ", " NOT ", "::", " AS ", " SELECT ", "expires_at"];
    Fuzz::new("database-statement").seeds(samples::all().take(7).map(String::into_bytes)).dictionary(&words).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let (parameters, phrases) = match classify(&text) {
            Ok(Statement::Insert { parameters, .. }) => (parameters, ["'signing'", ") do nothing returning", "union all"]),
            Ok(Statement::Update(parameters)) => (parameters, ["'signed'", "signature", "where"]),
            other => return assert_ne!(other, Err(StatementFault::ParserFailed)),
        };
        let spelling = SqlTokens::read(&text).unwrap().spelling();
        assert!(phrases.iter().all(|phrase| spelling.contains(phrase)));
        let is_bound = |column| parameters.index_of(column).is_some_and(|index| index < parameters.count());
        assert!(DutyColumn::KEY.into_iter().chain([DutyColumn::LockToken]).all(is_bound));
    });
}
