//! Power loss for tests: mixes a file from what was on the disk before and after a write.

/// A small generator, so that a failure can be repeated.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }
}

/// Pieces of `old` or `new`, since a disk writes them in any order; what only `new` has may also be zero. `share` is that of
/// old ones, in percent.
pub(super) fn mix(
    old: &[u8],
    new: &[u8],
    piece: usize,
    random: &mut Random,
    share: u64,
) -> Vec<u8> {
    let mut mixed = new.to_vec();
    for (number, part) in mixed.chunks_mut(piece).enumerate() {
        if random.below(100) < share {
            let old = old.get(number * piece..).unwrap_or_default();
            let known = old.len().min(part.len());
            part[..known].copy_from_slice(&old[..known]);
            part[known..].fill(0);
        }
    }
    mixed
}
