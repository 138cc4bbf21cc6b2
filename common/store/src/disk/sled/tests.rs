use super::*;

fn append(index: u64, length: usize) -> DiskWrite {
    let record = (0..length)
        .map(|offset| (offset as u64 * 31 + index) as u8)
        .collect::<Vec<_>>();
    let record = record.into();
    DiskWrite::Append { index, record }
}

fn reopen(dir: &Path) -> (SledDisk, LogScan) {
    let disk = SledDisk::open(dir).unwrap();
    let scan = disk.scan().unwrap();
    (disk, scan)
}

#[test]
fn writes_survive_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan, LogScan::default());
    let value = vec![7; 30];
    let vote = DiskWrite::Set {
        slot: Slot::Vote,
        value: value.clone(),
    };
    disk.write_synced(&[append(5, 10), append(6, 100_000), append(7, 0), vote])
        .unwrap();
    let long = disk.read(6).unwrap().unwrap();
    assert_eq!(long.len(), 100_000);
    drop(disk);
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.indexes, Some(5..=7));
    assert_eq!(scan.vote, Some(value));
    assert_eq!(disk.read(6).unwrap().unwrap(), long);
    assert_eq!(disk.read(7).unwrap().unwrap(), Bytes::new());
    assert_eq!(disk.read(8).unwrap(), None);
}

#[test]
fn shorter_record_replaces_longer_record() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    disk.write_synced(&[append(1, 20_000)]).unwrap();
    disk.write_synced(&[DiskWrite::Truncate { from: 1 }])
        .unwrap();
    disk.write_synced(&[append(1, 5)]).unwrap();
    assert_eq!(disk.read(1).unwrap().unwrap().len(), 5);
    disk.write_synced(&[append(2, 9), append(3, 9)]).unwrap();
    disk.write_synced(&[DiskWrite::Truncate { from: 2 }, append(2, 7)])
        .unwrap();
    assert_eq!(disk.read(2).unwrap().unwrap().len(), 7);
    assert_eq!(disk.read(3).unwrap(), None);
    disk.write_synced(&[DiskWrite::Purge { to: 1 }]).unwrap();
    assert_eq!(disk.scan().unwrap().indexes, Some(2..=2));
}

#[test]
fn no_record_size_creates_blob_file() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    let sizes = [
        1,
        100,
        CHUNK_BYTES - HEADER_BYTES,
        CHUNK_BYTES,
        3 * CHUNK_BYTES + 1,
        40_000,
        200_000,
        1 << 20,
    ];
    for (index, size) in (1..).zip(sizes.into_iter().cycle().take(24)) {
        disk.write_synced(&[append(index, size)]).unwrap();
        if index % 3 == 0 {
            disk.write_synced(&[DiskWrite::Purge { to: index - 3 }])
                .unwrap();
        }
    }
    disk.write_synced(&[append(28, 8 << 20), append(29, 3), append(30, 10)])
        .unwrap();
    let many: Vec<DiskWrite> = (31..3000).map(|index| append(index, 1300)).collect();
    disk.write_synced(&many).unwrap();
    let blobs = std::fs::read_dir(dir.path().join("blobs")).unwrap().count();
    assert_eq!(blobs, 0, "blob files are not synced");
}

#[test]
fn scan_detects_corrupt_record() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    disk.write_synced(&[append(1, 10), append(2, 10_000), append(3, 10)])
        .unwrap();
    let scan_error_after = |alter: &dyn Fn(&sled::Tree)| {
        alter(&disk.tree);
        let reason = disk.scan().unwrap_err().to_string();
        disk.write_synced(&[DiskWrite::Truncate { from: 1 }])
            .unwrap();
        disk.write_synced(&[append(1, 10), append(2, 10_000), append(3, 10)])
            .unwrap();
        disk.scan().unwrap();
        reason
    };
    let flipped = scan_error_after(&|tree| {
        let mut value = tree.get(chunk_key(2, 1)).unwrap().unwrap().to_vec();
        value[77] ^= 4;
        tree.insert(chunk_key(2, 1), value).unwrap();
    });
    assert_eq!(flipped, "record 2 has an invalid checksum");
    let torn = scan_error_after(&|tree| {
        tree.remove(chunk_key(2, 2)).unwrap();
    });
    assert_eq!(
        torn,
        format!(
            "record 2 has {} bytes instead of 10000",
            2 * CHUNK_BYTES - HEADER_BYTES
        )
    );
    let gap = scan_error_after(&|tree| {
        (0..3).for_each(|chunk| drop(tree.remove(chunk_key(2, chunk)).unwrap()));
    });
    assert_eq!(gap, "record 1 is followed by record 3");
    let moved = scan_error_after(&|tree| {
        tree.insert(chunk_key(2, 0), encode_record(1, &[7; 10_000]))
            .unwrap();
    });
    assert!(moved.starts_with("record 2 "), "{moved}");
}

#[test]
fn torn_last_record_is_truncated() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, _) = reopen(dir.path());
    disk.write_synced(&[append(1, 10), append(2, 10_000)])
        .unwrap();
    disk.tree.remove(chunk_key(2, 1)).unwrap();
    drop(disk);
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.indexes, Some(1..=1));
    disk.write_synced(&[append(2, 7)]).unwrap();
    drop(disk);
    let (disk, scan) = reopen(dir.path());
    assert_eq!(scan.indexes, Some(1..=2));
    assert_eq!(disk.read(2).unwrap().unwrap().len(), 7);
}

#[test]
fn open_fails_when_data_dir_is_locked() {
    let dir = tempfile::tempdir().unwrap();
    let (_disk, _) = reopen(dir.path());
    let Err(OpenError::Io { reason, .. }) = SledDisk::open(dir.path()) else {
        panic!("the second open must fail with an I/O error");
    };
    assert!(reason.contains("locked by another process"), "{reason}");
}
