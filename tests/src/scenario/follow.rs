//! An official node that starts empty and sees only L1 and the blob store agrees with us at every height, then follows live.

use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{L2ToL1Message, Padded};

use super::validators;
use crate::official::Official;
use crate::report::Outcome;
use crate::world::World;
use crate::{agreement, traffic};

/// `live` is how many further slots it follows, each with transactions.
pub(super) async fn play(world: &mut World, live: u64) -> Result<Outcome> {
    let mut outcome = Outcome::new("follower", &[]);
    let follower = Official::follower(world.facts(), &world.directory().join("follower")).await?;
    let message = L2ToL1Message { recipient: world.facts().inbox, content: Fr::from_u64(3), contract_address: Fr::from_u64(9) };
    let messages = Padded::new(vec![message; 3])?;
    for _ in 0..live {
        let unusual = traffic::made(world, |tx| {
            let (settings, tip) = (&mut tx.data.constants.gas_settings, GasFees { fee_per_da_gas: 3, fee_per_l2_gas: 7 });
            (settings.max_priority_fees_per_gas, settings.max_fees_per_gas.fee_per_da_gas) = (tip, 2);
            traffic::side_effects(tx).l2_to_l1_messages = messages.clone();
        });
        let mut sent = traffic::send_around(world, 3).await?;
        sent.push(traffic::send(world.replicas()[0].public(), &unusual).await?);
        traffic::exactly_once(world, &sent, &mut outcome).await?;
    }
    agreement::chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    validators::play(world, &follower, &mut outcome).await?;
    Ok(outcome)
}
