use ollin_fuzz::Fuzz;

use super::*;

#[test]
fn each_node_gets_its_own_schema_version_and_keeps_it_while_the_file_is_invalid_or_half_written() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("schemas");
    let schemas = NodeSchemas::new(SchemaFile::Default(path.clone()));
    schemas.refresh(None).expect("the default file need not exist");
    for (text, is_valid, versions) in [
        ("", true, [2, 2, 2]),
        ("\u{feff}# upgraded\r\nnode-1\t3 # today\r\n", true, [3, 2, 2]),
        ("node-1", false, [3, 2, 2]),
        ("", true, [3, 2, 2]),
        ("", true, [2, 2, 2]),
        ("* 4\nnode-2 2", true, [4, 2, 4]),
    ] {
        fs::write(&path, text).unwrap();
        assert_eq!(schemas.refresh(Some(Family::V5)).is_ok(), is_valid, "{text}");
        assert_eq!([Some("node-1"), Some("node-2"), None].map(|login| schemas.of(login, Family::V5).version), versions, "{text}");
    }
    assert_eq!(schemas.of(Some("node-1"), Family::V4).version, 1);
    assert!(schemas.refresh(Some(Family::V4)).unwrap_err().to_string().contains("nodes of 4.x"));
}

#[test]
fn the_default_file_keeps_its_versions_while_its_link_or_directory_leads_nowhere_and_loses_them_when_it_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let [folder, path, target, away] = ["ports", "ports/schemas", "target", "away"].map(|name| directory.path().join(name));
    let schemas = NodeSchemas::new(SchemaFile::Default(path.clone()));
    let read_twice = || ([(); 2].map(|()| schemas.refresh(None).is_ok()), schemas.of(None, Family::V5).version);
    assert_eq!(read_twice(), ([true; 2], 2));
    fs::create_dir(&folder).unwrap();
    fs::write(&target, "* 3").unwrap();
    std::os::unix::fs::symlink(&target, &path).unwrap();
    for lost in [&target, &folder] {
        assert_eq!(read_twice(), ([true; 2], 3));
        fs::rename(lost, &away).unwrap();
        assert_eq!(read_twice(), ([false; 2], 3));
        fs::rename(&away, lost).unwrap();
    }
    fs::remove_file(&path).unwrap();
    assert_eq!(read_twice(), ([true; 2], 2));
}

#[test]
fn a_line_that_names_no_login_is_reported_and_the_other_lines_take_effect() {
    let (directory, secret) = (tempfile::tempdir().unwrap(), "0123456789abcdef0123456789abcdef");
    let [path, secrets_path] = ["schemas", "secrets"].map(|name| directory.path().join(name));
    fs::write(&secrets_path, format!("node-1 {secret}")).unwrap();
    let (schemas, secrets) = (NodeSchemas::new(SchemaFile::Default(path.clone())), Secrets::open(&secrets_path, 1).unwrap());
    let warning_for = |name: &str| {
        fs::write(&path, format!("node-1 3\n{name} 4")).unwrap();
        schemas.refresh(None).unwrap();
        assert_eq!(schemas.of(Some("node-1"), Family::V5).version, 3);
        schemas.unknown_login_warning(Some(&secrets))
    };
    for name in ["node1", "Node-1", "node_1", "node-2", secret] {
        let warning = warning_for(name).unwrap();
        assert!(warning.starts_with("line 2 ") && !warning.contains(secret), "{warning}");
    }
    assert_eq!(warning_for("*"), None);
    assert!(schemas.unknown_login_warning(None).unwrap().starts_with("line 1 "), "without secrets, no node has a login");
}

#[test]
fn migrations_in_a_line_follow_those_of_schema_2() {
    let migrations = &parse("a 3 3_add-expiry").unwrap()["a"].schema.migrations;
    assert_eq!(migrations, &["1_initial-schema", "2_add-checkpoint-number", "3_add-expiry"]);
}

#[test]
fn a_schema_file_error_gives_the_line_and_rule_but_does_not_quote_the_file() {
    for (text, expected) in [
        ("a=3", "line 1: expected `NAME VERSION`"),
        ("a 3 b 3", "line 1: expected `NAME VERSION`"),
        ("a: 3", "line 1: expected a name"),
        ("\na 1", "line 2: expected the version"),
        ("a 3.0", "line 1: expected the version"),
        ("a 2147483648", "line 1: expected the version"),
        ("a 0123456789abcdef0123456789abcdef", "line 1: expected the version"),
        ("a 3\na 4", "line 2: its name"),
    ] {
        let said = parse(text).unwrap_err().to_string();
        assert!(said.contains(expected) && !said.contains("abcdef"), "{said}");
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("long"), "#".repeat(limit::NODE_LIST.bytes() + 1)).unwrap();
    for name in ["missing", "long", "."] {
        assert!(NodeSchemas::new(SchemaFile::Named(directory.path().join(name))).refresh(None).is_err(), "{name}");
    }
}

#[test]
fn a_fuzzed_schema_file_never_yields_a_version_below_2() {
    Fuzz::new("port-schemas").seeds([b"a 3 3_b\n# c\n* 2\n".to_vec()]).run(|bytes| {
        assert!(parse(&String::from_utf8_lossy(bytes)).into_iter().flatten().all(|(_, entry)| entry.schema.version >= 2));
    });
}

#[test]
fn a_comment_in_the_schema_file_ends_at_a_lone_carriage_return() {
    assert_eq!(Vec::from_iter(parse("# nodes\rnode-1 3 # new\rnode-2 2\r").unwrap().into_keys()), ["node-1", "node-2"]);
}
