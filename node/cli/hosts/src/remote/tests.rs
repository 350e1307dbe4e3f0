//! Checks the script's input and output, and runs its deliveries on a host's folder.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path};
use std::process::{Command, Output};

use ollin_folder::ClusterUse;
use ollin_folder::source::sha256;
use ollin_fuzz::Fuzz;
use ollin_judgement::ReplicaHealth;

use super::*;
use crate::key_guard::KeysCleared;
use crate::old_keys::{KeyPart, OldKeyFile, OldKeys};
use crate::setup::{NodeSetup, Obstacle};

#[test]
fn no_fuzzed_answer_of_a_host_names_a_file_outside_the_folder() {
    let answer = |name: &str| encode(&[(name.to_owned(), Some(b"x".to_vec()))].into(), &Files::new()).into_bytes();
    assert_eq!(HostReport::parse(&answer("keys/a $(b).json")).unwrap().files["keys/a $(b).json"], b"x");
    Fuzz::new("host-report").seeds(["keys/a.json", "keys/../../a", "/etc/a"].map(answer)).run(|bytes| {
        for name in HostReport::parse(bytes).unwrap_or_default().files.keys() {
            assert!(Path::new(name).components().all(|part| matches!(part, Component::Normal(_))));
        }
    });
}

#[test]
fn a_file_is_written_before_those_that_refer_to_it_and_removed_after_them() {
    let written = ["ollin-keys/encrypted/b.json", "ollin-keys/b.json", "node.env"];
    let removed = ["ollin-keys/z.json", "ollin-keys/encrypted/a.json"];
    let mut files = FileChanges::from(written.map(|path| (path.to_owned(), Some(Vec::new()))));
    files.extend(removed.map(|path| (path.to_owned(), None)));
    let input = encode(&files, &Files::new());
    assert!(input.lines().filter_map(|line| line.split(':').nth(2)).eq(written.into_iter().chain(removed)), "{input}");
}

/// Runs the script in `folder`, and returns its report if it succeeds. It is killed when it has used up `renames`.
fn run_script(folder: &Path, action: HostAction<'_>, input: &str, renames: usize) -> Option<HostReport> {
    let output = script_output(folder, action, input, renames);
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    output.status.success().then(|| HostReport::parse(&output.stdout).unwrap())
}

fn script_output(folder: &Path, action: HostAction<'_>, input: &str, renames: usize) -> Output {
    let is_replica =
        matches!(action, HostAction::DeliverToReplica | HostAction::Restart { .. }) || folder.join("cluster").exists();
    let role = if is_replica { "replica" } else { "node" };
    let prelude = format!(
        r#"sync() {{ :; }}; docker() {{ :; }}; docker-compose() {{ :; }}; counter=$PWD/renames; : > "$counter"; PATH=$PWD/bin:$PATH
        mv() {{ echo >> "$counter"; [ "$(wc -l < "$counter")" -le {renames} ] || kill -KILL $$ $BASHPID; command mv "$@"; }}
        "#
    );
    fs::write(folder.join("input"), input).unwrap();
    let mut bash = Command::new("bash");
    // Only root may write to /run and to its home, or give files away.
    let script = SCRIPT.replace("/run/ollin-", "$folder/ollin-").replace("~root/", "");
    let script = script.replace("sequencer owner=10001:10001", "sequencer owner=$UID");
    bash.args(["-c", &(prelude + &script), "apply-host", role, "compose", ".", "image"]);
    bash.args(action.words()).current_dir(folder).stdin(fs::File::open(folder.join("input")).unwrap());
    bash.output().unwrap()
}

/// Returns the entries of all files that a node would load from `keys`.
fn loaded_entries(keys: &Path) -> Vec<String> {
    let paths = fs::read_dir(keys).unwrap().map(|entry| entry.unwrap().path());
    let mut entries = Vec::new();
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "json")) {
        let keystore: serde_json::Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        entries.extend(keystore["validators"].as_array().unwrap().iter().map(|entry| entry.as_str().unwrap().to_owned()));
    }
    entries.sort();
    entries
}

