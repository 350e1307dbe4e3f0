//! The settings for verifying the proofs of transactions.

use std::time::Duration;

use ollin_verifier::VerifierConfig;

use crate::parse;
use crate::reader::SettingsReader;

/// The time after which `bb` is killed. A proof takes about 0.3 s of one core.
const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The upper limit for the number of processes, and for the number of threads of each.
const MAX_PARALLELISM: u64 = 256;

/// The settings of a replica that verifies proofs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProofsConfig {
    /// The value of `realProofs` in the node's description. Wallets skip proving if it is false.
    pub is_announced: bool,
    /// The settings for running `bb`.
    pub verifier: VerifierConfig,
}

impl ProofsConfig {
    /// Reads the settings. Returns `None` if proofs are not verified, or if `reader` has recorded a fault.
    pub(crate) fn read(reader: &mut SettingsReader<'_>) -> Option<Self> {
        let is_announced = reader.required("proofs.real", parse::switch);
        let is_forced = reader.required("proofs.force_verification", parse::switch);
        let binary = reader.required("proofs.bb_path", parse::path);
        let mut parallelism = |key| usize::try_from(reader.optional(key, parse::number(1, MAX_PARALLELISM))?).ok();
        let (processes, threads) = (parallelism("proofs.processes"), parallelism("proofs.threads"));
        let half_of_the_cores = || std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
        // `bb` starts without `PATH`, so a bare file name means a file in the working directory.
        let binary = binary.map(|path| std::path::absolute(&path).unwrap_or(path))?;
        let processes = processes.unwrap_or_else(half_of_the_cores);
        let verifier = VerifierConfig { binary, processes, threads: threads?, timeout: VERIFICATION_TIMEOUT };
        (is_announced? || is_forced?).then_some(Self { is_announced: is_announced?, verifier })
    }
}
