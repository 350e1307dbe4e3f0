//! Parsers that turn the text of a setting into a typed value, with one function per format.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{RaftTimers, SupportedRules};
use ollin_console::address::{AddressArgument, AddressMistake};
use ollin_console::path::PathArgument;
use ollin_console::secret;
use reqwest::Url;

use crate::fault::ExpectedValue;

/// The maximum number of URLs in one setting.
const MAX_URLS: usize = 16;

/// Parses a path. Rejects an empty value, a key, and any path that is not sound and does not exist.
pub(crate) fn path(text: &str) -> Result<PathBuf, ExpectedValue> {
    let rule = ExpectedValue::rule("a path");
    match PathArgument::try_from(PathBuf::from(text)) {
        _ if text.is_empty() => Err(rule),
        Err(mistake) => Err(rule.remedy(mistake.to_string())),
        Ok(path) if secret::is_key(text) && !path.exists() => Err(rule.remedy("keys belong into a keystore file")),
        Ok(path) => Ok(path.into()),
    }
}

/// Parses the path of the failpoint directory. Fails in a build without failpoints.
pub(crate) fn failpoints(text: &str) -> Result<PathBuf, ExpectedValue> {
    if cfg!(feature = "failpoints") {
        return path(text);
    }
    Err(ExpectedValue::rule("nothing").remedy("this build has no failpoints, unset it"))
}

/// Parses the name of a planted fault. Fails in a build without planted faults.
pub(crate) fn planted(text: &str) -> Result<ollin_planted::Fault, ExpectedValue> {
    if !cfg!(feature = "failpoints") {
        return Err(ExpectedValue::rule("nothing").remedy("this build has no planted faults, unset it"));
    }
    let fault = ollin_planted::Fault::ALL.iter().find(|fault| fault.name() == text);
    fault.copied().ok_or_else(|| ExpectedValue::rule("a fault of `chaos museum --list`"))
}

/// Parses the boolean `OLLIN_NEXT_RULES`, and returns the rules versions that the replica should support. `true` adds the next,
/// unreleased version, and is an error if this build does not implement one.
pub(crate) fn next_rules(text: &str) -> Result<SupportedRules, ExpectedValue> {
    match switch(text)? {
        false => Ok(SupportedRules::RELEASED),
        true if SupportedRules::BUILD != SupportedRules::RELEASED => Ok(SupportedRules::BUILD),
        true => Err(ExpectedValue::rule("nothing").remedy("this build knows no further version of the rules, unset it")),
    }
}

/// Parses `true`, `TRUE`, `1`, `false`, `FALSE` or `0`. Any other text is an error, whereas the official node reads it as false.
pub(crate) fn switch(text: &str) -> Result<bool, ExpectedValue> {
    match text {
        "1" | "true" | "TRUE" => Ok(true),
        "0" | "false" | "FALSE" => Ok(false),
        _ => Err(ExpectedValue::rule("true or false")),
    }
}

pub(crate) fn count(text: &str) -> Result<usize, ExpectedValue> {
    number(0, u64::MAX)(text).map(|count| usize::try_from(count).unwrap_or(usize::MAX))
}

/// Parses the list of functions that may run in a transaction's setup phase.
pub(crate) fn allow_list(text: &str) -> Result<ollin_mempool::AllowList, ExpectedValue> {
    ollin_mempool::AllowList::from_str(text).map_err(|error| ExpectedValue::rule(error.to_string()))
}

/// Parses a comma-separated list of L2 addresses.
pub(crate) fn l2_addresses(text: &str) -> Result<Vec<ollin_protocol::field::Fr>, ExpectedValue> {
    let addresses = text.split(',').map(str::trim).filter(|address| !address.is_empty()).map(str::parse);
    addresses
        .collect::<Result<_, _>>()
        .map_err(|_| ExpectedValue::rule("a comma list of Aztec addresses, each 0x and 64 hex digits"))
}

