//! Computes the time window in which a slot's proposals and attestations may be gossiped, executed and signed.

use std::time::Duration;

use super::Schedule;
use crate::units::Slot;

/// The delay between the start of building a slot and our first gossip message for it. A peer with a slow clock would reject an
/// earlier message as too early, and would then ignore later copies as duplicates.
const SEND_DELAY: Duration = Duration::from_millis(500);
/// The maximum time for which a message that arrives early is held until its slot's gossip window opens.
const EARLY_TOLERANCE: Duration = Duration::from_secs(1);

/// The times at which one slot's gossip messages may be sent, accepted and executed. All times are measured from the Unix epoch.
///
/// Source: npm @aztec/p2p 4.1.2, `src/msg_validators`; npm @aztec/validator-client 4.1.2, `src/proposal_handler.ts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotWindow {
    /// The time from which official nodes accept the slot's messages. It equals `Schedule::build_start`.
    pub opens: Duration,
    /// The time from which we send our own messages for the slot. It is slightly after official nodes start to accept them, to
    /// allow for peers with slow clocks.
    pub send_from: Duration,
    /// The timestamp of the slot's last L1 block. Executing the slot's blocks any later is pointless, because the next slot is
    /// already being built.
    pub execute_until: Duration,
    /// The end of the slot. After it, official nodes accept no messages for the slot.
    pub closes: Duration,
}

/// The arrival time of a gossip message, relative to the window in which its slot's messages are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageTiming {
    /// The message arrived within the period in which official nodes accept gossip for its slot.
    Open,
    /// The message arrived at most one second before gossip for its slot is accepted, so clock skew may be the cause.
    Early,
    /// The message arrived before or after the period in which gossip for its slot is accepted, by at most one slot duration.
    Near,
    /// The message arrived before or after the period in which gossip for its slot is accepted, by more than one slot duration.
    Far,
}

impl Schedule {
    /// Returns the times at which the gossip messages of `slot` may be sent, accepted and executed.
    pub fn window(&self, slot: Slot) -> SlotWindow {
        let opens = Duration::from_secs(self.build_start(slot));
        SlotWindow {
            opens,
            send_from: opens.saturating_add(SEND_DELAY),
            execute_until: opens.saturating_add(Duration::from_secs(self.slot_duration)),
            closes: Duration::from_secs(self.slot_end(slot)),
        }
    }

    /// Classifies the arrival time `now` of a message for `slot`, relative to the slot's gossip window.
    pub fn timing(&self, slot: Slot, now: Duration) -> MessageTiming {
        let SlotWindow { opens, closes, .. } = self.window(slot);
        let one_slot = Duration::from_secs(self.slot_duration);
        match (opens.saturating_sub(now), now.checked_sub(closes)) {
            (_, Some(late)) if late < one_slot => MessageTiming::Near,
            (_, Some(_)) => MessageTiming::Far,
            (Duration::ZERO, None) => MessageTiming::Open,
            (early, None) if early <= EARLY_TOLERANCE => MessageTiming::Early,
            (early, None) if early <= one_slot => MessageTiming::Near,
            (_, None) => MessageTiming::Far,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAINNET: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    #[test]
    fn the_gossip_window_is_open_only_for_the_current_slot_and_the_slot_of_the_next_l1_block() {
        let slot = Slot::new(10);
        for second in 0..1_000 {
            let is_official = [MAINNET.slot_at(second), MAINNET.slot_of_next_block(second)].contains(&Some(slot));
            assert_eq!(MAINNET.timing(slot, Duration::from_secs(second)) == MessageTiming::Open, is_official, "second {second}");
        }
    }

    #[test]
    fn a_message_outside_its_gossip_window_is_classified_by_its_distance_from_the_window() {
        let at = |ms| MAINNET.timing(Slot::new(10), Duration::from_millis(ms));
        assert_eq!([707_999, 707_000].map(at), [MessageTiming::Early; 2]);
        assert_eq!([706_999, 636_000, 792_000, 863_999].map(at), [MessageTiming::Near; 4]);
        assert_eq!([635_999, 864_000].map(at), [MessageTiming::Far; 2]);
        assert_eq!(MAINNET.timing(Slot::new(u64::MAX), Duration::from_secs(5)), MessageTiming::Far);
    }
}
