//! An operator's machines, on which tests run `ollin cluster init`, `apply`, `migrate` and `migrate-back` by the manual.
//!
//! A [`Machine`] has network, mount and process namespaces of its own, and a root directory below the test's directory. An
//! [`OperatorSite`] begins with three such hosts, two nodes that sign through PostgreSQL, and the operator's own machine with an
//! empty [`ClusterFolder`]. Each test is a function in the table [`case::CASES`].
//!
//! Ollin, its script for the hosts, OpenSSH, `dpkg`, PostgreSQL and the development L1 are real. There are two stand-ins. The script
//! `systemctl` runs the real unit files in place of systemd, and the program `test-node` takes the place of an official node (see
//! [`HostedNode`]).
//!
//! The harness must run as root, in network and mount namespaces of its own.

pub mod case;
mod contest;
mod folder;
mod hosted_node;
mod machine;
mod node_keystore;
mod shared_files;
mod site;

pub use folder::ClusterFolder;
pub use hosted_node::{CONTROL_PORT, HostedNode};
pub use machine::Machine;
pub use node_keystore::{KeySource, KeystoreFiles, LoadedAttester, LoadedKeystore};
pub use shared_files::SharedFiles;
pub use site::OperatorSite;
