//! The warnings about the hardware module, reloads of the keystore, keys that were not admitted, and other signers of our keys.

use ollin_schema::view::{StatusWarning, WarningCode};
use ollin_text::counted;

use crate::StatusSources;

pub(crate) fn warnings(sources: &StatusSources) -> Vec<StatusWarning> {
    let now = ollin_clock::now().as_secs();
    let mut warnings = sources.other_signers.warnings(now);
    if let Some(chain) = &sources.chain {
        warnings.extend(chain.rollups.all().iter().filter_map(|rollup| chain.signers.warning(rollup.address(), now)));
    }
    warnings.extend(sources.admission_warnings.borrow().iter().cloned());
    let module_warning = sources.chain.as_ref().and_then(|chain| chain.keystore.module_warning());
    warnings.extend(module_warning.map(|message| StatusWarning { code: WarningCode::HardwareModule, message }));
    let reload = sources.chain.as_ref().map(|chain| chain.keystore.reload_status()).unwrap_or_default();
    if reload.has_failed {
        // The fault names files, and warnings are public.
        let message = "a file of the keystore is invalid or cannot be read, so this replica keeps the keys that it has, and \
                       would not start again with all keys: its log and `ollin keys check` name the fault";
        warnings.push(StatusWarning { code: WarningCode::KeystoreNotReloaded, message: message.to_owned() });
    }
    let mut unreleased =
        reload.removed.iter().filter(|key| sources.log.attester(key).is_some_and(|state| state.released.is_none()));
    if let Some(first) = unreleased.next() {
        let message = format!(
            "this replica's keystore no longer lists {}, such as {first}: put each key back, or run `ollin \
             attester release`",
            counted(unreleased.count() + 1, "unreleased attester")
        );
        warnings.push(StatusWarning { code: WarningCode::KeyRemoved, message });
    }
    warnings
}