/// Returns a parser for an integer from `min` to `max`. Fractions and non-numeric text are errors, whereas the official node
/// truncates fractions and replaces other text with the default.
pub(crate) fn number(min: u64, max: u64) -> impl Fn(&str) -> Result<u64, ExpectedValue> {
    move |text| {
        let in_range = text.parse().ok().filter(|number| (min..=max).contains(number));
        in_range.ok_or_else(|| match max {
            u64::MAX => ExpectedValue::rule(format!("a whole number, at least {min}")),
            _ => ExpectedValue::rule(format!("a whole number from {min} to {max}")),
        })
    }
}

/// Parses a price cap in gwei, with up to nine decimals, and returns it in wei. As on the official node, 0 means no cap, which is
/// returned as `u128::MAX`.
pub(crate) fn gwei(text: &str) -> Result<u128, ExpectedValue> {
    let rule = || ExpectedValue::rule("a price in gwei such as 2000 or 0.5, or 0 for no bound");
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |digits: &str| !digits.is_empty() && digits.len() <= 9 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(decimals) {
        return Err(rule());
    }
    match format!("{whole}{decimals:0<9}").parse() {
        Ok(0) => Ok(u128::MAX),
        wei => wei.map_err(|_| rule()),
    }
}

/// Parses a cost cap in ether, with up to nine decimals, and returns it in wei. 0 means no cap.
pub(crate) fn ether(text: &str) -> Result<u128, ExpectedValue> {
    let gwei = gwei(text).map_err(|_| ExpectedValue::rule("an amount of ether such as 1 or 0.5, or 0 for no bound"))?;
    Ok(gwei.saturating_mul(1_000_000_000))
}

/// Parses an amount of ether, with up to nine decimals, and returns it in wei. Unlike in [`ether`], 0 is just zero.
pub(crate) fn ether_amount(text: &str) -> Result<u128, ExpectedValue> {
    let wei = ether(text).map_err(|_| ExpectedValue::rule("an amount of ether such as 1 or 0.5, or 0 to allow nothing"))?;
    Ok(if wei == u128::MAX { 0 } else { wei })
}

/// Parses a factor from 1 to 100 with up to two decimals, and returns it in percent.
pub(crate) fn factor(text: &str) -> Result<u64, ExpectedValue> {
    const PERCENT: u128 = 10_000_000;
    let percent = gwei(text).ok().filter(|billionths| billionths % PERCENT == 0).map(|whole| whole / PERCENT);
    let percent = percent.and_then(|percent| u64::try_from(percent).ok()).filter(|percent| (100..=10_000).contains(percent));
    percent.ok_or_else(|| ExpectedValue::rule("a factor from 1 to 100 with up to two decimals, such as 1.2"))
}

/// Parses a value of `OLLIN_TIMER_PROFILE`, and returns its name and its timers.
pub(crate) fn timer_profile(text: &str) -> Result<(&'static str, RaftTimers), ExpectedValue> {
    let profiles = [
        ("shared-hosts", RaftTimers::SHARED_HOSTS),
        ("one-region", RaftTimers::ONE_REGION),
        ("multi-region", RaftTimers::MULTI_REGION),
    ];
    let named = profiles.into_iter().find(|(name, _)| *name == text);
    named.ok_or_else(|| ExpectedValue::rule("shared-hosts, one-region or multi-region"))
}

/// Returns a parser for a duration in whole milliseconds, from `min` to `max`.
pub(crate) fn milliseconds(min: u64, max: u64) -> impl Fn(&str) -> Result<Duration, ExpectedValue> {
    move |text| number(min, max)(text).map(Duration::from_millis)
}

/// Returns a parser for a duration in whole seconds, from `min` to `max`.
pub(crate) fn seconds(min: u64, max: u64) -> impl Fn(&str) -> Result<Duration, ExpectedValue> {
    move |text| number(min, max)(text).map(Duration::from_secs)
}

/// Parses a non-zero TCP or UDP port.
pub(crate) fn port(text: &str) -> Result<u16, ExpectedValue> {
    text.parse().ok().filter(|port| *port != 0).ok_or_else(|| ExpectedValue::rule("a port from 1 to 65535"))
}

/// Parses an IP address. It may be in brackets, as an IPv6 address is in a URL.
pub(crate) fn ip(text: &str) -> Result<IpAddr, ExpectedValue> {
    let text = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    text.parse().map_err(|_| ExpectedValue::rule("an IPv4 or IPv6 address"))
}

