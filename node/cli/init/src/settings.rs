//! Derives the variables in a host's `.env`.

use anyhow::{Result, bail, ensure};
use ollin_config::SettingNature;
use url::Url;

use crate::address;
use crate::arguments::{ClusterUse, DEFAULT_CLUSTER_PORT, Host, InitArgs};
use crate::assignment::Assignment;
use crate::file::{self, CopiedFile};
use crate::monitoring::METRICS_KEY_HASH;
use crate::runtime::Runtime;

/// The public port of a replica that shares its host with an official node.
pub(crate) const SHARED_PUBLIC_PORT: u16 = 28080;
pub(crate) const AUTO_ADMIT: &str = "OLLIN_AUTO_ADMIT";
pub(crate) const L1_ENDPOINTS: &str = "ETHEREUM_HOSTS";
pub(crate) const CONTAINER_KEYSTORE: &str = "OLLIN_CONTAINER_KEYSTORE";
const TOKEN_LABEL: &str = "OLLIN_PKCS11_TOKEN";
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
    pub(crate) metrics_key_hash: Option<String>,
}

/// The variables of one host, with the files that they need and the warnings about them.
pub(crate) struct HostSettings {
    pub(crate) variables: Variables,
    pub(crate) copies: Vec<CopiedFile>,
    pub(crate) warnings: Vec<String>,
}

impl HostSettings {
    /// Adds a value of `--set` or `--set-on`, as the setting's nature demands.
    fn assign(&mut self, given: &Assignment, runtime: Runtime) -> Result<()> {
        let (flag, name) = (given.flag(), &given.variable);
        if given.host.is_some() && name == L1_ENDPOINTS {
            self.variables.retain(|(own, _)| own != name);
        }
        if FIXED_VARIABLES.contains(&name.as_str()) || self.has(name) {
            bail!("{flag} names {name}, which this command decides: use its own flag if it has one, or edit .env afterwards");
        }
        if let Some(copy) = CopiedFile::of(given, runtime) {
            let (source, path) = (copy.source.display(), format!("{}/{}", runtime.cluster_directory(), copy.name()));
            self.warnings.push(format!("{name} names {source}, which was copied: a replica reads only its copy, at {path}"));
            self.variables.push((name.clone(), path));
            self.copies.push(copy);
        } else {
            self.warnings.extend(check_nature(given, runtime)?);
            self.variables.push((name.clone(), given.value.clone()));
        }
        Ok(())
    }

    fn has(&self, variable: &str) -> bool {
        self.variables.iter().any(|(name, _)| name == variable)
    }
}

pub(crate) fn of_host(arguments: &InitArgs, shared: &SharedValues, id: u64, host: &Host) -> Result<HostSettings> {
    let mut settings = HostSettings { variables: decided(arguments, shared, id, host), copies: Vec::new(), warnings: Vec::new() };
    let own = || arguments.assignments_of(id, host);
    let for_all = arguments.settings.iter().filter(|given| own().all(|own| own.variable != given.variable));
    for given in for_all.chain(own()) {
        settings.assign(given, arguments.runtime())?;
    }
    let all_interfaces = if host.is_ipv6() { "::" } else { "0.0.0.0" };
    let ports_address = (arguments.usage == ClusterUse::Signing).then_some(("OLLIN_PORTS_LISTEN_ADDRESS", all_interfaces));
    let metrics_key = shared.metrics_key_hash.as_deref().map(|hash| (METRICS_KEY_HASH, hash));
    // Compose publishes the admin port only on loopback anyway.
    let admin_address = arguments.systemd.then_some(("OLLIN_ADMIN_LISTEN_ADDRESS", "127.0.0.1"));
    for (name, default) in
        [("OLLIN_LISTEN_ADDRESS", "127.0.0.1")].into_iter().chain(admin_address).chain(ports_address).chain(metrics_key)
    {
        if !settings.has(name) {
            settings.variables.push((name.to_owned(), default.to_owned()));
        }
    }
    Ok(settings)
}

/// Returns the database port and the signer port. On a node's host, PostgreSQL and Web3Signer may have the usual ones, and a
/// companion expects the same ports at all replicas.
pub(crate) fn node_ports(arguments: &InitArgs) -> (u16, u16) {
    if arguments.hosts.iter().any(|host| arguments.is_shared(host)) { (25432, 29000) } else { (5432, 9000) }
}

