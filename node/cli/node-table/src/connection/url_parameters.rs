//! Splits a PostgreSQL URL into named parameters. A URL parser would not do, because these URLs may lack a host, list several
//! hosts, or have a password whose characters are not escaped.
//!
//! Source: npm pg-connection-string 2, `index.js`.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// Returns the parameters of a URL, or `None` if the text is not a URL. The parts before the query get the names `user`,
/// `password`, `host`, `port` and `database`, and the query overrides the first four. Empty values are left out.
pub(super) fn parse(text: &str) -> Option<BTreeMap<String, String>> {
    let (mut parts, query) = if text.starts_with('/') {
        let (folder, database) = text.split_once(' ').unwrap_or((text, ""));
        (vec![("host", folder.to_owned()), ("database", database.to_owned())], "")
    } else if let Some(rest) = text.strip_prefix("socket:") {
        let (login, rest) = rest.split_once('@').unwrap_or(("", rest));
        let (folder, query) = rest.split_once('?').unwrap_or((rest, ""));
        let database = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "db");
        let mut parts = vec![("host", decode(folder)), ("database", database.unwrap_or_default().1.into_owned())];
        parts.extend(login_parts(login.trim_start_matches('/')));
        (parts, query)
    } else {
        split(text.split_once("://").filter(|(scheme, _)| !scheme.contains('='))?.1)
    };
    parts.retain(|(_, value)| !value.is_empty());
    let in_query = url::form_urlencoded::parse(query.as_bytes()).into_owned();
    let in_query = in_query.filter(|(name, value)| name != "database" && !value.is_empty());
    Some(parts.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(in_query).collect())
}

/// Splits what follows the scheme into the named parts and the query.
fn split(text: &str) -> (Vec<(&'static str, String)>, &str) {
    let authority = text.split(['/', '?', '#']).next().unwrap_or_default();
    // If what looks like a port is not a number, it is the start of a password with an unescaped `/`, `?` or `#`.
    let has_valid_ports = hosts(authority).all(|(_, port)| port.is_empty() || port.parse::<u16>().is_ok());
    // A password may also start with `/`, or with digits and `/`. Its `@` then comes before the query.
    let before_query = text.split('?').next().unwrap_or_default();
    let login_end = authority
        .rfind('@')
        .or_else(|| text.rfind('@').filter(|_| !has_valid_ports))
        .or_else(|| before_query.rfind('@').filter(|_| authority.contains(':')));
    let (login, rest) = login_end.map_or(("", text), |at| (&text[..at], &text[at + 1..]));
    let rest = rest.split('#').next().unwrap_or_default();
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (names, ports): (Vec<_>, Vec<_>) = hosts(authority).unzip();
    let mut parts = vec![("host", decode(&names.join(","))), ("port", ports.join(",")), ("database", decode(database))];
    parts.extend(login_parts(login));
    (parts, query)
}

fn login_parts(login: &str) -> [(&'static str, String); 2] {
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    [("user", decode(user)), ("password", decode(password))]
}

/// Returns each host in a comma-separated list with its port, which may be empty.
fn hosts(list: &str) -> impl Iterator<Item = (&str, &str)> {
    list.split(',').map(|host| {
        let (name, port) = host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, ""));
        (name.trim_matches(['[', ']']), port)
    })
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_a_postgres_url_may_contain_unescaped_slashes() {
        for password in ["/Xy9", "12/ab", "a/b"] {
            let parameters = parse(&format!("postgres://aztec:{password}@db/ha")).unwrap();
            assert_eq!(["password", "host", "database"].map(|name| parameters[name].as_str()), [password, "db", "ha"]);
        }
    }
}