/// Parses the IP address at which other hosts reach this host. Rejects the unspecified address and multicast addresses.
pub(crate) fn external_ip(text: &str) -> Result<IpAddr, ExpectedValue> {
    let address = ip(text)?;
    if address.is_unspecified() || address.is_multicast() {
        return Err(ExpectedValue::rule("the address at which others reach this host"));
    }
    Ok(address)
}

/// Parses an `ip:port` address with a non-zero port.
pub(crate) fn socket(text: &str) -> Result<SocketAddr, ExpectedValue> {
    let address: Result<SocketAddr, _> = text.parse();
    address
        .ok()
        .filter(|address| address.port() != 0)
        .ok_or_else(|| ExpectedValue::rule("an address and port such as 0.0.0.0:7000 or [::]:7000"))
}

/// Parses an L1 address. A mixed-case address must have a valid EIP-55 checksum.
pub(crate) fn address(text: &str) -> Result<Address, ExpectedValue> {
    match text.parse::<AddressArgument>() {
        Ok(address) if text.starts_with("0x") => Ok(address.get()),
        Err(AddressMistake::Checksum(_)) => {
            Err(ExpectedValue::rule("an address with a right checksum (EIP-55)").remedy("check it, or write it in lower case"))
        }
        Ok(_) | Err(_) => Err(ExpectedValue::rule("0x and 40 hex digits")),
    }
}

/// Parses a comma-separated list of distinct `http` or `https` URLs.
pub(crate) fn urls(text: &str) -> Result<Vec<Url>, ExpectedValue> {
    let rule = || ExpectedValue::rule("http or https URLs, separated by commas");
    let urls: Option<Vec<Url>> = text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(http_url).collect();
    let urls = urls.ok_or_else(rule)?;
    let has_twin = urls.iter().enumerate().any(|(index, url)| urls[..index].contains(url));
    match urls.len() {
        0 => Err(rule()),
        1..=MAX_URLS if has_twin => {
            Err(ExpectedValue::rule("each URL once").remedy("listing an endpoint twice adds no redundancy"))
        }
        1..=MAX_URLS => Ok(urls),
        _ => Err(ExpectedValue::rule(format!("at most {MAX_URLS} URLs"))),
    }
}

/// Parses a comma-separated list whose n-th entry belongs to the n-th L1 endpoint, such as a list of API keys. An empty entry
/// becomes `None`.
pub(crate) fn per_endpoint_list<T: FromStr>(text: &str) -> Result<Vec<Option<T>>, ExpectedValue> {
    let places = text.split(',').map(str::trim).map(|part| (!part.is_empty()).then(|| part.parse()).transpose());
    places
        .collect::<Result<_, _>>()
        .map_err(|_| ExpectedValue::rule("a comma-separated list of valid HTTP header names or values"))
}

pub(crate) fn http_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
}

/// Parses a rollup version. `canonical` becomes `None`, which selects the registry's canonical rollup.
pub(crate) fn rollup_version(text: &str) -> Result<Option<u64>, ExpectedValue> {
    match text {
        "canonical" => Ok(None),
        _ => number(0, u64::MAX)(text).map(Some).map_err(|_| ExpectedValue::rule("a whole number or `canonical`")),
    }
}

/// Parses a size such as `1mb`, `512kb` or a plain number of bytes. Units are powers of 1024, as in the official server's body
/// parser.
pub(crate) fn byte_size(text: &str) -> Result<usize, ExpectedValue> {
    let rule = || ExpectedValue::rule("a size from 1kb to 64mb, such as 1mb");
    let lower = text.to_ascii_lowercase();
    let (digits, unit) = match lower.find(|character: char| !character.is_ascii_digit()) {
        Some(end) => lower.split_at(end),
        None => (lower.as_str(), "b"),
    };
    let factor = match unit.trim() {
        "b" => 1_usize,
        "kb" => 1 << 10,
        "mb" => 1 << 20,
        _ => return Err(rule()),
    };
    let bytes = digits.parse::<usize>().ok().and_then(|number| number.checked_mul(factor));
    bytes.filter(|bytes| (1 << 10..=64 << 20).contains(bytes)).ok_or_else(rule)
}
