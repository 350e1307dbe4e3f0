//! Keys in a hardware security module, which is reached through its vendor's PKCS#11 library.
//!
//! A call into that library can block for any time and cannot be cancelled. So one thread of its own makes all calls, and
//! everything else talks to that thread through a [`ModuleClient`]. The thread reconnects after a failure, and is replaced if a
//! call does not return. It lists the token's keys at the start and while one is missing.

mod client;
mod connection;
mod encoding;
mod error;
mod listing;
mod pin;
mod state;
mod supervisor;
#[cfg(test)]
mod tests;
mod worker;

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use alloy_primitives::keccak256;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;

pub use self::client::ModuleClient;
pub(crate) use self::client::ModuleCondition;
use self::connection::TokenAccess;
pub use self::error::ModuleError;
use self::pin::PinFile;
use self::supervisor::WorkerThread;
use self::worker::{Request, WorkerParts};

/// The maximum number of signing requests that wait for the module.
const QUEUE_LENGTH: usize = 1024;
/// The time for which a process that ends waits until the library is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings that name a token and its PIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleSettings {
    /// The vendor's PKCS#11 library.
    pub library: PathBuf,
    pub token_label: String,
    pub pin_file: PathBuf,
}

/// The thread that talks to a module. Dropping this value closes the library, so that no call is under way when the process exits
/// and runs the library's destructors.
#[derive(Debug)]
pub struct HardwareModule {
    client: ModuleClient,
    /// A channel that is disconnected when the thread has ended.
    ended: mpsc::Receiver<()>,
}

impl HardwareModule {
    /// Starts connecting to the token, and returns at once. A refused PIN is noted in `data_directory`, so that a restart does not
    /// try it again.
    ///
    /// # Errors
    /// If the thread cannot be started. A fault of the module is no error here: see [`ModuleClient::fault`].
    pub fn start(settings: ModuleSettings, data_directory: Option<&Path>) -> std::io::Result<Self> {
        let ((requests, queue), (running, ended)) = (mpsc::sync_channel(QUEUE_LENGTH), mpsc::sync_channel(0));
        let client = ModuleClient::new(requests);
        let pin = PinFile::new(settings.pin_file.clone(), data_directory);
        let worker = WorkerThread::start(WorkerParts {
            generation: 0,
            token: Arc::new(TokenAccess::new(settings, pin)),
            state: Arc::clone(&client.state),
            requests: Arc::new(Mutex::new(queue)),
        })?;
        std::thread::Builder::new().name("pkcs11-watch".to_owned()).spawn(move || {
            worker.supervise();
            drop(running);
        })?;
        Ok(Self { client, ended })
    }

    pub const fn client(&self) -> &ModuleClient {
        &self.client
    }
}

impl Drop for HardwareModule {
    fn drop(&mut self) {
        if self.client.requests.try_send(Request::Close).is_ok() {
            // A timeout means that the module hangs, and the process must end nevertheless.
            let _ = self.ended.recv_timeout(CLOSE_TIMEOUT);
        }
    }
}

/// Returns the root that is signed to test a key. It is the hash of plain text, so no message and no transaction has this root.
fn probe_root() -> SigningRoot {
    SigningRoot::new(keccak256("Ollin checks that this key signs"))
}