#[test]
fn a_node_finds_either_all_old_keystores_or_only_the_new_one_wherever_a_delivery_is_killed() {
    let keystore = |entry: &str| serde_json::json!({ "validators": [entry] }).to_string().into_bytes();
    let new = Files::from(["keystore.json", "encrypted/a.p12"].map(|name| (format!("ollin-keys/{name}"), keystore("new"))));
    let records = Files::from(["record-during", "record-after"].map(|name| (name.to_owned(), Vec::new())));
    let description =
        serde_json::json!({ "use": "signing", "runtime": "compose", "hosts": {}, "nodes": { "a": { "service": "node" } } });
    let cleared = KeysCleared::without_keystore(&serde_json::from_value(description).unwrap(), "a", &FileChanges::new()).unwrap();
    let deliver = HostAction::DeliverToNode(&cleared);
    for old in [&["a.json"][..], &["-a $(b).json", "c.json"], &["a.json", "keystore.json"]] {
        let mut changes = FileChanges::from_iter(old.iter().map(|name| (format!("ollin-keys/{name}"), None)));
        changes.extend(new.clone().into_iter().map(|(path, file)| (path, Some(file))));
        let input = encode(&changes, &records);
        let is_finished_with = |renames: &usize| {
            let folder = tempfile::tempdir().unwrap();
            let keys = folder.path().join("ollin-keys");
            fs::create_dir(&keys).unwrap();
            old.iter().for_each(|name| fs::write(keys.join(name), keystore(name)).unwrap());

            let is_finished = run_script(folder.path(), deliver, &input, *renames).is_some();
            let entries = loaded_entries(&keys);
            assert!(entries == old || entries == ["new"], "{entries:?} after {renames} renames");

            run_script(folder.path(), deliver, &input, 100).unwrap();
            assert_eq!(run_script(folder.path(), HostAction::ReadKeys, "", 0).unwrap().files, new);
            assert_eq!(fs::read_dir(&keys).unwrap().count(), 2, "nothing else is left");
            is_finished
        };
        assert!((2..20).find(is_finished_with).unwrap() > 5);
    }
}

/// Returns the input that delivers these files of a replica's folder `keys`, each with its name as its contents.
fn key_delivery(names: &[String], removed: &[&str]) -> String {
    let mut changes = FileChanges::from_iter(names.iter().map(|name| (format!("keys/{name}"), Some(name.clone().into_bytes()))));
    changes.extend(removed.iter().map(|name| (format!("keys/{name}"), None)));
    encode(&changes, &["record-during", "record-after"].map(|name| (name.to_owned(), Vec::new())).into())
}

/// Lets the script in `folder` find a program `name` that runs these commands.
fn install_program(folder: &Path, name: &str, commands: &str) {
    fs::write(folder.join("script"), format!("#!/bin/bash\n{commands}\n")).unwrap();
    // A program that this process has written could still be open in another test's child, and then would not start.
    let mut install = Command::new("install");
    assert!(install.args(["-D", "script", &format!("bin/{name}")]).current_dir(folder).status().unwrap().success());
}

