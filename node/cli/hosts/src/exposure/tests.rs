//! The table of evidence and results.

use ollin_folder::source::env_file;

use super::*;

const IN_USE: Address = Address::repeat_byte(1);
const RELEASED: Address = Address::repeat_byte(2);
const NEW: Address = Address::repeat_byte(3);

/// A node as it really is. It begins as one that has moved from a table which is locked, and that still has its old keystore.
struct RealNode {
    stage: NodeStage,
    process: NodeProcess,
    needs_own_keystore: bool,
    returns_to_table: bool,
    recorded: Option<BTreeSet<Address>>,
    /// The attesters in its own keystore, or `None` if no probe runs on its host.
    keys: Option<Vec<Address>>,
    /// The state of the table in its own files, if they name one.
    lock: Option<Result<bool, String>>,
}

type Change = fn(&mut RealNode);

const NO_DATABASE: Change = |node| node.lock = None;
const UNLOCKED: Change = |node| node.lock = Some(Ok(false));
const DATABASE_OFF: Change = |node| node.lock = Some(Err("off".to_owned()));
const PROBE_FAILS: Change = |node| node.keys = None;
const NO_KEYS: Change = |node| node.keys = Some(vec![RELEASED]);
const OWN_KEYSTORE: Change = |node| node.needs_own_keystore = true;
const RUNS_ALONE: Change = |node| node.process = NodeProcess::RunsWithoutOllin;
const STOPPED_ALONE: Change = |node| node.process = NodeProcess::StoppedWithoutSettings;
const HAD_KEYS: Change = |node| node.recorded = Some([IN_USE].into());
const NOT_MOVED: Change = |node| node.stage = NodeStage::NotMoved;

/// Answers the inquiries about the node after `changes`, and returns the result with the number of probes.
fn examine(changes: &[Change]) -> (Exposure, usize) {
    let mut real = RealNode {
        stage: NodeStage::Connected,
        process: NodeProcess::HasSettings,
        needs_own_keystore: false,
        returns_to_table: false,
        recorded: Some(BTreeSet::new()),
        keys: Some(vec![IN_USE]),
        lock: Some(Ok(true)),
    };
    changes.iter().for_each(|change| change(&mut real));
    let RealNode { stage, process, needs_own_keystore, returns_to_table, .. } = real;
    let variables =
        real.lock.as_ref().map_or("", |_| "VALIDATOR_HA_SIGNING_ENABLED=true\nVALIDATOR_HA_DATABASE_URL=postgres://db/x");
    let node = ObservedNode { variables: Some(env_file::parse(variables)), ..ObservedNode::default() };
    let own_keys = || {
        let sources = [("/keys/a.json".to_owned(), BTreeSet::from_iter(real.keys.clone().ok_or("failed")?))].into();
        Ok(OwnKeys { sources, has_database: real.lock.is_some() })
    };
    let (in_use, settled, mut answers) = (&[IN_USE].into(), &[RELEASED].into(), Answers::default());
    for probes in 0..6 {
        let recorded = real.recorded.as_ref();
        match (NodeEvidence {
            node: &node,
            stage,
            process,
            needs_own_keystore,
            returns_to_table,
            in_use,
            settled,
            recorded,
            answers: &answers,
        })
        .exposure()
        {
            Ok(exposure) => return (exposure, probes),
            Err(Inquiry::RunningLock) => answers.running_lock.clone_from(&real.lock),
            Err(Inquiry::RunningKeys) => answers.running_keys = Some(own_keys()),
            Err(Inquiry::OwnKeys) => answers.own_keys = Some(own_keys()),
            Err(Inquiry::OwnLock) => answers.own_lock.clone_from(&real.lock),
            Err(Inquiry::Files(sources)) => answers.files = Some(OldKeys { sources, ..OldKeys::default() }),
        }
    }
    panic!("an inquiry is repeated");
}

