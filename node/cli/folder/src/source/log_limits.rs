//! Limits the log files of a Compose service, on hosts whose Docker writes such files. Any other log driver stays as it is.

use serde::{Deserialize, Serialize};

use super::SourceFolder;

pub(super) const REPLICA_LOG_LIMITS: &str = r#"{max-size: 50m, max-file: "5"}"#;
pub(super) const COMPANION_LOG_LIMITS: &str = r#"{max-size: 20m, max-file: "3"}"#;
/// The line of a service after which the limits stand.
const PRECEDING_LINE: &str = "    security_opt: [\"no-new-privileges:true\"]\n";

/// A log driver of Docker that takes limits for its files. The others refuse to start a container with such options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum FileLogDriver {
    JsonFile,
    Local,
}

impl FileLogDriver {
    /// Returns the driver that Docker calls `name`, if it is one of these.
    pub fn named(name: &str) -> Option<Self> {
        [Self::JsonFile, Self::Local].into_iter().find(|driver| driver.to_string() == name)
    }
}

impl SourceFolder {
    /// Notes Docker's default log driver on the host whose generated folder is `host`.
    pub fn note_log_driver(&mut self, host: String, driver: &str) {
        match FileLogDriver::named(driver) {
            Some(driver) => self.history.log_drivers.insert(host, driver),
            None => self.history.log_drivers.remove(&host),
        };
    }

    pub(super) fn log_driver(&self, host: &str) -> Option<FileLogDriver> {
        self.history.log_drivers.get(host).copied()
    }
}

/// Adds `limits` to the one service in `template`. The driver is named, so that the service still starts after the host has got
/// another default.
pub(super) fn with_log_limits(template: &str, driver: Option<FileLogDriver>, limits: &str) -> String {
    let logging =
        driver.map(|driver| format!("    logging:\n      driver: {driver}\n      options: {limits}\n")).unwrap_or_default();
    template.replace(PRECEDING_LINE, &format!("{PRECEDING_LINE}{logging}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::source::parse_yaml;
    use crate::templates::{COMPOSE_COMPANION, COMPOSE_FILE};

    #[test]
    fn only_a_driver_that_writes_files_gets_limits_and_none_is_replaced() {
        for (template, service) in [(COMPOSE_FILE, "aztec-sequencer"), (COMPOSE_COMPANION, "ollin-companion")] {
            let logging = |driver| {
                let file = with_log_limits(template, FileLogDriver::named(driver), REPLICA_LOG_LIMITS);
                parse_yaml(&file).unwrap()["services"][service]["logging"].take()
            };
            for driver in ["json-file", "local"] {
                assert_eq!(logging(driver), json!({"driver": driver, "options": {"max-size": "50m", "max-file": "5"}}));
            }
            for driver in ["journald", "syslog", "loki", "none"] {
                assert_eq!(logging(driver), Value::Null);
            }
        }
    }
}