/// Lets each `mv` that the script starts in `folder` run `command` first.
fn wrap_mv(folder: &Path, command: &str) {
    install_program(folder, "mv", &format!(r#"{command}; PATH=${{PATH#*:}} exec mv "$@""#));
}

fn entry_count(directory: &Path) -> usize {
    fs::read_dir(directory).unwrap().count()
}

#[test]
fn a_replica_gets_its_key_files_together_and_the_encrypted_ones_first_and_keeps_the_replaced_ones() {
    let temporary = tempfile::tempdir().unwrap();
    let (folder, keys) = (temporary.path(), temporary.path().join("keys"));
    fs::create_dir_all(keys.join(".incoming")).unwrap();
    for old in ["0.json", "gone.json", ".incoming/left.json"] {
        fs::write(keys.join(old), "old").unwrap();
    }
    wrap_mv(folder, r#"[ "$1" != -t ] || basename "${PWD%/*}" >> "$0.log""#);
    let odd_names = ["-a $(b).json", ".hidden.json", "encrypted/a.json"].map(str::to_owned);
    let names = Vec::from_iter((0..100).map(|number| format!("{number}.json")).chain(odd_names));

    run_script(folder, HostAction::DeliverToReplica, &key_delivery(&names, &["gone.json"]), 2).unwrap();
    assert_eq!(fs::read_to_string(folder.join("bin/mv.log")).unwrap(), "encrypted\nkeys\n");
    for name in &names {
        let (contents, mode, _) = state_of(&keys, &[name]).remove(0).unwrap();
        assert_eq!((&contents[..], mode & 0o777), (name.as_bytes(), 0o600));
    }
    assert_eq!([entry_count(&keys), entry_count(&keys.join("encrypted"))], [names.len(), 1], "nothing else is left");
    assert_eq!(entry_count(&folder.join(".ollin-replica/replaced/keys")), 2);
}

#[test]
fn a_link_in_a_replicas_keys_leads_no_key_file_elsewhere() {
    for (link, is_refused) in [("encrypted", true), (".incoming", false)] {
        let folder = tempfile::tempdir().unwrap();
        let [keys, elsewhere] = ["keys", "elsewhere"].map(|name| folder.path().join(name));
        [&keys, &elsewhere].into_iter().for_each(|directory| fs::create_dir(directory).unwrap());
        std::os::unix::fs::symlink(&elsewhere, keys.join(link)).unwrap();
        let input = key_delivery(&["a.json", "encrypted/a.json"].map(str::to_owned), &[]);
        let output = script_output(folder.path(), HostAction::DeliverToReplica, &input, 2);
        assert_eq!(String::from_utf8_lossy(&output.stderr).contains("encrypted is a link"), is_refused);
        assert_eq!((output.status.success(), entry_count(&elsewhere)), (!is_refused, 0));
    }
}

#[test]
fn a_link_in_a_replicas_keys_leads_to_no_removal_or_copy_of_another_file() {
    let restart = HostAction::Restart { health_before: ReplicaHealth::Serving, usage: ClusterUse::Signing };
    for (action, input, name) in [
        (HostAction::DeliverToReplica, key_delivery(&[], &["encrypted/a.json"]), "a.json"),
        (HostAction::DeliverToReplica, key_delivery(&["b.json".to_owned()], &[]), ".incoming"),
        (restart, key_delivery(&["encrypted/a.json".to_owned()], &[]), "a.json"),
        (restart, key_delivery(&[], &["b.json", "encrypted/a.json"]), "a.json"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let [keys, elsewhere] = ["keys", "elsewhere"].map(|name| folder.path().join(name));
        [&keys, &elsewhere].into_iter().for_each(|directory| fs::create_dir(directory).unwrap());
        fs::create_dir(folder.path().join("cluster")).unwrap();
        fs::write(elsewhere.join(name), "another program's").unwrap();
        std::os::unix::fs::symlink(&elsewhere, keys.join("encrypted")).unwrap();
        let output = script_output(folder.path(), action, &input, 2);
        assert!(String::from_utf8_lossy(&output.stderr).contains("encrypted is a link"), "{output:?}");
        assert_eq!((output.status.success(), entry_count(&elsewhere)), (false, 1));
        for copies in ["replaced", "previous/files"] {
            assert!(!folder.path().join(".ollin-replica").join(copies).exists(), "the other file was copied to {copies}");
        }
    }
}

#[test]
fn a_restart_and_a_fetch_follow_a_linked_keystore_only_with_the_rights_of_the_replicas_user() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    for directory in ["keys", "cluster"] {
        fs::create_dir(folder.join(directory)).unwrap();
    }
    for (name, text, mode) in [("keys/a.json", "own", 0o600), ("secret", "another program's", 0o000)] {
        fs::write(folder.join(name), text).unwrap();
        fs::set_permissions(folder.join(name), PermissionsExt::from_mode(mode)).unwrap();
    }
    std::os::unix::fs::symlink("../secret", folder.join("keys/b.json")).unwrap();
    // The replica's user is the test's own here. If that is root, who may read every file, another user takes its place.
    let as_other_user = r#"[ $UID = 0 ] || exec "${@:6}"; PATH=${PATH#*:} exec setpriv --reuid 10001 "${@:3}""#;
    install_program(folder, "setpriv", as_other_user);

    let restart = HostAction::Restart { health_before: ReplicaHealth::Serving, usage: ClusterUse::Signing };
    let output = script_output(folder, restart, &key_delivery(&[], &["a.json", "b.json"]), 2);
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("b.json is a link that the replica's user cannot follow"),
        "{output:?}"
    );
    let copy = |name| fs::read_to_string(folder.join(".ollin-replica/previous/files/keys").join(name)).ok();
    assert_eq!(["a.json", "b.json"].map(copy), [Some("own".to_owned()), None]);
    assert!(folder.join("keys/a.json").exists() && !folder.join(".ollin-replica/pending").exists());

    let output = script_output(folder, HostAction::ReadKeys, "", 2);
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("b.json is a link"), "{output:?}");
}

#[test]
fn a_delivery_to_a_replica_that_ends_half_way_leaves_whole_files_and_the_next_one_finishes_it() {
    let names = ["a.json", "encrypted/a.json"].map(str::to_owned);
    let input = key_delivery(&names, &["encrypted/gone.json"]);
    for (last_folder, expected) in [("encrypted", ["old", "old"]), ("keys", ["old", "encrypted/a.json"])] {
        let temporary = tempfile::tempdir().unwrap();
        let (folder, keys) = (temporary.path(), temporary.path().join("keys"));
        fs::create_dir_all(keys.join("encrypted")).unwrap();
        for old in ["a.json", "encrypted/a.json", "encrypted/gone.json"] {
            fs::write(keys.join(old), "old").unwrap();
        }
        wrap_mv(folder, &format!("[[ $PWD != */{last_folder}/.incoming ]] || exit 1"));

        assert!(run_script(folder, HostAction::DeliverToReplica, &input, 2).is_none());
        let contents = names.each_ref().map(|name| fs::read_to_string(keys.join(name)).unwrap());
        assert_eq!(contents, expected);
        assert!(keys.join("encrypted/gone.json").exists(), "the old keystore may refer to it");

        fs::remove_file(folder.join("bin/mv")).unwrap();
        run_script(folder, HostAction::DeliverToReplica, &input, 2).unwrap();
        assert_eq!(names.each_ref().map(|name| fs::read_to_string(keys.join(name)).unwrap()), names);
        assert_eq!([entry_count(&keys), entry_count(&keys.join("encrypted"))], [2, 1], "nothing else is left");
    }
}

#[test]
fn compose_finds_ollins_settings_wherever_the_rename_of_their_file_is_killed() {
    const SETTINGS: &str = "# This file is generated from cluster.toml.\n";
    const LINE: &str = "COMPOSE_FILE=${A}:ollin.override.yml\n";
    let facts = [("old-line", "COMPOSE_FILE=${A}:docker-compose.override.yml\n"), ("new-line", LINE)];
    let input = encode(&FileChanges::new(), &facts.map(|(name, line)| (name.to_owned(), line.into())).into());
    let is_finished_with = |renames: &usize| {
        let folder = tempfile::tempdir().unwrap();
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).ok();
        let old = format!("A=a.yml\n{}B=2", facts[0].1);
        fs::write(folder.path().join(".env"), &old).unwrap();
        fs::write(folder.path().join("docker-compose.override.yml"), SETTINGS).unwrap();

        let is_finished = run_script(folder.path(), HostAction::ListOverride { service: "node" }, &input, *renames).is_some();
        let is_listed = read(".env").unwrap() == format!("A=a.yml\n{LINE}B=2\n");
        assert!(is_listed || read(".env").unwrap() == old);
        assert_eq!(read(if is_listed { "ollin.override.yml" } else { "docker-compose.override.yml" }).unwrap(), SETTINGS);
        assert_eq!(read("docker-compose.override.yml").is_none(), is_finished);
        assert!(!is_listed || fs::read_dir(folder.path().join(".ollin-node/replaced")).unwrap().count() == 1, "a copy is kept");
        is_finished
    };
    assert!((0..20).find(is_finished_with).unwrap() >= 3);
}

