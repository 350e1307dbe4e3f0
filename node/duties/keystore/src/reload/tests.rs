use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use ollin_protocol::units::ReplicaId;
use serde_json::{Value, json};

use super::*;

const KEY_FILE: &str = include_str!("../../fixtures/v3.json");

/// A keystore whose reloader is polled by the test.
struct Reloading {
    keystore: Keystore,
    reloader: KeystoreReloader,
}

impl Reloading {
    fn start(path: &Path) -> Self {
        let mut loaded = Keystore::load_for(path, KeystorePurpose::Signing).unwrap();
        Self { reloader: loaded.take_reloader().unwrap(), keystore: loaded.bind(ReplicaId::new(1), 1, Address::ZERO, None) }
    }

    /// Polls `times` times. Returns the number of attesters, as an error if the last reload has failed.
    fn poll(&mut self, times: usize) -> Result<usize, usize> {
        (0..times).for_each(|_| self.reloader.poll(&self.keystore));
        let count = self.keystore.attesters().count();
        if self.keystore.reload_status().has_failed { Err(count) } else { Ok(count) }
    }
}

fn listing(attesters: Value) -> String {
    let validator = json!({"attester": attesters, "feeRecipient": format!("0x{:064x}", 7)});
    json!({"schemaVersion": 1, "remoteSigner": "http://127.0.0.1:1", "validators": [validator]}).to_string()
}

fn remote_keys(count: usize) -> String {
    listing((1..=count).map(|number| format!("0x{number:040x}")).collect())
}

fn write(path: &Path, text: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

#[test]
fn invalid_files_leave_the_earlier_keys_in_use_until_they_are_corrected() {
    let directory = tempfile::tempdir().unwrap();
    let (path, whole) = (directory.path().join("keystore.json"), remote_keys(1_500));
    write(&path, remote_keys(1_000));
    let mut replica = Reloading::start(&path);
    let twice = listing(json!([Address::ZERO, Address::ZERO]));
    for invalid in [&whole.as_bytes()[..whole.len() / 2], b"", b"{}", &[0xff; 9], twice.as_bytes(), remote_keys(0).as_bytes()] {
        write(&path, invalid);
        assert_eq!(replica.poll(2), Err(1_000));
    }
    fs::remove_file(&path).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    assert_eq!(replica.poll(2), Err(1_000), "a pipe without a writer is not opened");
    fs::remove_file(&path).unwrap();
    write(&path, whole);
    assert_eq!(replica.poll(2), Ok(1_500));
}

#[test]
fn a_key_is_dropped_and_reported_only_if_its_file_stays_away() {
    let directory = tempfile::tempdir().unwrap();
    let (second, attester) = (directory.path().join("second.json"), Address::repeat_byte(9));
    write(&directory.path().join("first.json"), remote_keys(2));
    write(&second, listing(json!(attester)));
    let mut replica = Reloading::start(directory.path());
    fs::remove_file(&second).unwrap();
    assert_eq!([replica.poll(1), replica.poll(1)], [Ok(3), Ok(2)]);
    assert_eq!(replica.keystore.reload_status().removed, [attester].into());
    write(&second, listing(json!(attester)));
    assert_eq!((replica.poll(2), replica.keystore.reload_status()), (Ok(3), ReloadStatus::default()));
}

#[test]
fn a_kubernetes_secret_is_reloaded_when_its_link_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    let [old, new] = [1, 2].map(Address::repeat_byte);
    write(&at("..first/keystore.json"), listing(json!(old)));
    write(&at("..second/keystore.json"), listing(json!(new)));
    for (target, link) in [("..first", "..data"), ("..second", "..data_tmp"), ("..data/keystore.json", "keystore.json")] {
        symlink(target, at(link)).unwrap();
    }
    let replicas = [Reloading::start(directory.path()), Reloading::start(&at("keystore.json"))];
    fs::rename(at("..data_tmp"), at("..data")).unwrap();
    for mut replica in replicas {
        assert_eq!((replica.poll(2), replica.keystore.holds(&new)), (Ok(1), true));
    }
}

#[test]
fn an_encrypted_key_that_arrives_after_its_entry_is_loaded_and_still_needs_its_password() {
    let directory = tempfile::tempdir().unwrap();
    let (path, encrypted) = (directory.path().join("keystore.json"), directory.path().join("encrypted"));
    let with_password = |password| listing(json!([Address::ZERO, {"path": encrypted, "password": password}]));
    write(&path, remote_keys(1));
    let mut replica = Reloading::start(&path);
    write(&path, with_password("test"));
    assert_eq!(replica.poll(2), Err(1));
    write(&encrypted.join("key.json"), &KEY_FILE[..100]);
    assert_eq!(replica.poll(2), Err(1));
    write(&encrypted.join("key.json"), KEY_FILE);
    assert_eq!(replica.poll(2), Ok(2));
    write(&path, with_password("wrong"));
    assert_eq!(replica.poll(2), Err(2), "a restart would fail with these files");
}

#[test]
fn a_publisher_stays_in_use_while_its_key_file_is_half_written_and_can_still_be_removed() {
    let directory = tempfile::tempdir().unwrap();
    let (path, encrypted) = (directory.path().join("keystore.json"), directory.path().join("key.json"));
    let mut document: Value = serde_json::from_str(&remote_keys(1)).unwrap();
    document["validators"][0]["publisher"] = json!({"path": encrypted, "password": "test"});
    write(&encrypted, KEY_FILE);
    write(&path, document.to_string());
    let mut replica = Reloading::start(&path);
    for invalid in [&KEY_FILE[..100], "", "{}"] {
        write(&encrypted, invalid);
        assert_eq!((replica.poll(2), replica.keystore.keys().publishers.len()), (Err(1), 1));
    }
    write(&path, remote_keys(1));
    assert_eq!((replica.poll(2), replica.keystore.keys().publishers.len()), (Ok(1), 0));
}
