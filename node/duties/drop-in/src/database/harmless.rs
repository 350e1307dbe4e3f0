//! Handles the statements that people, drivers and health checks send to any PostgreSQL server, such as `SELECT 1`. These
//! statements do not read the signing log and change nothing.

use pgwire::api::Type;

/// The PostgreSQL server settings that are sent to a client at login. libpq needs `default_transaction_read_only` and
/// `in_hot_standby` to evaluate `target_session_attrs`.
pub(super) const REPORTED_SETTINGS: [(&str, &str); 9] = [
    ("server_version", "15.0 (Ollin)"),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("standard_conforming_strings", "on"),
    ("integer_datetimes", "on"),
    ("DateStyle", "ISO, MDY"),
    ("TimeZone", "UTC"),
    ("default_transaction_read_only", "off"),
    ("in_hot_standby", "off"),
];
/// The server settings that are not sent at login, but can be read with `SHOW`.
const OTHER_SETTINGS: [(&str, &str); 4] = [
    ("transaction_read_only", "off"),
    ("transaction_isolation", "read committed"),
    ("server_version_num", "150000"),
    ("search_path", "public"),
];
/// The tables that an official node's database migrations create.
const TABLES: [&str; 3] = ["pgmigrations", "schema_version", "validator_duties"];
/// The maximum number of values in a `SELECT` without a table, such as `SELECT 1, version()`.
const MAX_SELECT_VALUES: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct LoginNames {
    pub(super) user: String,
    pub(super) database: String,
}

/// A recognised statement that neither reads nor changes the signing log, together with its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HarmlessStatement {
    /// The statement is empty, or only a comment.
    Empty,
    /// The statement is a command without effect here, such as `SET`. The value is the command tag to return.
    Command(&'static str),
    /// The statement returns one row with these values.
    Values(Vec<SelectValue>),
    /// The statement is the query with which `psql` lists tables for `\dt`.
    Tables,
}

/// One column of a `SELECT` without a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SelectValue {
    column: String,
    kind: Type,
    /// The value as text. `None` stands for the time at which the statement is executed.
    text: Option<String>,
}

impl HarmlessStatement {
    /// Parses a statement that does not involve the signing log, such as `SELECT 1` or `SET`. Case, comments and white space are
    /// ignored. Returns `None` for any other statement.
    pub(super) fn of(text: &str, names: &LoginNames) -> Option<Self> {
        let text = normalized(text);
        let (first, rest) = text.split_once(' ').unwrap_or((&text, ""));
        match first {
            _ if text.contains(';') => None,
            "" => Some(Self::Empty),
            "set" => Some(Self::Command("SET")),
            "reset" => Some(Self::Command("RESET")),
            "discard" => Some(Self::Command("DISCARD ALL")),
            "commit" => Some(Self::Command("COMMIT")),
            "rollback" => Some(Self::Command("ROLLBACK")),
            "show" => setting(rest).map(|value| Self::Values(vec![value])),
            "select" if lists_tables(rest) => Some(Self::Tables),
            "select" if rest.matches(',').count() < MAX_SELECT_VALUES => {
                rest.split(',').map(|item| SelectValue::of(item.trim(), names)).collect::<Option<_>>().map(Self::Values)
            }
            _ => None,
        }
    }

    pub(super) fn columns(&self) -> Vec<(&str, Type)> {
        match self {
            Self::Empty | Self::Command(_) => Vec::new(),
            Self::Values(values) => values.iter().map(|value| (value.column.as_str(), value.kind.clone())).collect(),
            Self::Tables => ["Schema", "Name", "Type", "Owner"].map(|column| (column, Type::TEXT)).into(),
        }
    }

    /// Returns the result's rows. `now` is the current UTC time in PostgreSQL's timestamp format.
    pub(super) fn rows(&self, now: &str) -> Vec<Vec<Option<String>>> {
        match self {
            Self::Empty | Self::Command(_) => Vec::new(),
            Self::Values(values) => vec![values.iter().map(|value| value.text.clone().or(Some(format!("{now}+00")))).collect()],
            Self::Tables => {
                TABLES.map(|table| ["public", table, "table", "ollin"].map(|text| Some(text.to_owned())).into()).into()
            }
        }
    }
}

