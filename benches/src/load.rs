//! A load test, in which concurrent callers each make one call after another.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use serde::Deserialize;

use crate::process::thread_cpu_time_us;

/// The number of calls at which a load test ends early. A cluster grants one login 2,048 duties in a slot.
const MAX_CALLS: usize = 2000;

/// The number of concurrent callers in a load test, and its duration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) callers: usize,
    pub(crate) millis: u64,
}

/// The time of each call in a load test, and that of the whole test.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct CallLatencies {
    pub(crate) spent_us: Vec<u32>,
    pub(crate) elapsed_us: u64,
    /// The CPU time of the thread that has made all calls. The official signer does not report it.
    pub(crate) client_cpu_us: Option<u64>,
}

impl Load {
    /// Runs the test with one of `clients` for each caller. `call` gets the client and the call's number, which counts from 0.
    pub(crate) async fn run<C>(
        self,
        clients: &mut [C],
        call: impl AsyncFn(&mut C, usize) -> Result<()>,
    ) -> Result<CallLatencies> {
        let cpu_before_us = thread_cpu_time_us()?;
        let (started, next, call) = (Instant::now(), &Cell::new(0), &call);
        let callers = clients[..self.callers].iter_mut().map(|client| async move {
            let mut spent_us = Vec::new();
            while started.elapsed() < Duration::from_millis(self.millis) && next.get() < MAX_CALLS {
                let called = Instant::now();
                call(client, next.replace(next.get() + 1)).await?;
                spent_us.push(u32::try_from(called.elapsed().as_micros())?);
            }
            anyhow::Ok(spent_us)
        });
        let spent_us = try_join_all(callers).await?.concat();
        let client_cpu_us = Some(thread_cpu_time_us()?.saturating_sub(cpu_before_us));
        Ok(CallLatencies { spent_us, elapsed_us: started.elapsed().as_micros().try_into()?, client_cpu_us })
    }
}
