//! The fields of etcd's gRPC messages that the benchmark uses. Tags are those of etcd's `etcdserverpb` package.

use prost::Message;

#[derive(Message)]
pub(super) struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub(super) header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    pub(super) leader: u64,
}

#[derive(Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    pub(super) member_id: u64,
}

#[derive(Message)]
pub(super) struct TxnRequest {
    #[prost(message, optional, tag = "1")]
    compare: Option<Compare>,
    #[prost(message, optional, tag = "2")]
    success: Option<RequestOp>,
}

/// A condition in an etcd transaction, which holds if the key's version equals `version`. The protobuf fields that select the
/// comparison are omitted, because their defaults select this one.
#[derive(Message)]
struct Compare {
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(int64, optional, tag = "4")]
    version: Option<i64>,
}

#[derive(Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
pub(super) struct TxnResponse {
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
}

impl TxnRequest {
    /// Returns a transaction that writes the key only if it does not exist, which etcd shows as version 0.
    pub(super) fn put_if_absent(key: &[u8], value: &[u8]) -> Self {
        let put = PutRequest { key: key.to_vec(), value: value.to_vec() };
        Self { compare: Some(Compare { key: key.to_vec(), version: Some(0) }), success: Some(RequestOp { put: Some(put) }) }
    }
}
