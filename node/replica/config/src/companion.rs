//! Reads the settings of `ollin companion`. The precedence is the same as for a replica: flag, environment, file, default.

use std::path::PathBuf;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use ollin_console::path::PathArgument;
use ollin_drop_in::{CompanionConfig, FeeCeilings, ReplicaHost};

use crate::fault::{ConfigError, ExpectedValue};
use crate::layer::MergedSettings;
use crate::reader::SettingsReader;
use crate::request::Environment;
use crate::section::LogConfig;
use crate::setting::SettingNature::{self, Endpoints, InputFile, Portable, PublishedAddress};
use crate::setting::{SettingFlags, SettingSpec, SettingsTable, text};
use crate::{parse, print};

const MAX_REPLICA_HOSTS: usize = CompanionConfig::MAX_REPLICA_HOSTS;
const REPLICA_SIGNER_PORT: &str = "companion.replica_signer_port";
/// The `OLLIN_` environment variables that a companion accepts without an "unknown variable" warning, although they are not among
/// its settings. They name the configuration file, the build cache, and a directory that Ollin's container image sets.
const NON_SETTING_VARIABLES: [&str; 3] = ["OLLIN_CONFIG", "OLLIN_CACHE", "OLLIN_CLUSTER_DIRECTORY"];

/// All settings of a companion, in the order in which they are printed and their errors are reported.
pub(crate) static SETTINGS: SettingsTable = &[
    setting("log.level", "LOG_LEVEL", Portable, "The log level, with the same filters as on a replica.").default("info"),
    setting("log.json", "LOG_JSON", Portable, "If `true`, each log line is a JSON object.").switch().default("false"),
    setting(
        "companion.replica_hosts",
        "OLLIN_REPLICA_HOSTS",
        Endpoints,
        "The hosts of the replicas, separated by commas. Write each as it was given to `ollin cluster certificates`, but \
         without the port. Do not list witnesses.",
    )
    .list()
    .flag("replica-hosts")
    .when_unset("required"),
    setting(
        "companion.replica_hosts_file",
        "OLLIN_REPLICA_HOSTS_FILE",
        InputFile,
        "A file with one host on each line, which overrides `OLLIN_REPLICA_HOSTS` once it exists. The companion follows a change \
         within two seconds. If the file becomes invalid or vanishes, it logs a warning and keeps its list.",
    )
    .when_unset("`replica-hosts`, beside the secret file"),
    setting(
        "companion.replica_database_port",
        "OLLIN_REPLICA_DATABASE_PORT",
        Portable,
        "The replicas' database port, which is their `OLLIN_DATABASE_PORT`.",
    )
    .number()
    .flag("replica-database-port")
    .default("5432"),
    setting(
        "companion.replica_signer_port",
        "OLLIN_REPLICA_SIGNER_PORT",
        Portable,
        "The replicas' signer port, which is their `OLLIN_SIGNER_PORT`. Without this setting, the companion opens no signer \
         port.",
    )
    .number()
    .flag("replica-signer-port")
    .when_unset("none"),
    setting(
        "companion.database_name",
        "OLLIN_DATABASE_NAME",
        Portable,
        "The name of the cluster's database. `ollin cluster create` prints it, and `ollin status --verbose` shows it.",
    )
    .flag("database-name")
    .when_unset("required"),
    setting(
        "companion.node_url",
        "OLLIN_NODE_URL",
        Endpoints,
        "The node's public port, at which the companion asks [whether the node can work](#the-nodes-state).",
    )
    .when_unset("none"),
    setting(
        "companion.node_fee_ceilings",
        "OLLIN_NODE_FEE_CEILINGS",
        Portable,
        "The node's two [fee ceilings](fees.md#size-the-caps) in gwei, such as `2000,3000`. The status warns of higher prices. A \
         folder sets this where it is needed.",
    )
    .when_unset("those that a folder gives"),
    setting(
        "ports.authority",
        "OLLIN_PORTS_AUTHORITY",
        InputFile,
        "The cluster's `ca.pem`. The companion trusts no other certificate authority.",
    )
    .flag("authority")
    .when_unset("required, unless all replicas are on loopback"),
    setting(
        "ports.secret_file",
        "OLLIN_PORTS_SECRET_FILE",
        InputFile,
        "A file with this node's line `NAME SECRET`. It may have two such lines while you replace the secret. The companion \
         reads the file again when it changes.",
    )
    .flag("secret-file")
    .when_unset("required"),
    setting(
        "ports.listen_address",
        "OLLIN_PORTS_LISTEN_ADDRESS",
        PublishedAddress,
        "The address on which the companion's ports listen. These ports have no TLS, so any other address causes a \
         warning.",
    )
    .default("127.0.0.1"),
    setting(
        "ports.database_port",
        "OLLIN_DATABASE_PORT",
        Portable,
        "The companion's database port. Use it in the node's `VALIDATOR_HA_DATABASE_URL`.",
    )
    .number()
    .default("15432"),
    setting(
        "ports.signer_port",
        "OLLIN_SIGNER_PORT",
        Portable,
        "The companion's signer port. Use it in the node's `remoteSigner`.",
    )
    .number()
    .default("19000"),
    setting(
        "rpc.listen_address",
        "OLLIN_STATUS_LISTEN_ADDRESS",
        PublishedAddress,
        "The address on which only the status port listens, for probes and Prometheus. That port signs nothing.",
    )
    .when_unset("`OLLIN_PORTS_LISTEN_ADDRESS`"),
    setting("rpc.port", "AZTEC_PORT", Portable, "The port that serves `/status`, `/check` and `/metrics`.")
        .number()
        .flag("port")
        .default("18080"),
];

