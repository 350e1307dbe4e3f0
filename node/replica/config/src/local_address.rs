//! Finds endpoints on the local machine. In a container, such an address names the container itself.

use ollin_p2p::NodeRecord;
use reqwest::Url;

use crate::layer::MergedSettings;
use crate::parse;
use crate::setting::SettingNature;

/// A setting that names an endpoint on the local machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalEndpoint {
    pub variable: &'static str,
    /// The endpoint's host name or IP address. The rest of its URL may be secret.
    pub host: String,
}

/// Checks whether a connection to `host`, which is a name or an IP address, stays on the machine that makes it.
pub fn is_local_host(host: &str) -> bool {
    let name = host.trim_end_matches('.');
    match parse::ip(name).map(|ip| ip.to_canonical()) {
        Ok(ip) => ip.is_loopback() || ip.is_unspecified(),
        Err(_) => ["localhost", "localhost.localdomain", "ip6-localhost"].contains(&name) || name.ends_with(".localhost"),
    }
}

/// Returns the first local endpoint of each setting, whether the operator or the network's file has named it.
pub(crate) fn find(layers: &MergedSettings) -> Vec<LocalEndpoint> {
    let found = layers.table.iter().filter_map(|setting| {
        let value = layers.get(setting.key).filter(|value| setting.nature_of(&value.text) == SettingNature::Endpoints)?;
        let host = value.text.split(',').filter_map(|item| host_of(item.trim())).find(|host| is_local_host(host))?;
        Some(LocalEndpoint { variable: setting.env, host })
    });
    found.collect()
}

/// Returns the host of a node record or of a URL.
fn host_of(endpoint: &str) -> Option<String> {
    match endpoint.parse::<NodeRecord>() {
        Ok(record) => Some(record.tcp_address().or(record.udp_address())?.ip().to_string()),
        Err(_) => Url::parse(endpoint).ok()?.host_str().map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_the_local_machine_is_recognized_in_urls_and_node_records() {
        let is_local = |host| is_local_host(&host_of(&format!("http://user:localhost@{host}:1/127.0.0.1")).unwrap());
        for host in ["127.0.1.1", "127.1", "LOCALHOST.", "l1.localhost", "0.0.0.0", "[::1]", "[::]", "[::ffff:127.0.0.1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["10.0.0.1", "localhost.example", "127.example", "[fd00::1]"] {
            assert!(!is_local(host), "{host}");
        }
        let version = ollin_protocol::gossip::ProtocolVersion::new(31_337, Default::default(), 1);
        let record = ollin_p2p::PeerKey::generate().record(&version, "127.0.0.1:9".parse().unwrap(), 1);
        assert_eq!(host_of(&record.to_string()).unwrap(), "127.0.0.1");
    }
}
