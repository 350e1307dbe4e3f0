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
        let mut loaded = Keystore::load_at_start(path, KeystorePurpose::Signing, BareAddresses::Refused).unwrap();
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

/// Functions that each put something at a free path that cannot be read as a file.
const UNREADABLE_ENTRIES: [fn(&Path); 5] = [
    |path| symlink("nowhere", path).unwrap(),
    |path| symlink(path, path).unwrap(),
    |path| symlink(path.parent().unwrap(), path).unwrap(),
    |path| make_pipe(path),
    |path| {
        make_pipe(&path.with_extension("pipe"));
        symlink(path.with_extension("pipe"), path).unwrap();
    },
];

fn make_pipe(path: &Path) {
    assert!(std::process::Command::new("mkfifo").arg(path).status().unwrap().success());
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
    make_pipe(&path);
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

#[test]
fn an_unreadable_entry_is_named_keeps_the_earlier_keys_and_does_not_prevent_a_start() {
    let second_keystore = listing(json!(Address::repeat_byte(9)));
    for make_unreadable in UNREADABLE_ENTRIES {
        for (name, text) in [("keys/second.json", second_keystore.as_str()), ("encrypted/second.json", KEY_FILE)] {
            let directory = tempfile::tempdir().unwrap();
            let [keys, encrypted, second] = ["keys", "encrypted", name].map(|name| directory.path().join(name));
            let key_files = (text == KEY_FILE).then(|| json!({"path": encrypted, "password": "test"}));
            write(&keys.join("first.json"), listing([json!(Address::ZERO)].into_iter().chain(key_files).collect()));
            write(&second, text);
            let mut running = Reloading::start(&keys);
            fs::remove_file(&second).unwrap();
            make_unreadable(&second);
            assert_eq!(running.poll(2), Err(2));
            let error = Keystore::load_for(&keys, KeystorePurpose::Validating, BareAddresses::Refused).unwrap_err().to_string();
            assert!(error.contains("second.json") && error.contains("cannot be read"), "{error}");

            let mut restarted = Reloading::start(&keys);
            assert_eq!(restarted.poll(2), Err(1));
            assert!(restarted.reloader.logged_warnings.first().unwrap().message.contains("second.json"));
            fs::remove_file(&second).unwrap();
            write(&second, text);
            assert_eq!([running.poll(2), restarted.poll(2)], [Ok(2), Ok(2)]);
        }
    }
}

#[test]
fn the_keys_of_a_dangling_link_are_dropped_when_the_link_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let [keys, link, target] = ["keys", "keys/second.json", "mount/second.json"].map(|name| directory.path().join(name));
    write(&keys.join("first.json"), remote_keys(2));
    write(&target, listing(json!(Address::repeat_byte(9))));
    symlink(&target, &link).unwrap();
    let mut replica = Reloading::start(&keys);
    fs::remove_file(&target).unwrap();
    assert_eq!(replica.poll(2), Err(3));
    fs::remove_file(&link).unwrap();
    assert_eq!(replica.poll(2), Ok(2));
}

#[test]
fn a_hidden_keystore_keeps_its_keys_while_it_is_damaged_and_an_editors_link_does_not_stop_a_reload() {
    let directory = tempfile::tempdir().unwrap();
    let [first, hidden] = ["first.json", ".second.json"].map(|name| directory.path().join(name));
    write(&first, remote_keys(1));
    let mut replica = Reloading::start(directory.path());
    symlink("user@host.1234", directory.path().join(".#first.json")).unwrap();
    write(&hidden, listing(json!(Address::repeat_byte(9))));
    assert_eq!(replica.poll(2), Ok(2));
    write(&hidden, "");
    assert_eq!(replica.poll(2), Err(2));
    fs::remove_file(&hidden).unwrap();
    symlink("nowhere", &hidden).unwrap();
    assert_eq!(replica.poll(2), Err(2));
    fs::remove_file(&hidden).unwrap();
    assert_eq!(replica.poll(2), Ok(1));
}