/// Declares a companion setting. If its value is invalid, the error message hides anything that looks like the official node's
/// login secret. That secret is kept in or next to the companion's `.env` file, so it could be pasted into any setting by
/// mistake.
const fn setting(key: &'static str, env: &'static str, nature: SettingNature, description: &'static str) -> SettingSpec {
    text(key, env, nature, description).hiding_port_secrets()
}

/// The complete, validated configuration of a companion.
#[derive(Debug)]
pub struct CompanionSettings {
    /// The replicas to forward requests to, and the ports to listen on.
    pub companion: CompanionConfig,
    pub log: LogConfig,
    /// Warnings about the companion's settings, such as unknown variables. They are logged once at startup.
    pub notes: Vec<String>,
    printed: String,
}

/// The command line of `ollin companion`, before validation.
#[derive(Clone, Debug, Default, Args)]
pub struct CompanionRequest {
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    config: Option<PathArgument>,
    #[command(flatten)]
    flags: CompanionFlags,
}

impl CompanionRequest {
    /// Checks whether the settings ask for a log of JSON, whatever faults the others have.
    pub fn wants_json_log(&self, environment: &Environment) -> bool {
        crate::log_format::wants_json(SETTINGS, self.config.as_deref(), environment)
    }
}

/// The settings of a companion that were given as flags.
#[derive(Clone, Debug, Default)]
struct CompanionFlags(SettingFlags);

impl CompanionSettings {
    /// Reads and validates all settings. The files that they name are read later, when the companion starts.
    ///
    /// # Errors
    /// [`ConfigError`], which lists every problem found.
    pub fn load(request: &CompanionRequest, environment: &Environment) -> Result<Self, ConfigError> {
        let environment = &environment.iter().map(|(name, value)| (name.clone(), ollin_text::unquoted(value))).collect();
        let (mut faults, mut notes) = (Vec::new(), unknown_variables(environment));
        let layers = MergedSettings::merge(SETTINGS, (&request.flags.0, request.config.as_deref()), environment, &mut faults)?;
        let mut reader = SettingsReader::new(&layers, &mut faults);
        let (log, companion) = (LogConfig::read(&mut reader, &mut notes), read(&mut reader));
        let Some((log, companion)) = log.zip(companion).filter(|_| faults.is_empty()) else { return Err(ConfigError { faults }) };
        if !companion.listen.is_loopback() {
            notes.push(format!(
                "OLLIN_PORTS_LISTEN_ADDRESS is {}, and a companion has no TLS: see that only its own node can reach its ports",
                companion.listen
            ));
        }
        Ok(Self { companion, log, notes, printed: print::render(&layers) })
    }

    /// Returns the effective settings as TOML, each with its origin.
    pub fn print(&self) -> &str {
        &self.printed
    }
}

