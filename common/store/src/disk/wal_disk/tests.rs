use std::path::PathBuf;

use super::*;
use crate::state::command::MAX_COMMAND;

/// A record with contents that follow from its index.
fn append(index: u64, length: usize) -> DiskWrite {
    let record = (0..length).map(|at| (at as u64 * 31 + index) as u8);
    let record = record.collect::<Vec<_>>().into();
    DiskWrite::Append { index, record }
}

fn vote(value: &[u8]) -> DiskWrite {
    DiskWrite::Set {
        slot: Slot::Vote,
        value: value.to_vec(),
    }
}

fn reopen(folder: &Path) -> (WalDisk, LogScan) {
    WalDisk::open(folder).unwrap()
}

/// A write of its own for each change, synced.
fn write(disk: &WalDisk, changes: impl IntoIterator<Item = DiskWrite>) {
    for change in changes {
        disk.write(&[change]).unwrap();
        disk.sync().unwrap();
    }
}

fn length(disk: &WalDisk, index: u64) -> Option<usize> {
    let record = disk.read(index).unwrap()?;
    let expected = append(index, record.len());
    let length = record.len();
    assert!(expected == DiskWrite::Append { index, record });
    Some(length)
}

#[test]
fn what_was_written_is_there_after_reopening() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, found) = reopen(folder.path());
    assert_eq!(found, LogScan::default());
    write(&disk, [append(5, 10), append(6, 100_000), append(7, 0)]);
    write(&disk, [vote(&[7]), DiskWrite::Purge { to: 5 }]);
    drop(disk);
    for _ in 0..2 {
        let (disk, found) = reopen(folder.path());
        assert_eq!(found.indexes, Some(6..=7));
        assert_eq!(found.vote, Some(vec![7]));
        assert_eq!(length(&disk, 5), None);
        assert_eq!(length(&disk, 6), Some(100_000));
        assert_eq!(length(&disk, 7), Some(0));
    }
}

/// Lets sled take everything, as when no part of the journal is free.
pub(super) fn drain(disk: &WalDisk) {
    let mut state = disk.shared.lock();
    state.close();
    let most = std::mem::replace(&mut state.most, 0);
    let mut free = Vec::new();
    while !state.full.is_empty() {
        free.append(&mut state.free);
        disk.shared.changed.notify_all();
        let waited = disk.shared.wait(state, |state| state.free.is_empty());
        state = waited.unwrap();
    }
    state.free.append(&mut free);
    state.most = most;
}

/// More than a new journal holds, with the largest record that there may be.
#[test]
fn a_log_larger_than_the_journal_can_be_read_at_any_time() {
    const LENGTH: usize = 300_000;
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    for index in 1..=70 {
        write(&disk, [append(index, LENGTH)]);
        assert_eq!(length(&disk, index), Some(LENGTH));
        assert_eq!(length(&disk, index.div_ceil(2)), Some(LENGTH));
    }
    write(&disk, [append(71, MAX_COMMAND), append(72, 10)]);
    write(&disk, [DiskWrite::Truncate { from: 72 }, append(72, 9)]);
    write(&disk, [DiskWrite::Purge { to: 20 }]);
    for (index, expected) in [
        (20, None),
        (21, Some(LENGTH)),
        (71, Some(MAX_COMMAND)),
        (72, Some(9)),
    ] {
        assert_eq!(length(&disk, index), expected);
    }
    drop(disk);
    let (disk, found) = reopen(folder.path());
    assert_eq!(found.indexes, Some(21..=72));
    assert_eq!(length(&disk, 71), Some(MAX_COMMAND));
    assert_eq!(length(&disk, 72), Some(9));
}

#[test]
fn a_record_that_was_read_does_not_stay_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    disk.write(&[append(1, 100), append(2, 100)]).unwrap();
    for (index, kept) in [(1, 1), (2, 0), (1, 1), (1, 1)] {
        assert_eq!(length(&disk, index), Some(100));
        let state = disk.shared.lock();
        let rest = state.recent.as_ref().map_or(0, |(_, rest)| rest.len());
        assert_eq!(rest, kept, "{index}");
    }
}

/// The journal, and where its frames begin.
fn frames(folder: &Path) -> (PathBuf, Vec<u8>, Vec<usize>) {
    let path = folder.join(JOURNAL);
    let file = std::fs::read(&path).unwrap();
    let starts = (0..file.len()).step_by(512);
    let starts = starts.filter(|&at| file[at..at + 4] != [0; 4]).collect();
    (path, file, starts)
}

