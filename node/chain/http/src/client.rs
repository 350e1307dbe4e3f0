//! Creates HTTP clients, and decides which requests go through the proxy that the environment names.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hyper_util::client::proxy::matcher::Matcher;
use ollin_tcp::NameCache;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder, Proxy};
use url::{Host, Url};

use crate::redaction::redact;

/// The default timeout for opening a connection. The client tries IPv6 and IPv4 side by side, and divides this time among the
/// addresses of each version. Without it, a first address that drops packets would use up the whole request's time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

static PROXIES: LazyLock<Proxies> = LazyLock::new(Proxies::from_environment);

/// The proxy settings of the environment.
struct Proxies {
    http: Option<NamedProxy>,
    https: Option<NamedProxy>,
    /// A matcher that intercepts every host that `NO_PROXY` does not list.
    unlisted: Matcher,
}

struct NamedProxy {
    variable: &'static str,
    url: Url,
}

/// The resolver that keeps a slow name server from using up a request's time.
struct CachingResolver;

impl Resolve for CachingResolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let addresses: Addrs = Box::new(NameCache::system().resolve(name.as_str(), 0).await?.addresses.into_iter());
            Ok(addresses)
        })
    }
}

/// Starts building a client that ignores the environment's proxy. It is for servers that get a secret or sign, such as replicas
/// and remote signers.
pub fn direct_client() -> ClientBuilder {
    // This fails if another part of the process has already installed a crypto provider. That provider works just as well.
    let _ = crate::crypto_provider().install_default();
    Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT).dns_resolver(Arc::new(CachingResolver))
}

/// Starts building a client that uses the environment's proxy, except for servers on this host and those in `NO_PROXY`.
pub fn client_with_proxy() -> ClientBuilder {
    direct_client().proxy(Proxy::custom(|url| PROXIES.select(url).map(|proxy| proxy.url.clone())))
}

/// Names the proxy through which [`client_with_proxy`] reaches `url`, if there is one. The name holds no password.
pub fn proxy_name(url: &Url) -> Option<String> {
    PROXIES.select(url).map(|proxy| format!("the proxy {} of {}", redact(&proxy.url), proxy.variable))
}

impl Proxies {
    fn from_environment() -> Self {
        let first_set = |names: [&'static str; 2]| names.into_iter().find_map(|name| Some((name, std::env::var(name).ok()?)));
        let proxy = |names| {
            let (variable, value) = first_set(names)?;
            let url = if value.contains("://") { value } else { format!("http://{value}") };
            Some(NamedProxy { variable, url: url.parse().ok()? })
        };
        let for_all = || proxy(["ALL_PROXY", "all_proxy"]);
        let listed = first_set(["NO_PROXY", "no_proxy"]).map(|(_, hosts)| hosts).unwrap_or_default();
        Self {
            http: proxy(["HTTP_PROXY", "http_proxy"]).or_else(for_all),
            https: proxy(["HTTPS_PROXY", "https_proxy"]).or_else(for_all),
            unlisted: Matcher::builder().all("http://any.invalid").no(listed).build_lossy(),
        }
    }

    fn select(&self, url: &Url) -> Option<&NamedProxy> {
        let proxy = if url.scheme() == "https" { self.https.as_ref() } else { self.http.as_ref() }?;
        self.unlisted.intercept(&url.origin().ascii_serialization().parse().ok()?)?;
        (!is_this_host(&url.host()?)).then_some(proxy)
    }
}

/// Checks whether a name or address means this host. A proxy would take it to mean the proxy's own host.
fn is_this_host(host: &Host<&str>) -> bool {
    let address = match host {
        Host::Domain(name) => return name.trim_end_matches('.').rsplit('.').next() == Some("localhost"),
        Host::Ipv4(address) => (*address).into(),
        Host::Ipv6(address) => address.to_canonical(),
    };
    address.is_loopback() || address.is_unspecified()
}