impl SelectValue {
    /// Parses one item of a `SELECT` list: an expression, optionally followed by `AS` and a name.
    fn of(item: &str, names: &LoginNames) -> Option<Self> {
        let (expression, alias) =
            item.split_once(" as ").map_or((item, None), |(left, right)| (left, Some(right.trim_matches('"'))));
        let function = expression.strip_suffix("()").unwrap_or(expression).trim_end();
        let is_word =
            |text: &str| !text.is_empty() && text.len() < 64 && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let quoted = |start: &str, end: &str| expression.strip_prefix(start)?.strip_suffix(end).filter(|text| is_word(text));
        let (column, kind, text) = match function {
            "version" => (function, Type::TEXT, Some(format!("PostgreSQL 15.0 (Ollin {})", env!("CARGO_PKG_VERSION")))),
            "pg_is_in_recovery" => (function, Type::BOOL, Some("f".to_owned())),
            "current_database" | "current_catalog" => (function, Type::NAME, Some(names.database.clone())),
            "current_user" | "session_user" | "user" => (function, Type::NAME, Some(names.user.clone())),
            "current_schema" => (function, Type::NAME, Some("public".to_owned())),
            "now" | "current_timestamp" => (function, Type::TIMESTAMPTZ, None),
            "true" | "false" => ("bool", Type::BOOL, Some(function[..1].to_owned())),
            _ if function.starts_with("current_setting") => {
                ("current_setting", Type::TEXT, setting(quoted("current_setting('", "')")?)?.text)
            }
            _ if function.starts_with('\'') => ("?column?", Type::TEXT, Some(quoted("'", "'")?.to_owned())),
            _ => ("?column?", Type::INT4, Some(expression.parse::<i32>().ok()?.to_string())),
        };
        alias.is_none_or(is_word).then(|| Self { column: alias.unwrap_or(column).to_owned(), kind, text })
    }
}

/// Checks whether an unknown statement may come from an unsupported release of the official node, which would then miss its
/// duties.
///
/// A node passes its values as parameters and writes to its tables. A person who reads a table, or a tool that reads the system
/// catalogue, puts no duty at risk.
pub(super) fn looks_like_node_statement(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let has_word =
        |wanted: &[&str]| lower.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').any(|word| wanted.contains(&word));
    let writes = has_word(&["insert", "update", "delete", "merge", "alter", "create", "drop", "truncate"]);
    let reads_a_table = has_word(&["from"]) && !lower.contains("pg_") && !has_word(&["information_schema"]);
    (lower.contains("$1") && (writes || reads_a_table)) || (writes && has_word(&TABLES))
}

fn setting(name: &str) -> Option<SelectValue> {
    let (column, text) = REPORTED_SETTINGS.iter().chain(&OTHER_SETTINGS).find(|(known, _)| known.eq_ignore_ascii_case(name))?;
    Some(SelectValue { column: (*column).to_owned(), kind: Type::TEXT, text: Some((*text).to_owned()) })
}

