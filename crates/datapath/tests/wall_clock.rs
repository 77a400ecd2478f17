//! The times of copies when the wall clock is stepped. The clocks are numbers here.

use raftq_common::time::Nanos;
use raftq_datapath::wall_clock::WallClock;
use raftq_kernel::packets::tap::LATEST;

const OFFSET: Nanos = Nanos::from_secs(1_700_000_000);
const HOUR: Nanos = Nanos::from_secs(3_600);

fn ms(after_start: u64) -> Nanos {
    Nanos::from_secs(10_000) + Nanos::from_millis(after_start)
}

#[test]
fn copies_from_before_and_after_a_step_keep_their_times() {
    for stepped in [OFFSET.saturating_sub(HOUR), OFFSET + HOUR] {
        let mut wall = WallClock::new(ms(0), OFFSET);
        for now in [30, 40, 50] {
            wall.update(ms(now), stepped);
            assert_eq!(wall.arrival(ms(5) + OFFSET, || ms(now)), ms(5));
            assert_eq!(wall.arrival(ms(25) + stepped, || ms(now)), ms(25));
        }
    }
}

#[test]
fn a_copy_from_the_future_is_due_and_a_new_one_is_not() {
    let wall = WallClock::new(ms(100), OFFSET);
    let due = ms(100).saturating_sub(LATEST);
    assert_eq!(wall.arrival(ms(90) + OFFSET + HOUR, || ms(100)), due);
    // The reader has been busy since it read the clocks.
    assert_eq!(wall.arrival(ms(400) + OFFSET, || ms(500)), ms(400));
}
