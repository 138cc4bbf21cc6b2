//! Power-loss tests. Synced data must survive however much of a later write reached the disk,
//! including during a flush to sled.

use std::ops::Range;

use super::tests::copy_dir;
use super::*;
use crate::disk::power_loss::{Random, mix};

/// Record size such that three records fill a segment except for a few kilobytes.
const LARGE_RECORD_BYTES: usize = SEGMENT_BYTES / 3 - 4000;
/// Record size that spans several of sled's chunks.
const SMALL_RECORD_BYTES: usize = 100_000;

/// Every 40th record has `largest` bytes.
fn record(index: u64, largest: usize, random: &mut Random) -> DiskWrite {
    let length = if index.is_multiple_of(40) {
        largest
    } else {
        1 + random.below(3000) as usize
    };
    let record = vec![index as u8; length].into();
    DiskWrite::Append { index, record }
}

/// Generates a random write and returns it with the resulting log range.
fn random_write(
    log: &Range<u64>,
    largest: usize,
    random: &mut Random,
) -> (Vec<DiskWrite>, Range<u64>) {
    if log.end > log.start + 60 && random.below(3) == 0 {
        let to = log.start + random.below(40);
        return (vec![DiskWrite::Purge { to }], to + 1..log.end);
    }
    if log.end > log.start + 5 && random.below(5) == 0 {
        let from = log.end - 1 - random.below(3);
        let changes = vec![DiskWrite::Truncate { from }, record(from, largest, random)];
        return (changes, log.start..from + 1);
    }
    let end = log.end + 1 + random.below(20);
    let changes = (log.end..end).map(|index| record(index, largest, random));
    (changes.collect(), log.start..end)
}

/// Stops the flusher thread once it is idle.
fn stop_flusher(disk: &mut WalDisk) {
    let state = disk.shared.lock();
    let idle = disk
        .shared
        .wait_while(state, |state| state.next_job().is_some());
    idle.unwrap().stopped = true;
    disk.shared.changed.notify_all();
    disk.flusher.take().unwrap().join().unwrap();
}

/// Replaces a file with a random mix of its old and current blocks.
fn tear_file(
    dir: &Path,
    name: &str,
    old: &[u8],
    block_size: usize,
    random: &mut Random,
    seed: u64,
) {
    let new = std::fs::read(dir.join(name)).unwrap();
    let old_percent = [2, 50, 95][usize::try_from(seed % 3).unwrap()];
    let mixed = mix(old, &new, block_size, random, old_percent);
    std::fs::write(dir.join(name), mixed).unwrap();
}

/// Performs random synced writes, some of which remain in the WAL. Returns the log range.
fn write_random_log(disk: &WalDisk, random: &mut Random) -> Range<u64> {
    let mut log = 1..1;
    for _ in 0..random.below(40) {
        let (changes, after) = random_write(&log, LARGE_RECORD_BYTES, random);
        disk.write(&changes).unwrap();
        disk.sync().unwrap();
        log = after;
    }
    log
}

/// Returns whether reopening finds exactly this log range. Panics if a record is corrupt.
fn recovers_range(dir: &Path, log: &Range<u64>, seed: u64) -> bool {
    let (disk, scan) = match WalDisk::open(dir) {
        Ok(opened) => opened,
        Err(error) => panic!("seed {seed}: {error}"),
    };
    let indexes = scan.indexes;
    let range = indexes.map_or(log.end..log.end, |range| *range.start()..range.end() + 1);
    for index in range.clone() {
        let record = disk.read(index).unwrap().unwrap();
        assert!(
            record.iter().all(|byte| *byte == index as u8),
            "seed {seed}"
        );
    }
    range == *log || range.is_empty() && log.is_empty()
}

