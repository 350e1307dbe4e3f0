use super::*;

const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

/// A clock whose wall clock and monotonic clock both count seconds from the same start.
struct TestClock(VerifiedClock, Instant);

impl TestClock {
    fn new() -> Self {
        Self(VerifiedClock::new(SCHEDULE), Instant::now())
    }

    fn clocks(&self, wall: u64) -> (Duration, Instant) {
        (Duration::from_secs(wall), self.1 + Duration::from_secs(wall))
    }

    /// Returns the time for claims and the undisputed time. A head of 0 stands for an endpoint that has never answered.
    fn read(&mut self, wall: u64, heads: &[u64]) -> [Option<u64>; 2] {
        self.read_heads(wall, &heads.iter().copied().map(answering).collect::<Vec<_>>())
    }

    fn read_heads(&mut self, wall: u64, heads: &[HeadTime]) -> [Option<u64>; 2] {
        let (wall, now) = self.clocks(wall);
        let reading = self.0.read(wall, now, heads);
        [reading.time, reading.undisputed_time()].map(|time| time.map(|time| time.as_secs()))
    }

    fn borrow(&mut self, lent: u64, wall: u64, required_horizon: u64) {
        self.0.borrow(Duration::from_secs(lent), self.clocks(wall), Some(Slot::new(required_horizon)));
    }
}

fn answering(timestamp: u64) -> HeadTime {
    HeadTime { timestamp: (timestamp > 0).then_some(timestamp), is_down: false }
}

/// Sets up a `VerifiedClock` that has seen no new L1 block for ten slots, since a block with timestamp 1000. The returned
/// closure reads the clock, given the seconds since the test's start, the wall clock and the latest L1 block's timestamp.
fn after_silence() -> impl FnMut(u64, u64, u64) -> Option<u64> {
    let (mut present, start) = (VerifiedClock::new(SCHEDULE), Instant::now());
    assert_eq!(present.read(Duration::from_secs(1000), start, &[HeadTime::default()]).time, None, "L1 has never answered");
    let mut look = move |passed, wall, head| {
        let reading = present.read(Duration::from_secs(wall), start + Duration::from_secs(passed), &[answering(head)]);
        reading.time.map(|present| present.as_secs())
    };
    for passed in 0..=720 {
        assert_eq!(look(passed, 1000 + passed, 1000), Some(1000 + passed));
    }
    look
}

#[test]
fn verified_time_follows_the_monotonic_clock_while_l1_stalls_or_catches_up() {
    let mut look = after_silence();
    assert_eq!(look(721, 1700, 1000), Some(1721));
    assert_eq!(look(722, 1701, 1200), Some(1722));
    assert_eq!(look(723, 1702, 1692), Some(1702), "clock and L1 agree anew");
}

#[test]
fn an_l1_head_more_than_a_slot_in_the_future_invalidates_verified_time() {
    assert_eq!(after_silence()(720, 1720, 1792), Some(1792));
    assert_eq!(after_silence()(720, 1720, 1793), None);
}

#[test]
fn a_wall_clock_jump_invalidates_verified_time_until_a_new_l1_head_agrees() {
    for wall in [1000, 1647, 1793] {
        let mut look = after_silence();
        assert_eq!([look(720, wall, 1000), look(721, 1721, 1000), look(722, 1722, 1716)], [None, None, Some(1722)], "{wall}");
    }
}

#[test]
fn a_joint_jump_of_the_wall_and_monotonic_clocks_invalidates_verified_time() {
    assert_eq!(after_silence()(7920, 8920, 1716), None);
}

#[test]
fn an_l1_endpoint_with_future_timestamps_blocks_claims_unless_live_endpoints_outnumber_it() {
    let mut clock = TestClock::new();
    assert_eq!(clock.read(1000, &[4600, 1000, 1000]), [None, None], "the others have delivered no new block yet");
    assert_eq!(clock.read(1012, &[4612, 1012, 1012]), [Some(1012), None], "slots are closed beside an endpoint that is ahead");
    assert_eq!(clock.read(1060, &[4612, 1060, 1012]), [Some(1060), None], "the endpoint ahead counts while it has no new block");
    assert_eq!(clock.read(1096, &[4696, 1096, 1012]), [None, None], "one of the others has stalled");
    assert_eq!(clock.read(1108, &[4708, 4708, 1108]), [None, None], "most endpoints are ahead");
    assert_eq!(clock.read(1120, &[1120, 1120, 1120]), [Some(1120), Some(1120)]);
}

#[test]
fn an_offline_l1_endpoint_with_a_future_timestamp_blocks_closing_slots_but_not_claims() {
    let mut clock = TestClock::new();
    assert_eq!(clock.read(1000, &[4600, 1000]), [None, None]);
    let down = HeadTime { is_down: true, ..answering(4600) };
    assert_eq!(clock.read_heads(1012, &[down, answering(1012)]), [Some(1012), None]);
    assert_eq!(clock.read(1024, &[4624, 1024]), [None, None], "it answers again");
}

#[test]
fn an_l1_head_is_checked_against_the_current_verified_time_not_the_previous_reading() {
    let mut clock = TestClock::new();
    assert_eq!(clock.read(1000, &[1070, 0]), [Some(1070), Some(1070)]);
    assert_eq!(clock.read(1060, &[1001, 0]), [Some(1130), Some(1130)], "an older block does not lower the time");
    assert_eq!(clock.read(1061, &[1071, 1190]), [None, None]);
}

