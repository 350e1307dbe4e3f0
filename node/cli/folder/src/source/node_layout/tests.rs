use alloy_primitives::Address;
use serde_json::json;

use ollin_keystore::{FeeCeilings, TransactionCap};

use super::*;
use crate::source::env_file::parse;
use crate::source::keys::FolderKeys;
use crate::source::{
    CLUSTER_FILE, DESCRIPTION_FILE, OVERRIDE_FILE, RenderedCluster, RenderedNode, disk, node_variables, text_of,
};

const URL: &str = "VALIDATOR_HA_DATABASE_URL";
const DEFAULT_CAP_WEI: u128 = 250_000_000_000_000_000;

/// A folder whose nodes are all on one host.
struct Site {
    folder: SourceFolder,
    _root: tempfile::TempDir,
}

impl Site {
    fn new(runtime: &str, nodes: &[&str]) -> Self {
        let root = tempfile::tempdir().unwrap();
        let description = format!(
            "use = 'signing'\nruntime = '{runtime}'\n[settings]\nOLLIN_DATABASE_PORT = 5432\nOLLIN_SIGNER_PORT = 9000\n[hosts.1]\nssh = 'one'\n"
        );
        let replica = json!({ "id": 1, "address": "one:7000", "fingerprint": "f".repeat(64) });
        let cluster = json!({ "cluster_id": "c".repeat(32), "replicas": [replica] }).to_string();
        for (path, text) in
            [(DESCRIPTION_FILE, &*description), (CLUSTER_FILE, &cluster), ("admin.key", "k"), ("certificates/ca.pem", "a")]
        {
            disk::replace(&root.path().join(path), Some(&text.into())).unwrap();
        }
        let mut folder = SourceFolder::open(root.path()).unwrap();
        nodes.iter().for_each(|name| folder.add_node(name, Some("root@two")).unwrap());
        Self { folder, _root: root }
    }

    fn render(&mut self, name: &str, layout: NodeLayout) -> RenderedNode {
        self.folder.note_node_layout(name, layout).unwrap();
        let mut rendered =
            RenderedCluster { replicas: [(1, self.folder.host_files(1).unwrap())].into(), ..RenderedCluster::default() };
        let keys = FolderKeys { senders: [Address::ZERO].into(), ..FolderKeys::default() };
        self.folder
            .render_nodes(&keys, FeeCeilings::for_cap(TransactionCap::Default { wei: DEFAULT_CAP_WEI }), &mut rendered)
            .unwrap();
        rendered.nodes.remove(name).unwrap()
    }
}

fn on(network: NodeNetwork, port: u16) -> NodeLayout {
    NodeLayout { network: Some(network), port: Some(port), ..NodeLayout::default() }
}

fn returned_variables(url: &str) -> EnvVariables {
    [(URL, url), ("KEY_STORE_DIRECTORY", "/keys"), ("VALIDATOR_PRIVATE_KEYS", "")]
        .map(|(name, text)| (name.into(), text.into()))
        .into()
}

#[test]
fn the_guides_layout_changes_neither_the_description_nor_the_companions_name() {
    let mut site = Site::new("compose", &["a"]);
    let before = site.folder.text(DESCRIPTION_FILE);
    assert!(site.render("a", on(NodeNetwork::Aztec, 8080)).environment[URL].contains("@ollin-companion:15432/"));
    assert_eq!(site.folder.text(DESCRIPTION_FILE), before);
}

#[test]
fn on_the_hosts_network_a_companion_stays_on_loopback_even_while_the_layout_is_unknown() {
    let mut site = Site::new("compose", &["a"]);
    for layout in [on(NodeNetwork::Host, 8081), NodeLayout::default()] {
        let node = site.render("a", layout);
        let text = text_of(&node.signing_files, OVERRIDE_FILE);
        assert!(text.contains("network_mode: host") && !text.contains("0.0.0.0") && !text.contains("networks"), "{text}");
        assert!(node.environment[URL].contains("@127.0.0.1:15432/"));
        assert!(text_of(&node.companion_files, "companion/companion.env").contains("=http://127.0.0.1:8081\n"));
    }
}

#[test]
fn the_companions_of_one_host_share_no_network_and_no_name() {
    let mut site = Site::new("compose", &["a", "b"]);
    for (name, layout, host, networks) in [
        ("a", on(NodeNetwork::Aztec, 8080), "@ollin-companion:", "[ollin-link]"),
        ("b", on(NodeNetwork::Default, 8080), "@ollin-companion-2:", "[default, ollin-link]"),
    ] {
        let node = site.render(name, layout);
        let text = text_of(&node.signing_files, OVERRIDE_FILE);
        assert!(text.contains(host) && text.contains(networks) && !text.contains("name: aztec"), "{text}");
        assert_eq!(node_variables(&node.signing_files), node.environment);
        assert!(node_variables(&node.companion_files).is_empty());
    }
    assert!(site.folder.description.host_conflict("b").unwrap().contains("`folder`"));
}

