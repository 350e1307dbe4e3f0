//! Reads `LOG_JSON` alone, because the error about invalid settings must have the log's format too.

use std::path::Path;

use crate::layer::MergedSettings;
use crate::parse;
use crate::request::{Environment, StartRequest};
use crate::setting::{SETTINGS, SettingFlags, SettingsTable};

impl StartRequest {
    /// Checks whether the settings ask for a log of JSON, whatever faults the others have.
    pub fn wants_json_log(&self, environment: &Environment) -> bool {
        wants_json(SETTINGS, self.file.as_deref(), environment)
    }
}

pub(crate) fn wants_json(table: SettingsTable, file: Option<&Path>, environment: &Environment) -> bool {
    let environment: Environment = environment.iter().map(|(name, value)| (name.clone(), ollin_text::unquoted(value))).collect();
    let is_on = |text: &str| parse::switch(text.trim()).unwrap_or(false);
    if let Some(text) = environment.get("LOG_JSON").filter(|text| !text.trim().is_empty()) {
        return is_on(text);
    }
    // A pipe can be read only once, and the settings need it.
    let is_plain_file = file.or(environment.get("OLLIN_CONFIG").map(Path::new)).is_some_and(Path::is_file);
    let merge = || MergedSettings::merge(table, (&SettingFlags::default(), file), &environment, &mut Vec::new());
    is_plain_file && merge().is_ok_and(|settings| settings.get("log.json").is_some_and(|value| is_on(&value.text)))
}
