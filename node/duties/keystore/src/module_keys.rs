//! Signs with the keystore's accounts that are in a hardware module, and reports those that cannot sign.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use ollin_text::counted;
use parking_lot::Mutex;

use crate::device::DeviceRequest;
use crate::hardware::{ModuleClient, ModuleError};
use crate::key_set::KeySet;
use crate::keystore::{Keystore, SignError};
use crate::queue::{DeviceQueue, Requester, RequesterKind, Urgency};
use crate::signer::{SenderKey, Signer};

/// The number of transactions whose signatures are remembered. It exceeds the transactions that are pending at one time.
const REMEMBERED_TRANSACTIONS: usize = 256;

/// A keystore's access to its hardware module.
#[derive(Debug)]
pub(crate) struct ModuleKeys {
    pub(crate) client: ModuleClient,
    pub(crate) queue: DeviceQueue,
    /// The latest signatures of transactions. With them, this process sends the same bytes whenever it repeats a transaction.
    transactions: Mutex<VecDeque<((Address, SigningRoot), Signature)>>,
}

impl ModuleKeys {
    pub(crate) fn new(client: ModuleClient) -> Self {
        Self { client, queue: DeviceQueue::new(1), transactions: Mutex::default() }
    }
}

impl Keystore {
    /// Returns the message for the status if the hardware module has a fault, or cannot sign for one of its accounts.
    pub fn module_warning(&self) -> Option<String> {
        let (client, listed) = (&self.module.as_ref()?.client, self.keys().module_accounts());
        if let Some(fault) = client.fault() {
            return Some(fault.to_string());
        }
        let mut faulty = listed.iter().filter_map(|address| Some((address, client.fault_of(address)?)));
        let Some((first, fault)) = faulty.next() else { return Some(client.pin_file_fault()?.to_string()) };
        Some(format!("{} cannot sign, such as {first}: {fault}", counted(faulty.count() + 1, "account")))
    }

    /// Checks whether a publisher's key is in the hardware module. Each replica then gets another hash for the same transaction.
    pub fn is_module_publisher(&self, publisher: &Address) -> bool {
        matches!(self.keys().publishers.get(publisher), Some(SenderKey::InModule(_)))
    }

    /// Checks that a publisher is not known to be unable to sign.
    ///
    /// # Errors
    /// [`SignError::Module`] if its key is in a hardware module that has a fault, or that lacks the key.
    pub fn check_publisher(&self, publisher: Address) -> Result<(), SignError> {
        let fault = self.module_fault(&publisher).filter(|_| self.is_module_publisher(&publisher));
        fault.map_or(Ok(()), |fault| Err(SignError::Module { address: publisher, fault }))
    }

    /// Returns the reason why an attester whose key is in the hardware module cannot sign, if there is one.
    pub fn attester_module_fault(&self, attester: &Address) -> Option<String> {
        let is_in_module = matches!(self.keys().attesters.get(attester), Some((_, Signer::InModule(_))));
        is_in_module.then(|| self.module_fault(attester))?.map(|fault| fault.to_string())
    }

    /// Checks whether there is a hardware module, and also a publisher whose key is on this host.
    pub fn has_publisher_outside_module(&self) -> bool {
        self.module.is_some() && self.keys().publishers.values().any(|key| matches!(key, SenderKey::Local(_)))
    }

    /// Returns the reason why none of an attester's publishers can sign, if that is so.
    pub fn publishers_fault(&self, attester: &Address) -> Option<String> {
        self.module.as_ref()?;
        let faults = self.publishers_of(attester).into_iter().map(|publisher| self.check_publisher(publisher).err());
        faults.collect::<Option<Vec<_>>>()?.first().map(|fault| format!("none of its publishers can sign: {fault}"))
    }

    /// Returns the reason why the module cannot sign for `address`, if there is one.
    fn module_fault(&self, address: &Address) -> Option<Arc<ModuleError>> {
        self.module.as_ref()?.client.fault_of(address)
    }

    /// Signs the root of an L1 transaction in the module, unless this process has done so lately. In the queue, the request
    /// counts as one of `login`.
    pub(crate) async fn sign_transaction_in_module(
        &self,
        address: Address,
        root: SigningRoot,
        login: &str,
        deadline: Instant,
    ) -> Result<Signature, SignError> {
        let transactions = &self.module.as_ref().ok_or(SignError::NoKey { address })?.transactions;
        if let Some((_, signature)) = transactions.lock().iter().find(|(signed, _)| *signed == (address, root)) {
            return Ok(*signature);
        }
        let requester = &Requester { name: login.to_owned(), kind: RequesterKind::Direct };
        let request = DeviceRequest { address, root, grant: None, requester, urgency: Urgency::DutyOrTransaction, deadline };
        let signature = self.sign_in_module(request).await?;
        let mut transactions = transactions.lock();
        transactions.push_front(((address, root), signature));
        transactions.truncate(REMEMBERED_TRANSACTIONS);
        Ok(signature)
    }
}

impl KeySet {
    /// Returns the attesters, publishers and funding accounts whose keys are expected in the hardware module.
    pub(crate) fn module_accounts(&self) -> BTreeSet<Address> {
        let attesters = self.attesters.values().map(|(_, signer)| signer).filter(|signer| matches!(signer, Signer::InModule(_)));
        let senders = self.publishers.values().chain(self.funders.values().map(|funder| &funder.key));
        let senders = senders.filter(|key| matches!(key, SenderKey::InModule(_)));
        attesters.map(Signer::address).chain(senders.map(SenderKey::address)).collect()
    }
}
