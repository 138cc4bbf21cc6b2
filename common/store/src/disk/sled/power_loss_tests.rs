//! Power loss on the real engine: what was synced stays, whatever part of the later writes reached the disk.
//!
//! The database file is kept as it was at a sync and as it was after the next write. After a power loss each page of it
//! may be the one or the other: a disk writes pages in any order. More than one write must not come between two syncs:
//! sled takes its own flush for a sync, and may then write over what the first of them replaced.

use std::path::{Path, PathBuf};

use super::*;
use crate::disk::power_loss::{Random, mix};

const PAGE: usize = 4096;

fn record(index: u64, version: u64) -> Bytes {
    let length = 20 + (index * 7919 + version * 31) % 6000;
    (0..length)
        .map(|at| (at * 31 + index + version * 17) as u8)
        .collect::<Vec<_>>()
        .into()
}

impl SledDisk {
    /// Takes so many portions of changes, and one more that nobody syncs. Returns how many came before that one, and the
    /// database file as it was then.
    pub(crate) fn take_some(
        &self,
        folder: &Path,
        changes: &[DiskWrite],
        portions: usize,
    ) -> (usize, Vec<u8>) {
        let mut all = self.portions(changes).unwrap();
        let last = portions.min(all.len() - 1);
        for portion in all.drain(..last) {
            self.tree.apply_batch(portion).unwrap();
            self.sync().unwrap();
        }
        let old = std::fs::read(folder.join("db")).unwrap();
        self.tree.apply_batch(all.swap_remove(0)).unwrap();
        self.db.flush().unwrap();
        (last, old)
    }
}

/// All files of a folder but the database file, and that file.
fn image(folder: &Path) -> (Vec<(PathBuf, Vec<u8>)>, Vec<u8>) {
    let mut others = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path != folder.join("db") {
                let relative = path.strip_prefix(folder).unwrap().to_owned();
                others.push((relative, std::fs::read(&path).unwrap()));
            }
        }
    }
    (others, std::fs::read(folder.join("db")).unwrap())
}

/// Puts a folder there that [`image`] took apart.
fn restore(folder: &Path, others: Vec<(PathBuf, Vec<u8>)>, database: Vec<u8>) {
    for (path, bytes) in others {
        let path = folder.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
    std::fs::write(folder.join("db"), database).unwrap();
}

/// A log at work: appends and purges, each synced, so that sled moves and reuses its segments. Returns its range.
fn work(disk: &SledDisk, random: &mut Random) -> std::ops::Range<u64> {
    let (mut first, mut end) = (0, 0);
    for _ in 0..random.below(120) {
        let (changes, range) = step(first, end, random);
        (first, end) = (range.start, range.end);
        disk.take(&changes).unwrap();
    }
    first..end
}

/// Draws one write, and returns it with the range of the log after it.
fn step(first: u64, end: u64, random: &mut Random) -> (Vec<DiskWrite>, std::ops::Range<u64>) {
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
fn what_was_synced_survives_a_power_loss_that_keeps_any_part_of_the_write_after_it() {
    let mut kept = 0;
    for seed in 0..40 {
        let mut random = Random(seed);
        let folder = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(folder.path()).unwrap();
        let synced = work(&disk, &mut random);
        let (changes, after) = step(synced.start, synced.end, &mut random);
        let (_, old) = disk.take_some(folder.path(), &changes, random.below(2) as usize);
        let (others, new) = image(folder.path());
        drop(disk);

        let crashed = tempfile::tempdir().unwrap();
        let share = [5, 50, 95][usize::try_from(seed % 3).unwrap()];
        restore(
            crashed.path(),
            others,
            mix(&old, &new, PAGE, &mut random, share),
        );
        let disk = SledDisk::open(crashed.path()).unwrap();
        let found = match disk.scan() {
            Ok(found) => found,
            Err(error) => panic!("seed {seed}: {error}"),
        };
        let range = found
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
        kept += u64::from(range == after);
    }
    // Not a test of nothing: some crashes kept the write, some lost it.
    assert!(kept > 0 && kept < 40, "{kept}");
}

/// Purge of megabytes, as the journal hands it over after a snapshot.
#[test]
fn a_long_purge_or_cut_that_a_power_loss_interrupts_loses_nothing_else() {
    for seed in 0..5 {
        let mut random = Random(seed);
        let folder = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(folder.path()).unwrap();
        let mut log = 1..1;
        let append = |index| DiskWrite::Append {
            index,
            record: vec![index as u8; 30_000].into(),
        };
        // The first round leaves free segments.
        for _ in 0..2 {
            if !log.is_empty() {
                disk.take(&[DiskWrite::Purge { to: log.end - 3 }]).unwrap();
                log.start = log.end - 2;
            }
            let end = log.end + 150 + random.below(100);
            disk.take(&(log.end..end).map(append).collect::<Vec<_>>())
                .unwrap();
            log.end = end;
        }
        let (change, least) = if random.below(3) == 0 {
            let from = log.start + 4;
            (DiskWrite::Truncate { from }, log.start..from)
        } else {
            let to = log.end - 4;
            (DiskWrite::Purge { to }, to + 1..log.end)
        };
        let whole = random.below(30) as usize;
        let (_, old) = disk.take_some(folder.path(), &[change], whole);
        let (others, new) = image(folder.path());
        drop(disk);
        let crashed = tempfile::tempdir().unwrap();
        let share = [5, 50, 95][usize::try_from(seed % 3).unwrap()];
        restore(
            crashed.path(),
            others,
            mix(&old, &new, PAGE, &mut random, share),
        );
        let disk = SledDisk::open(crashed.path()).unwrap();
        let found = disk.scan().unwrap().indexes;
        let found = found.map_or(0..0, |range| *range.start()..range.end() + 1);
        assert!(
            found.start <= least.start && found.end >= least.end,
            "seed {seed}: {found:?} instead of at least {least:?}"
        );
        for index in found {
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
fn no_portion_makes_sled_write_as_much_as_a_segment() {
    const SEGMENT: usize = 512 << 10;
    for length in [10, 300, 1300, 10_000] {
        let folder = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(folder.path()).unwrap();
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
            for portion in disk.portions(changes).unwrap() {
                let (_, old) = image(folder.path());
                disk.tree.apply_batch(portion).unwrap();
                disk.sync().unwrap();
                let (_, new) = image(folder.path());
                let pages = new.chunks(PAGE).enumerate();
                let pages = pages
                    .filter(|(at, page)| old.get(at * PAGE..at * PAGE + page.len()) != Some(*page));
                let bytes = pages.count() * PAGE;
                assert!(bytes < SEGMENT, "records of {length}, step {step}: {bytes}");
            }
        }
    }
}
