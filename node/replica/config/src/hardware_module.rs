//! The settings of a hardware security module.

use ollin_keystore::ModuleSettings;

use crate::fault::ExpectedValue;
use crate::parse;
use crate::reader::SettingsReader;

const KEYS: [&str; 3] = ["pkcs11.module", "pkcs11.token", "pkcs11.pin_file"];
/// The length of the field for a token's label in PKCS#11.
const LABEL_BYTES_MAX: usize = 32;

/// Reads the settings, of which all or none must be set. Returns `None` if none is set, or if `reader` has recorded a fault.
pub(crate) fn read(reader: &mut SettingsReader<'_>) -> Option<ModuleSettings> {
    let given = KEYS.into_iter().find(|key| reader.is_set(key))?;
    if !reader.is_set("keystore.path") {
        let rule = ExpectedValue::rule("no value without a keystore");
        reader.refuse(given, rule.remedy("list the token's addresses in a keystore, and name that in KEY_STORE_DIRECTORY"));
        return None;
    }
    let [module, token, pin_file] = KEYS;
    let (library, token_label) = (reader.required(module, parse::path), reader.required(token, label));
    let pin_file = reader.required(pin_file, parse::path);
    Some(ModuleSettings { library: library?, token_label: token_label?, pin_file: pin_file? })
}

fn label(text: &str) -> Result<String, ExpectedValue> {
    let is_label = text.len() <= LABEL_BYTES_MAX && !text.starts_with("pkcs11:");
    is_label.then(|| text.to_owned()).ok_or_else(|| ExpectedValue::rule("a token's label of at most 32 bytes, and no URI"))
}
