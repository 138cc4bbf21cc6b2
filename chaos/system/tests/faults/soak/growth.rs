//! Decides whether a series of samples has leveled off.

/// The medians of the three thirds of a series. The first third is the warm-up, in which caches and
/// bounded buffers fill. Medians ignore peaks, such as a snapshot in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Medians(pub(super) [u64; 3]);

impl Medians {
    /// # Panics
    /// Panics if there are fewer than three samples.
    pub(super) fn of(samples: &[u64]) -> Self {
        Self([0, 1, 2].map(|third| {
            let range = samples.len() * third / 3..samples.len() * (third + 1) / 3;
            let mut sorted = samples[range].to_vec();
            sorted.sort_unstable();
            sorted[sorted.len() / 2]
        }))
    }

    /// Returns whether the last third exceeds the middle one by at most `tolerance`.
    pub(super) fn levels_off(self, tolerance: u64) -> bool {
        let [_, middle, last] = self.0;
        last <= middle + tolerance
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels_off(sample: impl Fn(u64) -> u64) -> bool {
        Medians::of(&(0..180).map(sample).collect::<Vec<_>>()).levels_off(20)
    }

    #[test]
    fn warm_up_cycles_and_peaks_are_not_growth() {
        assert!(levels_off(|time| 100 * time.min(60)));
        assert!(levels_off(|time| 1_000 + time % 20 * 50));
        assert!(levels_off(|time| if time > 170 { 9_000 } else { 1_000 }));
        assert!(levels_off(|time| 1_000 - time));
    }

    #[test]
    fn leak_is_growth_even_if_small_late_or_hidden_by_cycles() {
        assert!(!levels_off(|time| 1_000_000 + time / 2));
        assert!(!levels_off(|time| 1_000 + time.saturating_sub(120)));
        assert!(!levels_off(|time| time % 20 * 50 + time));
        assert!(!levels_off(|time| time / 50 * 100));
    }
}
