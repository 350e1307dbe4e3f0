//! Unpacks a fixture's stored files into a temporary directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ollin_guard::interchange::Interchange;
use ollin_protocol::units::ReplicaId;
use sha2::{Digest, Sha256};
use tempfile::TempDir;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");

pub(crate) const REPLICAS: [ReplicaId; 3] = [ReplicaId::new(1), ReplicaId::new(2), ReplicaId::new(3)];

/// An unpacked copy of the files that the fixture's replicas stored. Each test has its own copy, and may write to it.
pub(crate) struct UnpackedFixture {
    directory: TempDir,
    /// The directory for the replicas' anchor files. It is on tmpfs, as anchors must be.
    anchors: TempDir,
}

impl UnpackedFixture {
    /// Unpacks the stores of the first release.
    pub(crate) fn unpack() -> Self {
        Self::unpack_from("first-release.tar.gz")
    }

    /// Unpacks the archive `name` from the fixtures directory.
    pub(crate) fn unpack_from(name: &str) -> Self {
        let archive = format!("{FIXTURES}/{name}");
        let directory = tempfile::tempdir().unwrap();
        let unpacked = Command::new("tar").args(["--no-same-owner", "-xzf", &archive, "-C"]).arg(directory.path()).output();
        let unpacked = unpacked.expect("the program `tar` unpacks the stored files");
        assert!(unpacked.status.success(), "{archive}: {}", String::from_utf8_lossy(&unpacked.stderr));
        Self { directory, anchors: tempfile::tempdir_in("/dev/shm").unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn data(&self, replica: ReplicaId) -> PathBuf {
        self.path(&format!("data-{replica}"))
    }

    /// Returns the directory with a replica's certificate and `cluster.json`.
    pub(crate) fn certificates(&self, replica: ReplicaId) -> PathBuf {
        self.path("cluster").join(format!("replica-{replica}"))
    }

    pub(crate) fn anchors(&self) -> &Path {
        self.anchors.path()
    }

    /// Returns the interchange file that the fixture's cluster exported just before it was stopped.
    pub(crate) fn exported(&self) -> Interchange {
        Interchange::parse(&fs::read(self.path("duties.json")).unwrap()).unwrap()
    }

    /// Makes the copy look as if the replicas had just stopped on this machine, by removing their directory markers and updating
    /// their anchors. Nothing else that they stored is changed.
    pub(crate) fn adapt_to_this_host(&self) {
        for replica in REPLICAS {
            // The marker identifies the original directory. Without it, the replica writes a new marker for this copy at
            // startup.
            fs::remove_file(self.data(replica).join("consensus/replica.marker")).unwrap();
            for anchor in fs::read_dir(self.path(&format!("anchor-{replica}"))).unwrap() {
                let anchor = anchor.unwrap();
                let bytes = fs::read(anchor.path()).unwrap();
                let is_limits = anchor.path().extension().is_some_and(|extension| extension != "anchor");
                let adapted = if is_limits { with_current_boot_id(&bytes) } else { anchor_with_current_boot_id(&bytes) };
                fs::write(self.anchors().join(anchor.file_name()), adapted).unwrap();
            }
        }
    }
}

/// Adapts an anchor's file, in which four bytes of length precede the record.
fn anchor_with_current_boot_id(anchor: &[u8]) -> Vec<u8> {
    let (length, record) = anchor.split_first_chunk::<4>().unwrap();
    let record = &record[..usize::try_from(u32::from_be_bytes(*length)).unwrap()];
    [length.as_slice(), &with_current_boot_id(record)].concat()
}

/// Returns the record with its boot id replaced by this machine's current one, because it is valid only until the next reboot. The
/// format is `version (1) ‖ SHA-256 of version and body (32) ‖ body`, and the body begins with the boot id.
fn with_current_boot_id(record: &[u8]) -> Vec<u8> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let (version, mut body) = (record[0], record[33..].to_vec());
    let name = 1..=usize::from(body[0]);
    body[name].copy_from_slice(boot.trim().as_bytes());
    let checksum = Sha256::new().chain_update([version]).chain_update(&body).finalize();
    [&[version], &checksum[..], &body].concat()
}
