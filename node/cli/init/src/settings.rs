//! Derives the variables in a host's `.env`.

use anyhow::{Result, bail, ensure};
use url::Url;

use crate::arguments::{ClusterUse, DEFAULT_CLUSTER_PORT, Host, InitArgs};
use crate::folders::COMPOSE_FILE;

pub(crate) const DATABASE_PORT: u16 = 5432;
pub(crate) const SIGNER_PORT: u16 = 9000;
pub(crate) const AUTO_ADMIT: &str = "OLLIN_AUTO_ADMIT";
/// The variables that only the Compose file reads.
pub(crate) const COMPOSE_VARIABLES: [&str; 4] = ["OLLIN_IMAGE", "OLLIN_MEMORY", "OLLIN_CPUS", "OLLIN_CLUSTER_PORT"];
/// The variables that `--set` may not name, because the other files and the printed commands rely on them.
const FIXED_VARIABLES: [&str; 6] =
    ["DATA_DIRECTORY", "KEY_STORE_DIRECTORY", "OLLIN_CLUSTER_DIRECTORY", "OLLIN_CLUSTER_PORT", "AZTEC_PORT", "AZTEC_ADMIN_PORT"];

/// Variables with their values, in the order in which they are written.
pub(crate) type Variables = Vec<(String, String)>;

/// The values that are the same on all hosts, and that are not given on the command line.
pub(crate) struct SharedValues {
    pub(crate) chain_id: u64,
    pub(crate) admin_key_hash: String,
}

/// Returns the folder in which a running replica finds its certificates.
pub(crate) fn cluster_directory(arguments: &InitArgs) -> &'static str {
    if arguments.systemd { "/etc/ollin/cluster" } else { "/var/lib/cluster" }
}

pub(crate) fn of_host(arguments: &InitArgs, shared: &SharedValues, id: u64, host: &Host) -> Result<Variables> {
    let mut variables = Variables::new();
    let mut set = |name: &str, value: &dyn ToString| variables.push((name.to_owned(), value.to_string()));
    set("OLLIN_REPLICA_ID", &id);
    set("AZTEC_ADMIN_API_KEY_HASH", &shared.admin_key_hash);
    set("NETWORK", &arguments.network);
    set("L1_CHAIN_ID", &shared.chain_id);
    set("ETHEREUM_HOSTS", &arguments.l1_rpc_urls.iter().map(Url::as_str).collect::<Vec<_>>().join(","));
    if let Some(registry) = arguments.registry_contract_address {
        set("REGISTRY_CONTRACT_ADDRESS", &registry);
    }
    if host.port != DEFAULT_CLUSTER_PORT && !arguments.systemd {
        set("OLLIN_CLUSTER_PORT", &host.port);
    }
    if arguments.usage == ClusterUse::Signing {
        let cluster = cluster_directory(arguments);
        set("OLLIN_DATABASE_PORT", &DATABASE_PORT);
        set("OLLIN_PORTS_SECRET_FILE", &format!("{cluster}/secrets"));
        set("OLLIN_PORTS_CERTIFICATE", &format!("{cluster}/ports-cert.pem"));
        set("OLLIN_PORTS_KEY", &format!("{cluster}/ports-key.pem"));
        match arguments.keystore {
            Some(_) => set("OLLIN_SIGNER_PORT", &SIGNER_PORT),
            None => set(if arguments.systemd { "KEY_STORE_DIRECTORY" } else { "OLLIN_CONTAINER_KEYSTORE" }, &""),
        }
    }
    if arguments.only_signer {
        set(AUTO_ADMIT, &true);
    }
    add_operator_settings(&mut variables, arguments)?;
    let all_interfaces = if host.is_ipv6() { "::" } else { "0.0.0.0" };
    let ports_address = (arguments.usage == ClusterUse::Signing).then_some(("OLLIN_PORTS_LISTEN_ADDRESS", all_interfaces));
    for (name, default) in [("OLLIN_LISTEN_ADDRESS", "127.0.0.1")].into_iter().chain(ports_address) {
        if !variables.iter().any(|(given, _)| given == name) {
            variables.push((name.to_owned(), default.to_owned()));
        }
    }
    Ok(variables)
}

/// Adds the variables of `--set`.
fn add_operator_settings(variables: &mut Variables, arguments: &InitArgs) -> Result<()> {
    for (name, value) in &arguments.settings {
        if FIXED_VARIABLES.contains(&name.as_str()) || variables.iter().any(|(own, _)| own == name) {
            bail!("--set names {name}, which this command decides: use its own flag if it has one, or edit .env afterwards");
        }
        ensure!(
            !name.ends_with("_LISTEN_ADDRESS") || ["127.0.0.1", "0.0.0.0", "::"].contains(&value.as_str()),
            "--set gives {name} an address that cannot fit all hosts: use 127.0.0.1, 0.0.0.0 or ::, or edit each .env afterwards"
        );
        // The Compose file passes on every setting of a replica, so it serves as their list.
        let is_known = [":", "-"].iter().any(|after| COMPOSE_FILE.contains(&format!("${{{name}{after}")));
        let is_for_compose_only = arguments.systemd && COMPOSE_VARIABLES.contains(&name.as_str());
        ensure!(is_known && !is_for_compose_only, "--set names {name}, which is not a setting: see docs/reference.md#settings");
        variables.push((name.clone(), value.clone()));
    }
    Ok(())
}

/// Formats variables as a file that Compose and systemd read in the same way.
pub(crate) fn format(variables: &Variables) -> Result<String> {
    let mut text = String::new();
    for (name, value) in variables {
        // The value is left out of the message, because it may hold an API key.
        ensure!(
            value.bytes().all(|byte| byte.is_ascii_graphic() && !br##"$#"'`\"##.contains(&byte)),
            "the value of {name} has a space, a quote, `$`, `#`, `\\` or a character that is not ASCII, which Compose and systemd \
             read differently: percent-encode it in a URL, or add the setting to .env afterwards"
        );
        text.extend([name, "=", value, "\n"]);
    }
    Ok(text)
}
