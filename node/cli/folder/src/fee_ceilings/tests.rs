use ollin_keystore::TransactionCap;

use super::*;
use crate::source::env_file::parse;

const DEFAULT_CAP: TransactionCap = TransactionCap::Default { wei: 250_000_000_000_000_000 };

/// Returns the generated ceilings for gas and for blob gas. One that is left out is empty.
fn generated(own: &str, settings: &str) -> [String; 2] {
    let mut variables = generated_ceilings(FeeCeilings::for_cap(DEFAULT_CAP), &parse(own), &parse(settings));
    FeeCeiling::ALL.map(|ceiling| variables.remove(ceiling.variable()).unwrap_or_default())
}

#[test]
fn a_lower_ceiling_of_the_node_is_not_overridden_in_any_form_that_the_node_reads() {
    for (own, expected) in [
        ("", ["110", "250"]),
        ("L1_BLOB_FEE_PER_GAS_MAX=20", ["110", ""]),
        ("L1_GAS_PRICE_MAX=20\nL1_BLOB_FEE_PER_GAS_MAX=2", ["", ""]),
        ("L1_GAS_PRICE_MAX=500\nL1_BLOB_FEE_PER_GAS_MAX=.5", ["110", ""]),
        ("L1_GAS_PRICE_MAX=2e1\nL1_BLOB_FEE_PER_GAS_MAX=250", ["", "250"]),
        ("L1_GAS_PRICE_MAX=20gwei\nL1_BLOB_FEE_PER_GAS_MAX=low", ["", "250"]),
        ("L1_GAS_PRICE_MAX=0\nL1_BLOB_FEE_PER_GAS_MAX=-1", ["110", "250"]),
        ("L1_FEE_PER_GAS_GWEI_MAX=20\nL1_BLOB_FEE_PER_GAS_GWEI_MAX=2", ["", ""]),
        ("L1_FEE_PER_GAS_GWEI_MAX=20\nL1_GAS_PRICE_MAX=500", ["110", "250"]),
    ] {
        assert_eq!(generated(own, ""), expected, "{own}");
    }
}

#[test]
fn a_former_name_in_the_description_is_not_hidden_by_a_higher_ceiling() {
    assert_eq!(generated("L1_GAS_PRICE_MAX=50", "L1_FEE_PER_GAS_GWEI_MAX=20"), ["20", "250"]);
}

#[test]
fn only_a_complete_observation_raises_or_removes_a_known_ceiling() {
    let variables = |gwei: &str| parse(&format!("L1_GAS_PRICE_MAX={gwei}"));
    let after = |configured: Option<&str>, running: Option<&str>, delivered: &str| {
        let seen = SeenCeilings::of(configured.map(variables).as_ref(), running.map(variables).as_ref(), &variables(delivered));
        seen.update(&variables("20")).remove("L1_GAS_PRICE_MAX").unwrap_or_default()
    };
    assert_eq!(after(None, None, ""), "20", "nothing is known");
    assert_eq!(after(Some(""), None, ""), "20", "its entry point may set it");
    assert_eq!(after(Some("10"), None, ""), "10", "lowered while the node is stopped");
    assert_eq!(after(Some(""), Some("10"), ""), "10", "only the process has it");
    assert_eq!(after(Some("10"), Some("110"), "110"), "10", "Ollin's file overrides it");
    assert_eq!(after(Some("20"), Some("5"), "5"), "20", "the process has Ollin's value");
    assert_eq!(after(Some("50"), Some("50"), ""), "50", "raised");
    assert_eq!(after(Some(""), Some(""), ""), "", "removed");
}

#[test]
fn a_companion_states_only_ceilings_that_the_replicas_do_not_assume() {
    let for_cap = FeeCeilings::for_cap(DEFAULT_CAP);
    let stated = |own, given| companion_setting(for_cap, &parse(own), &parse(given)).map(|(_, value)| value).unwrap_or_default();
    assert_eq!(stated("L1_GAS_PRICE_MAX=500", "L1_GAS_PRICE_MAX=110\nL1_BLOB_FEE_PER_GAS_MAX=250"), "");
    assert_eq!(stated("L1_GAS_PRICE_MAX=20", "L1_BLOB_FEE_PER_GAS_MAX=250"), "20,250");
    assert_eq!(stated("", ""), "2000,3000", "the node keeps its publishers' keys");
    assert_eq!(stated("L1_GAS_PRICE_MAX=20", "L1_GAS_PRICE_MAX=0"), "999999999.999999999,3000", "zero is no ceiling");
}
