use std::sync::Condvar;

use openraft::storage::RaftLogStorageExt;
use openraft::type_config::TypeConfigExt as _;

use crate::raft::types::{EncryptedCommand, Payload};

use crate::raft::types::log_id;

use super::*;

const LOCAL_ID: u64 = 1;
const PEER_ID: u64 = 2;

#[derive(Clone, Copy, Debug, Default)]
enum SyncBehavior {
    #[default]
    Succeed,
    Block,
    Fail,
}

/// A disk whose syncs succeed, block or fail on demand.
#[derive(Debug, Default)]
struct TestDisk {
    sync: Mutex<SyncBehavior>,
    changed: Condvar,
}

impl TestDisk {
    fn set(&self, sync: SyncBehavior) {
        *self.sync.lock().unwrap() = sync;
        self.changed.notify_all();
    }
}

impl Disk for TestDisk {
    fn write(&self, _: &[DiskWrite]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let sync = self.sync.lock().unwrap();
        let is_blocked = |sync: &mut SyncBehavior| matches!(sync, SyncBehavior::Block);
        match *self.changed.wait_while(sync, is_blocked).unwrap() {
            SyncBehavior::Fail => Err(io::Error::other("no space")),
            SyncBehavior::Succeed | SyncBehavior::Block => Ok(()),
        }
    }

    fn read(&self, _: u64) -> io::Result<Option<bytes::Bytes>> {
        Ok(None)
    }
}

fn open(scan: &LogScan) -> (Arc<TestDisk>, LogStore) {
    let disk = Arc::new(TestDisk::default());
    let (writer, _thread) = DiskWriter::start(disk.clone()).unwrap();
    let log = LogStore::new(
        LOCAL_ID,
        disk.clone(),
        scan,
        writer,
        SINGLE_NODE_CACHE_BYTES,
    );
    (disk, log.unwrap())
}

fn entry(index: u64, leader: u64, bytes: usize) -> Entry {
    Entry {
        log_id: log_id(1, leader, index),
        payload: EntryPayload::Normal(Payload::new(vec![EncryptedCommand::from_bytes(
            vec![7; bytes].into(),
        )])),
    }
}

/// A leader replicates an entry and sends heartbeats while its disk is still writing the entry.
#[tokio::test]
async fn entry_is_readable_before_it_is_reported_as_durable() {
    let (disk, mut log) = open(&LogScan::default());
    disk.set(SyncBehavior::Block);
    let (flushed, mut is_flushed) = Types::oneshot();
    let entries = [entry(0, LOCAL_ID, 100)];
    log.append(entries, IOFlushed::signal(flushed))
        .await
        .unwrap();
    let read = log.log_reader().try_get_log_entries(..).await.unwrap();
    assert_eq!(read.len(), 1);
    assert!(futures::poll!(&mut is_flushed).is_pending());
    disk.set(SyncBehavior::Fail);
    assert!(is_flushed.await.unwrap().is_err());
}

#[tokio::test]
async fn truncated_entries_in_flight_do_not_count_as_durable() {
    let (disk, mut log) = open(&LogScan::default());
    disk.set(SyncBehavior::Block);
    let entries = [0, 1, 2].map(|index| entry(index, PEER_ID, 100));
    log.append(entries, IOFlushed::noop()).await.unwrap();
    let truncated = log.truncate_after(Some(log_id(1, PEER_ID, 0)));
    let (truncated, ()) =
        tokio::join!(biased; truncated, async { disk.set(SyncBehavior::Succeed) });
    truncated.unwrap();
    assert_eq!(lock(&log.tail).durable, 1);
}

#[tokio::test]
async fn durable_entries_are_evicted_from_a_full_cache() {
    let (_disk, mut log) = open(&LogScan::default());
    for index in 0..4 {
        let entry = entry(index, LOCAL_ID, SINGLE_NODE_CACHE_BYTES / 2);
        log.blocking_append([entry]).await.unwrap();
    }
    assert_eq!(lock(&log.tail).cached.len(), 1);
}
