use std::path::PathBuf;

use super::*;
use crate::state::command::MAX_COMMAND_BYTES;

/// Builds an append whose contents are derived from its index.
fn append(index: u64, length: usize) -> DiskWrite {
    let record = (0..length)
        .map(|offset| (offset as u64 * 31 + index) as u8)
        .collect::<Vec<_>>()
        .into();
    DiskWrite::Append { index, record }
}

fn vote(value: &[u8]) -> DiskWrite {
    DiskWrite::Set {
        slot: Slot::Vote,
        value: value.to_vec(),
    }
}

fn reopen(dir: &Path) -> (WalDisk, LogScan) {
    WalDisk::open(dir).unwrap()
}

/// Writes and syncs each change separately.
fn write(disk: &WalDisk, changes: impl IntoIterator<Item = DiskWrite>) {
    for change in changes {
        disk.write(&[change]).unwrap();
        disk.sync().unwrap();
    }
}

fn record_length(disk: &WalDisk, index: u64) -> Option<usize> {
    let record = disk.read(index).unwrap()?;
    let expected = append(index, record.len());
    let length = record.len();
    assert!(expected == DiskWrite::Append { index, record });
    Some(length)
}

#[test]
fn writes_survive_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan, LogScan::default());
    write(&disk, [append(5, 10), append(6, 100_000), append(7, 0)]);
    write(&disk, [vote(&[7]), DiskWrite::Purge { to: 5 }]);
    drop(disk);
    for _ in 0..2 {
        let (disk, scan) = reopen(dir.path());
        assert_eq!(scan.indexes, Some(6..=7));
        assert_eq!(scan.vote, Some(vec![7]));
        assert_eq!(record_length(&disk, 5), None);
        assert_eq!(record_length(&disk, 6), Some(100_000));
        assert_eq!(record_length(&disk, 7), Some(0));
    }
}

/// Forces the whole WAL to be flushed to sled, as if no segment were free.
pub(super) fn drain(disk: &WalDisk) {
    let mut state = disk.shared.lock();
    state.close_segment();
    let max_segments = std::mem::replace(&mut state.max_segments, 0);
    let mut free = Vec::new();
    while !state.full_segments.is_empty() {
        free.append(&mut state.free_segments);
        disk.shared.changed.notify_all();
        let waited = disk
            .shared
            .wait_while(state, |state| state.free_segments.is_empty());
        state = waited.unwrap();
    }
    state.free_segments.append(&mut free);
    state.max_segments = max_segments;
}

/// Writes more than a new WAL holds, including a record of the maximum size.
#[test]
fn log_larger_than_wal_stays_readable() {
    const LENGTH: usize = 300_000;
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    for index in 1..=70 {
        write(&disk, [append(index, LENGTH)]);
        assert_eq!(record_length(&disk, index), Some(LENGTH));
        assert_eq!(record_length(&disk, index.div_ceil(2)), Some(LENGTH));
    }
    write(&disk, [append(71, MAX_COMMAND_BYTES), append(72, 10)]);
    write(&disk, [DiskWrite::Truncate { from: 72 }, append(72, 9)]);
    write(&disk, [DiskWrite::Purge { to: 20 }]);
    for (index, expected) in [
        (20, None),
        (21, Some(LENGTH)),
        (71, Some(MAX_COMMAND_BYTES)),
        (72, Some(9)),
    ] {
        assert_eq!(record_length(&disk, index), expected);
    }
    drop(disk);
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.indexes, Some(21..=72));
    assert_eq!(record_length(&disk, 71), Some(MAX_COMMAND_BYTES));
    assert_eq!(record_length(&disk, 72), Some(9));
}

#[test]
fn read_record_is_evicted_from_cache() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    disk.write(&[append(1, 100), append(2, 100)]).unwrap();
    for (index, cached) in [(1, 1), (2, 0), (1, 1), (1, 1)] {
        assert_eq!(record_length(&disk, index), Some(100));
        let state = disk.shared.lock();
        let rest = state
            .cached_frame
            .as_ref()
            .map_or(0, |(_, rest)| rest.len());
        assert_eq!(rest, cached, "{index}");
    }
}

/// Returns the WAL's path, contents and frame offsets.
fn frames(dir: &Path) -> (PathBuf, Vec<u8>, Vec<usize>) {
    let path = dir.join(WAL_FILE);
    let file = std::fs::read(&path).unwrap();
    let starts = (0..file.len())
        .step_by(512)
        .filter(|&offset| file[offset..offset + 4] != [0; 4])
        .collect();
    (path, file, starts)
}

