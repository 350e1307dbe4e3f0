//! A session with a token. This is the only file that calls the PKCS#11 library.

use std::num::NonZero;
use std::sync::{Arc, OnceLock, Weak};

use alloy_primitives::Address;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error as LibraryError, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;

use super::error::TokenLabels;
use super::pin::PinFile;
use super::{ModuleError, ModuleSettings, encoding};

/// The answers to a login that the same PIN would get again.
const PIN_REFUSALS: [RvError; 4] = [RvError::PinIncorrect, RvError::PinInvalid, RvError::PinLenRange, RvError::PinExpired];

/// The number of handles that one call fetches. A module may return fewer than requested, which the crate `cryptoki` takes for the
/// end of the search. Only with this number does the search go on until a call returns none.
const HANDLES_PER_CALL: NonZero<usize> = NonZero::<usize>::MIN;

/// The settings and the state from which sessions are opened. It outlives a thread that hangs, so no lock is held across a call.
pub(super) struct TokenAccess {
    settings: ModuleSettings,
    pub(super) pin_file: Mutex<PinFile>,
    /// The loaded library. It is never unloaded, because a vendor's own threads may still run its code.
    library: OnceLock<&'static Pkcs11>,
    /// The library while any session uses it. It must not be finalized while another thread hangs in a call.
    initialized: Mutex<Weak<InitializedLibrary>>,
}

/// A session in which the user is logged in.
pub(super) struct Connection {
    /// This field comes first, so that the session is closed before the library.
    session: Session,
    library: Arc<InitializedLibrary>,
    slot: Slot,
}

/// A library that is finalized when dropped. Some libraries notice a token's return only after that.
struct InitializedLibrary(Pkcs11);

/// The attributes of a public or a private key. The two keys of a pair have the same id.
#[derive(Clone, Default)]
pub(super) struct KeyObject {
    pub(super) id: Vec<u8>,
    pub(super) label: Vec<u8>,
    /// The address of a public key on secp256k1, or of the private key that is paired with it.
    pub(super) address: Option<Address>,
}

/// The attributes by which a private key is found again in any session.
#[derive(Clone, Debug)]
pub(super) struct KeyName {
    pub(super) id: Vec<u8>,
    /// The label, if the id is empty or other keys share it.
    pub(super) label: Option<Vec<u8>>,
}

impl TokenAccess {
    pub(super) fn new(settings: ModuleSettings, pin_file: PinFile) -> Self {
        Self { settings, pin_file: Mutex::new(pin_file), library: OnceLock::new(), initialized: Mutex::default() }
    }

    pub(super) fn connect(&self) -> Result<Connection, ModuleError> {
        let library = self.load()?;
        let (pin, version) = self.pin_file.lock().read()?;
        let initialized = self.initialize(library)?;
        let slot = find_token(library, &self.settings.token_label)?;
        let before = library.get_token_info(slot)?;
        if before.user_pin_locked() {
            return Err(ModuleError::Locked);
        }
        // Other replicas may share the token, and each has a try of its own.
        if before.user_pin_final_try() {
            return Err(ModuleError::FinalTry);
        }
        let session = open_session(library, slot)?;
        // Some modules report a wrong PIN with a general error, and show only in this flag that they have counted it. A flag that
        // was set before says nothing about this PIN.
        let has_counted_try =
            || !before.user_pin_count_low() && library.get_token_info(slot).is_ok_and(|token| token.user_pin_count_low());
        match session.login(UserType::User, Some(&pin)) {
            Ok(()) => self.pin_file.lock().record_success(pin, version),
            Err(LibraryError::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {}
            Err(LibraryError::Pkcs11(RvError::PinLocked, _)) => return Err(ModuleError::Locked),
            Err(LibraryError::Pkcs11(code, _)) if PIN_REFUSALS.contains(&code) || has_counted_try() => {
                self.pin_file.lock().record_refusal(version);
                return Err(ModuleError::PinRefused);
            }
            Err(LibraryError::Pkcs11(code, _)) => return Err(self.pin_file.lock().record_failure(version, code)),
            Err(error) => return Err(error.into()),
        }
        Ok(Connection { session, library: initialized, slot })
    }

    fn load(&self) -> Result<&'static Pkcs11, ModuleError> {
        if let Some(library) = self.library.get() {
            return Ok(library);
        }
        let library = Pkcs11::new(&self.settings.library).map_err(ModuleError::Library)?;
        Ok(self.library.get_or_init(|| Box::leak(Box::new(library))))
    }

