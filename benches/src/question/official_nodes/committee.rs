//! Times the attestations of a whole committee, which one node requests all at once.

use std::time::Duration;

use anyhow::Result;

use super::{COMPANION, KEYS, Keys, PEER, POSTGRES, Subject, WITH_STANDBY};
use crate::peer::OfficialSignerProcess;
use crate::setting::BenchSettings;

/// The number of attesters in a committee.
pub(super) const SIZE: usize = 48;
/// The number of committees without a common key. They take turns, because a key attests only once in a slot.
const COMMITTEES: usize = KEYS / SIZE;
/// The number of timed rounds, in each of which every setup signs for one committee.
const ROUNDS: u64 = 75;

/// Measures PostgreSQL and the recommended setup, out of all `setups`, and returns them in the same order with their times.
pub(super) async fn measure(
    setting: &BenchSettings,
    official: &mut OfficialSignerProcess,
    setups: &[Subject],
    slot_duration: Duration,
) -> Result<Vec<Subject>> {
    let compared = setups.iter().filter(|setup| is_compared(setup));
    let mut subjects: Vec<_> = compared.map(|setup| Subject::new(setup.keys, setup.connection, setup.database)).collect();
    // The pauses add up to a slot before a committee has its next turn. They also let a cluster record its signatures before the
    // next setup is timed.
    let pause = slot_duration / u32::try_from(COMMITTEES * subjects.len())?;
    let first_keys = (0..COMMITTEES).map(|committee| committee * SIZE).cycle();
    for (round, first_key) in (0..=setting.repetitions(ROUNDS)).zip(first_keys) {
        for subject in &mut subjects {
            let spent_us = official.attest_at_once(subject.database, first_key..first_key + SIZE)?;
            // The first round is not timed, because it opens the pool's further connections.
            if round > 0 {
                subject.spent_us.push(spent_us);
            }
            tokio::time::sleep(pause).await;
        }
    }
    Ok(subjects)
}

/// Selects one setup for each database, so that no two setups request the same attestation from it.
fn is_compared(setup: &Subject) -> bool {
    match setup.keys {
        Keys::Node => [POSTGRES, WITH_STANDBY].contains(&setup.connection),
        Keys::SignerPort => [PEER, COMPANION].contains(&setup.connection),
    }
}