#[test]
fn bit_flip_is_corruption_mid_log_and_torn_write_at_end() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    write(&disk, (1..=4).map(|index| append(index, 300)));
    drop(disk);
    let (path, intact, starts) = frames(dir.path());
    assert_eq!(starts.len(), 4);
    for (number, start) in (1..).zip(starts) {
        for offset in [start, start + 5, start + 9, start + 200] {
            let mut corrupted = intact.clone();
            corrupted[offset] ^= 4;
            let copy = tempfile::tempdir().unwrap();
            copy_dir(dir.path(), copy.path());
            std::fs::write(copy.path().join(path.file_name().unwrap()), corrupted).unwrap();
            match WalDisk::open(copy.path()) {
                Err(OpenError::Corrupt { reason, .. }) => assert!(number < 4, "{reason}"),
                Err(error) => panic!("{error}"),
                Ok((disk, scan)) => {
                    assert_eq!(number, 4);
                    assert_eq!(scan.indexes, Some(1..=3));
                    // The replacement frame may be shorter.
                    write(&disk, [append(4, 1)]);
                    drop(disk);
                    let (_, scan) = reopen(copy.path());
                    assert_eq!(scan.indexes, Some(1..=4));
                }
            }
        }
    }
}

/// Startup reads the WAL one buffer at a time.
#[test]
fn frame_larger_than_read_buffer_is_fully_verified() {
    const LENGTH: usize = 700_000;
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    write(&disk, [append(1, 10), append(2, LENGTH)]);
    drop(disk);
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.indexes, Some(1..=2));
    assert_eq!(record_length(&disk, 2), Some(LENGTH));
    drop(disk);
    let (path, mut file, starts) = frames(dir.path());
    file[starts[1] + LENGTH] ^= 4;
    std::fs::write(path, file).unwrap();
    assert_eq!(reopen(dir.path()).1.indexes, Some(1..=1));
}

pub(super) fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, to) = {
            let entry = entry.unwrap();
            (entry.path(), to.join(entry.file_name()))
        };
        if path.is_dir() {
            copy_dir(&path, &to);
        } else {
            std::fs::copy(path, to).unwrap();
        }
    }
}

#[test]
fn missing_or_truncated_wal_is_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(WAL_FILE);
    let (disk, _) = reopen(dir.path());
    write(&disk, [append(1, 10)]);
    drop(disk);
    let (disk, _) = reopen(dir.path());
    drain(&disk);
    write(&disk, [append(2, 10)]);
    drop(disk);
    let is_corrupt = || matches!(WalDisk::open(dir.path()), Err(OpenError::Corrupt { .. }));
    let wal = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    assert!(is_corrupt());
    std::fs::write(&path, &wal[..wal.len() / 2]).unwrap();
    assert!(is_corrupt());
    std::fs::write(&path, &wal).unwrap();
    assert_eq!(reopen(dir.path()).1.indexes, Some(1..=2));
}

/// sled truncates an unreadable tail, so it can reopen with much less data than it had.
#[test]
fn database_missing_overwritten_frames_is_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let old = tempfile::tempdir().unwrap();
    drop(reopen(dir.path()));
    copy_dir(dir.path(), old.path());
    let (disk, _) = reopen(dir.path());
    write(&disk, [append(1, 10)]);
    drain(&disk);
    // Overwrite the first frame.
    disk.shared.lock().wal.begin_segment(0);
    write(&disk, [append(2, 10)]);
    drop(disk);
    std::fs::copy(dir.path().join(WAL_FILE), old.path().join(WAL_FILE)).unwrap();
    let opened = WalDisk::open(old.path());
    assert!(matches!(opened, Err(OpenError::Corrupt { .. })));
}

#[test]
fn corrupt_byte_in_sled_file_is_never_served() {
    let dir = tempfile::tempdir().unwrap();
    let marker = b"a value that is easy to find in the file";
    let (disk, _) = reopen(dir.path());
    let record = Bytes::from_static(marker);
    write(&disk, [DiskWrite::Append { index: 1, record }]);
    drain(&disk);
    drop(disk);
    let path = dir.path().join("db");
    let mut bytes = std::fs::read(&path).unwrap();
    let offsets = 0..=bytes.len() - marker.len();
    let offsets: Vec<usize> = offsets
        .filter(|&offset| bytes[offset..].starts_with(marker))
        .collect();
    assert!(!offsets.is_empty());
    offsets.iter().for_each(|&offset| bytes[offset + 3] ^= 1);
    std::fs::write(&path, bytes).unwrap();
    // sled truncates data that fails its own checksum, and the WAL may still have that data. Our
    // checksum rejects any corruption that sled misses.
    if let Ok((disk, scan)) = WalDisk::open(dir.path()) {
        let record = disk.read(1).unwrap();
        assert_eq!(scan.indexes.is_some(), record.is_some());
        assert!(record.is_none_or(|record| record == marker[..]));
    }
}

