//! Power-loss tests against real sled. Synced data must survive however much of a later write
//! reached the disk.
//!
//! The tests capture the database file at a sync and after the next write. After a power loss, each
//! page may come from either version, because a disk writes pages in any order. At most one write
//! may occur between two syncs: sled treats its own flush as a sync and may then overwrite data
//! that the first write replaced.

use std::path::{Path, PathBuf};

use super::*;
use crate::disk::power_loss::{Random, mix};

const PAGE_BYTES: usize = 4096;

fn record(index: u64, version: u64) -> Bytes {
    let length = 20 + (index * 7919 + version * 31) % 6000;
    (0..length)
        .map(|offset| (offset * 31 + index + version * 17) as u8)
        .collect::<Vec<_>>()
        .into()
}

impl SledDisk {
    /// Writes and syncs up to `batches` batches of `changes`, then writes one more without syncing.
    /// Returns the number of synced batches and the database file as of the last sync.
    pub(crate) fn write_partially(
        &self,
        dir: &Path,
        changes: &[DiskWrite],
        batches: usize,
    ) -> (usize, Vec<u8>) {
        let mut all = self.split_batches(changes).unwrap();
        let last = batches.min(all.len() - 1);
        for batch in all.drain(..last) {
            self.tree.apply_batch(batch).unwrap();
            self.sync().unwrap();
        }
        let old = std::fs::read(dir.join("db")).unwrap();
        self.tree.apply_batch(all.swap_remove(0)).unwrap();
        self.db.flush().unwrap();
        (last, old)
    }
}

/// Returns the other files in `dir` and, separately, the database file.
fn read_image(dir: &Path) -> (Vec<(PathBuf, Vec<u8>)>, Vec<u8>) {
    let mut other_files = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(next) = dirs.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
            } else if path != dir.join("db") {
                let relative = path.strip_prefix(dir).unwrap().to_owned();
                other_files.push((relative, std::fs::read(&path).unwrap()));
            }
        }
    }
    (other_files, std::fs::read(dir.join("db")).unwrap())
}