fn read(reader: &mut SettingsReader<'_>) -> Option<CompanionConfig> {
    let replica_hosts = reader.required("companion.replica_hosts", hosts);
    let hosts_file =
        reader.optional("companion.replica_hosts_file", |text| existing_file(text, "write the replicas' hosts into it"));
    let replica_database_port = reader.required("companion.replica_database_port", parse::port);
    let replica_signer_port = reader.optional(REPLICA_SIGNER_PORT, parse::port);
    if replica_signer_port.is_some() && replica_signer_port == replica_database_port {
        reader.refuse(REPLICA_SIGNER_PORT, ExpectedValue::rule("another port than companion.replica_database_port"));
    }
    let node_url = reader
        .optional("companion.node_url", |text| parse::http_url(text).ok_or_else(|| ExpectedValue::rule("an http or https URL")));
    let node_ceilings = reader.optional("companion.node_fee_ceilings", fee_ceilings);
    let database_name = reader.required("companion.database_name", database_name);
    let authority = reader.optional("ports.authority", |text| existing_file(text, "copy the cluster's ca.pem there"));
    let secret_file =
        reader.required("ports.secret_file", |text| existing_file(text, "write this node's line `NAME SECRET` into it"));
    let listen = reader.required("ports.listen_address", parse::ip);
    let status_listen = reader.optional("rpc.listen_address", parse::ip);
    let [database_port, signer_port, status_port] =
        distinct_ports(reader, ["ports.database_port", "ports.signer_port", "rpc.port"]);
    Some(CompanionConfig {
        replica_hosts: replica_hosts?,
        hosts_file: hosts_file.unwrap_or(secret_file.as_ref()?.with_file_name(CompanionConfig::HOSTS_FILE_NAME)),
        replica_database_port: replica_database_port?,
        replica_signer_port,
        database_name: database_name?,
        authority,
        secret_file: secret_file?,
        listen: listen?,
        status_listen: status_listen.or(listen)?,
        database_port: database_port?,
        signer_port: signer_port?,
        status_port: status_port?,
        node_url,
        node_ceilings,
    })
}

fn fee_ceilings(text: &str) -> Result<FeeCeilings, ExpectedValue> {
    let rule = || ExpectedValue::rule("L1_GAS_PRICE_MAX and L1_BLOB_FEE_PER_GAS_MAX of the node in gwei, such as 2000,3000");
    let (gas, blob_gas) = text.split_once(',').ok_or_else(rule)?;
    let [Ok(gas_wei), Ok(blob_gas_wei)] = [gas, blob_gas].map(|gwei| parse::gwei(gwei.trim())) else { return Err(rule()) };
    Ok(FeeCeilings { gas_wei, blob_gas_wei })
}

fn distinct_ports(reader: &mut SettingsReader<'_>, keys: [&str; 3]) -> [Option<u16>; 3] {
    let ports = keys.map(|key| reader.required(key, parse::port));
    for (index, port) in ports.iter().enumerate().filter(|(_, port)| port.is_some()) {
        if let Some(earlier) = ports[..index].iter().position(|other| other == port) {
            reader.refuse(keys[index], ExpectedValue::rule(format!("another port than {}", keys[earlier])));
        }
    }
    ports
}

fn hosts(text: &str) -> Result<Vec<ReplicaHost>, ExpectedValue> {
    let rule = || {
        ExpectedValue::rule("host names or IP addresses, separated by commas")
            .remedy("leave scheme and port out, the ports are OLLIN_REPLICA_DATABASE_PORT and OLLIN_REPLICA_SIGNER_PORT")
    };
    let hosts = text.split(',').map(str::trim).filter(|host| !host.is_empty()).map(str::parse);
    let hosts: Vec<ReplicaHost> = hosts.collect::<Result<_, _>>().map_err(|_| rule())?;
    let has_duplicate = hosts.iter().enumerate().any(|(index, host)| hosts[..index].contains(host));
    match hosts.len() {
        0 => Err(rule()),
        1..=MAX_REPLICA_HOSTS if has_duplicate => {
            Err(ExpectedValue::rule("each host once").remedy("name every replica by its own host"))
        }
        1..=MAX_REPLICA_HOSTS => Ok(hosts),
        count => Err(ExpectedValue::rule(format!("at most {MAX_REPLICA_HOSTS} hosts, not {count}"))),
    }
}

fn database_name(text: &str) -> Result<String, ExpectedValue> {
    let is_id = |id: &str| id.len() == 8 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if text.strip_prefix("ollin-").is_some_and(is_id) {
        return Ok(text.to_owned());
    }
    Err(ExpectedValue::rule("`ollin-` and 8 hex digits")
        .remedy("`ollin status --verbose` at a replica shows the name of its database"))
}

/// Parses a path and rejects it if no such file exists. The value could be a secret pasted by mistake, and a later error from
/// opening the file would print it.
fn existing_file(text: &str, remedy: &str) -> Result<PathBuf, ExpectedValue> {
    let path = if ollin_console::secret::is_key(text) { PathBuf::from(text) } else { parse::path(text)? };
    match path.try_exists() {
        Ok(false) => {
            Err(ExpectedValue::rule(format!("a file that exists{}", ollin_console::path::sought_in(&path))).remedy(remedy))
        }
        Ok(true) | Err(_) => Ok(path),
    }
}

