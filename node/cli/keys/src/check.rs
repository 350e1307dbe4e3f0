//! The `ollin keys check` command, which loads a keystore as a replica would and reports its faults and warnings.

use std::process::ExitCode;

use ollin_console::path::PathArgument;
use ollin_keystore::{BareAddresses, Keystore, KeystoreError, KeystoreFault, KeystorePurpose};
use ollin_text::{counted, summarise_similar};
use serde_json::{Value, json};

use crate::error::KeysError;
use crate::new_files::NewFiles;
use crate::token::TokenArgs;

/// The exit code for a keystore that a replica would reject.
const INVALID_EXIT_CODE: u8 = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct CheckArgs {
    /// Keystore file, or directory of keystore files
    #[arg(env = "KEY_STORE_DIRECTORY", hide_env_values = true, default_value = "keys", value_parser = PathArgument::input())]
    keystore: PathArgument,
    /// Also require what only a replica with --sequencer needs: a key that pays on L1 and is not at a remote signer
    #[arg(long)]
    sequencer: bool,
    #[command(flatten)]
    token: TokenArgs,
}

pub(crate) fn run(arguments: &CheckArgs, json: bool) -> Result<ExitCode, KeysError> {
    let purpose = if arguments.sequencer { KeystorePurpose::Sequencing } else { KeystorePurpose::Validating };
    let bare_addresses = BareAddresses::for_module(arguments.token.settings().as_ref());
    let (attesters, warnings, notes, faults) = match Keystore::load_for(&arguments.keystore, purpose, bare_addresses) {
        Ok(keystore) => (keystore.attesters().count(), keystore.warnings().to_vec(), keystore.notes().to_vec(), Vec::new()),
        Err(KeystoreError::Invalid { faults }) => (0, Vec::new(), Vec::new(), faults.into_iter().map(with_remedy).collect()),
        Err(error) => return Err(error.into()),
    };
    let answer = if json {
        let [warnings, notes] = [warnings, notes]
            .map(|list| Vec::from_iter(list.iter().map(|entry| json!({"code": entry.code.as_str(), "message": entry.message}))));
        let listed = Vec::from_iter(faults.iter().map(as_json));
        json!({"valid": faults.is_empty(), "faults": listed, "warnings": warnings, "notes": notes}).to_string()
    } else {
        let mut lines: Vec<_> = faults.iter().map(|fault| format!("fault: {fault}")).collect();
        let mut remarks: Vec<_> = warnings.iter().map(|warning| format!("warning: {}", warning.message)).collect();
        remarks.extend(notes.iter().map(|note| format!("note: {}", note.message)));
        lines.extend(summarise_similar(&remarks));
        lines.push(match faults.len() {
            0 => format!("the keystore is valid, with {}", counted(attesters, "attester")),
            count => format!("the keystore has {}", counted(count, "fault")),
        });
        lines.join("\n")
    };
    NewFiles::default().print_and_keep(&answer)?;
    Ok(if faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(INVALID_EXIT_CODE) })
}

/// Adds a generic suggested fix to a fault that has none. The keystore loader omits the fix when the expected value makes it
/// obvious.
fn with_remedy(mut fault: KeystoreFault) -> KeystoreFault {
    if fault.remedy.is_empty() {
        fault.remedy = "change it to what is expected".to_owned();
    }
    fault
}

fn as_json(KeystoreFault { file, field, found, expected, remedy }: &KeystoreFault) -> Value {
    json!({"file": file.to_string_lossy(), "field": field, "found": found, "expected": expected, "remedy": remedy})
}
