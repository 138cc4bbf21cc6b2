//! Compares the clocks of two hosts.

/// Returns how far another host's clock is at least ahead, or behind if negative. It showed `remote`
/// between the local times `sent` and `received`, so a slow response is never taken for an offset.
/// All values are in milliseconds.
pub fn clock_offset(sent: i64, remote: i64, received: i64) -> i64 {
    remote.saturating_sub(remote.clamp(sent.min(received), sent.max(received)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_outside_of_round_trip_is_offset() {
        assert_eq!(
            [7, 10, 90, 94].map(|remote| clock_offset(10, remote, 90)),
            [-3, 0, 0, 4]
        );
    }
}
