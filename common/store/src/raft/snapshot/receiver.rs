//! Resumable snapshot download from the leader, in checksummed chunks.
//!
//! An interrupted transfer resumes where it stopped, even under a new leader if that leader sends
//! the same file. A node that received its snapshot forwards the identical file, but independently
//! written snapshots differ because each is encrypted separately. A partial download does not
//! survive a restart of the receiver.

use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio::sync::Mutex;

use crate::raft::snapshot::{SnapshotFile, SnapshotStore};
use crate::raft::stored;
use crate::raft::types::{Raft, Snapshot, SnapshotMeta, Vote};

/// Size of the checksum at the end of a snapshot file.
const FOOTER_BYTES: u64 = 4;

/// Identifies a snapshot file. A transfer resumes only for the same file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotIdentity {
    #[serde(with = "stored")]
    pub(crate) meta: SnapshotMeta,
    /// File size in bytes.
    pub(crate) length: u64,
    /// Checksum from the file's footer.
    checksum: u32,
}

impl SnapshotIdentity {
    /// Reads the identity of a snapshot that is about to be sent.
    ///
    /// # Errors
    /// Returns any file system error.
    pub(crate) async fn read(meta: SnapshotMeta, file: &mut SnapshotFile) -> io::Result<Self> {
        let length = file.seek(io::SeekFrom::End(0)).await?;
        let end = length.saturating_sub(FOOTER_BYTES);
        file.seek(io::SeekFrom::Start(end)).await?;
        Ok(Self {
            meta,
            length,
            checksum: file.read_u32_le().await?,
        })
    }
}

/// Header of a snapshot chunk. A chunk without data queries how many bytes have been received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// The leader's vote.
    #[serde(with = "stored")]
    pub(crate) vote: Vote,
    pub(crate) file: SnapshotIdentity,
    /// Offset of the data in the file.
    pub(crate) offset: u64,
    /// CRC-32 of the data.
    pub(crate) checksum: u32,
}

/// Response to a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkAck {
    /// The receiver's vote. If it is greater than the leader's, the chunk was rejected.
    #[serde(with = "stored")]
    pub(crate) vote: Vote,
    /// Number of bytes received so far. If this is the whole file, the snapshot is installed.
    pub(crate) bytes: u64,
}

/// A partially received snapshot.
#[derive(Debug)]
struct PartialSnapshot {
    identity: SnapshotIdentity,
    file: SnapshotFile,
    bytes: u64,
    /// Running checksum, excluding the footer.
    hasher: crc32fast::Hasher,
}

/// Assembles snapshot chunks and installs the complete snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotReceiver {
    snapshots: Arc<SnapshotStore>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    partial: Option<PartialSnapshot>,
    /// The last installed snapshot, in case the leader missed the final response.
    installed: Option<SnapshotIdentity>,
}

impl SnapshotReceiver {
    pub(crate) fn new(snapshots: Arc<SnapshotStore>) -> Self {
        Self {
            snapshots,
            state: Mutex::default(),
        }
    }

    /// Accepts a chunk if it is intact and at the expected offset. Installs the snapshot once it is
    /// complete.
    ///
    /// # Errors
    /// Returns an error if the disk is full or Raft has stopped. The leader may retry later.
    pub(crate) async fn receive(
        &self,
        raft: &Raft,
        chunk: Chunk,
        data: &[u8],
    ) -> io::Result<ChunkAck> {
        let local_vote = raft.with_raft_state(|state| *state.vote_ref()).await;
        let vote = local_vote.map_err(io::Error::other)?;
        if vote > chunk.vote {
            return Ok(ChunkAck { vote, bytes: 0 });
        }
        let vote = chunk.vote;
        let mut state = self.state.lock().await;
        if state.installed.as_ref() == Some(&chunk.file) {
            let bytes = chunk.file.length;
            return Ok(ChunkAck { vote, bytes });
        }
        let resumed = state
            .partial
            .take_if(|partial| partial.identity == chunk.file);
        let mut partial = match resumed {
            Some(partial) => partial,
            None => {
                state.partial.take().inspect(PartialSnapshot::discard);
                PartialSnapshot {
                    identity: chunk.file.clone(),
                    file: self.snapshots.begin_receive()?,
                    bytes: 0,
                    hasher: crc32fast::Hasher::new(),
                }
            }
        };
        if let Err(error) = partial.append(&chunk, data).await {
            // It is unknown how much of the chunk was written.
            partial.discard();
            return Err(error);
        }
        let bytes = partial.bytes;
        if bytes < chunk.file.length {
            state.partial = Some(partial);
            return Ok(ChunkAck { vote, bytes });
        }
        if partial.hasher.clone().finalize() != chunk.file.checksum {
            tracing::warn!("received snapshot is corrupt; restarting the transfer");
            partial.discard();
            return Ok(ChunkAck { vote, bytes: 0 });
        }
        let snapshot = Snapshot {
            meta: chunk.file.meta.clone(),
            snapshot: partial.file,
        };
        let installed = raft.install_full_snapshot(vote, snapshot).await;
        let vote = installed.map_err(io::Error::other)?.vote;
        if vote > chunk.vote {
            return Ok(ChunkAck { vote, bytes: 0 });
        }
        state.installed = Some(chunk.file);
        Ok(ChunkAck { vote, bytes })
    }
}

impl PartialSnapshot {
    /// Deletes the file to free its disk space.
    fn discard(&self) {
        if let Err(error) = self.file.dir.remove(&self.file.name) {
            tracing::debug!(%error, "failed to remove partial snapshot; it will be removed at the next start");
        }
    }

    async fn append(&mut self, chunk: &Chunk, data: &[u8]) -> io::Result<()> {
        let fits =
            chunk.offset == self.bytes && self.bytes + data.len() as u64 <= chunk.file.length;
        if data.is_empty() || !fits {
            return Ok(());
        }
        if crc32fast::hash(data) != chunk.checksum {
            tracing::warn!(offset = chunk.offset, "received a corrupt snapshot chunk");
            return Ok(());
        }
        self.file.dir.check_free_space()?;
        self.file.write_all(data).await?;
        // A real file reports a full disk only on flush.
        self.file.flush().await?;
        let body_len = chunk.file.length.saturating_sub(FOOTER_BYTES + self.bytes);
        let body_len = usize::try_from(body_len)
            .unwrap_or(usize::MAX)
            .min(data.len());
        self.hasher.update(data.get(..body_len).unwrap_or_default());
        self.bytes += data.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