#[test]
fn a_flipped_bit_is_damage_in_the_middle_and_an_interrupted_write_at_the_end() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    write(&disk, (1..=4).map(|index| append(index, 300)));
    drop(disk);
    let (path, good, starts) = frames(folder.path());
    assert_eq!(starts.len(), 4);
    for (number, start) in (1..).zip(starts) {
        for at in [start, start + 5, start + 9, start + 200] {
            let mut bad = good.clone();
            bad[at] ^= 4;
            let copy = tempfile::tempdir().unwrap();
            copy_folder(folder.path(), copy.path());
            std::fs::write(copy.path().join(path.file_name().unwrap()), bad).unwrap();
            match WalDisk::open(copy.path()) {
                Err(OpenError::Damaged { reason, .. }) => assert!(number < 4, "{reason}"),
                Err(error) => panic!("{error}"),
                Ok((disk, found)) => {
                    assert_eq!(number, 4);
                    assert_eq!(found.indexes, Some(1..=3));
                    // What replaces it may be shorter.
                    write(&disk, [append(4, 1)]);
                    drop(disk);
                    let (_, found) = reopen(copy.path());
                    assert_eq!(found.indexes, Some(1..=4));
                }
            }
        }
    }
}

/// A start reads the journal piece by piece.
#[test]
fn a_frame_longer_than_what_is_read_together_is_verified_whole() {
    const LENGTH: usize = 700_000;
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    write(&disk, [append(1, 10), append(2, LENGTH)]);
    drop(disk);
    let (disk, found) = reopen(folder.path());
    assert_eq!(found.indexes, Some(1..=2));
    assert_eq!(length(&disk, 2), Some(LENGTH));
    drop(disk);
    let (path, mut file, starts) = frames(folder.path());
    file[starts[1] + LENGTH] ^= 4;
    std::fs::write(path, file).unwrap();
    assert_eq!(reopen(folder.path()).1.indexes, Some(1..=1));
}

pub(super) fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, to) = {
            let entry = entry.unwrap();
            (entry.path(), to.join(entry.file_name()))
        };
        if path.is_dir() {
            copy_folder(&path, &to);
        } else {
            std::fs::copy(path, to).unwrap();
        }
    }
}

#[test]
fn a_journal_that_is_missing_or_cut_is_damage() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(JOURNAL);
    let (disk, _) = reopen(folder.path());
    write(&disk, [append(1, 10)]);
    drop(disk);
    let (disk, _) = reopen(folder.path());
    drain(&disk);
    write(&disk, [append(2, 10)]);
    drop(disk);
    let damaged = || matches!(WalDisk::open(folder.path()), Err(OpenError::Damaged { .. }));
    let journal = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    assert!(damaged());
    std::fs::write(&path, &journal[..journal.len() / 2]).unwrap();
    assert!(damaged());
    std::fs::write(&path, &journal).unwrap();
    assert_eq!(reopen(folder.path()).1.indexes, Some(1..=2));
}

/// sled cuts what it cannot read from its end: it may come back with far less than it had.
#[test]
fn a_database_that_lacks_what_the_journal_has_no_more_is_damage() {
    let folder = tempfile::tempdir().unwrap();
    let old = tempfile::tempdir().unwrap();
    drop(reopen(folder.path()));
    copy_folder(folder.path(), old.path());
    let (disk, _) = reopen(folder.path());
    write(&disk, [append(1, 10)]);
    drain(&disk);
    // Over the first frame.
    disk.shared.lock().journal.begin(0);
    write(&disk, [append(2, 10)]);
    drop(disk);
    std::fs::copy(folder.path().join(JOURNAL), old.path().join(JOURNAL)).unwrap();
    let opened = WalDisk::open(old.path());
    assert!(matches!(opened, Err(OpenError::Damaged { .. })));
}

#[test]
fn a_flipped_byte_in_sleds_file_never_opens_as_good_data() {
    let folder = tempfile::tempdir().unwrap();
    let marker = b"a value that is easy to find in the file";
    let (disk, _) = reopen(folder.path());
    let record = Bytes::from_static(marker);
    write(&disk, [DiskWrite::Append { index: 1, record }]);
    drain(&disk);
    drop(disk);
    let path = folder.path().join("db");
    let mut bytes = std::fs::read(&path).unwrap();
    let places = 0..=bytes.len() - marker.len();
    let places: Vec<usize> = places
        .filter(|&at| bytes[at..].starts_with(marker))
        .collect();
    assert!(!places.is_empty());
    places.iter().for_each(|&at| bytes[at + 3] ^= 1);
    std::fs::write(&path, bytes).unwrap();
    // sled itself cuts what its own checksum refuses, and the journal may still have it; what sled lets through, ours
    // refuses.
    if let Ok((disk, found)) = WalDisk::open(folder.path()) {
        let record = disk.read(1).unwrap();
        assert_eq!(found.indexes.is_some(), record.is_some());
        assert!(record.is_none_or(|record| record == marker[..]));
    }
}

