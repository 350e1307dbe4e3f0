//! The reasons why a hardware module does not sign.

use std::io;

use cryptoki::error::{Error as LibraryError, RvError};

pub(super) const SESSION_ERRORS: [RvError; 7] = [
    RvError::SessionHandleInvalid,
    RvError::SessionClosed,
    RvError::UserNotLoggedIn,
    RvError::CryptokiNotInitialized,
    RvError::DeviceError,
    RvError::DeviceRemoved,
    RvError::TokenNotPresent,
];
const KEY_ERRORS: [RvError; 4] =
    [RvError::KeyFunctionNotPermitted, RvError::KeyTypeInconsistent, RvError::KeySizeRange, RvError::FunctionRejected];

/// A fault of a hardware module, with its remedy. The status shows the message, so paths and labels appear only in the source.
#[derive(Debug, thiserror::Error)]
pub enum ModuleError {
    #[error("OLLIN_PKCS11_MODULE cannot be loaded: name the PKCS#11 library of the module's vendor")]
    Library(#[source] LibraryError),
    #[error("the hardware module has {found} tokens with the label in OLLIN_PKCS11_TOKEN, expected one: check the label")]
    Token {
        found: usize,
        #[source]
        labels: TokenLabels,
    },
    #[error("OLLIN_PKCS11_PIN_FILE cannot be used: write the user's PIN into it as its only line, and let the replica read it")]
    PinFile(#[source] io::Error),
    #[error(
        "the token has refused the PIN. Further tries could lock it, so the next is made only when OLLIN_PKCS11_PIN_FILE is \
         written again: correct the PIN"
    )]
    PinRefused,
    #[error(
        "the login has failed with {code}, which may mean a wrong PIN, so the next try waits {wait_s} s: check the module and the \
         PIN, and write OLLIN_PKCS11_PIN_FILE again to try at once"
    )]
    LoginFailed { code: String, wait_s: u64 },
    #[error("one more wrong PIN would lock the token, so none is tried: log in once with the vendor's tool")]
    FinalTry,
    #[error("the token is locked after too many wrong PINs: unlock it with the vendor's tool")]
    Locked,
    #[error("the keys of the hardware module are still being listed: wait until the log says that they were")]
    Listing,
    #[error("the hardware module has failed with {} in {function}: check the module and the connection to it", standard_name(*code))]
    Call { function: String, code: RvError },
    #[error("the PKCS#11 library has given an answer that cannot be used: check the module and its library")]
    Answer(#[source] LibraryError),
    #[error("the hardware module does not answer in time: check the module and the connection to it")]
    Timeout,
    #[error("the token lacks the key: import it as a private and a public secp256k1 key, with an id that no other pair has")]
    NoKey,
    #[error("the token's signature does not match the public key: give each pair of keys in the token an id of its own")]
    Signature,
}

/// The labels of the tokens that a module has.
#[derive(Debug, thiserror::Error)]
#[error("its tokens are: {}", ollin_text::comma_separated(.0))]
pub struct TokenLabels(pub(super) Vec<String>);

impl ModuleError {
    /// Checks whether the error says that the session or the device is gone, whichever key was used.
    pub(super) fn ends_session(&self) -> bool {
        matches!(self, Self::Call { code, .. } if SESSION_ERRORS.contains(code))
    }

    /// Checks whether the remedy is to import the key anew, so that only a listing finds it.
    pub(super) const fn needs_listing(&self) -> bool {
        matches!(self, Self::NoKey | Self::Signature)
    }

    /// Checks whether the error concerns only the key that was used, so that a new session would not help.
    pub(super) fn is_about_key(&self) -> bool {
        matches!(self, Self::Signature) || matches!(self, Self::Call { code, .. } if KEY_ERRORS.contains(code))
    }
}

impl From<LibraryError> for ModuleError {
    fn from(error: LibraryError) -> Self {
        // The library describes a return value in a whole paragraph. Its name is what vendors' manuals list.
        let LibraryError::Pkcs11(code, function) = error else { return Self::Answer(error) };
        Self::Call { function: format!("C_{function:?}"), code }
    }
}

/// Returns a return value's name as in the standard, such as `CKR_DEVICE_ERROR`.
pub(super) fn standard_name(code: RvError) -> String {
    let separated = |letter: char| letter.is_uppercase().then_some('_').into_iter().chain([letter.to_ascii_uppercase()]);
    "CKR".chars().chain(format!("{code:?}").chars().flat_map(separated)).collect()
}