/// Recreates a directory from the output of [`read_image`].
fn restore(dir: &Path, other_files: Vec<(PathBuf, Vec<u8>)>, database: Vec<u8>) {
    for (path, bytes) in other_files {
        let path = dir.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
    std::fs::write(dir.join("db"), database).unwrap();
}

/// Performs random synced appends and purges, so that sled moves and reuses its segments. Returns
/// the log range.
fn write_random_log(disk: &SledDisk, random: &mut Random) -> std::ops::Range<u64> {
    let mut first = 0;
    let mut end = 0;
    for _ in 0..random.below(120) {
        let (changes, range) = random_write(first, end, random);
        (first, end) = (range.start, range.end);
        disk.write_synced(&changes).unwrap();
    }
    first..end
}

/// Generates a random write and returns it with the resulting log range.
fn random_write(
    first: u64,
    end: u64,
    random: &mut Random,
) -> (Vec<DiskWrite>, std::ops::Range<u64>) {
    if end > first + 60 && random.below(3) == 0 {
        let to = first + random.below(40);
        return (vec![DiskWrite::Purge { to }], to + 1..end);
    }
    let next = end + 1 + random.below(12);
    let changes = (end..next).map(|index| DiskWrite::Append {
        index,
        record: record(index, 0),
    });
    (changes.collect(), first..next)
}

#[test]
fn synced_data_survives_torn_write() {
    let mut survived = 0;
    for seed in 0..40 {
        let mut random = Random(seed);
        let dir = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(dir.path()).unwrap();
        let synced = write_random_log(&disk, &mut random);
        let (changes, after) = random_write(synced.start, synced.end, &mut random);
        let (_, old) = disk.write_partially(dir.path(), &changes, random.below(2) as usize);
        let (other_files, new) = read_image(dir.path());
        drop(disk);

        let crashed = tempfile::tempdir().unwrap();
        let old_percent = [5, 50, 95][usize::try_from(seed % 3).unwrap()];
        restore(
            crashed.path(),
            other_files,
            mix(&old, &new, PAGE_BYTES, &mut random, old_percent),
        );
        let disk = SledDisk::open(crashed.path()).unwrap();
        let recovered = match disk.scan() {
            Ok(recovered) => recovered,
            Err(error) => panic!("seed {seed}: {error}"),
        };
        let range = recovered
            .indexes
            .map_or_else(|| synced.clone(), |range| *range.start()..range.end() + 1);
        let starts = synced.start..=after.start;
        let ends = synced.end..=after.end;
        assert!(
            starts.contains(&range.start) && ends.contains(&range.end),
            "seed {seed}: {range:?} instead of {synced:?} or {after:?}"
        );
        for index in range.clone() {
            assert_eq!(disk.read(index).unwrap(), Some(record(index, 0)));
        }
        survived += u64::from(range == after);
    }
    // Check that both cases occurred: some crashes kept the write and some lost it.
    assert!(survived > 0 && survived < 40, "{survived}");
}

/// Purges megabytes in one call, as a WAL flush does after a snapshot.
#[test]
fn interrupted_large_purge_or_truncate_keeps_other_records() {
    for seed in 0..5 {
        let mut random = Random(seed);
        let dir = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(dir.path()).unwrap();
        let mut log = 1..1;
        let append = |index| DiskWrite::Append {
            index,
            record: vec![index as u8; 30_000].into(),
        };
        // The first round leaves free segments.
        for _ in 0..2 {
            if !log.is_empty() {
                disk.write_synced(&[DiskWrite::Purge { to: log.end - 3 }])
                    .unwrap();
                log.start = log.end - 2;
            }
            let end = log.end + 150 + random.below(100);
            disk.write_synced(&(log.end..end).map(append).collect::<Vec<_>>())
                .unwrap();
            log.end = end;
        }
        let (change, required) = if random.below(3) == 0 {
            let from = log.start + 4;
            (DiskWrite::Truncate { from }, log.start..from)
        } else {
            let to = log.end - 4;
            (DiskWrite::Purge { to }, to + 1..log.end)
        };
        let synced_batches = random.below(30) as usize;
        let (_, old) = disk.write_partially(dir.path(), &[change], synced_batches);
        let (other_files, new) = read_image(dir.path());
        drop(disk);
        let crashed = tempfile::tempdir().unwrap();
        let old_percent = [5, 50, 95][usize::try_from(seed % 3).unwrap()];
        restore(
            crashed.path(),
            other_files,
            mix(&old, &new, PAGE_BYTES, &mut random, old_percent),
        );
        let disk = SledDisk::open(crashed.path()).unwrap();
        let recovered = disk
            .scan()
            .unwrap()
            .indexes
            .map_or(0..0, |range| *range.start()..range.end() + 1);
        assert!(
            recovered.start <= required.start && recovered.end >= required.end,
            "seed {seed}: {recovered:?} instead of at least {required:?}"
        );
        for index in recovered {
            assert!(
                append(index)
                    == DiskWrite::Append {
                        index,
                        record: disk.read(index).unwrap().unwrap()
                    }
            );
        }
    }
}

#[test]
fn no_batch_makes_sled_write_full_segment() {
    const SEGMENT_BYTES: usize = 512 << 10;
    for length in [10, 300, 1300, 10_000] {
        let dir = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(dir.path()).unwrap();
        let append = |index| DiskWrite::Append {
            index,
            record: vec![index as u8; length].into(),
        };
        let count = (600 << 10) / (length as u64 + 50);
        let steps = [
            (1..count).map(append).collect(),
            (count..2 * count).map(append).collect(),
            vec![DiskWrite::Purge { to: count }],
            vec![DiskWrite::Truncate { from: count + 2 }],
        ];
        for (step, changes) in steps.iter().enumerate() {
            for batch in disk.split_batches(changes).unwrap() {
                let (_, old) = read_image(dir.path());
                disk.tree.apply_batch(batch).unwrap();
                disk.sync().unwrap();
                let (_, new) = read_image(dir.path());
                let pages = new.chunks(PAGE_BYTES).enumerate().filter(|(number, page)| {
                    old.get(number * PAGE_BYTES..number * PAGE_BYTES + page.len()) != Some(*page)
                });
                let bytes = pages.count() * PAGE_BYTES;
                assert!(
                    bytes < SEGMENT_BYTES,
                    "records of {length}, step {step}: {bytes}"
                );
            }
        }
    }
}
