use ollin_fuzz::Fuzz;
use serde_json::{Value, json};

use super::*;

fn files(entries: &[(&str, &str)]) -> Files {
    entries.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec())).collect()
}

fn node_with(variables: &str) -> RunningNode {
    RunningNode::list(&files(&[("1/variables", variables)])).remove(0)
}

/// Returns the handles that `names` get on a host with two nodes.
fn handles_of(names: &[&str]) -> Result<String> {
    let facts =
        [("1/variables", "VALIDATOR_HA_NODE_ID=x"), ("1/folder", "/srv/next"), ("2/variables", ""), ("2/folder", "/srv/first")];
    let names = Vec::from_iter(names.iter().map(ToString::to_string));
    let assigned = RunningNode::assign(&names, RunningNode::list(&files(&facts)))?;
    Ok(assigned.iter().flat_map(|(name, node)| [name.as_str(), &node.handle]).collect())
}

#[test]
fn a_node_is_chosen_by_its_id_or_folder_and_never_guessed_among_more_nodes_than_names() {
    assert_eq!(handles_of(&["x"]).unwrap(), "x1");
    assert_eq!(handles_of(&["first"]).unwrap(), "first2");
    assert_eq!(handles_of(&["a", "b"]).unwrap(), "a2b1");
    assert!(handles_of(&["a"]).unwrap_err().to_string().contains("/srv/next"));
    assert!(handles_of(&["x", "a", "b"]).is_err());
}

#[test]
fn keys_in_variables_pay_their_rewards_to_the_first_attester_by_default() {
    let node = node_with(&format!("VALIDATOR_PRIVATE_KEYS={:064},0x{:064}\0COINBASE=", 1, 2));
    let read = keys::from_variables(node.variables()).unwrap();
    let entry = &serde_json::from_slice::<Value>(&read["variables.json"]).unwrap()["validators"][0];
    assert_eq!(entry["attester"], json!([format!("0x{:064}", 1), format!("0x{:064}", 2)]));
    assert_eq!(entry["coinbase"], "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf");
}

#[test]
fn a_node_that_signs_through_ollin_is_not_read() {
    assert!(node_with("VALIDATOR_HA_DATABASE_URL=postgresql://a/ollin-0123abcd").require_readable().is_err());
    assert!(node_with("VALIDATOR_HA_DATABASE_URL=postgresql://ollin-db/aztec").require_readable().is_ok());
}

fn refusal_of(facts: &[(&str, &str)]) -> Option<String> {
    RunningNode::list(&files(facts))[0].require_readable().err().map(|error| error.to_string())
}

#[test]
fn a_flag_for_the_rewards_or_the_publishers_is_refused_unless_a_keystore_overrides_it_already() {
    for option in ["coinbase", "feeRecipient", "sequencerPublisherPrivateKeys", "sequencerPublisherAddresses"] {
        let arguments = ("1/arguments", &*format!("start\0--sequencer.{option}\0value"));
        assert!(refusal_of(&[arguments, ("1/variables", "VALIDATOR_PRIVATE_KEYS=k")]).unwrap().contains(option));
        assert_eq!(refusal_of(&[arguments, ("1/variables", "KEY_STORE_DIRECTORY=/keys")]), None);
    }
}

#[test]
fn the_variable_that_starts_a_prover_is_refused_like_its_flag() {
    let refusal = |variables: &str| refusal_of(&[("1/variables", &format!("VALIDATOR_PRIVATE_KEYS=k\0{variables}"))]);
    assert!(refusal("ENABLE_PROVER_NODE=true").unwrap().contains("ENABLE_PROVER_NODE"));
    assert!(refusal("ENABLE_PROVER_NODE=1").is_some());
    assert_eq!(refusal("ENABLE_PROVER_NODE=false"), None);
    assert_eq!(refusal("ENABLE_PROVER_NODE=true\0KEY_STORE_DIRECTORY=/keys"), None);
}

#[test]
fn a_node_whose_compose_files_are_not_on_its_host_is_sent_to_the_way_by_hand() {
    let facts = |own_files| [("1/variables", ""), ("1/project-folder", "/usr/src/app"), ("1/own-files", own_files)];
    assert!(refusal_of(&facts("\n")).unwrap().contains("by-hand.md"));
    assert_eq!(refusal_of(&facts("/usr/src/app/compose.yml\n")), None);
}

const KEYSTORE: &str = r#"{"attester": {"eth": {"path": "/a"}, "bls": {"path": "/b"}}, "remoteSigner": {"certPath": "/c"}}"#;

#[test]
fn a_read_keystore_names_its_copies_and_never_a_certificate_of_this_machine() {
    let keystores = files(&[("k.json", KEYSTORE)]);
    let paths = keys::referenced_paths(&keystores).unwrap();
    let all = keys::with_referenced(keystores.clone(), &paths, &files(&[("0/x.json", "key"), ("2", "certificate")])).unwrap();
    let document: Value = serde_json::from_slice(&all["k.json"]).unwrap();
    assert_eq!(all[&format!("{}/x.json", document["attester"]["eth"]["path"].as_str().unwrap())], b"key");
    assert_eq!(all[document["remoteSigner"]["certPath"].as_str().unwrap()], b"certificate");
    assert!(keys::with_referenced(keystores, &paths, &files(&[("0", "key")])).unwrap_err().to_string().contains("/c"));
}

#[test]
fn a_fuzzed_keystore_of_a_node_is_refused_or_stays_in_its_folder() {
    let read = files(&[("0", "a"), ("1/b.json", "b"), ("2", "c")]);
    Fuzz::new("node-references").seeds([KEYSTORE.as_bytes().to_vec()]).run(|bytes| {
        let keystores = Files::from([("k.json".to_owned(), bytes.to_vec())]);
        let all = keys::referenced_paths(&keystores).and_then(|paths| keys::with_referenced(keystores, &paths, &read));
        assert!(all.unwrap_or_default().keys().all(|name| name == "k.json" || name.starts_with("encrypted/")));
    });
}

#[test]
fn no_fuzzed_list_of_a_nodes_files_leads_out_of_the_folder() {
    Fuzz::new("node-files").seeds(["file:eA==:0/a.json", "file::0/..", "file::0//etc/a"].map(Vec::from)).run(|bytes| {
        let files = parse_files(bytes).unwrap_or_default();
        assert!(files.keys().flat_map(|name| name.split('/')).all(|part| !["", ".."].contains(&part)));
    });
}
