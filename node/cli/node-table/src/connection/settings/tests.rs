use ollin_fuzz::Fuzz;

use super::*;

fn read(url: &str, variables: &[(&str, &str)]) -> ConnectionSettings {
    let variable = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    ConnectionSettings::read(url, &variable).unwrap()
}

/// Returns the user, password, first host, first port and database, separated by `|`.
fn target(url: &str, variables: &[(&str, &str)]) -> String {
    let config = read(url, variables).config;
    let host = match &config.get_hosts()[0] {
        Host::Tcp(name) => name.clone(),
        Host::Unix(folder) => folder.display().to_string(),
    };
    let (password, port) = (String::from_utf8_lossy(config.get_password().unwrap_or_default()), config.get_ports().first());
    let (user, database) = (config.get_user().unwrap_or_default(), config.get_dbname().unwrap_or_default());
    format!("{user}|{password}|{host}|{}|{database}", port.unwrap_or(&DEFAULT_PORT))
}

#[test]
fn postgres_urls_are_parsed_as_the_official_node_parses_them() {
    for (url, expected) in [
        ("postgresql://owner:p%40ss@db:6543/ha?pgbouncer=true&schema=public&connect_timeout=soon", "owner|p@ss|db|6543|ha"),
        ("pg://owner:p@s's\\ 100%@[2001:db8::1]/h%20a", "owner|p@s's\\ 100%|2001:db8::1|5432|h a"),
        ("postgres://owner:a/b?c#d@db/ha", "owner|a/b?c#d|db|5432|ha"),
        ("postgres://a:b@db:1/ha?user=me@azure&password=c+d&host=other&port=2", "me@azure|c d|other|2|ha"),
        ("postgres://owner@/ha?host=/run/postgresql", "owner||/run/postgresql|5432|ha"),
        ("postgres://%2Frun%2Fpostgresql/ha", "||/run/postgresql|5432|ha"),
        ("socket:/run/postgresql?db=ha&user=owner", "owner||/run/postgresql|5432|ha"),
        ("/run/postgresql ha", "||/run/postgresql|5432|ha"),
        ("postgres://one:1,two:2/ha", "||one|1|ha"),
        ("postgres:///ha", "||localhost|5432|ha"),
        ("host=db user=owner password=a://b dbname=ha", "owner|a://b|db|5432|ha"),
    ] {
        assert_eq!(target(url, &[]), expected, "{url}");
    }
}

#[test]
fn pg_variables_and_the_password_file_supply_settings_missing_from_the_url() {
    let variables = [("PGHOST", "h"), ("PGPORT", "1"), ("PGUSER", "u"), ("USER", "x"), ("PGPASSWORD", "p"), ("PGDATABASE", "d")];
    assert_eq!(target("postgres://", &variables), "u|p|h|1|d");
    assert_eq!(target("postgres://a:b@c:2/e", &variables), "a|b|c|2|e");

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "# mine\ndb:5432:other:owner:wrong\n*:5432:ha:owner:a\\:b:c\n").unwrap();
    assert_eq!(target("postgres://owner@db/ha", &[("PGPASSFILE", file.path().to_str().unwrap())]), "owner|a:b:c|db|5432|ha");
}

#[test]
fn tls_mode_and_verification_follow_the_connection_string_then_the_environment() {
    use SslMode::{Disable, Prefer, Require};
    use Verification::{Authority, Full, None};

    let verifying: &[(&str, &str)] = &[("PGSSLMODE", "verify-full")];
    for (query, variables, expected) in [
        ("", &[][..], (Prefer, None)),
        ("", verifying, (Require, Full)),
        ("ssl=0", verifying, (Disable, None)),
        ("sslmode=disable&ssl=true", verifying, (Disable, None)),
        ("ssl=true", &[], (Require, Full)),
        ("ssl=no-verify", &[], (Require, None)),
        ("sslmode=no-verify", &[], (Require, None)),
        ("sslmode=require", &[], (Require, Full)),
        ("sslmode=require", &[("NODE_TLS_REJECT_UNAUTHORIZED", "0")], (Require, None)),
        ("sslmode=misspelt", &[], (Require, Full)),
        ("sslrootcert=ca.pem", &[], (Require, Full)),
        ("sslmode=verify-ca&sslrootcert=ca.pem", &[], (Require, Full)),
        ("uselibpqcompat=true&sslmode=require", &[], (Require, None)),
        ("uselibpqcompat=true&sslmode=require&sslrootcert=ca.pem", &[], (Require, Authority)),
        ("uselibpqcompat=true&sslmode=verify-ca", &[], (Require, Full)),
        ("uselibpqcompat=true&sslmode=verify-full&sslrootcert=ca.pem", &[], (Require, Full)),
    ] {
        let ConnectionSettings { config, tls } = read(&format!("postgres://db/ha?{query}"), variables);
        assert_eq!((config.get_ssl_mode(), tls.verification), expected, "{query}");
    }
    for (pairs, variables, expected) in [
        ("host=db", &[][..], (Prefer, None)),
        ("host=db sslmode=require", &[], (Require, Full)),
        ("host=db", &[("PGSSLMODE", "require")], (Require, None)),
        ("host=db", verifying, (Require, Full)),
        ("host=db password='a sslmode=disable'", verifying, (Require, Full)),
        ("host=db sslmode=prefer", verifying, (Prefer, None)),
        ("host=db sslmode=disable", verifying, (Disable, None)),
    ] {
        let ConnectionSettings { config, tls } = read(pairs, variables);
        assert_eq!((config.get_ssl_mode(), tls.verification), expected, "{pairs}");
    }
}

#[test]
fn errors_for_fuzzed_connection_strings_never_show_the_password() {
    let seeds = [b"postgres://owner:SwordFish@[::1]:1,db/ha?ssl=1&port=2#x".to_vec(), b"host=db password=SwordFish".to_vec()];
    Fuzz::new("postgres-url").seeds(seeds).dictionary(&["socket:", "%2F", "é", "'", "\\"]).max_input_bytes(512).run(|bytes| {
        if let Err(error) = ConnectionSettings::read(&String::from_utf8_lossy(bytes), &|_| None) {
            assert!(!format!("{error:#}").contains("SwordFish"));
        }
    });
}
