//! Detection of JSON files that are often stored next to keystores but are not keystores. If such a file were reported as a
//! broken keystore, an operator who followed the suggested fixes would destroy it.

use super::v3;
use crate::json::Json;

/// A recognised file that is not a keystore, such as an encrypted key file. `what` describes it, and `remedy` is the fix to
/// suggest if no real keystore is found.
pub(super) struct NonKeystoreFile {
    pub(super) what: &'static str,
    pub(super) remedy: &'static str,
}

impl NonKeystoreFile {
    pub(super) fn detect(json: &Json) -> Option<Self> {
        let is_registration = |json: &Json| json.member("proofOfPossession").is_some();
        if json.member("schemaVersion").is_some() || json.member("validators").is_some() {
            None
        } else if v3::crypto(json).is_some() {
            let remedy = r#"leave it as it is, and name it in a keystore: "attester": {"path": FILE, "password": PASSWORD}"#;
            Some(Self { what: "an encrypted key file", remedy })
        } else if is_registration(json) || matches!(json, Json::List(items) if items.first().is_some_and(is_registration)) {
            let remedy = "it holds public keys only; put the keystore that was written with it here";
            Some(Self { what: "the staker output of `aztec validator-keys`", remedy })
        } else {
            None
        }
    }
}
