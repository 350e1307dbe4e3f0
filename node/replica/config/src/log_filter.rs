//! Translates `LOG_LEVEL` from the official node's syntax into directives for `tracing_subscriber::EnvFilter`.
//!
//! Source: npm @aztec/foundation 4.1.2, `src/log/log-filters.ts`.

use crate::fault::ExpectedValue;

/// The libraries that are too noisy at `debug` and `trace`. They stay at `info` unless `LOG_LEVEL` names them.
const LIBRARIES: [&str; 11] =
    ["discv5", "h2", "hyper", "hyper_util", "libp2p", "multistream_select", "openraft", "reqwest", "rustls", "tower", "yamux"];

/// The official node's module names, each with the log targets that correspond to it in Ollin.
const MODULES: [(&str, &[&str]); 17] = [
    ("archiver", &["ollin_archiver"]),
    ("sequencer", &["ollin_sequencer", "ollin_builder"]),
    ("sequencer-client", &["ollin_sequencer", "ollin_builder", "ollin_publisher"]),
    ("publisher", &["ollin_publisher"]),
    ("slasher", &["ollin_votes"]),
    ("validator", &["ollin_sequencer", "ollin_validator", "ollin_builder"]),
    ("p2p", &["ollin_p2p", "ollin_gossip"]),
    ("ethereum", &["ollin_l1"]),
    ("l1", &["ollin_l1"]),
    ("json-rpc", &["ollin_rpc"]),
    ("rpc", &["ollin_rpc"]),
    ("node-keystore", &["ollin_keystore"]),
    ("keystore", &["ollin_keystore"]),
    ("consensus", &["ollin_consensus"]),
    ("raft", &["openraft"]),
    ("aztec-node", &["ollin"]),
    ("node", &["ollin"]),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogLevelDirectives {
    /// The log filter, in the syntax of `tracing_subscriber::EnvFilter`.
    pub(crate) directives: String,
    /// The module names in `LOG_LEVEL` that have no equivalent in Ollin.
    pub(crate) unknown_modules: Vec<String>,
}

/// Parses a value of the form `level;level:module,module;...`. A later filter overrides an earlier filter for the same module.
pub(crate) fn parse(text: &str) -> Result<LogLevelDirectives, ExpectedValue> {
    let rule = || {
        ExpectedValue::rule("a level, then filters, such as info;debug:sequencer,archiver")
            .remedy("levels are silent, fatal, error, warn, info, verbose, debug, trace")
    };
    let mut parts = text.split(';').map(str::trim);
    let base = level(parts.next().unwrap_or_default()).ok_or_else(rule)?;
    let mut directives = vec![base.to_owned()];
    if matches!(base, "debug" | "trace") {
        directives.extend(LIBRARIES.iter().map(|library| format!("{library}=info")));
    }
    let mut unknown_modules = Vec::new();
    for part in parts.filter(|part| !part.is_empty()) {
        let (word, modules) = part.split_once(':').ok_or_else(rule)?;
        let word = level(word.trim()).ok_or_else(rule)?;
        for module in modules.split(',').map(str::trim).filter(|module| !module.is_empty()) {
            let targets = targets(module).ok_or_else(rule)?;
            if targets.is_empty() {
                unknown_modules.push(module.to_owned());
            }
            directives.extend(targets.iter().map(|target| format!("{target}={word}")));
        }
    }
    Ok(LogLevelDirectives { directives: directives.join(","), unknown_modules })
}

/// Maps one of the official node's eight log levels to one of the six levels of `tracing`.
fn level(word: &str) -> Option<&'static str> {
    Some(match word {
        "silent" => "off",
        "fatal" | "error" => "error",
        "warn" => "warn",
        "info" => "info",
        "verbose" | "debug" => "debug",
        "trace" => "trace",
        _ => return None,
    })
}

/// Returns the log targets for a module name, or an empty list for an unknown module. An Ollin module path or a known library is
/// its own target. Returns `None` if the name has invalid characters.
fn targets(module: &str) -> Option<Vec<String>> {
    if !module.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-:".contains(&byte)) {
        return None;
    }
    if module.starts_with("ollin") || LIBRARIES.contains(&module) {
        return Some(vec![module.to_owned()]);
    }
    // The official node treats `sequencer:publisher` as part of `sequencer`, so only the text before the colon selects the
    // module.
    let head = module.split(':').next().unwrap_or(module);
    let known = MODULES.iter().find(|(name, _)| *name == head);
    Some(known.map(|(_, targets)| targets.iter().map(|&target| target.to_owned()).collect()).unwrap_or_default())
}
