//! Parses the settings of a remote signer, which are its URL and optionally a client certificate.

use super::diagnostics::LoadDiagnostics;
use super::parse::reject_unknown_fields;
use super::value;
use crate::document::{Secret, SignerAccess, SignerField};
use crate::fault::FieldLocation;
use crate::json::Json;

/// Parses a `remoteSigner` field, which is a URL or an object.
pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<SignerField> {
    if matches!(json, Json::Object(_)) {
        reject_unknown_fields(place, json, &["remoteSignerUrl", "certPath", "certPass"], reading);
        return read_members(place, json, reading).map(SignerField::Access);
    }
    reading.ok_or_record(value::signer_url(place, json)).map(SignerField::Url)
}

/// Parses the members `remoteSignerUrl`, `certPath` and `certPass` of an object.
pub(super) fn read_members(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<SignerAccess> {
    let mut text = |name, expected| reading.ok_or_record(value::text(&place.key(name), json.member(name)?, expected));
    let cert_path = text("certPath", "the path of a PKCS#12 or PEM file").map(str::to_owned);
    let cert_pass = text("certPass", "the password of the PKCS#12 file").map(Secret::new);
    let url_place = place.key("remoteSignerUrl");
    let url = json.member("remoteSignerUrl").ok_or_else(|| url_place.fault("is missing", "the URL of a remote signer", ""));
    let remote_signer_url = reading.ok_or_record(url.and_then(|url| value::signer_url(&url_place, url)))?;
    Some(SignerAccess { remote_signer_url, cert_path, cert_pass })
}