/// Returns the contents, the mode and the owner of each of these files that exists in `folder`.
fn state_of(folder: &Path, names: &[&str]) -> Vec<Option<(Vec<u8>, u32, u32)>> {
    let state = |path: &Path| fs::metadata(path).ok().map(|facts| (fs::read(path).unwrap(), facts.mode(), facts.uid()));
    names.iter().map(|name| state(&folder.join(name))).collect()
}

#[test]
fn old_keys_are_set_aside_whole_and_come_back_as_they_were_wherever_that_is_killed() {
    const NAMES: [&str; 3] = [".env", "keys/-a $(b).json", "keys/c.json"];
    const TEXTS: [&str; 3] = ["A=1\r\nVALIDATOR_PRIVATE_KEYS=\"k,\nl\"\nB=2", "first", "second"];
    let set_aside = HostAction::SetAside { cluster_id: "0123abcdef", service: "node", name: "a" };
    let is_finished_with = |renames: &usize| {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        fs::create_dir(folder.join("keys")).unwrap();
        let mut keys = OldKeys::default();
        for (name, text) in NAMES.into_iter().zip(TEXTS) {
            fs::write(folder.join(name), text).unwrap();
            fs::set_permissions(folder.join(name), PermissionsExt::from_mode(0o640)).unwrap();
            let part = if name == ".env" { KeyPart::Lines([2, 3].into()) } else { KeyPart::Keystore };
            keys.files.insert(folder.join(name).display().to_string(), OldKeyFile { hash: sha256(text), part });
        }
        let before = state_of(folder, &NAMES);

        let input = encode(&FileChanges::new(), &[("old-keys".to_owned(), keys.host_list().into_bytes())].into());
        let is_finished = run_script(folder, set_aside, &input, *renames).is_some();
        if is_finished {
            let variables = ollin_folder::source::env_file::parse(&fs::read_to_string(folder.join(".env")).unwrap());
            assert!(variables.keys().eq(["A", "B"]) && loaded_entries(&folder.join("keys")).is_empty());
            assert_eq!(state_of(&folder.join("keys/.ollin-set-aside"), &["-a $(b).json", "c.json"]), before[1..]);
            run_script(folder, HostAction::PutBack { cluster_id: "another0" }, "", 100).unwrap();
            assert!(!folder.join(NAMES[2]).exists(), "another cluster's folder has put a key back");
        }

        run_script(folder, HostAction::PutBack { cluster_id: "0123abcdef" }, "", 100).unwrap();
        assert_eq!(state_of(folder, &NAMES), before, "after {renames} renames");
        assert_eq!(fs::read_dir(folder.join("keys")).unwrap().count(), 2, "nothing else is left");
        is_finished
    };
    assert!((0..20).find(is_finished_with).unwrap() >= 3);
}

