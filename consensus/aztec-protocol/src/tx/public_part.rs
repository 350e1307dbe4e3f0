//! Defines the public calls that a transaction's private functions request.

use super::wire::TxEncoding;
use super::{Padded, SideEffects, TxError};
use crate::bytes::ByteReader;
use crate::field::Fr;

/// The maximum number of public calls in one phase of a transaction.
pub const MAX_PUBLIC_CALLS: usize = 32;

/// A transaction's public calls, grouped by phase. Each group includes the private side effects that are kept or reverted
/// together with its calls.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/private_kernel_tail_circuit_public_inputs.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublicPart {
    /// The calls of the setup phase, and the private side effects that are kept even if the application phase reverts.
    pub non_revertible: PhaseInput,
    /// The calls of the application phase, and the private side effects that are discarded on a revert.
    pub revertible: PhaseInput,
    /// The teardown call, which runs after all other calls. It is all zeros if there is no such call.
    pub teardown: PublicCallRequest,
}

/// The inputs to one phase of public execution, which are private side effects and the public calls to run.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/private_to_public_accumulated_data.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PhaseInput {
    pub side_effects: SideEffects,
    /// The phase's public calls, in execution order.
    pub calls: Padded<PublicCallRequest, MAX_PUBLIC_CALLS>,
}

/// A request to call a public function.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/public_call_request.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicCallRequest {
    pub msg_sender: Fr,
    pub contract_address: Fr,
    /// True if the call must not change state.
    pub is_static_call: bool,
    /// The hash of the calldata. The calldata itself is in `Tx::calldata`, outside the proof's public inputs.
    pub calldata_hash: Fr,
}

impl PublicPart {
    /// Returns all public calls in execution order, which is setup, application and then teardown.
    pub fn calls(&self) -> impl Iterator<Item = &PublicCallRequest> {
        let teardown = Some(&self.teardown).filter(|call| !call.is_empty());
        self.non_revertible.calls().chain(self.revertible.calls()).chain(teardown)
    }
}

impl PhaseInput {
    /// Returns the phase's calls, skipping empty entries.
    pub fn calls(&self) -> impl Iterator<Item = &PublicCallRequest> {
        self.calls.items().iter().filter(|call| !call.is_empty())
    }
}

impl PublicCallRequest {
    /// Checks whether this entry is all zeros, which means that no call is requested.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl TxEncoding for PublicPart {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            non_revertible: PhaseInput::read(reader)?,
            revertible: PhaseInput::read(reader)?,
            teardown: PublicCallRequest::read(reader)?,
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.non_revertible.write(bytes);
        self.revertible.write(bytes);
        self.teardown.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.non_revertible.push_fields(fields);
        self.revertible.push_fields(fields);
        self.teardown.push_fields(fields);
    }
}

impl TxEncoding for PhaseInput {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self { side_effects: SideEffects::read(reader)?, calls: Padded::read(reader)? })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.side_effects.write(bytes);
        self.calls.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.side_effects.push_fields(fields);
        self.calls.push_fields(fields);
    }
}

impl TxEncoding for PublicCallRequest {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            msg_sender: reader.field()?,
            contract_address: reader.field()?,
            is_static_call: bool::read(reader)?,
            calldata_hash: reader.field()?,
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.msg_sender.write(bytes);
        self.contract_address.write(bytes);
        self.is_static_call.write(bytes);
        self.calldata_hash.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.msg_sender.push_fields(fields);
        self.contract_address.push_fields(fields);
        self.is_static_call.push_fields(fields);
        self.calldata_hash.push_fields(fields);
    }
}