/// Checks whether this is the query that `psql` sends for `\dt` or `\d` without a pattern. Only fragments are compared, because
/// the query differs between `psql` releases.
fn lists_tables(select: &str) -> bool {
    select.starts_with(r#"n.nspname as "schema", c.relname as "name", case c.relkind"#)
        && select.contains(r#"as "owner" from pg_class c"#)
        && select.contains("c.relkind in ('r',")
        && !select.contains("operator(")
}

/// Normalises an SQL text. It collapses white space, lower-cases everything outside string literals, and removes comments,
/// `pg_catalog.` and trailing semicolons.
fn normalized(text: &str) -> String {
    // A carriage return also ends a comment, and the statement after it must not pass for an empty one.
    let text = text.replace('\r', "\n");
    let (mut kept, mut rest, mut is_in_string) = (String::new(), text.as_str(), false);
    while let Some(character) = rest.chars().next() {
        let comment = [("--", "\n"), ("/*", "*/")].into_iter().find_map(|(start, end)| Some((rest.strip_prefix(start)?, end)));
        if let Some((inside, end)) = comment.filter(|_| !is_in_string) {
            kept.push(' ');
            rest = inside.split_once(end).map_or("", |(_, after)| after);
        } else {
            is_in_string ^= character == '\'';
            kept.push(if is_in_string { character } else { character.to_ascii_lowercase() });
            rest = &rest[character.len_utf8()..];
        }
    }
    let words: Vec<&str> = kept.split_whitespace().collect();
    words.join(" ").replace("pg_catalog.", "").trim_end_matches([';', ' ']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `text` as a `HarmlessStatement`, and returns its first result row as `column=value` pairs. A statement without rows
    /// is returned in its `Debug` form, and an unrecognised statement as `None`.
    fn answer(text: &str) -> Option<String> {
        let harmless = HarmlessStatement::of(text, &LoginNames { user: "node-1".into(), database: "ollin-1".into() })?;
        let Some(row) = harmless.rows("NOW").into_iter().next() else { return Some(format!("{harmless:?}")) };
        let pairs = harmless.columns().into_iter().zip(row).map(|((column, _), value)| format!("{column}={}", value.unwrap()));
        Some(pairs.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn health_check_and_driver_queries_are_answered_regardless_of_case_and_comments() {
        for (text, expected) in [
            ("SELECT 1", "?column?=1"),
            ("  select\n1 ; ", "?column?=1"),
            ("/* health check */ Select 42 AS ok;;", "ok=42"),
            ("SELECT pg_catalog.pg_is_in_recovery() -- libpq", "pg_is_in_recovery=f"),
            ("select current_database(), current_user, now()", "current_database=ollin-1 current_user=node-1 now=NOW+00"),
            ("SELECT 'OK', current_setting('Server_Version_Num')", "?column?=OK current_setting=150000"),
            ("SHOW transaction_read_only", "transaction_read_only=off"),
            ("show timezone", "TimeZone=UTC"),
            ("SET extra_float_digits = 3", "Command(\"SET\")"),
            (";", "Empty"),
            ("-- ping", "Empty"),
            ("", "Empty"),
        ] {
            assert_eq!(answer(text).as_deref(), Some(expected), "{text}");
        }
        assert!(answer("SELECT version()").unwrap().starts_with("version=PostgreSQL 15"));
    }

    #[test]
    fn sql_that_accesses_a_table_or_begins_a_transaction_is_not_classified_as_harmless() {
        let texts = [
            "SELECT 1 FROM validator_duties",
            "SELECT 1 AS a FROM b",
            "SET a = 1; DELETE FROM validator_duties",
            "SELECT",
            "BEGIN",
            "-- signed\rUPDATE validator_duties SET slot = 1",
        ];
        assert_eq!(texts.map(answer), [None, None, None, None, None, None]);
    }

    #[test]
    fn only_parameterized_or_writing_sql_on_application_tables_is_attributed_to_a_node() {
        let of_nodes = [
            "WITH inserted AS (INSERT INTO validator_duties (slot, expires_at) VALUES ($1, $2)) SELECT * FROM inserted",
            "select status from validator_duties where slot = $1",
            "INSERT INTO a_new_table VALUES ($1)",
            "DELETE FROM validator_duties",
            "ALTER TABLE schema_version ADD COLUMN x int",
        ];
        assert_eq!(of_nodes.map(looks_like_node_statement), [true; 5]);
        let of_others = [
            "select count(*) from validator_duties;",
            "/* by hand */ TABLE schema_version",
            "SELECT typname FROM pg_catalog.pg_type WHERE oid = $1",
            "SELECT * FROM pg_stat_activity",
            "help",
            "select*from validator_duties",
            "WITH latest AS (SELECT * FROM validator_duties) SELECT * FROM latest",
            "ANALYZE validator_duties",
            "SELECT $1::int",
        ];
        assert_eq!(of_others.map(looks_like_node_statement), [false; 9]);
    }
}
