//! Reads the period in which a certificate file is valid. Clients refuse a certificate outside that period, while the server that
//! presents it notices nothing.

use std::path::Path;
use std::time::Duration;

use ollin_consensus::read_certificates;
use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::{DateTime, Decode};

/// The time before a certificate's end from which it should be replaced. The alert `OllinCertificateExpires` has the same.
const NOTICE_S: u64 = 30 * 86_400;

/// The period in which all certificates of one of a replica's files are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateValidity {
    /// The file's purpose, which is `replica`, `authority`, `ports` or `signer`.
    pub name: &'static str,
    /// The start of the period, in Unix seconds.
    pub not_before: u64,
    /// The end of the period, in Unix seconds.
    pub not_after: u64,
}

impl CertificateValidity {
    /// Reads a PEM file. Returns `None` if it holds no certificate, or one that cannot be parsed.
    pub fn read(name: &'static str, path: &Path) -> Option<Self> {
        Self::of_chain(name, &read_certificates(path).ok()?)
    }

    pub(crate) fn of_chain(name: &'static str, certificates: &[CertificateDer<'_>]) -> Option<Self> {
        let periods = certificates.iter().map(|der| Some(*Certificate::from_der(der).ok()?.tbs_certificate().validity()));
        let periods: Vec<_> = periods.collect::<Option<_>>()?;
        Some(Self {
            name,
            not_before: periods.iter().map(|period| period.not_before.to_unix_duration().as_secs()).max()?,
            not_after: periods.iter().map(|period| period.not_after.to_unix_duration().as_secs()).min()?,
        })
    }

    /// Returns a message with the certificate's dates if it is not valid at `now`, which is in Unix seconds.
    pub fn fault_at(&self, now: u64) -> Option<String> {
        let state = if now < self.not_before {
            "is not valid yet"
        } else if now > self.not_after {
            "has expired"
        } else {
            return None;
        };
        let [from, to] = [self.not_before, self.not_after].map(date);
        Some(format!(
            "the {} certificate {state}, so clients that check it refuse it: it is valid from {from} to {to}",
            self.name
        ))
    }

    /// Returns a message like [`Self::fault_at`], also for a certificate that expires within 30 days.
    pub fn notice_at(&self, now: u64) -> Option<String> {
        let ends_soon = self.not_after.saturating_sub(now) < NOTICE_S;
        self.fault_at(now)
            .or_else(|| ends_soon.then(|| format!("the {} certificate expires at {}", self.name, date(self.not_after))))
    }
}

fn date(unix_seconds: u64) -> String {
    DateTime::from_unix_duration(Duration::from_secs(unix_seconds))
        .map_or_else(|_| unix_seconds.to_string(), |date| date.to_string())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn valid_in(from: i32, to: i32) -> String {
        let mut parameters = CertificateParams::new(Vec::new()).unwrap();
        (parameters.not_before, parameters.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(to, 1, 1));
        parameters.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
    }

    fn read(text: &str) -> Option<CertificateValidity> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        CertificateValidity::read("ports", file.path())
    }

    #[test]
    fn a_certificate_chain_is_valid_only_while_all_its_certificates_are_valid() {
        let chain = read(&(valid_in(2029, 4096) + &valid_in(2020, 2030))).unwrap();
        assert_eq!((chain.not_before, chain.not_after), (1_861_920_000, 1_893_456_000));
        assert_eq!([chain.fault_at(chain.not_before), chain.fault_at(chain.not_after)], [None, None]);
        assert_eq!([NOTICE_S, NOTICE_S - 1].map(|left| chain.notice_at(chain.not_after - left).is_some()), [false, true]);
        for (now, state) in [(chain.not_before - 1, "is not valid yet"), (chain.not_after + 1, "has expired")] {
            let fault = chain.fault_at(now).unwrap();
            assert!(fault.contains(state) && fault.ends_with("from 2029-01-01T00:00:00Z to 2030-01-01T00:00:00Z"), "{fault}");
        }
    }

    #[test]
    fn a_file_without_a_readable_certificate_has_no_validity_period() {
        assert_eq!([read(""), read("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")], [None, None]);
    }
}