#[test]
fn a_second_process_cannot_open_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let (_disk, _) = reopen(folder.path());
    let second = WalDisk::open(folder.path());
    assert!(matches!(second, Err(OpenError::Io { .. })));
}

/// Entries that a snapshot has replaced by the time their part is needed again cost sled nothing.
#[test]
fn a_log_that_is_purged_in_time_never_grows_in_sled() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    for index in 1..=400 {
        write(&disk, [append(index, 100_000)]);
        if index.is_multiple_of(50) {
            write(&disk, [DiskWrite::Purge { to: index - 5 }]);
        }
    }
    assert!(disk.shared.lock().parts < 4);
    assert_eq!(length(&disk, 396), Some(100_000));
    drop(disk);
    let sled = std::fs::metadata(folder.path().join("db")).unwrap().len();
    assert!(sled < 8 << 20, "{sled}");
    assert_eq!(reopen(folder.path()).1.indexes, Some(396..=400));
}

#[test]
fn a_start_goes_on_in_the_part_that_was_written_last() {
    const STARTS: u8 = 12;
    let folder = tempfile::tempdir().unwrap();
    for start in 1..=STARTS {
        let (disk, found) = reopen(folder.path());
        let index = u64::from(start);
        assert_eq!(found.indexes, (index > 1).then(|| 1..=index - 1));
        write(&disk, [append(index, 700), vote(&[start])]);
        let state = disk.shared.lock();
        assert_eq!((state.free.len(), state.full.len()), (1, 0));
    }
    let (disk, found) = reopen(folder.path());
    assert_eq!(found.vote, Some(vec![STARTS]));
    for index in 1..=u64::from(STARTS) {
        assert_eq!(length(&disk, index), Some(700));
    }
}

#[test]
fn a_write_that_waits_for_a_full_disk_ends_with_the_store() {
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    {
        let mut state = disk.shared.lock();
        (state.most, state.room) = (2, u64::MAX);
    }
    write(&disk, [append(1, MAX_COMMAND), append(2, MAX_COMMAND)]);
    std::thread::scope(|scope| {
        let third = scope.spawn(|| disk.write(&[append(3, MAX_COMMAND)]));
        let state = disk.shared.lock();
        drop(disk.shared.wait(state, |state| !state.scarce).unwrap());
        disk.hurry();
        let error = third.join().unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    });
    drop(disk);
    assert_eq!(reopen(folder.path()).1.indexes, Some(1..=2));
}

/// Linux tells an error of a sync once to those who share an open file; and they share its position.
#[test]
fn writer_and_mover_each_learn_of_an_error() {
    use std::io::{Seek as _, SeekFrom};
    let folder = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(folder.path());
    (&*disk.file).seek(SeekFrom::Start(7)).unwrap();
    assert_eq!((&disk.shared.file).stream_position().unwrap(), 0);
}

/// A later build has to say so and leave them alone: damaged data are set aside.
#[test]
fn a_log_of_another_version_is_not_damaged() {
    use crate::disk::frame::{HEADER, seal_record};
    for in_database in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let (disk, _) = reopen(folder.path());
        write(&disk, [append(1, 10)]);
        if in_database {
            let (slot, value) = (Slot::Frame, vec![2, 0]);
            disk.sled.take(&[DiskWrite::Set { slot, value }]).unwrap();
        }
        drop(disk);
        if !in_database {
            let (path, mut file, starts) = frames(folder.path());
            let frame = &file[starts[0]..];
            let length = u32::from_le_bytes(frame[4..8].try_into().unwrap()) as usize;
            let mut contents = frame[HEADER..HEADER + length].to_vec();
            contents[0] += 1;
            let sealed = seal_record(1, &contents);
            file[starts[0]..starts[0] + sealed.len()].copy_from_slice(&sealed);
            std::fs::write(path, file).unwrap();
        }
        let error = WalDisk::open(folder.path()).unwrap_err();
        assert!(matches!(error, OpenError::Config(_)), "{error}");
        assert!(error.to_string().contains("another version"), "{error}");
    }
}
