//! Derives the settings of a connection from its URL and the environment, as node-postgres does. Like that client, it ignores the
//! parameters that it does not know, such as `pgbouncer`.
//!
//! Source: npm pg 8, `lib/connection-parameters.js`; npm pg-connection-string 2, `index.js`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result};
use ollin_console::errln;
use ollin_http::Verification;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, SslNegotiation};

use super::tls::TlsSettings;
use super::{password_file, url_parameters};

const DEFAULT_PORT: u16 = 5432;
/// The parameters that an environment variable sets if the URL does not.
const VARIABLES: [(&str, &str); 7] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("database", "PGDATABASE"),
    ("options", "PGOPTIONS"),
    ("application_name", "PGAPPNAME"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
];
/// The parameters that go to tokio-postgres unchanged, if it accepts their value.
const PASSED_ON: [&str; 9] = [
    "user",
    "password",
    "dbname",
    "options",
    "application_name",
    "hostaddr",
    "connect_timeout",
    "target_session_attrs",
    "load_balance_hosts",
];

type Parameters = BTreeMap<String, String>;
/// A function that returns the value of an environment variable, unless it is unset or empty.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct ConnectionSettings {
    pub(super) config: Config,
    pub(super) tls: TlsSettings,
}

impl ConnectionSettings {
    /// Reads a URL, or libpq's form `host=... user=...`.
    pub(super) fn read(text: &str, variable: Environment<'_>) -> Result<Self> {
        let mut settings = match url_parameters::parse(text) {
            Some(parameters) => Self::from_url(parameters, variable)?,
            None => Self::from_pairs(text, variable)?,
        };
        if settings.config.get_password().is_none()
            && let Some(password) = variable("PGPASSWORD").or_else(|| password_from_file(&settings.config, variable))
        {
            settings.config.password(password);
        }
        Ok(settings)
    }

    /// Reads libpq's form. `PGSSLMODE` applies unless the text has an `sslmode`.
    fn from_pairs(text: &str, variable: Environment<'_>) -> Result<Self> {
        // The library's error is left out, because it may quote a part of the password.
        let parse =
            |text: &str| text.parse::<Config>().ok().context("expected a URL such as postgresql://USER:PASSWORD@HOST/DATABASE");
        let mut config = parse(text)?;
        // The library reports `prefer` also if the text has no `sslmode`. To tell the two apart, parse the text again with
        // `sslmode=disable` in front, which a mode in the text overrides.
        let has_sslmode = parse(&format!("sslmode=disable {text}"))?.get_ssl_mode() == config.get_ssl_mode();
        let (mode, verification) = if !has_sslmode && variable("PGSSLMODE").as_deref() == Some("require") {
            // For libpq, this mode demands TLS and accepts any certificate.
            (SslMode::Require, Verification::None)
        } else if !has_sslmode {
            tls_mode(&Parameters::new(), variable)
        } else if config.get_ssl_mode() == SslMode::Require {
            (SslMode::Require, Verification::Full)
        } else {
            (config.get_ssl_mode(), Verification::None)
        };
        config.ssl_mode(mode);
        let extra_roots = variable("NODE_EXTRA_CA_CERTS").map(PathBuf::from);
        Ok(Self { config, tls: TlsSettings { verification, extra_roots, ..TlsSettings::default() } })
    }

    fn from_url(mut parameters: Parameters, variable: Environment<'_>) -> Result<Self> {
        for (name, from) in VARIABLES.into_iter().chain([("user", "USER")]) {
            if let Some(value) = variable(from) {
                parameters.entry(name.to_owned()).or_insert(value);
            }
        }
        if parameters.get("channel_binding").is_some_and(|binding| binding == "require") {
            errln!("warning: channel_binding=require is ignored, as by the official nodes: use sslmode=verify-full instead");
        }
        let mut config = config(&parameters)?;
        let (mode, verification) = tls_mode(&parameters, variable);
        config.ssl_mode(mode);
        if mode == SslMode::Require && parameters.get("sslnegotiation").is_some_and(|kind| kind == "direct") {
            config.ssl_negotiation(SslNegotiation::Direct);
        }
        let file = |name: &str| parameters.get(name).filter(|_| mode != SslMode::Disable).map(PathBuf::from);
        let tls = TlsSettings {
            verification,
            roots: file("sslrootcert"),
            extra_roots: variable("NODE_EXTRA_CA_CERTS").map(PathBuf::from),
            identity: file("sslcert").zip(file("sslkey")),
            is_direct: config.get_ssl_negotiation() == SslNegotiation::Direct,
        };
        Ok(Self { config, tls })
    }
}

