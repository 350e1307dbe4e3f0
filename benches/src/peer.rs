//! The reference systems that Ollin is compared with in the same run: etcd, and the official high-availability signer on
//! PostgreSQL.

mod etcd;
mod official;
mod postgres;

use std::process::Child;

pub(crate) use etcd::Etcd;
pub(crate) use official::{OfficialSignerProcess, SignerInstance};
pub(crate) use postgres::SignerDatabase;

/// A server process that is killed when this value is dropped.
struct ServerProcess {
    child: Child,
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
