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
    /// Returns the class of the keys that must be searched for next, or `None` if only their attributes remain to be read.
    pub(super) const fn next_search(&self) -> Option<ObjectClass> {
        match (&self.public, &self.private) {
            (None, _) => Some(ObjectClass::PUBLIC_KEY),
            (_, None) => Some(ObjectClass::PRIVATE_KEY),
            (Some(_), Some(_)) => None,
        }
    }

    /// Adds the result of the search that [`Self::next_search`] has asked for.
    pub(super) fn add_found(&mut self, handles: Vec<ObjectHandle>) {
        self.unread.extend(handles.iter().filter(|handle| !self.objects.contains_key(&handle.handle())));
        let found = if self.public.is_none() { &mut self.public } else { &mut self.private };
        *found = Some(handles);
    }

    /// Makes the next listing read the attributes of a pair again, because the operator may have corrected them.
    pub(super) fn forget(&mut self, address: Address) {
        self.objects.retain(|_, key| key.address != Some(address));
    }

    /// Reads one key, and returns the pairs once the listing is complete.
    pub(super) fn read_next(&mut self, connection: &Connection) -> Result<Option<KeyPairs>, ModuleError> {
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