/// Runs `commands` with the script's functions, in a node's folder that has `files`, and returns their output.
fn output_of(commands: &str, files: &[(&str, &str)]) -> String {
    let folder = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, text)| fs::write(folder.path().join(name), text).unwrap());
    let (functions, _) = SCRIPT.split_once("#!/bin/bash").unwrap();
    let script = format!("{functions}set -euo pipefail; folder=$PWD state=$PWD node_service=node; {commands}");
    let output = Command::new("bash").args(["-c", &script]).current_dir(folder.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn the_script_hides_keys_and_passwords_and_leaves_the_rest_readable() {
    let key = "ab".repeat(32);
    let text = format!(
        "A: '0x{key}'\nB: postgresql://user:a$b@db/c\nMNEMONIC: \"one two\"\nAPI_KEY=k docker compose\nKEY_STORE_DIRECTORY: /k"
    );
    let masked = "A: '0xhidden'\nB: postgresql://user:hidden@db/c\nMNEMONIC: \"hidden\"\nAPI_KEY=hidden docker compose\nKEY_STORE_DIRECTORY: /k";
    assert_eq!(output_of("mask < text", &[("text", &text)]), masked);
    let variables = [("list", "ANY=a\nb\0EMPTY=\0AZTEC_PORT=1\0L1_GAS_PRICE_MAX=2\0")];
    assert_eq!(output_of("mask_variables < list", &variables), "ANY=hidden\0EMPTY=\0AZTEC_PORT=1\0L1_GAS_PRICE_MAX=2\0");
}

#[test]
fn the_script_hides_a_whole_mnemonic_however_it_is_named_and_folded() {
    let half = ["abandon"; 12].join(" ");
    for value in [
        "MNEMONIC: WORDS\n    WORDS",
        "SEED: WORDS WORDS",
        "PHRASE: 'WORDS\n    WORDS'",
        "PHRASE: \"WORDS\\\n    \\ WORDS\"",
        "PHRASE: >-\n    WORDS\n    WORDS",
        "command:\n    - --mnemonic\n    - WORDS\n      WORDS",
        "command: start --mnemonic \"WORDS\n    WORDS\" --node",
    ] {
        let text = format!("service:\n  {}\n  networks: kept\n", value.replace("WORDS", &half));
        let masked = output_of("mask < text", &[("text", &text)]);
        assert!(!masked.contains("abandon"), "{masked}");
        assert_eq!(ollin_folder::source::parse_yaml(&masked).unwrap()["service"]["networks"], "kept", "{masked}");
    }
    let arguments = format!("--mnemonic\0{half}\0--node\0");
    assert_eq!(output_of("mask --null-data < list", &[("list", &arguments)]), "--mnemonic\0hidden\0--node\0");
}

#[test]
fn a_file_of_signing_variables_that_a_nodes_wrapper_loads_is_an_obstacle() {
    let files =
        [("start", "#!/bin/sh\n. /other; source /signing\n"), ("other", "A=1"), ("signing", "export KEY_STORE_DIRECTORY=k")];
    let report = HostReport::parse(output_of("report_scripts . <<< '/start --node'", &files).as_bytes()).unwrap();
    assert_eq!(NodeSetup::of(&report.raw).obstacles(), [Obstacle::LoadedFile("/signing".to_owned())].into());
}

#[test]
fn the_quoted_script_stays_well_below_the_128_kib_that_linux_allows_an_argument() {
    assert!(shlex::try_quote(SCRIPT).unwrap().len() < 110 << 10);
}
