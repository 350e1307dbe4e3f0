//! The other node of a pair, which takes a duty so that the release loses its claim. It acts directly on the signing log.

use anyhow::{Context, Result};
use ollin_consensus::{Duty, HoldRequest, Holder, runtime};

use crate::replica::{ThrowAwayReplica, WAIT_TIMEOUT};

/// The rival's node id and lock token.
const RIVAL: &str = "other-node";

/// A state in which the release finds a duty that the rival has taken. The database port answers each with another row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakenDuty {
    /// The rival is still signing the same message.
    Held,
    /// The rival has signed the same message.
    Signed,
    /// The rival has signed another message.
    OtherMessage,
}

impl TakenDuty {
    /// All states, in the order in which one duty passes through them.
    pub(crate) const ALL: [Self; 3] = [Self::Held, Self::Signed, Self::OtherMessage];

    /// Brings `duty` into this state from the one before. At first the release must have given the duty back, because only its
    /// claim shows the hash of its message.
    pub(crate) async fn prepare(self, replica: &ThrowAwayReplica, duty: Duty) -> Result<()> {
        let log = replica.log.drop_in();
        let hash = log.record(&duty).and_then(|record| record.hash).context("the release has not claimed this duty before")?;
        let hold = HoldRequest { duty, hash, holder: None, replaces: None };
        let deadline = runtime::now() + WAIT_TIMEOUT;
        match self {
            Self::Held => {
                let holder = Holder {
                    node: RIVAL.to_owned().try_into()?,
                    token: RIVAL.to_owned().try_into()?,
                    since_ms: replica.l1.now_secs.saturating_mul(1000),
                    login: None,
                };
                log.hold(HoldRequest { holder: Some(holder), ..hold }, deadline).await?;
            }
            Self::Signed => {
                let grant = log.hold(hold, deadline).await?;
                let signed = replica.keystore.sign(grant, deadline).await?;
                log.accept(duty, signed.signature).context("the signing log rejects the signature")?.record(deadline).await?;
            }
            Self::OtherMessage => {}
        }
        Ok(())
    }
}
