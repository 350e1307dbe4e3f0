//! The variables that this crate treats specially, and the rule for each nature of a setting.

use std::net::IpAddr;

use ollin_config::{LIST_REMEDY, SettingNature, is_bracketed_list};
use ollin_keystore::EXTRA_AUTHORITIES;

use crate::assignment::Assignment;
use crate::runtime::Runtime;
use crate::{address, file};

/// The public port of a replica that shares its host with an official node.
pub(crate) const SHARED_PUBLIC_PORT: u16 = 28080;
pub(crate) const AUTO_ADMIT: &str = "OLLIN_AUTO_ADMIT";
pub(crate) const L1_ENDPOINTS: &str = "ETHEREUM_HOSTS";
pub(crate) const CONTAINER_KEYSTORE: &str = "OLLIN_CONTAINER_KEYSTORE";
pub(crate) const PORTS_ADDRESS: &str = "OLLIN_PORTS_LISTEN_ADDRESS";
/// The variables that only the Compose file reads.
pub(crate) const COMPOSE_VARIABLES: [&str; 4] = ["OLLIN_IMAGE", "OLLIN_MEMORY", "OLLIN_CPUS", "OLLIN_CLUSTER_PORT"];
/// The variables that name a replica's three folders. Compose reads them as paths of the host.
pub(crate) const FOLDER_VARIABLES: [&str; 3] = ["DATA_DIRECTORY", "KEY_STORE_DIRECTORY", "OLLIN_CLUSTER_DIRECTORY"];

/// An objection to a setting.
pub(crate) enum Objection {
    /// The value is refused. If the hosts have it already, this is only a warning, so that other changes can still be applied.
    Fault(String),
    Warning(String),
    /// The value needs a step on the hosts. This is a warning until the hosts have the value.
    Advice(String),
}

pub(crate) fn is_known(variable: &str, runtime: Runtime) -> bool {
    if COMPOSE_VARIABLES.contains(&variable) {
        return runtime == Runtime::Compose;
    }
    ollin_config::is_read_by_replica(variable) || [CONTAINER_KEYSTORE, EXTRA_AUTHORITIES].contains(&variable)
}

/// Checks that a value suits the hosts that it is given to.
pub(crate) fn objection_to(given: &Assignment, runtime: Runtime) -> Option<Objection> {
    let place = given.place();
    let name = &given.variable;
    // The variable may be meant for a library, or for a newer release.
    if !is_known(name, runtime) {
        return Some(Objection::Warning(format!("{place} sets {name}, which is not a setting: see docs/reference.md#settings")));
    }
    if is_bracketed_list(&given.value) && given.value.contains(['"', '\'', ' ', '\n']) {
        return Some(Objection::Fault(format!("{place} gives {name} a JSON list: {LIST_REMEDY}")));
    }
    if FOLDER_VARIABLES.contains(&name.as_str()) {
        return None;
    }
    match given.nature() {
        SettingNature::Membership => Some(Objection::Fault(format!(
            "{place} names {name}, which must agree with one host's entry in cluster.json, and the folder describes only full \
             replicas: leave it out, and make other members with `ollin cluster certificates`"
        ))),
        SettingNature::Identity if given.host.is_none() => Some(Objection::Fault(format!(
            "{place} gives every host the same {name}, which belongs to one host: leave it out, or {}",
            given.remedy("VALUE")
        ))),
        // The chain is checked across the hosts. Endpoints are checked once the network's file has added its own.
        SettingNature::Portable | SettingNature::Chain | SettingNature::Identity | SettingNature::Endpoints => None,
        SettingNature::ListenAddress | SettingNature::PublishedAddress => address::check_listener(given, runtime),
        SettingNature::IdentityFile => file::check_identity(given, runtime),
        SettingNature::InputFile | SettingNature::InstalledPath => {
            Some(Objection::Advice(file::not_copied_warning(given, runtime)))
        }
        SettingNature::OutputPath => file::unwritable_warning(given, runtime).map(Objection::Advice),
    }
}

/// Checks whether a host's value must not be given to a further host.
pub(crate) fn belongs_to_one_host(name: &str, value: &str) -> bool {
    let fits_all_hosts = value.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified() || ip.is_loopback());
    SettingNature::of(name, value).map_or(name == "OLLIN_CLUSTER_PORT", |nature| match nature {
        SettingNature::Identity | SettingNature::IdentityFile | SettingNature::Membership => true,
        SettingNature::ListenAddress | SettingNature::PublishedAddress => !fits_all_hosts,
        SettingNature::Portable
        | SettingNature::Chain
        | SettingNature::Endpoints
        | SettingNature::InputFile
        | SettingNature::InstalledPath
        | SettingNature::OutputPath => false,
    })
}
