//! Renders the effective settings as a TOML file, with secrets hidden.

use std::fmt::Write;

use crate::layer::{MergedSettings, SourcedValue};
use crate::redaction;
use crate::setting::{SettingSpec, ValueKind};

/// Renders one line per setting, grouped by section, with the value's origin in a trailing comment.
pub(crate) fn render(layers: &MergedSettings) -> String {
    let mut text = String::from("# Settings in force. Hidden parts are marked <hidden>; the file cannot be used with them.\n");
    let mut section = "";
    for setting in layers.table {
        let (own, name) = setting.key.split_once('.').unwrap_or(("", setting.key));
        if own != section {
            section = own;
            append(&mut text, format_args!("\n[{section}]\n"));
        }
        match layers.get(setting.key) {
            Some(value) => append(&mut text, format_args!("{name} = {} # {}\n", literal(setting, value), value.origin)),
            None => append(&mut text, format_args!("# {name} is not set ({})\n", setting.env)),
        }
    }
    text
}

fn literal(setting: &SettingSpec, value: &SourcedValue) -> String {
    let shown = redaction::show(setting.secrecy, &value.text);
    match setting.form {
        ValueKind::Number if value.text.parse::<u64>().is_ok() => shown,
        ValueKind::Switch if matches!(value.text.as_str(), "1" | "true" | "TRUE") => "true".into(),
        ValueKind::Switch => "false".into(),
        ValueKind::List => {
            let items: Vec<_> = shown.split(',').map(|item| toml::Value::from(item).to_string()).collect();
            format!("[{}]", items.join(", "))
        }
        ValueKind::Text | ValueKind::Number => toml::Value::from(shown).to_string(),
    }
}

fn append(text: &mut String, line: std::fmt::Arguments<'_>) {
    text.write_fmt(line).expect("a String takes every write");
}
