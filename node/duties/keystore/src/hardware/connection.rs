//! A session with a token. This is the only file that calls the PKCS#11 library.

use std::collections::BTreeMap;
use std::ffi::c_ulong;
use std::num::NonZero;

use alloy_primitives::Address;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error as LibraryError, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;

use super::error::TokenLabels;
use super::pin::PinFile;
use super::{ModuleError, ModuleSettings, encoding};

/// The answers to a login that the same PIN would get again.
const PIN_REFUSALS: [RvError; 5] =
    [RvError::PinIncorrect, RvError::PinInvalid, RvError::PinLenRange, RvError::PinExpired, RvError::PinLocked];

/// The number of handles that one call fetches. Each call may be a round trip over a network, during which nothing is signed.
const HANDLES_PER_CALL: NonZero<usize> = NonZero::new(1024).expect("it is not zero");

/// A session in which the user is logged in.
pub(super) struct Connection {
    /// This field comes first, so that the session is closed before the library.
    session: Session,
    _library: InitializedLibrary,
    /// The attributes of the keys that form pairs, by handle. Reading them again at every listing would take long with many keys.
    objects: BTreeMap<c_ulong, KeyObject>,
    private_keys: BTreeMap<Address, ObjectHandle>,
}

/// A library that is finalized when dropped. Some libraries notice a token's return only after that.
struct InitializedLibrary(Pkcs11);

/// The attributes of a public or a private key. The two keys of a pair have the same id.
#[derive(Clone, Default)]
struct KeyObject {
    id: Vec<u8>,
    label: Vec<u8>,
    /// The address of a public key on secp256k1, or of the private key that is paired with it.
    address: Option<Address>,
}

impl Connection {
    pub(super) fn open(library: &Pkcs11, settings: &ModuleSettings, pin_file: &mut PinFile) -> Result<Self, ModuleError> {
        let (pin, version) = pin_file.read()?;
        match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(LibraryError::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
            Err(error) => return Err(error.into()),
        }
        let library = InitializedLibrary(library.clone());
        let slot = find_token(&library.0, &settings.token_label)?;
        // Other replicas may share the token, and each has a try of its own.
        if library.0.get_token_info(slot)?.user_pin_final_try() {
            return Err(ModuleError::FinalTry);
        }
        let session = library.0.open_ro_session(slot)?;
        // Some modules report a wrong PIN with a general error, and show only in this flag that they have counted it.
        let has_counted_try = || library.0.get_token_info(slot).is_ok_and(|token| token.user_pin_count_low());
        match session.login(UserType::User, Some(&pin)) {
            Ok(()) | Err(LibraryError::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {}
            Err(LibraryError::Pkcs11(code, _)) if PIN_REFUSALS.contains(&code) || has_counted_try() => {
                pin_file.record_refusal(version);
                return Err(ModuleError::PinRefused);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(Self { session, _library: library, objects: BTreeMap::new(), private_keys: BTreeMap::new() })
    }

    /// Returns the addresses that the latest listing has found.
    pub(super) fn addresses(&self) -> impl ExactSizeIterator<Item = Address> {
        self.private_keys.keys().copied()
    }

    /// Finds the token's pairs of secp256k1 keys. Calls `on_answer` after each answer of the module.
    pub(super) fn list_keys(&mut self, on_answer: impl Fn()) -> Result<(), ModuleError> {
        let public = self.read_keys(&[Attribute::Class(ObjectClass::PUBLIC_KEY)], &on_answer)?;
        let private = self.read_keys(&[Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Sign(true)], &on_answer)?;
        let mut by_id = BTreeMap::<&[u8], Vec<_>>::new();
        for (handle, key) in &private {
            by_id.entry(&key.id).or_default().push((*handle, key));
        }
        let (mut objects, mut private_keys) = (BTreeMap::new(), BTreeMap::new());
        for (public_handle, key) in &public {
            // Keys that share an id, or have none, are told apart by their labels.
            let with_id = by_id.get(&key.id[..]).map_or(&[][..], Vec::as_slice);
            let mut matching = with_id.iter().filter(|(_, private)| with_id.len() == 1 || private.label == key.label);
            if let (Some(address), Some((handle, private)), None) = (key.address, matching.next(), matching.next()) {
                private_keys.insert(address, *handle);
                objects.insert(public_handle.handle(), key.clone());
                objects.insert(handle.handle(), KeyObject { address: Some(address), ..(*private).clone() });
            }
        }
        (self.objects, self.private_keys) = (objects, private_keys);
        Ok(())
    }

    /// Makes the next listing read the attributes of a pair again, because the operator may have corrected them.
    pub(super) fn forget(&mut self, address: Address) {
        self.objects.retain(|_, key| key.address != Some(address));
    }

    pub(super) fn sign(&self, signer: Address, root: &SigningRoot) -> Result<Signature, ModuleError> {
        let key = self.private_keys.get(&signer).ok_or(ModuleError::NoKey)?;
        let r_and_s = self.session.sign(&Mechanism::Ecdsa, *key, root.get().as_slice())?;
        encoding::signature(&r_and_s, root, signer).ok_or(ModuleError::Signature)
    }

    fn read_keys(&self, template: &[Attribute], on_answer: impl Fn()) -> Result<Vec<(ObjectHandle, KeyObject)>, ModuleError> {
        let template = [template, &[Attribute::KeyType(KeyType::EC)]].concat();
        // The search ends before any attribute is read, because some modules accept no other call meanwhile.
        let found = self
            .session
            .iter_objects_with_cache_size(&template, HANDLES_PER_CALL)?
            .inspect(|_| on_answer())
            .collect::<Result<Vec<_>, _>>()?;
        let read = |handle: ObjectHandle| {
            let key = self.objects.get(&handle.handle()).cloned().map_or_else(|| self.read_key(handle), Ok)?;
            on_answer();
            Ok((handle, key))
        };
        found.into_iter().map(read).collect()
    }

    fn read_key(&self, handle: ObjectHandle) -> Result<KeyObject, ModuleError> {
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
