//! Simulates torn writes in tests by mixing a file's contents from before and after a write.

/// Small seeded generator, so that failures are reproducible.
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

/// Takes each block from `old` or `new` at random, since a disk writes blocks in any order. Blocks
/// beyond the end of `old` may be zero. `old_percent` is the probability of an old block.
pub(super) fn mix(
    old: &[u8],
    new: &[u8],
    block_size: usize,
    random: &mut Random,
    old_percent: u64,
) -> Vec<u8> {
    let mut mixed = new.to_vec();
    for (number, block) in mixed.chunks_mut(block_size).enumerate() {
        if random.below(100) < old_percent {
            let old = old.get(number * block_size..).unwrap_or_default();
            let overlap = old.len().min(block.len());
            block[..overlap].copy_from_slice(&old[..overlap]);
            block[overlap..].fill(0);
        }
    }
    mixed
}