#[test]
fn synced_data_survives_torn_write() {
    const SEEDS: u64 = 12;
    let mut survived = 0;
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let dir = tempfile::tempdir().unwrap();
        let crashed = tempfile::tempdir().unwrap();
        let (mut disk, _) = WalDisk::open(dir.path()).unwrap();
        let synced = write_random_log(&disk, &mut random);
        stop_flusher(&mut disk);
        if seed.is_multiple_of(4) {
            // Make the write go to a new segment.
            disk.shared.lock().close_segment();
        }
        let old = std::fs::read(dir.path().join(WAL_FILE)).unwrap();
        let (changes, after) = random_write(&synced, LARGE_RECORD_BYTES, &mut random);
        disk.write(&changes).unwrap();
        copy_dir(dir.path(), crashed.path());
        tear_file(crashed.path(), WAL_FILE, &old, 512, &mut random, seed);
        let lost = recovers_range(crashed.path(), &synced, seed);
        assert!(
            lost || recovers_range(crashed.path(), &after, seed),
            "seed {seed}"
        );
        survived += u64::from(!lost);
    }
    // Check that both cases occurred: some crashes kept the write and some lost it.
    assert!(survived > 0 && survived < SEEDS, "{survived}");
}

#[test]
fn no_data_is_lost_on_power_loss_during_flush() {
    let mut batches = 0;
    let mut flushes = 0;
    for seed in 0..12 {
        let mut random = Random(seed);
        let dir = tempfile::tempdir().unwrap();
        let crashed = tempfile::tempdir().unwrap();
        let (mut disk, _) = WalDisk::open(dir.path()).unwrap();
        // Cap the WAL size in some runs, so that earlier segments have already been flushed.
        disk.shared.lock().max_segments = if seed.is_multiple_of(2) {
            MAX_SEGMENTS
        } else {
            2
        };
        let log = write_random_log(&disk, &mut random);
        stop_flusher(&mut disk);
        disk.shared.lock().close_segment();
        let oldest = disk.shared.lock().full_segments.front().copied();
        let Some((segment, last)) = oldest else {
            continue;
        };
        let changes = disk.shared.live_changes(segment, last).unwrap();
        let complete_batches = random.below(5) as usize;
        let (written, old) = disk
            .sled
            .write_partially(dir.path(), &changes, complete_batches);
        copy_dir(dir.path(), crashed.path());
        tear_file(crashed.path(), "db", &old, 4096, &mut random, seed);
        assert!(recovers_range(crashed.path(), &log, seed), "seed {seed}");
        batches += written;
        flushes += 1;
    }
    assert!(flushes > 6 && batches > 0, "{flushes} {batches}");
}

/// Sends nearly every record through sled, and continues on the damaged files after each power loss.
#[test]
fn no_data_is_lost_on_repeated_power_loss_while_sled_holds_the_log() {
    let mut records_in_sled = 0;
    for seed in 0..2 {
        let mut random = Random(seed);
        let mut dir = tempfile::tempdir().unwrap();
        let mut log = 1..1;
        for _ in 0..5 {
            let (mut disk, _) = WalDisk::open(dir.path()).unwrap();
            disk.shared.lock().max_segments = 2;
            for _ in 0..15 {
                let (changes, after) = random_write(&log, SMALL_RECORD_BYTES, &mut random);
                disk.write(&changes).unwrap();
                disk.sync().unwrap();
                disk.shared.lock().close_segment();
                log = after;
            }
            stop_flusher(&mut disk);
            let (changes, after) = random_write(&log, SMALL_RECORD_BYTES, &mut random);
            disk.write(&changes).unwrap();
            disk.sync().unwrap();
            log = after;
            let mut state = disk.shared.lock();
            state.close_segment();
            let is_in_sled =
                |index: &u64| matches!(state.index.find(*index), RecordLocation::Database);
            records_in_sled += log.clone().filter(is_in_sled).count();
            let (segment, last) = *state.full_segments.front().unwrap();
            drop(state);

            let changes = disk.shared.live_changes(segment, last).unwrap();
            let complete_batches = random.below(3) as usize;
            let (_, old) = disk
                .sled
                .write_partially(dir.path(), &changes, complete_batches);
            let crashed = tempfile::tempdir().unwrap();
            copy_dir(dir.path(), crashed.path());
            tear_file(crashed.path(), "db", &old, 4096, &mut random, seed);
            assert!(recovers_range(crashed.path(), &log, seed), "seed {seed}");
            drop(disk);
            dir = crashed;
        }
    }
    assert!(records_in_sled > 500, "{records_in_sled}");
}
