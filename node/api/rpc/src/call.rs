//! The parameters, results and errors of a JSON-RPC method call.

use std::collections::BTreeMap;

use ollin_archiver::ArchiverError;
use ollin_mempool::PoolError;
use ollin_world_state::StateReadError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// The maximum total size of the results of one request. Without it, a request of a few bytes could fetch gigabytes of blocks.
pub(crate) const MAX_RESULT_BYTES: usize = 16 << 20;
/// The maximum number of characters kept of a deserialisation error, which may quote its input.
const MAX_MESSAGE_CHARS: usize = 200;

/// The result of a method call, as serialised JSON, which takes far less memory than a `Value`. `None` is a void result, for
/// which the response has no `result` key.
pub(crate) type MethodResult = Result<Option<Box<RawValue>>, MethodError>;

/// The positional parameters of a JSON-RPC call.
#[derive(Debug, Default)]
pub(crate) struct Params(pub(crate) Vec<Value>);

/// An unsigned integer parameter. As in the official schemas, it may also be given as a string of digits.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct IntegerParam(pub(crate) u64);

/// An error from a JSON-RPC method. Its message is sent to clients of the public port.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MethodError {
    #[error("{message} ({position})")]
    Param { position: usize, message: String },
    #[error("{0}")]
    Refused(String),
    #[error("The answer exceeds {} MiB: ask for less at once", MAX_RESULT_BYTES >> 20)]
    TooLarge,
    /// An internal failure occurred. The cause is not sent to the client, because it may name paths or endpoints, and goes to the
    /// log instead.
    #[error("This replica cannot answer now: try again, or ask another one")]
    Unavailable,
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

impl Params {
    /// Deserialises the parameter at `position`. A missing parameter is treated as `null`.
    pub(crate) fn get<T: DeserializeOwned>(&self, position: usize) -> Result<T, MethodError> {
        let given = self.0.get(position);
        T::deserialize(given.unwrap_or(&Value::Null)).map_err(|error| {
            let message =
                given.map_or_else(|| "Required".to_owned(), |_| error.to_string().chars().take(MAX_MESSAGE_CHARS).collect());
            MethodError::Param { position, message }
        })
    }

    /// Deserialises the parameter at `position` as a list of at most `most` items.
    pub(crate) fn items<T: DeserializeOwned>(&self, position: usize, most: usize) -> Result<Vec<T>, MethodError> {
        if self.0.get(position).and_then(Value::as_array).is_some_and(|items| items.len() > most) {
            return Err(MethodError::Param { position, message: format!("Array must contain at most {most} element(s)") });
        }
        self.get(position)
    }

    /// Reads a first number and a count from the first two parameters, and returns that range of block or checkpoint numbers. The
    /// count must not exceed `most`.
    pub(crate) fn numbers(&self, most: usize) -> Result<impl Iterator<Item = u64>, MethodError> {
        match self.get(0)? {
            IntegerParam(0) => Err(MethodError::Param { position: 0, message: "Number must be at least 1".to_owned() }),
            IntegerParam(first) => Ok((first..=u64::MAX).take(self.limit(1, most)?)),
        }
    }

    /// Reads the optional count at `position`. It must be between 1 and `most`, and defaults to `most`.
    pub(crate) fn limit(&self, position: usize, most: usize) -> Result<usize, MethodError> {
        let limit = self.get::<Option<usize>>(position)?.unwrap_or(most);
        if (1..=most).contains(&limit) {
            Ok(limit)
        } else {
            Err(MethodError::Param { position, message: format!("Number must be between 1 and {most}") })
        }
    }
}

impl TryFrom<Value> for IntegerParam {
    type Error = serde_json::Error;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        value.as_str().and_then(|digits| digits.parse().ok()).map_or_else(|| u64::deserialize(value), Ok).map(Self)
    }
}

impl MethodError {
    /// Returns the official server's error code, which is -32701 for an invalid parameter and -32702 for any other error.
    pub(crate) const fn code(&self) -> i32 {
        if matches!(self, Self::Param { .. }) { -32701 } else { -32702 }
    }
}

impl From<PoolError> for MethodError {
    fn from(error: PoolError) -> Self {
        if let PoolError::NotSynced
        | PoolError::NotHandedOver
        | PoolError::State(StateReadError::BlockGone { .. } | StateReadError::NotKept { .. }) = error
        {
            return Self::Refused(error.to_string());
        }
        // The verifier logs its own faults, and a line for each wallet in a full queue would flood the log.
        if !matches!(error, PoolError::Verifier(_)) {
            tracing::warn!(%error, "a request cannot be answered");
        }
        Self::Unavailable
    }
}

impl From<ArchiverError> for MethodError {
    fn from(error: ArchiverError) -> Self {
        PoolError::from(error).into()
    }
}

impl From<StateReadError> for MethodError {
    fn from(error: StateReadError) -> Self {
        PoolError::from(error).into()
    }
}

pub(crate) fn result(value: impl Serialize) -> MethodResult {
    Ok(Some(to_raw_value(&value)?))
}

pub(crate) fn optional(value: Option<impl Serialize>) -> MethodResult {
    value.map_or(Ok(None), result)
}

/// Collects results into a JSON array, stopping at the first `None`. Fails if the array exceeds `MAX_RESULT_BYTES`.
pub(crate) fn list(items: impl Iterator<Item = MethodResult>) -> MethodResult {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for item in items.map_while(Result::transpose) {
        if bytes > MAX_RESULT_BYTES {
            return Err(MethodError::TooLarge);
        }
        let item = item?;
        bytes += item.get().len();
        all.push(item);
    }
    result(all)
}

/// Collects results until the first `None`, or until they fill half the response size limit.
///
/// This is for paginated lists, where the client continues after the last item. A shorter page is returned instead of a size
/// error, because a wallet always requests 50 checkpoints and would get the same error forever.
pub(crate) fn page(mut items: impl Iterator<Item = MethodResult>) -> Result<Vec<Box<RawValue>>, MethodError> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    while bytes < MAX_RESULT_BYTES / 2
        && let Some(item) = items.next().transpose()?.flatten()
    {
        bytes += item.get().len();
        all.push(item);
    }
    Ok(all)
}

/// Builds a JSON object from members that are already serialised.
pub(crate) fn object<const N: usize>(members: [(&str, MethodResult); N]) -> MethodResult {
    result(members.into_iter().map(|(name, member)| Ok((name, member?))).collect::<Result<BTreeMap<_, _>, MethodError>>()?)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_result_page_stops_at_its_size_limit_without_consuming_further_items() {
        let mut items = (0..).map(|index| result((index, "x".repeat(3 << 20))));
        assert_eq!(page(&mut items).unwrap().len(), 3);
        assert!(items.next().unwrap().unwrap().unwrap().get().starts_with("[3,"));
    }

    #[test]
    fn oversized_results_and_invalid_rpc_parameters_give_short_errors() {
        let long = "x".repeat(1 << 20);
        assert_matches!(list(std::iter::repeat_with(|| result(&long))), Err(MethodError::TooLarge));
        let params = Params(vec![long.into(), 51.into()]);
        assert!(params.get::<u64>(0).unwrap_err().to_string().len() < 2 * MAX_MESSAGE_CHARS);
        assert_eq!(params.limit(1, 50).unwrap_err().to_string(), "Number must be between 1 and 50 (1)");
        assert_eq!((params.get::<u64>(2).unwrap_err().to_string().as_str(), params.limit(2, 50).unwrap()), ("Required (2)", 50));
    }
}