/// Returns the client's configuration, apart from TLS.
fn config(parameters: &Parameters) -> Result<Config> {
    let pair = |name: &str| Some(format!("{name}='{}' ", parameters.get(name)?.replace('\\', "\\\\").replace('\'', "\\'")));
    let pairs: String = PASSED_ON.into_iter().filter_map(pair).filter(|pair| pair.parse::<Config>().is_ok()).collect();
    let mut config: Config = pairs.parse()?;
    if let Some(database) = parameters.get("database") {
        config.dbname(database);
    }
    for host in parameters.get("host").map_or("localhost", String::as_str).split(',') {
        config.host(host);
    }
    for port in parameters.get("port").into_iter().flat_map(|ports| ports.split(',')) {
        config.port(if port.is_empty() { DEFAULT_PORT } else { port.parse().context("the port is not a number up to 65535")? });
    }
    Ok(config)
}

/// Decides whether TLS is used, and what is verified.
///
/// It differs from node-postgres only where nothing asks for verification. TLS is then used if the server offers it, whereas
/// node-postgres uses none by default, and demands a verified server for `prefer`.
fn tls_mode(parameters: &Parameters, variable: Environment<'_>) -> (SslMode, Verification) {
    let get = |name: &str| parameters.get(name).map(String::as_str);
    let names_files = ["sslrootcert", "sslcert", "sslkey"].into_iter().any(|name| get(name).is_some());
    let from_environment = variable("PGSSLMODE").filter(|mode| mode != "allow");
    let mode = match (get("sslmode"), get("ssl")) {
        (Some(mode), _) => Some(mode),
        (None, _) if names_files => Some("verify-full"),
        (None, Some("0" | "false")) => Some("disable"),
        (None, Some("no-verify")) => Some("no-verify"),
        (None, Some(_)) => Some("verify-full"),
        (None, None) if get("sslnegotiation") == Some("direct") => Some("verify-full"),
        (None, None) => from_environment.as_deref(),
    };
    let as_libpq = get("uselibpqcompat") == Some("true") && get("sslmode").is_some();
    let has_roots = get("sslrootcert").is_some();
    match mode {
        Some("disable") => (SslMode::Disable, Verification::None),
        None => (SslMode::Prefer, Verification::None),
        Some("prefer") if as_libpq || !has_roots => (SslMode::Prefer, Verification::None),
        Some("no-verify") => (SslMode::Require, Verification::None),
        Some("require") if as_libpq && !has_roots => (SslMode::Require, Verification::None),
        Some(_) if variable("NODE_TLS_REJECT_UNAUTHORIZED").is_some_and(|value| value == "0") => {
            errln!("warning: NODE_TLS_REJECT_UNAUTHORIZED=0 is set, so the database's certificate is not verified");
            (SslMode::Require, Verification::None)
        }
        Some("require" | "verify-ca") if as_libpq && has_roots => (SslMode::Require, Verification::Authority),
        Some(_) => (SslMode::Require, Verification::Full),
    }
}

fn password_from_file(config: &Config, variable: Environment<'_>) -> Option<String> {
    let path = variable("PGPASSFILE").map(PathBuf::from).or_else(|| Some(PathBuf::from(variable("HOME")?).join(".pgpass")))?;
    let host = match config.get_hosts().first()? {
        Host::Tcp(name) => name.clone(),
        Host::Unix(folder) => folder.display().to_string(),
    };
    let (port, user) = (config.get_ports().first().unwrap_or(&DEFAULT_PORT).to_string(), config.get_user()?);
    let file = ollin_text::read(Some(path.as_path()).filter(|path| path.is_file())?, ollin_text::limit::SETTINGS);
    let file = file.inspect_err(|error| errln!("warning: the password file {} is ignored: {error}", path.display())).ok()?;
    password_file::find(&file, [&host, &port, config.get_dbname().unwrap_or(user), user])
}

#[cfg(test)]
mod tests;