/// Returns the variables that follow from the command's own flags.
fn decided(arguments: &InitArgs, shared: &SharedValues, id: u64, host: &Host) -> Variables {
    let mut variables = Variables::new();
    let mut set = |name: &str, value: &dyn ToString| variables.push((name.to_owned(), value.to_string()));
    set("OLLIN_REPLICA_ID", &id);
    set("AZTEC_ADMIN_API_KEY_HASH", &shared.admin_key_hash);
    set("NETWORK", &arguments.network);
    set("L1_CHAIN_ID", &shared.chain_id);
    set(L1_ENDPOINTS, &arguments.l1_rpc_urls.iter().map(Url::as_str).collect::<Vec<_>>().join(","));
    if let Some(registry) = arguments.registry_contract_address {
        set("REGISTRY_CONTRACT_ADDRESS", &registry.get());
    }
    if host.port != DEFAULT_CLUSTER_PORT && !arguments.systemd {
        set("OLLIN_CLUSTER_PORT", &host.port);
    }
    if arguments.usage == ClusterUse::Signing {
        let (database_port, signer_port) = node_ports(arguments);
        let cluster = arguments.runtime().cluster_directory();
        set("OLLIN_DATABASE_PORT", &database_port);
        set("OLLIN_PORTS_SECRET_FILE", &format!("{cluster}/secrets"));
        set("OLLIN_PORTS_CERTIFICATE", &format!("{cluster}/ports-cert.pem"));
        set("OLLIN_PORTS_KEY", &format!("{cluster}/ports-key.pem"));
        match arguments.keystore {
            Some(_) => set("OLLIN_SIGNER_PORT", &signer_port),
            None => set(if arguments.systemd { "KEY_STORE_DIRECTORY" } else { CONTAINER_KEYSTORE }, &""),
        }
    }
    if arguments.only_signer {
        set(AUTO_ADMIT, &true);
    }
    variables
}

/// Checks that a value can be written unchanged for the hosts that it is given to. Returns a warning if there is one.
fn check_nature(given: &Assignment, runtime: Runtime) -> Result<Option<String>> {
    let (flag, name) = (given.flag(), &given.variable);
    match given.nature() {
        SettingNature::Membership => bail!(
            "{flag} names {name}, which must agree with one host's entry in cluster.json, and this command makes only full \
             replicas: leave it out, and make other members with `ollin cluster certificates`"
        ),
        SettingNature::Identity if given.host.is_none() => {
            bail!("--set gives every host the same {name}, which belongs to one host: leave it out, or {}", given.remedy("VALUE"))
        }
        SettingNature::Chain if given.host.is_some() => {
            bail!("{flag} names {name}, on which all replicas must agree: give it with --set")
        }
        // Endpoints are checked once the settings are read, because flags and the network's file name some too.
        SettingNature::Portable | SettingNature::Chain | SettingNature::Identity | SettingNature::Endpoints => Ok(None),
        SettingNature::ListenAddress | SettingNature::PublishedAddress => address::check_listener(given, runtime),
        SettingNature::IdentityFile => file::check_identity(given, runtime),
        SettingNature::InputFile | SettingNature::InstalledPath => Ok(Some(file::not_copied_warning(given, runtime))),
        SettingNature::OutputPath => Ok(file::unwritable_warning(given, runtime)),
    }
}

/// Formats variables as a file that Compose and systemd read in the same way.
pub(crate) fn format(variables: &Variables) -> Result<String> {
    let mut text = String::new();
    for (name, value) in variables {
        let may_have_spaces = name == TOKEN_LABEL;
        // The value is left out of the message, because it may hold an API key.
        ensure!(
            value
                .bytes()
                .all(|byte| (byte.is_ascii_graphic() || byte == b' ' && may_have_spaces) && !br##"$#"'`\"##.contains(&byte)),
            "the value of {name} has a space, a quote, `$`, `#`, `\\` or a character that is not ASCII, which Compose and systemd \
             read differently: percent-encode it in a URL, or add the setting to .env afterwards"
        );
        let quote = if value.contains(' ') { "\"" } else { "" };
        text.extend([name, "=", quote, value, quote, "\n"]);
    }
    Ok(text)
}