#[test]
fn open_fails_when_data_dir_is_locked() {
    let dir = tempfile::tempdir().unwrap();
    let (_disk, _) = reopen(dir.path());
    let second = WalDisk::open(dir.path());
    assert!(matches!(second, Err(OpenError::Io { .. })));
}

/// Entries that are purged before their segment is reused are never written to sled.
#[test]
fn promptly_purged_log_does_not_grow_sled() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    for index in 1..=400 {
        write(&disk, [append(index, 100_000)]);
        if index.is_multiple_of(50) {
            write(&disk, [DiskWrite::Purge { to: index - 5 }]);
        }
    }
    assert!(disk.shared.lock().segment_count < 4);
    assert_eq!(record_length(&disk, 396), Some(100_000));
    drop(disk);
    let sled = std::fs::metadata(dir.path().join("db")).unwrap().len();
    assert!(sled < 8 << 20, "{sled}");
    assert_eq!(reopen(dir.path()).1.indexes, Some(396..=400));
}

#[test]
fn reopen_continues_in_last_segment() {
    const STARTS: u8 = 12;
    let dir = tempfile::tempdir().unwrap();
    for start in 1..=STARTS {
        let (disk, scan) = reopen(dir.path());
        let index = u64::from(start);
        assert_eq!(scan.indexes, (index > 1).then(|| 1..=index - 1));
        write(&disk, [append(index, 700), vote(&[start])]);
        let state = disk.shared.lock();
        assert_eq!(
            (state.free_segments.len(), state.full_segments.len()),
            (1, 0)
        );
    }
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.vote, Some(vec![STARTS]));
    for index in 1..=u64::from(STARTS) {
        assert_eq!(record_length(&disk, index), Some(700));
    }
}

#[test]
fn write_blocked_on_full_disk_fails_on_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    {
        let mut state = disk.shared.lock();
        (state.max_segments, state.min_free_bytes) = (2, u64::MAX);
    }
    write(
        &disk,
        [append(1, MAX_COMMAND_BYTES), append(2, MAX_COMMAND_BYTES)],
    );
    std::thread::scope(|scope| {
        let third = scope.spawn(|| disk.write(&[append(3, MAX_COMMAND_BYTES)]));
        let state = disk.shared.lock();
        drop(
            disk.shared
                .wait_while(state, |state| !state.low_space)
                .unwrap(),
        );
        disk.begin_shutdown();
        let error = third.join().unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    });
    drop(disk);
    assert_eq!(reopen(dir.path()).1.indexes, Some(1..=2));
}

/// Linux reports a sync error only once per open file description. Handles that share a description
/// also share its position, which is what this test checks.
#[test]
fn writer_and_flusher_have_separate_error_state() {
    use std::io::{Seek as _, SeekFrom};
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    (&*disk.file).seek(SeekFrom::Start(7)).unwrap();
    assert_eq!((&disk.shared.file).stream_position().unwrap(), 0);
}

/// A build that finds another format version must report it and leave the data alone, because
/// corrupt data is quarantined.
#[test]
fn log_with_other_format_version_is_not_corrupt() {
    use crate::disk::frame::{HEADER_BYTES, encode_record};
    for in_database in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let (disk, _) = reopen(dir.path());
        write(&disk, [append(1, 10)]);
        if in_database {
            let slot = Slot::Frame;
            let value = vec![4, 0];
            disk.sled
                .write_synced(&[DiskWrite::Set { slot, value }])
                .unwrap();
        }
        drop(disk);
        if !in_database {
            let (path, mut file, starts) = frames(dir.path());
            let frame = &file[starts[0]..];
            let length = u32::from_le_bytes(frame[4..8].try_into().unwrap()) as usize;
            let mut contents = frame[HEADER_BYTES..HEADER_BYTES + length].to_vec();
            contents[0] += 1;
            let encoded = encode_record(1, &contents);
            file[starts[0]..starts[0] + encoded.len()].copy_from_slice(&encoded);
            std::fs::write(path, file).unwrap();
        }
        let error = WalDisk::open(dir.path()).unwrap_err();
        assert!(matches!(error, OpenError::Newer { .. }), "{error}");
        assert!(error.to_string().contains("newer version"), "{error}");
    }
}
