//! Finds a token's pairs of secp256k1 keys in small steps, between which the thread can sign.

use std::collections::BTreeMap;
use std::ffi::c_ulong;

use alloy_primitives::Address;
use cryptoki::object::{ObjectClass, ObjectHandle};

use super::ModuleError;
use super::connection::{Connection, KeyName, KeyObject};

/// The name and the handle of the private key of each address.
pub(super) type KeyPairs = BTreeMap<Address, (KeyName, ObjectHandle)>;

/// The progress of the current listing in one session.
#[derive(Default)]
pub(super) struct Listing {
    public: Option<Vec<ObjectHandle>>,
    private: Option<Vec<ObjectHandle>>,
    unread: Vec<ObjectHandle>,
    /// The attributes by handle. Those of pairs are kept for later listings, because reading many keys takes long.
    objects: BTreeMap<c_ulong, KeyObject>,
}

impl Listing {
    /// Makes one search or reads one key, and returns the pairs once the listing is complete. A search is broken off when
    /// `may_go_on` returns false, and the next step repeats it.
    pub(super) fn step(
        &mut self,
        connection: &Connection,
        may_go_on: impl FnMut() -> bool,
    ) -> Result<Option<KeyPairs>, ModuleError> {
        let (found, class) = match (&mut self.public, &mut self.private) {
            (found @ None, _) => (found, ObjectClass::PUBLIC_KEY),
            (_, found @ None) => (found, ObjectClass::PRIVATE_KEY),
            (Some(_), Some(_)) => return self.read_next(connection),
        };
        *found = connection.find_keys(class, may_go_on)?;
        self.unread.extend(found.iter().flatten().filter(|handle| !self.objects.contains_key(&handle.handle())));
        Ok(None)
    }

    /// Makes the next listing read the attributes of a pair again, because the operator may have corrected them.
    pub(super) fn forget(&mut self, address: Address) {
        self.objects.retain(|_, key| key.address != Some(address));
    }

    fn read_next(&mut self, connection: &Connection) -> Result<Option<KeyPairs>, ModuleError> {
        let Some(handle) = self.unread.pop() else { return Ok(Some(self.finish())) };
        match connection.read_key(handle) {
            Ok(key) => drop(self.objects.insert(handle.handle(), key)),
            Err(error) if error.ends_session() => return Err(error),
            // A key that was deleted meanwhile, or cannot be read, must not hide the others.
            Err(error) => tracing::debug!(%error, "a key of the token cannot be read"),
        }
        Ok(None)
    }

    fn finish(&mut self) -> KeyPairs {
        let Self { public, private, objects, .. } = std::mem::take(self);
        let with_attributes = |handle: ObjectHandle| Some((handle, objects.get(&handle.handle())?));
        let mut by_id = BTreeMap::<&[u8], Vec<_>>::new();
        for (handle, key) in private.into_iter().flatten().filter_map(with_attributes) {
            by_id.entry(&key.id).or_default().push((handle, key));
        }
        let mut pairs = KeyPairs::new();
        for (public_handle, key) in public.into_iter().flatten().filter_map(with_attributes) {
            // Keys that share an id, or have none, are told apart by their labels.
            let with_id = by_id.get(&key.id[..]).map_or(&[][..], Vec::as_slice);
            let mut matching = with_id.iter().filter(|(_, private)| with_id.len() == 1 || private.label == key.label);
            if let (Some(address), Some((handle, private)), None) = (key.address, matching.next(), matching.next()) {
                let label = (with_id.len() > 1 || key.id.is_empty()).then(|| private.label.clone());
                pairs.insert(address, (KeyName { id: key.id.clone(), label }, *handle));
                self.objects.insert(public_handle.handle(), key.clone());
                self.objects.insert(handle.handle(), KeyObject { address: Some(address), ..(*private).clone() });
            }
        }
        pairs
    }
}
