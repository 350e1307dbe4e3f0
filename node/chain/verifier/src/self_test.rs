//! Checks that `bb` works, so that a broken verifier is not mistaken for a bad proof.

use std::fs;
use std::io::{self, ErrorKind};
use std::time::SystemTime;

use ollin_text::limit::SizeLimit;

use crate::call::VerifyCall;
use crate::error::VerifierError;
use crate::process::{Bb, Priority, VerifyExit};

const VERSION: &str = "4.1.2";
/// The file with the first two BN254 points of the trusted setup, which is all that verification needs. If the file is missing, `bb`
/// tries to download it.
const BN254_FILE: &str = "bn254_g1.dat";
const BN254_POINTS: &[u8] = include_bytes!("../fixtures/bn254_g1.dat");
/// The file with the Grumpkin points, which `bb` computes by itself in about a second.
const GRUMPKIN_FILE: &str = "grumpkin_g1.flat.dat";
const VALID_INPUTS: &[u8] = include_bytes!("../fixtures/self-test.inputs");

/// The size and modification time of `bb` and of its two files of points. A passed self-test counts only while they stay the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileStamps([Option<(u64, SystemTime)>; 3]);

impl FileStamps {
    pub(crate) fn read(bb: &Bb) -> Self {
        let points = bb.points_directory();
        let paths = [bb.config.binary.clone(), points.join(BN254_FILE), points.join(GRUMPKIN_FILE)];
        Self(paths.map(|path| fs::metadata(path).and_then(|file| Ok((file.len(), file.modified()?))).ok()))
    }
}

/// Checks that `bb` has the right version, accepts a valid proof, and refuses that proof with a changed input. Missing or damaged
/// setup points are written again first.
pub(crate) async fn run(bb: &Bb) -> Result<FileStamps, VerifierError> {
    restore_bn254_points(bb).map_err(|error| bb.files_error(error))?;
    let found = bb.version().await?;
    if found != VERSION {
        return Err(VerifierError::Version { found, expected: VERSION });
    }
    let valid = VerifyCall::of_self_test(VALID_INPUTS.to_vec());
    if bb.verify(&valid, Priority::Normal).await? != VerifyExit::Accepted {
        // The Grumpkin points may be damaged. Without the file, `bb` computes them again.
        ignore_missing(fs::remove_file(bb.points_directory().join(GRUMPKIN_FILE))).map_err(|error| bb.files_error(error))?;
        if let VerifyExit::Refused { output } = bb.verify(&valid, Priority::Normal).await? {
            return Err(VerifierError::RefusesValidProof { output });
        }
    }
    let changed_inputs =
        VALID_INPUTS.iter().enumerate().map(|(at, byte)| byte ^ u8::from(at + 1 == VALID_INPUTS.len())).collect();
    match bb.verify(&VerifyCall::of_self_test(changed_inputs), Priority::Normal).await? {
        VerifyExit::Accepted => Err(VerifierError::AcceptsInvalidProof),
        VerifyExit::Refused { .. } => Ok(FileStamps::read(bb)),
    }
}

/// Treats the removal of something that does not exist as a success.
pub(crate) fn ignore_missing(removal: io::Result<()>) -> io::Result<()> {
    removal.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn restore_bn254_points(bb: &Bb) -> io::Result<()> {
    let (directory, path) = (bb.points_directory(), bb.points_directory().join(BN254_FILE));
    if ollin_text::read_bytes(&path, SizeLimit::of_own_file(1)).is_ok_and(|points| points == BN254_POINTS) {
        return Ok(());
    }
    fs::create_dir_all(&directory)?;
    // A `bb` that found the file half written would try to download the rest.
    ollin_text::replace(&path, 0o666, BN254_POINTS)
}
