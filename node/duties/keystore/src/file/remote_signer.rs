//! Parses the settings of a remote signer, which are its URL and optionally a client certificate.

use std::path::PathBuf;

use reqwest::Url;
use zeroize::Zeroizing;

use super::diagnostics::LoadDiagnostics;
use super::value;
use crate::fault::FieldLocation;
use crate::json::Json;

/// The settings of a remote signer, before its certificate is opened.
#[derive(Clone)]
pub(super) struct SignerSettings {
    pub(super) place: FieldLocation,
    pub(super) url: Url,
    pub(super) certificate_path: Option<PathBuf>,
    pub(super) certificate_password: Option<Zeroizing<String>>,
}

impl SignerSettings {
    /// Parses a `remoteSigner` field, which is a URL or an object. This signer is the default for accounts that are given only as
    /// an address.
    pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Self> {
        if matches!(json, Json::Object(_)) {
            super::document::reject_unknown_fields(place, json, &["remoteSignerUrl", "certPath", "certPass"], reading);
            return Self::read_members(place, json, reading);
        }
        let url = reading.ok_or_record(value::signer_url(place, json))?;
        Some(Self { place: place.clone(), url, certificate_path: None, certificate_password: None })
    }

    /// Parses the members `remoteSignerUrl`, `certPath` and `certPass` of an object.
    pub(super) fn read_members(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Self> {
        let mut text = |name, expected| reading.ok_or_record(value::text(&place.key(name), json.member(name)?, expected));
        let certificate_path = text("certPath", "the path of a PKCS#12 or PEM file").map(PathBuf::from);
        let certificate_password = text("certPass", "the password of the PKCS#12 file").map(|text| text.to_owned().into());
        let url_place = place.key("remoteSignerUrl");
        let url = json.member("remoteSignerUrl").ok_or_else(|| url_place.fault("is missing", "the URL of a remote signer", ""));
        let url = reading.ok_or_record(url.and_then(|url| value::signer_url(&url_place, url)))?;
        Some(Self { place: place.clone(), url, certificate_path, certificate_password })
    }

    /// Checks whether both name the same signer with the same certificate, wherever they are written.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        (&self.url, &self.certificate_path, &self.certificate_password)
            == (&other.url, &other.certificate_path, &other.certificate_password)
    }
}
