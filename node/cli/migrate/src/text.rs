//! The names of a database and of a moment, as the questions and the reports of both commands print them.

use reqwest::Url;
use time::OffsetDateTime;

/// Names the database at `url`, without its password.
pub(super) fn database_name(url: &str) -> String {
    let Ok(url) = Url::parse(url) else { return "the nodes' database".to_owned() };
    let host = url.host_str().filter(|host| !host.is_empty()).unwrap_or("a socket");
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    match url.path().trim_start_matches('/') {
        "" => format!("the default database at {host}{port}"),
        name => format!("the database {name} at {host}{port}"),
    }
}

/// Formats a Unix time with the time of day first.
pub(super) fn time_of_day(timestamp: u64) -> String {
    match i64::try_from(timestamp).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok()) {
        Some(at) => format!("{:02}:{:02}:{:02} UTC on {}", at.hour(), at.minute(), at.second(), at.date()),
        None => format!("Unix time {timestamp}"),
    }
}

/// Returns the Unix time by this machine's clock.
pub(super) fn now() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_is_named_without_its_password() {
        assert_eq!(
            database_name("postgresql://a:secret@db.test:5433/aztec?password=secret"),
            "the database aztec at db.test:5433"
        );
        assert_eq!(database_name("postgres://a:secret@db.test"), "the default database at db.test");
        assert_eq!(database_name("host=db.test password=secret"), "the nodes' database");
    }

    #[test]
    fn a_time_has_its_zone_and_its_day() {
        assert_eq!(time_of_day(86_400 + 3_723), "01:02:03 UTC on 1970-01-02");
    }
}
