//! Formats a log event as one line of JSON, in which numbers are numbers.

use std::fmt::{self, Debug};

use serde::Serialize;
use serde_json::{Map, Number, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The fields that stay text even if they have only digits, because a collector needs one type for each field. An amount of wei
/// may not fit into a number.
const TEXT_FIELDS: [&str; 9] = ["message", "error", "reason", "node", "path", "file", "directory", "amount", "penalty"];

/// The format of `LOG_JSON`. The library's own writes a slot or a term as text, because it is recorded through `Display`.
pub(crate) struct JsonFormat;

#[derive(Serialize)]
struct JsonLine<'a> {
    timestamp: String,
    level: &'static str,
    fields: Map<String, Value>,
    target: &'a str,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>, N: for<'a> FormatFields<'a> + 'static> FormatEvent<S, N> for JsonFormat {
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut line = JsonLine::new(*event.metadata().level(), event.metadata().target());
        event.record(&mut line);
        writeln!(writer, "{line}")
    }
}

/// Returns the line of an error that ends the process. No filter applies to it.
pub(crate) fn last_line(message: String) -> String {
    let mut line = JsonLine::new(Level::ERROR, "ollin");
    line.fields.insert("message".to_owned(), message.into());
    line.to_string()
}

impl<'a> JsonLine<'a> {
    fn new(level: Level, target: &'a str) -> Self {
        let mut timestamp = String::new();
        // A line without its time is better than none.
        let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
        Self { timestamp, level: level.as_str(), fields: Map::new(), target }
    }
}

impl Visit for JsonLine<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.fields.insert(field.name().to_owned(), value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.insert(field.name().to_owned(), value.into());
    }

    /// Records every value that is neither a string nor a boolean, including the built-in numbers.
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let text = format!("{value:?}");
        // Only a value that is written back unchanged is a number. That excludes leading zeros, and integers beyond 64 bits.
        let number =
            text.parse::<Number>().ok().filter(|number| number.to_string() == text && !TEXT_FIELDS.contains(&field.name()));
        self.fields.insert(field.name().to_owned(), number.map_or(Value::String(text), Value::Number));
    }
}

impl fmt::Display for JsonLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::sync::Mutex;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_number_is_a_number_however_it_is_recorded_and_a_name_stays_text() {
        let (reader, pipe) = std::io::pipe().unwrap();
        let subscriber = tracing_subscriber::fmt().event_format(JsonFormat).with_writer(Mutex::new(pipe)).finish();
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(slot = %7, took_ms = 8_u128, skew = -9, pace = 1.5, node = %1, hash = %"007", ok = true, "a\nb");
        });
        let line: Value = serde_json::from_str(&BufReader::new(reader).lines().next().unwrap().unwrap()).unwrap();
        let fields =
            json!({"message": "a\nb", "slot": 7, "took_ms": 8, "skew": -9, "pace": 1.5, "node": "1", "hash": "007", "ok": true});
        assert_eq!((&line["level"], &line["fields"]), (&json!("WARN"), &fields));
    }
}