#[test]
fn under_systemd_a_second_companion_has_other_ports_and_files() {
    let mut site = Site::new("systemd", &["a", "b"]);
    assert!(site.render("b", NodeLayout::default()).environment[URL].contains("@127.0.0.1:15433/"));
    assert_eq!(["a", "b"].map(|name| site.folder.description.node_place(name)), ["/etc/ollin", "/etc/ollin-2"]);
}

#[test]
fn the_files_without_a_companion_give_exactly_the_variables() {
    for runtime in ["compose", "systemd"] {
        let variables = returned_variables("postgresql://a:$b@c/d");
        let files = Site::new(runtime, &["a"]).folder.files_without_companion("a", &variables).unwrap();
        assert_eq!(node_variables(&files), variables);
        assert!(!text_of(&files, OVERRIDE_FILE).contains("companion"));
    }
}

#[test]
fn a_node_that_came_back_keeps_its_variables_and_keys_beside_a_new_companion() {
    for url in ["postgresql://a@b/aztec", ""] {
        let mut site = Site::new("compose", &["a"]);
        let variables = returned_variables(url);
        site.folder.note_node_files("a", &site.folder.files_without_companion("a", &variables).unwrap());
        let files = site.render("a", NodeLayout::default()).companion_files;
        assert_eq!(node_variables(&files), variables);
        assert!(text_of(&files, OVERRIDE_FILE).contains("./ollin-keys:/keys:ro"));
    }
}

#[test]
fn a_generated_keystore_empties_the_variables_that_it_replaces() {
    for runtime in ["compose", "systemd"] {
        let mut site = Site::new(runtime, &["a"]);
        let key = |byte: &str| format!("0x{}", byte.repeat(32));
        let keystore = json!({ "schemaVersion": 1, "validators": [{ "attester": key("12"), "publisher": key("34"), "feeRecipient": key("00") }] });
        site.render("a", NodeLayout::default());
        site.folder.files.insert("keys/a.json".to_owned(), keystore.to_string().into());
        site.folder.description.keys = Some("keys".to_owned());
        let mut rendered =
            RenderedCluster { replicas: [(1, site.folder.host_files(1).unwrap())].into(), ..RenderedCluster::default() };
        let keys = site.folder.read_keys(&mut Vec::new()).unwrap();
        let ceilings = FeeCeilings::for_cap(TransactionCap::Default { wei: DEFAULT_CAP_WEI });
        site.folder.render_nodes(&keys, ceilings, &mut rendered).unwrap();
        assert_eq!(node_variables(&rendered.nodes["a"].signing_files)["SEQ_PUBLISHER_PRIVATE_KEYS"], "", "{runtime}");
    }
}

#[test]
fn a_lower_ceiling_that_was_seen_once_is_not_overridden_by_a_run_that_sees_no_host() {
    let mut site = Site::new("systemd", &["a"]);
    let ceilings = SeenCeilings::of(None, Some(&parse("L1_GAS_PRICE_MAX=20")), &EnvVariables::new());
    site.render("a", NodeLayout { ceilings, ..NodeLayout::default() });
    site.folder.save().unwrap();
    site.folder = SourceFolder::open(site.folder.root()).unwrap();
    let variables = node_variables(&site.render("a", NodeLayout::default()).signing_files);
    assert_eq!((variables.get("L1_GAS_PRICE_MAX"), variables["L1_BLOB_FEE_PER_GAS_MAX"].as_str()), (None, "250"));
}

#[test]
fn a_lower_ceiling_in_the_file_of_a_way_back_outlasts_the_next_move() {
    for runtime in ["compose", "systemd"] {
        let mut site = Site::new(runtime, &["a"]);
        let edited = parse("L1_GAS_PRICE_MAX=20\nL1_BLOB_FEE_PER_GAS_MAX=500");
        site.folder.note_node_files("a", &site.folder.files_after_leaving("a", &edited).unwrap());
        let moved = site.render("a", NodeLayout::default()).signing_files;
        site.folder.note_node_files("a", &moved);
        let variables = site.render("a", NodeLayout::default()).environment;
        assert_eq!([&variables["L1_GAS_PRICE_MAX"], &variables["L1_BLOB_FEE_PER_GAS_MAX"]], ["20", "250"], "{runtime}");
    }
}