    fn initialize(&self, library: &Pkcs11) -> Result<Arc<InitializedLibrary>, ModuleError> {
        let in_use = self.initialized.lock().upgrade();
        match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(LibraryError::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
            Err(error) => return Err(error.into()),
        }
        let mut shared = self.initialized.lock();
        let initialized = in_use.or_else(|| shared.upgrade()).unwrap_or_else(|| Arc::new(InitializedLibrary(library.clone())));
        *shared = Arc::downgrade(&initialized);
        Ok(initialized)
    }
}

impl Connection {
    /// Opens a further session, which shares this one's login and handles.
    pub(super) fn open_another(&self) -> Result<Self, ModuleError> {
        Ok(Self { session: open_session(&self.library.0, self.slot)?, library: Arc::clone(&self.library), slot: self.slot })
    }

    pub(super) fn sign(&self, key: ObjectHandle, signer: Address, root: &SigningRoot) -> Result<Signature, ModuleError> {
        let r_and_s = self.session.sign(&Mechanism::Ecdsa, key, root.get().as_slice())?;
        encoding::signature(&r_and_s, root, signer).ok_or(ModuleError::Signature)
    }

    /// Returns the elliptic-curve keys of a class, or `None` once `may_go_on` returns false. Some modules accept no other
    /// call in this session meanwhile.
    pub(super) fn find_keys(
        &self,
        class: ObjectClass,
        mut may_go_on: impl FnMut() -> bool,
    ) -> Result<Option<Vec<ObjectHandle>>, ModuleError> {
        let found = self.session.iter_objects_with_cache_size(&template(class), HANDLES_PER_CALL)?;
        found.map(|handle| Ok(may_go_on().then_some(handle?))).collect()
    }

    pub(super) fn find_private_key(&self, name: KeyName) -> Result<ObjectHandle, ModuleError> {
        let mut template = template(ObjectClass::PRIVATE_KEY);
        template.extend(Some(name.id).filter(|id| !id.is_empty()).map(Attribute::Id));
        template.extend(name.label.filter(|label| !label.is_empty()).map(Attribute::Label));
        Ok(self.session.iter_objects_with_cache_size(&template, HANDLES_PER_CALL)?.next().ok_or(ModuleError::NoKey)??)
    }

    pub(super) fn read_key(&self, handle: ObjectHandle) -> Result<KeyObject, ModuleError> {
        let mut key = KeyObject::default();
        for attribute in
            self.session.get_attributes(handle, &[AttributeType::Id, AttributeType::Label, AttributeType::EcPoint])?
        {
            if let Attribute::Id(id) = attribute {
                key.id = id;
            } else if let Attribute::Label(label) = attribute {
                key.label = label;
            } else if let Attribute::EcPoint(point) = attribute {
                key.address = encoding::address(&point);
            }
        }
        Ok(key)
    }
}

impl Drop for InitializedLibrary {
    fn drop(&mut self) {
        if let Err(error) = self.0.clone().finalize() {
            tracing::debug!(%error, "the PKCS#11 library was not closed properly");
        }
    }
}

/// Opens a read-only session, or a writable one if the token accepts no other.
fn open_session(library: &Pkcs11, slot: Slot) -> Result<Session, LibraryError> {
    library.open_ro_session(slot).or_else(|error| library.open_rw_session(slot).map_err(|_| error))
}

fn template(class: ObjectClass) -> Vec<Attribute> {
    let signs = (class == ObjectClass::PRIVATE_KEY).then_some(Attribute::Sign(true));
    [Attribute::Class(class), Attribute::KeyType(KeyType::EC)].into_iter().chain(signs).collect()
}

fn find_token(library: &Pkcs11, label: &str) -> Result<Slot, ModuleError> {
    // Another application's token may be unreadable, which must not hide ours.
    let labelled =
        |slot| Some((slot, library.get_token_info(slot).ok().filter(|info| info.token_initialized())?.label().to_owned()));
    let tokens: Vec<(Slot, String)> = library.get_slots_with_token()?.into_iter().filter_map(labelled).collect();
    let matching: Vec<Slot> = tokens.iter().filter(|(_, found)| found == label).map(|(slot, _)| *slot).collect();
    if let [slot] = matching[..] {
        return Ok(slot);
    }
    Err(ModuleError::Token { found: matching.len(), labels: TokenLabels(tokens.into_iter().map(|(_, label)| label).collect()) })
}
