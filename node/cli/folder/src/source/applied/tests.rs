use std::assert_matches;

use serde_json::json;

use super::*;

const DESCRIPTION: &str = "use = 'signing'\nruntime = 'systemd'\nkeys = 'keys'\n[hosts.1]\nssh = 'one'\n";

/// Returns a folder that was applied, and then got `changes`.
fn folder_with(changes: &[(&str, &str)]) -> SourceFolder {
    let root = tempfile::tempdir().unwrap();
    let replica = json!({ "id": 1, "address": "one:7000", "fingerprint": "f".repeat(64) });
    let cluster = json!({ "cluster_id": "c".repeat(32), "replicas": [replica] }).to_string();
    for (path, text) in [
        (DESCRIPTION_FILE, DESCRIPTION),
        (CLUSTER_FILE, &cluster),
        ("admin.key", "key"),
        ("certificates/ca.pem", "authority"),
        ("certificates/ca-key.pem", "private"),
        (SECRETS_FILE, "a 1\nb 2\n"),
    ] {
        disk::replace(&root.path().join(path), Some(&text.into())).unwrap();
    }
    let mut folder = SourceFolder::open(root.path()).unwrap();
    folder.history.applied_hashes = folder.as_applied().hashes;
    folder.files.extend(changes.iter().map(|(path, text)| ((*path).to_owned(), (*text).into())));
    folder
}

/// Lets a copy with the changes `own` fetch the changes `applied`, and returns it with the warnings.
fn fetched(own: &[(&str, &str)], applied: &[(&str, &str)]) -> (SourceFolder, Vec<String>) {
    let mut copy = folder_with(own);
    let newer = folder_with(applied);
    let on_hosts = newer.host_files(1).unwrap().into_values().map(|file| (sha256(&file), file));
    let warnings = copy.copy_applied(&newer.as_applied(), on_hosts.collect()).unwrap();
    assert!(copy.outdated_files(&newer.as_applied()).is_empty());
    (copy, warnings)
}

#[test]
fn an_outdated_copy_gets_the_nodes_publishers_and_comments_of_the_applied_one() {
    let description = format!("{DESCRIPTION}# the third node\n[nodes.c]\n");
    let changes = [(DESCRIPTION_FILE, &*description), (PUBLISHERS_FILE, "c 0x01"), ("only-host-1/schemas", "c 2")];
    let (copy, warnings) = fetched(&[], &changes);
    assert_eq!(copy.files, folder_with(&changes).files);
    assert!(copy.description.nodes.contains_key("c") && warnings.is_empty());
}

#[test]
fn an_own_change_stays_unless_the_other_copy_has_changed_that_file_and_is_then_named() {
    let (copy, warnings) = fetched(&[("all-hosts/one", "own"), ("all-hosts/two", "own")], &[("all-hosts/two", "applied")]);
    assert_eq!([copy.text("all-hosts/one"), copy.text("all-hosts/two")], ["own", "applied"]);
    assert_matches!(&warnings[..], [warning] if warning.contains("own changes of all-hosts/two"), "{warnings:?}");
}

#[test]
fn no_revoked_secret_comes_back() {
    let revoked = [(SECRETS_FILE, "a 1\n")];
    assert_eq!(fetched(&[], &revoked).0.text(SECRETS_FILE), "a 1\n", "revoked there");
    assert_eq!(fetched(&revoked, &[]).0.text(SECRETS_FILE), "a 1\n", "revoked here");
    assert_eq!(fetched(&[(SECRETS_FILE, "a 1\nb 2\nc 3\n")], &[]).0.text(SECRETS_FILE), "a 1\nb 2\n", "added and revoked there");
}

#[test]
fn a_copy_is_complete_without_the_files_that_reach_no_host() {
    assert!(fetched(&[], &[("certificates/replica-1/cluster.json", "outdated")]).0.unsaved().is_empty());
}

#[test]
fn a_file_that_no_host_has_stays_outdated() {
    let mut copy = folder_with(&[]);
    let newer = folder_with(&[(SECRETS_FILE, "a 1\n")]).as_applied();
    copy.copy_applied(&newer, Files::new()).unwrap();
    assert_eq!(Vec::from_iter(copy.outdated_files(&newer)), [SECRETS_FILE]);
}

#[test]
fn a_record_has_no_key_of_the_authority_and_can_name_no_other_place() {
    let mut copy = folder_with(&[]);
    let mut newer = copy.as_applied();
    assert!(!json!(newer).to_string().contains("ca-key"));
    let paths = ["../x", "/x", "all-hosts/../x", "all-hosts/..", "certificates/ca-key.pem", "start-hosts", "keys/a.json"];
    newer.hashes.extend(paths.map(|path| (path.to_owned(), sha256(DESCRIPTION))));
    copy.copy_applied(&newer, Files::new()).unwrap();
    assert!(copy.unsaved().is_empty());
}
