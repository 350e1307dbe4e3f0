//! The times between which a slot's proposals and attestations are gossiped, executed and signed.

use std::time::Duration;

use super::Schedule;
use crate::units::Slot;

/// Delay of our first message after the build start. A peer whose clock is behind would reject an earlier one and remember its id.
const SEND_DELAY: Duration = Duration::from_millis(500);
/// Longest time for which an early message is held until its window opens.
const EARLY_TOLERANCE: Duration = Duration::from_secs(1);

/// The windows and deadlines of one slot on the p2p network. All times count from the Unix epoch.
///
/// Source: npm @aztec/p2p 4.1.2, `src/msg_validators`; npm @aztec/validator-client 4.1.2, `src/proposal_handler.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotWindow {
    /// Time from which official nodes accept the slot's messages: the build start.
    pub opens: Duration,
    /// Time from which we send our own messages.
    pub send_from: Duration,
    /// Timestamp of the slot's last L1 block. No block is worth executing afterwards, and the next slot is being built.
    pub execute_until: Duration,
    /// End of the slot. Official nodes accept none of its messages afterwards.
    pub closes: Duration,
}

/// How a message's slot relates to the time at which it is heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The slot's window is open.
    Open,
    /// The window opens so soon that the difference may be one of clocks.
    Early,
    /// The slot is the one before or after those that are open.
    Near,
    /// The slot is further away.
    Far,
}

impl Schedule {
    /// Returns the windows and deadlines of `slot`.
    pub fn window(&self, slot: Slot) -> SlotWindow {
        let opens = Duration::from_secs(self.build_start(slot));
        SlotWindow {
            opens,
            send_from: opens.saturating_add(SEND_DELAY),
            execute_until: opens.saturating_add(Duration::from_secs(self.slot_duration)),
            closes: Duration::from_secs(self.slot_end(slot)),
        }
    }

    /// Classifies a message of `slot` that is heard at `now`.
    pub fn timing(&self, slot: Slot, now: Duration) -> Timing {
        let SlotWindow { opens, closes, .. } = self.window(slot);
        let one_slot = Duration::from_secs(self.slot_duration);
        match (opens.saturating_sub(now), now.checked_sub(closes)) {
            (_, Some(late)) if late < one_slot => Timing::Near,
            (_, Some(_)) => Timing::Far,
            (Duration::ZERO, None) => Timing::Open,
            (early, None) if early <= EARLY_TOLERANCE => Timing::Early,
            (early, None) if early <= one_slot => Timing::Near,
            (_, None) => Timing::Far,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAINNET: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    #[test]
    fn a_window_is_open_exactly_while_its_slot_is_that_of_now_or_of_the_next_l1_block() {
        let slot = Slot::new(10);
        for second in 0..1_000 {
            let is_official = [MAINNET.slot_at(second), MAINNET.slot_of_next_block(second)].contains(&Some(slot));
            assert_eq!(MAINNET.timing(slot, Duration::from_secs(second)) == Timing::Open, is_official, "second {second}");
        }
    }

    #[test]
    fn a_message_outside_its_window_is_early_near_or_far() {
        let at = |ms| MAINNET.timing(Slot::new(10), Duration::from_millis(ms));
        assert_eq!([707_999, 707_000].map(at), [Timing::Early; 2]);
        assert_eq!([706_999, 636_000, 792_000, 863_999].map(at), [Timing::Near; 4]);
        assert_eq!([635_999, 864_000].map(at), [Timing::Far; 2]);
        assert_eq!(MAINNET.timing(Slot::new(u64::MAX), Duration::from_secs(5)), Timing::Far);
    }
}
