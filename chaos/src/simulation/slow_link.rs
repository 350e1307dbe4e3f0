//! A link that delivers every frame, but late. The replicas use TCP, so a lost packet is a delay too.

use std::time::Duration;

use ollin_consensus::simulation::SimulatedWorld;

use super::fault::TrafficDirection;
use super::trace::HostId;

/// The time after which Linux first sends a lost packet again. It doubles with each further loss.
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);
/// The number of losses in a row after which a packet gets through. Their timeouts add up to more than any timer of a replica.
const MAX_LOSSES: u32 = 7;

/// The link between one host and all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowLink {
    pub host: HostId,
    /// The only direction that is slow, or `None` if both are.
    pub direction: Option<TrafficDirection>,
    pub fault: LinkFault,
}

/// The reason why a link is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// Each frame takes this much longer.
    Delay(Duration),
    /// Each frame takes up to this much longer.
    Jitter(Duration),
    Loss {
        percent: u64,
    },
}

impl SlowLink {
    /// Draws the time that this link adds to a frame.
    pub(super) fn draw_delay(&self, world: &SimulatedWorld, from: HostId, to: HostId) -> Duration {
        let is_slow = match self.direction {
            Some(TrafficDirection::Incoming) => to == self.host,
            Some(TrafficDirection::Outgoing) => from == self.host,
            None => to == self.host || from == self.host,
        };
        match self.fault {
            _ if !is_slow || from == to => Duration::ZERO,
            LinkFault::Delay(delay) => delay,
            LinkFault::Jitter(most) => Duration::from_micros(world.below(u64::try_from(most.as_micros()).unwrap_or(u64::MAX))),
            LinkFault::Loss { percent } => {
                let losses = (0..MAX_LOSSES).take_while(|_| world.below(100) < percent);
                losses.map(|earlier_losses| RETRANSMISSION_TIMEOUT * (1 << earlier_losses)).sum()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_link_delays_only_the_frames_of_its_host_in_its_direction() {
        let world = SimulatedWorld::new(0);
        let delayed = |direction| {
            let link = SlowLink { host: HostId(1), direction, fault: LinkFault::Loss { percent: 100 } };
            [(1, 2), (2, 1), (2, 3)].map(|(from, to)| link.draw_delay(&world, HostId(from), HostId(to)).as_millis())
        };
        assert_eq!(delayed(Some(TrafficDirection::Outgoing)), [25_400, 0, 0]);
        assert_eq!(delayed(Some(TrafficDirection::Incoming)), [0, 25_400, 0]);
        assert_eq!(delayed(None), [25_400, 25_400, 0]);
    }
}