/// Returns a warning for each `OLLIN_` variable that a companion does not read. Other variables are ignored, because the official
/// node may share the same environment file.
fn unknown_variables(environment: &Environment) -> Vec<String> {
    let is_read = |name: &str| NON_SETTING_VARIABLES.contains(&name) || SETTINGS.iter().any(|setting| setting.env == name);
    let unknown =
        environment.iter().filter(|(name, value)| name.starts_with("OLLIN_") && !is_read(name) && !value.trim().is_empty());
    unknown.map(|(name, _)| format!("{name} is set, but a companion has no such setting")).collect()
}

impl Args for CompanionFlags {
    fn augment_args(command: Command) -> Command {
        SettingFlags::declare(SETTINGS, command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for CompanionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.read_matches(SETTINGS, matches);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "Zq3_x8LmT0aBcDeFgHiJkLmNoPqRsTuVw";

    fn load(changes: &[(&str, &str)]) -> Result<CompanionSettings, ConfigError> {
        let required = [
            ("OLLIN_REPLICA_HOSTS", "\"one.example, 192.0.2.2,[2001:db8::3],\""),
            ("OLLIN_DATABASE_NAME", "ollin-1f3a9c07"),
            ("OLLIN_PORTS_SECRET_FILE", "/dev/null"),
        ];
        let environment = required.iter().chain(changes).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        CompanionSettings::load(&CompanionRequest::default(), &environment)
    }

    #[test]
    fn a_minimal_companion_config_gets_default_ports_and_ignores_official_node_variables() {
        let CompanionSettings { companion, notes, .. } = load(&[("VALIDATOR_HA_SIGNING_ENABLED", "true")]).unwrap();
        assert_eq!(
            companion.replica_hosts.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["one.example", "192.0.2.2", "2001:db8::3"]
        );
        let ports = (companion.database_port, companion.signer_port, companion.status_port);
        assert_eq!(ports, (CompanionConfig::DEFAULT_DATABASE_PORT, CompanionConfig::DEFAULT_SIGNER_PORT, 18080));
        assert_eq!((companion.replica_database_port, companion.replica_signer_port, notes), (5432, None, Vec::new()));
    }

    #[test]
    fn a_public_listen_address_and_a_misspelt_variable_each_cause_a_companion_warning() {
        let notes = load(&[("OLLIN_PORTS_LISTEN_ADDRESS", "0.0.0.0"), ("OLLIN_REPLICA_HOST", "a")]).unwrap().notes;
        assert!(notes[0].starts_with("OLLIN_REPLICA_HOST is set") && notes[1].contains("no TLS"), "{notes:?}");
    }

    #[test]
    fn the_status_port_opens_alone_without_a_warning_and_otherwise_follows_the_other_ports() {
        let alone = load(&[("OLLIN_STATUS_LISTEN_ADDRESS", "::")]).unwrap();
        assert!(alone.notes.is_empty() && alone.companion.listen.is_loopback() && alone.companion.status_listen.is_unspecified());
        assert!(load(&[("OLLIN_PORTS_LISTEN_ADDRESS", "0.0.0.0")]).unwrap().companion.status_listen.is_unspecified());
        assert!(load(&[]).unwrap().companion.status_listen.is_loopback());
    }

    #[test]
    fn a_companion_config_error_names_the_setting_and_the_fix_but_no_secret() {
        let url = format!("postgresql://node-1:{SECRET}@one.example:5432/ollin-1f3a9c07");
        for (name, value, expected) in [
            ("OLLIN_REPLICA_HOSTS", "", "set OLLIN_REPLICA_HOSTS, --replica-hosts"),
            ("OLLIN_REPLICA_HOSTS", "one.example:7000", "is one.example:7000, expected host names"),
            ("OLLIN_REPLICA_HOSTS", "one.example,ONE.example", "each host once"),
            ("OLLIN_REPLICA_HOSTS", &url, "leave scheme and port out"),
            ("OLLIN_REPLICA_SIGNER_PORT", &format!("http://127.0.0.1:9000/{SECRET}"), "a port from 1"),
            ("OLLIN_REPLICA_SIGNER_PORT", "5432", "another port than companion.replica_database_port"),
            ("OLLIN_DATABASE_NAME", &url, "ollin status"),
            ("OLLIN_PORTS_SECRET_FILE", SECRET, "a file that exists"),
            ("OLLIN_PORTS_SECRET_FILE", &"ab".repeat(32), "a file that exists"),
            ("OLLIN_PORTS_SECRET_FILE", &format!("node-1 {SECRET}"), "a file that exists"),
            ("OLLIN_PORTS_SECRET_FILE", "/etc/ollin/companion/none", "is /etc/ollin/companion/none, expected a file"),
            ("AZTEC_PORT", "19000", "another port than ports.signer_port"),
        ] {
            let said = load(&[(name, value)]).unwrap_err().to_string();
            assert!(said.contains(name) && said.contains(expected) && !said.contains(SECRET), "{said}");
        }
    }
}
