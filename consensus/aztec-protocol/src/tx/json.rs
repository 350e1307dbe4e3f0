//! Converts a transaction to and from its JSON-RPC representation.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::wire::TxEncoding;
use super::{Calldata, ContractClassLogFields, KernelOutput, Padded, Proof, Tx, TxError, TxHash, read_proof, write_proof};
use crate::bytes::ByteReader;
use crate::field::Fr;

/// The JSON form of a transaction, as accepted by `node_sendTx`. The hash is included in output for convenience, and ignored in
/// input.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx.ts`, `Tx.schema`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TxJson {
    #[serde(skip_deserializing)]
    tx_hash: TxHash,
    data: Base64,
    chonk_proof: Base64,
    contract_class_log_fields: Vec<LogJson>,
    public_function_calldata: Vec<CalldataJson>,
}

#[derive(Serialize, Deserialize)]
struct LogJson {
    fields: Vec<Fr>,
}

#[derive(Serialize, Deserialize)]
struct CalldataJson {
    values: Vec<Fr>,
    hash: Fr,
}

struct Base64(Vec<u8>);

impl Serialize for Tx {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        TxJson::from(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tx {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::try_from(TxJson::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

impl From<&Tx> for TxJson {
    fn from(tx: &Tx) -> Self {
        let mut proof = Vec::new();
        write_proof(&tx.proof, &mut proof);
        let log = |log: &ContractClassLogFields| {
            let mut fields = Vec::new();
            log.push_fields(&mut fields);
            LogJson { fields }
        };
        let calldata = |calldata: &Calldata| CalldataJson { values: calldata.values.clone(), hash: calldata.hash };
        Self {
            tx_hash: tx.hash,
            data: Base64(tx.data.to_bytes()),
            chonk_proof: Base64(proof),
            contract_class_log_fields: tx.contract_class_logs.iter().map(log).collect(),
            public_function_calldata: tx.calldata.iter().map(calldata).collect(),
        }
    }
}

impl TryFrom<TxJson> for Tx {
    type Error = TxError;

    fn try_from(json: TxJson) -> Result<Self, TxError> {
        check_count_fits_byte("contract class logs", json.contract_class_log_fields.len())?;
        check_count_fits_byte("calldata", json.public_function_calldata.len())?;
        let data = KernelOutput::from_bytes(&json.data.0)?;
        let calldata = |calldata: CalldataJson| Calldata { values: calldata.values, hash: calldata.hash };
        Ok(Self {
            hash: data.tx_hash(),
            data,
            proof: proof(&json.chonk_proof.0)?,
            contract_class_logs: json.contract_class_log_fields.into_iter().map(log).collect::<Result<_, TxError>>()?,
            calldata: json.public_function_calldata.into_iter().map(calldata).collect(),
        })
    }
}

fn proof(bytes: &[u8]) -> Result<Proof, TxError> {
    let mut reader = ByteReader::new(bytes);
    let proof = read_proof(&mut reader)?;
    reader.finish()?;
    Ok(proof)
}

fn log(LogJson { fields }: LogJson) -> Result<ContractClassLogFields, TxError> {
    let wrong = TxError::ContractClassLogLength(fields.len());
    if fields.len() == super::CONTRACT_CLASS_LOG_FIELDS { Padded::new(fields).map_err(|_| wrong) } else { Err(wrong) }
}

const fn check_count_fits_byte(what: &'static str, count: usize) -> Result<(), TxError> {
    if count > 0xff { Err(TxError::TooMany { what, count }) } else { Ok(()) }
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        STANDARD.decode(String::deserialize(deserializer)?).map(Self).map_err(de::Error::custom)
    }
}
