//! One call of a method: its parameters, its result, and why it has none.

use ollin_archiver::ArchiverError;
use ollin_mempool::PoolError;
use ollin_world_state::ReadError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// Bytes of results after which a request gets no more: a few bytes can ask for gigabytes of blocks.
pub(crate) const MAX_RESULT_BYTES: usize = 16 << 20;
/// Characters of a decoder's message, which may quote its input.
const MESSAGE_CHARS: usize = 200;

/// JSON text, which takes a fraction of the memory of its tree. `None` is void: the answer then has no `result` key.
pub(crate) type Outcome = Result<Option<Box<RawValue>>, CallError>;

/// Parameters by position.
#[derive(Debug, Default)]
pub(crate) struct Params(pub(crate) Vec<Value>);

/// Why a call has no result. The public port shows these words.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("{message} ({position})")]
    Param { position: usize, message: String },
    #[error("{0}")]
    Refused(String),
    #[error("The answer exceeds {} MiB: ask for less at once", MAX_RESULT_BYTES >> 20)]
    TooLarge,
    /// The cause names paths or endpoints, and goes to the log.
    #[error("This replica cannot answer now: try again, or ask another one")]
    Unavailable,
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

impl Params {
    /// A parameter that is left out reads as `null`.
    pub(crate) fn get<T: DeserializeOwned>(&self, position: usize) -> Result<T, CallError> {
        let given = self.0.get(position);
        T::deserialize(given.unwrap_or(&Value::Null)).map_err(|error| {
            let message =
                given.map_or_else(|| "Required".to_owned(), |_| error.to_string().chars().take(MESSAGE_CHARS).collect());
            CallError::Param { position, message }
        })
    }

    /// How many items are wanted: `most`, unless fewer are asked for.
    pub(crate) fn limit(&self, position: usize, most: usize) -> Result<usize, CallError> {
        let limit = self.get::<Option<usize>>(position)?.unwrap_or(most);
        if (1..=most).contains(&limit) {
            Ok(limit)
        } else {
            Err(CallError::Param { position, message: format!("Number must be between 1 and {most}") })
        }
    }
}

impl CallError {
    /// The official server's: one for what its schemas refuse, one for all else.
    pub(crate) const fn code(&self) -> i32 {
        if matches!(self, Self::Param { .. }) { -32701 } else { -32702 }
    }
}

impl From<PoolError> for CallError {
    fn from(error: PoolError) -> Self {
        if let PoolError::NotSynced
        | PoolError::NotHandedOver
        | PoolError::State(ReadError::Moved { .. } | ReadError::Outside { .. }) = error
        {
            return Self::Refused(error.to_string());
        }
        tracing::warn!(%error, "a request cannot be answered");
        Self::Unavailable
    }
}

impl From<ArchiverError> for CallError {
    fn from(error: ArchiverError) -> Self {
        PoolError::from(error).into()
    }
}

impl From<ReadError> for CallError {
    fn from(error: ReadError) -> Self {
        PoolError::from(error).into()
    }
}

pub(crate) fn result(value: impl Serialize) -> Outcome {
    Ok(Some(to_raw_value(&value)?))
}

pub(crate) fn optional(value: Option<impl Serialize>) -> Outcome {
    value.map_or(Ok(None), result)
}

/// The results up to the first void one, as an array.
pub(crate) fn list(items: impl Iterator<Item = Outcome>) -> Outcome {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for item in items.map_while(Result::transpose) {
        if bytes > MAX_RESULT_BYTES {
            return Err(CallError::TooLarge);
        }
        let item = item?;
        bytes += item.get().len();
        all.push(item);
    }
    result(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_list_is_refused_and_a_long_parameter_is_not_quoted() {
        let long = "x".repeat(1 << 20);
        assert!(matches!(list(std::iter::repeat_with(|| result(&long))), Err(CallError::TooLarge)));
        let params = Params(vec![long.into(), 51.into()]);
        assert!(params.get::<u64>(0).unwrap_err().to_string().len() < 2 * MESSAGE_CHARS);
        assert_eq!(params.limit(1, 50).unwrap_err().to_string(), "Number must be between 1 and 50 (1)");
        assert_eq!((params.get::<u64>(2).unwrap_err().to_string().as_str(), params.limit(2, 50).unwrap()), ("Required (2)", 50));
    }
}
