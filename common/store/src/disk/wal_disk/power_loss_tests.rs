//! Power loss: what was synced stays, whatever part of the later write reached the disk, also while sled takes a part of
//! the journal.

use std::ops::Range;

use super::tests::copy_folder;
use super::*;
use crate::disk::power_loss::{Random, mix};

/// Records that fill a part of the journal but for a few kilobytes.
const LARGE: usize = PART / 3 - 4000;

fn record(index: u64, random: &mut Random) -> DiskWrite {
    let length = if index.is_multiple_of(40) {
        LARGE
    } else {
        1 + random.below(3000) as usize
    };
    let record = vec![index as u8; length].into();
    DiskWrite::Append { index, record }
}

/// Draws one write, and returns it with the range of the log after it.
fn step(log: &Range<u64>, random: &mut Random) -> (Vec<DiskWrite>, Range<u64>) {
    if log.end > log.start + 60 && random.below(3) == 0 {
        let to = log.start + random.below(40);
        return (vec![DiskWrite::Purge { to }], to + 1..log.end);
    }
    if log.end > log.start + 5 && random.below(5) == 0 {
        let from = log.end - 1 - random.below(3);
        let changes = vec![DiskWrite::Truncate { from }, record(from, random)];
        return (changes, log.start..from + 1);
    }
    let end = log.end + 1 + random.below(20);
    let changes = (log.end..end).map(|index| record(index, random));
    (changes.collect(), log.start..end)
}

/// Ends the thread that moves parts, once nothing is left to do.
fn stop_mover(disk: &mut WalDisk) {
    let state = disk.shared.lock();
    let rest = disk.shared.wait(state, |state| state.chore().is_some());
    rest.unwrap().ended = true;
    disk.shared.changed.notify_all();
    disk.mover.take().unwrap().join().unwrap();
}

/// Replaces a file by pieces of what it was and of what it is.
fn interrupt(folder: &Path, name: &str, old: &[u8], piece: usize, random: &mut Random, seed: u64) {
    let new = std::fs::read(folder.join(name)).unwrap();
    let share = [2, 50, 95][usize::try_from(seed % 3).unwrap()];
    let mixed = mix(old, &new, piece, random, share);
    std::fs::write(folder.join(name), mixed).unwrap();
}

/// A log at work, of which the journal holds a part. Returns its range.
fn work(disk: &WalDisk, random: &mut Random) -> Range<u64> {
    let mut log = 1..1;
    for _ in 0..random.below(40) {
        let (changes, after) = step(&log, random);
        disk.write(&changes).unwrap();
        disk.sync().unwrap();
        log = after;
    }
    log
}

/// Whether a start finds a log with this range, and all of its records.
fn holds(folder: &Path, log: &Range<u64>, seed: u64) -> bool {
    let (disk, found) = match WalDisk::open(folder) {
        Ok(opened) => opened,
        Err(error) => panic!("seed {seed}: {error}"),
    };
    let found = found.indexes;
    let range = found.map_or(log.end..log.end, |range| *range.start()..range.end() + 1);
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
fn what_was_synced_survives_a_power_loss_that_keeps_any_part_of_the_write_after_it() {
    const SEEDS: u64 = 12;
    let mut kept = 0;
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let (folder, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (mut disk, _) = WalDisk::open(folder.path()).unwrap();
        let synced = work(&disk, &mut random);
        stop_mover(&mut disk);
        if seed.is_multiple_of(4) {
            // The write goes to another part.
            disk.shared.lock().close();
        }
        let old = std::fs::read(folder.path().join(JOURNAL)).unwrap();
        let (changes, after) = step(&synced, &mut random);
        disk.write(&changes).unwrap();
        copy_folder(folder.path(), crashed.path());
        interrupt(crashed.path(), JOURNAL, &old, 512, &mut random, seed);
        let lost = holds(crashed.path(), &synced, seed);
        assert!(lost || holds(crashed.path(), &after, seed), "seed {seed}");
        kept += u64::from(!lost);
    }
    // Not a test of nothing: some crashes kept the write, some lost it.
    assert!(kept > 0 && kept < SEEDS, "{kept}");
}

#[test]
fn nothing_is_lost_when_the_power_goes_while_sled_takes_a_part() {
    let (mut portions, mut moved) = (0, 0);
    for seed in 0..12 {
        let mut random = Random(seed);
        let (folder, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (mut disk, _) = WalDisk::open(folder.path()).unwrap();
        // Some may not grow: then sled had to take parts before.
        disk.shared.lock().most = if seed.is_multiple_of(2) { MOST } else { 2 };
        let log = work(&disk, &mut random);
        stop_mover(&mut disk);
        disk.shared.lock().close();
        let oldest = disk.shared.lock().full.front().copied();
        let Some((part, last)) = oldest else { continue };
        let rest = disk.shared.rest_of(part, last).unwrap();
        let whole = random.below(5) as usize;
        let (taken, old) = disk.sled.take_some(folder.path(), &rest, whole);
        copy_folder(folder.path(), crashed.path());
        interrupt(crashed.path(), "db", &old, 4096, &mut random, seed);
        assert!(holds(crashed.path(), &log, seed), "seed {seed}");
        portions += taken;
        moved += 1;
    }
    assert!(moved > 6 && portions > 0, "{moved} {portions}");
}
