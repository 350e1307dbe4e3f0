//! Keeps an election from ending a command of many steps half way.

use std::time::Duration;

/// The number of repetitions. Together they outlast several elections.
const MAX_RETRIES: usize = 30;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats a request while a replica refuses it with the code `not_leader`, because such a refusal has changed nothing.
///
/// # Errors
/// The request's last error.
pub async fn retry_during_elections<T, E, F: Future<Output = Result<T, E>>>(
    mut request: impl FnMut() -> F,
    code_of: fn(&E) -> &str,
) -> Result<T, E> {
    for _ in 0..MAX_RETRIES {
        match request().await {
            Err(error) if code_of(&error) == "not_leader" => tokio::time::sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
    request().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_is_repeated_only_while_there_is_no_leader() {
        let mut results = [Err("not_leader"), Err("unknown"), Ok(())].into_iter();
        let request = || std::future::ready(results.next().unwrap());
        assert_eq!(retry_during_elections(request, |code| code).await, Err("unknown"));
    }
}