#[test]
fn a_lagging_l1_endpoint_does_not_prevent_time_verification_by_another_endpoint() {
    assert_eq!(TestClock::new().read(5000, &[1400, 0, 5000]), [Some(5000), Some(5000)]);
    let mut slow = TestClock::new();
    slow.read(1000, &[1050, 1026]);
    assert_eq!(slow.read(1001, &[1050, 1038]), [Some(1051), Some(1051)], "the latest head counts, not the last to arrive");
}

#[test]
fn a_stalled_l1_head_does_not_verify_a_wall_clock_that_was_set_back() {
    let mut clock = TestClock::new();
    assert!((1000..1300).all(|wall| clock.read(wall, &[1200]) == [None, None]));
}

#[test]
fn an_endpoint_that_alternates_between_old_blocks_gives_no_undisputed_time_to_a_clock_that_was_set_back() {
    let mut clock = TestClock::new();
    for wall in 1000..1500 {
        assert_eq!(clock.read(wall, &[wall.min(1012)]), [Some(wall); 2]);
    }
    let mut read_after_setting_back = |wall: u64, head| {
        let reading = clock.0.read(Duration::from_secs(wall), clock.1 + Duration::from_secs(wall + 490), &[answering(head)]);
        [reading.time, reading.undisputed_time()].map(|time| time.is_some())
    };
    assert_eq!(read_after_setting_back(1010, 1012), [false, false]);
    for (wall, head) in [(1011, 1000), (1012, 1012), (1013, 1000), (1014, 1012)] {
        assert_eq!(read_after_setting_back(wall, head), [true, false], "an old block gives an undisputed time");
    }
    assert_eq!(read_after_setting_back(1024, 1024), [true, true]);
}

#[test]
fn a_quorum_overrules_a_time_only_while_l1_does_not_confirm_it() {
    let mut clock = TestClock::new();
    clock.read(1071, &[1000]);
    assert!(!clock.0.record_comparison(TimeComparison::Outvoted, Pace::QUICK), "a minority whose time L1 confirms may be right");
    assert_eq!(clock.read(1090, &[1012]), [Some(1090); 2]);
    assert!(!clock.0.record_comparison(TimeComparison::Undecided, Pace::QUICK));
    assert!(clock.0.record_comparison(TimeComparison::Outvoted, Pace::QUICK));
    assert_eq!(clock.read(1102, &[1024]), [None; 2]);
    assert_eq!(clock.read(1103, &[1100]), [Some(1103); 2]);
}

#[test]
fn without_l1_a_time_is_confirmed_only_while_a_quorum_keeps_agreeing() {
    let mut clock = TestClock::new();
    let is_confirmed = |clock: &mut TestClock, wall| {
        let (wall, now) = clock.clocks(wall);
        clock.0.read(wall, now, &[answering(1000)]).is_confirmed()
    };
    assert_eq!([1071, 1072].map(|wall| is_confirmed(&mut clock, wall)), [true, false]);
    clock.0.record_comparison(TimeComparison::Agreed, Pace::QUICK);
    assert_eq!([1075, 1076].map(|wall| is_confirmed(&mut clock, wall)), [true, false]);
    clock.0.record_comparison(TimeComparison::Undecided, Pace::QUICK);
    assert!(!is_confirmed(&mut clock, 1076));
}

#[test]
fn a_block_from_the_future_does_not_keep_later_blocks_from_verifying_the_time() {
    let mut clock = TestClock::new();
    assert_eq!(clock.read(1000, &[90_000]), [None, None]);
    assert_eq!(clock.read(1012, &[1012]), [Some(1012); 2]);
}

#[test]
fn time_from_another_replica_is_used_only_for_claims_and_only_until_l1_verifies_the_clock() {
    let mut clock = TestClock(VerifiedClock::with_stored_schedule(SCHEDULE), Instant::now());
    clock.borrow(990, 1000, 13);
    assert_eq!(clock.read(1005, &[0]), [Some(995), None], "slots are closed by a borrowed time");
    assert_eq!(clock.read(1006, &[1006]), [Some(996), None], "L1 has not confirmed the schedule yet");
    clock.0.confirm_schedule();
    assert_eq!(clock.read(1007, &[1006]), [Some(1007), Some(1007)]);
    clock.borrow(990, 1007, 13);
    assert_eq!(clock.read(1008, &[1006]), [Some(1008), Some(1008)], "its own time is kept");
}

#[test]
fn time_from_another_replica_is_refused_if_it_contradicts_the_wall_clock_log_or_l1() {
    let time_after_borrowing = |lent, required_horizon, head| {
        let mut clock = TestClock::new();
        clock.borrow(lent, 1000, required_horizon);
        clock.read(1000, &[head])[0]
    };
    assert_eq!(time_after_borrowing(1000, 14, 0), Some(1000));
    assert_eq!(time_after_borrowing(1000, 15, 0), None, "the time is behind the log");
    assert_eq!([time_after_borrowing(927, 0, 0), time_after_borrowing(1073, 0, 0)], [None, None]);
    assert_eq!(time_after_borrowing(1000, 14, 1073), None);
}