#[test]
fn a_locked_table_excuses_only_the_keys_of_a_node_that_needs_them() {
    for (changes, expected) in [
        (&[][..], "keys"),
        (&[NO_DATABASE], "keys"),
        (&[DATABASE_OFF], "keys"),
        (&[NO_KEYS], "harmless"),
        (&[PROBE_FAILS], "unknown"),
        (&[NOT_MOVED], "excused keys"),
        (&[|node| node.stage = NodeStage::Moved], "excused keys"),
        (&[NOT_MOVED, UNLOCKED], "keys"),
        (&[|node| node.returns_to_table = true], "excused keys"),
        (&[OWN_KEYSTORE], "harmless"),
        (&[OWN_KEYSTORE, UNLOCKED], "keys"),
        (&[OWN_KEYSTORE, DATABASE_OFF], "unknown"),
        (&[|node| node.stage = NodeStage::Untouched], "unexamined"),
    ] {
        let (exposure, _) = examine(changes);
        let found = match &exposure.without_settings {
            Fallback::Signs(keys) if keys.is_excused => "excused keys",
            Fallback::Signs(_) => "keys",
            Fallback::Harmless => "harmless",
            Fallback::Unknown(_) => "unknown",
            Fallback::Unexamined => "unexamined",
        };
        assert_eq!(found, expected, "{exposure:?}");
    }
}

#[test]
fn a_node_bypasses_the_cluster_if_it_lacks_the_settings_and_no_lock_stops_it() {
    for (changes, expected) in [
        (&[NO_DATABASE][..], None),
        (&[RUNS_ALONE], None),
        (&[RUNS_ALONE, UNLOCKED], Some(Bypass::OpenTable)),
        (&[RUNS_ALONE, DATABASE_OFF], Some(Bypass::UnknownTable("off".to_owned()))),
        (&[RUNS_ALONE, NO_DATABASE], Some(Bypass::OwnKeys)),
        (&[RUNS_ALONE, NO_DATABASE, NO_KEYS], None),
        (&[RUNS_ALONE, NO_DATABASE, PROBE_FAILS], Some(Bypass::UnknownKeys("failed".to_owned()))),
        (&[STOPPED_ALONE], None),
        (&[STOPPED_ALONE, DATABASE_OFF], None),
        (&[STOPPED_ALONE, DATABASE_OFF, HAD_KEYS], Some(Bypass::OwnKeys)),
        (&[STOPPED_ALONE, NO_DATABASE], Some(Bypass::OwnKeys)),
        (&[STOPPED_ALONE, NO_DATABASE, NOT_MOVED], None),
        (&[STOPPED_ALONE, PROBE_FAILS], None),
        (&[STOPPED_ALONE, PROBE_FAILS, HAD_KEYS], Some(Bypass::OwnKeys)),
    ] {
        let (exposure, _) = examine(changes);
        assert_eq!(exposure.now, expected, "{exposure:?}");
    }
}

#[test]
fn the_record_for_a_silent_node_counts_a_locked_table_as_no_keys() {
    let record = |changes: &[Change]| examine(changes).0.record.map(Vec::from_iter);
    assert_eq!([record(&[]), record(&[UNLOCKED]), record(&[NO_KEYS])], [vec![], vec![IN_USE], vec![RELEASED]].map(Some));
    assert_eq!([record(&[DATABASE_OFF]), record(&[PROBE_FAILS])], [None, None]);
}

#[test]
fn a_new_key_is_stray_in_the_files_that_a_moved_node_no_longer_reads() {
    let new_key: Change = |node| node.keys = Some(vec![IN_USE, RELEASED, NEW]);
    let stray = |changes: &[Change]| Vec::from_iter(examine(changes).0.stray_keys.into_values().flatten());
    assert_eq!([stray(&[new_key]), stray(&[new_key, OWN_KEYSTORE]), stray(&[new_key, NOT_MOVED])], [vec![NEW], vec![], vec![]]);
}

#[test]
fn a_node_whose_keys_are_aside_takes_one_probe() {
    assert_eq!(examine(&[NO_KEYS]).1, 1);
}
