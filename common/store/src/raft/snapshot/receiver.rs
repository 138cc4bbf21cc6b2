//! A snapshot on its way from a leader: in chunks, each with a checksum. A transfer that broke off goes on where it
//! stopped, also from another leader, if that one sends the same file: a node that was itself given a snapshot passes on
//! the file that it got, but two nodes that wrote their snapshots themselves have different ones, since each encrypts its
//! own. What has arrived does not survive a restart of the node that gets it.

use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio::sync::Mutex;

use crate::raft::snapshot::{SnapshotFile, SnapshotStore};
use crate::raft::types::{Raft, Snapshot, SnapshotMeta, Vote};

/// Bytes at the end of a snapshot that hold the checksum of all before them.
const FOOTER: u64 = 4;

/// Identity of a snapshot's file: a transfer goes on only with the same one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotIdentity {
    pub(crate) meta: SnapshotMeta,
    /// Bytes.
    pub(crate) length: u64,
    /// The file's own checksum, from its end.
    checksum: u32,
}

impl SnapshotIdentity {
    /// Of a snapshot that is to be sent.
    ///
    /// # Errors
    /// When the disk refuses.
    pub(crate) async fn of(meta: SnapshotMeta, file: &mut SnapshotFile) -> io::Result<Self> {
        let length = file.seek(io::SeekFrom::End(0)).await?;
        let end = length.saturating_sub(FOOTER);
        file.seek(io::SeekFrom::Start(end)).await?;
        Ok(Self {
            meta,
            length,
            checksum: file.read_u32_le().await?,
        })
    }
}

/// Header of a chunk, in front of its bytes. Without bytes it asks how much has arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    /// The leader's vote.
    pub(crate) vote: Vote,
    pub(crate) file: SnapshotIdentity,
    /// Offset of the bytes in the file.
    pub(crate) offset: u64,
    /// CRC-32 of the bytes.
    pub(crate) checksum: u32,
}

/// The answer to a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkAck {
    /// The vote that the node goes by. When it is greater than the leader's, nothing was taken.
    pub(crate) vote: Vote,
    /// Number of bytes of the file that the node has. When it has all, the snapshot is installed.
    pub(crate) bytes: u64,
}

/// Part of a snapshot that a node has.
#[derive(Debug)]
struct Part {
    identity: SnapshotIdentity,
    file: Box<SnapshotFile>,
    bytes: u64,
    /// Checksum of all but the footer.
    sum: crc32fast::Hasher,
}

/// Receiver of snapshots: joins the chunks, and installs what is complete.
#[derive(Debug)]
pub(crate) struct SnapshotReceiver {
    folder: Arc<SnapshotStore>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    part: Option<Part>,
    /// The last one that was installed: its leader may not have heard of it.
    installed: Option<SnapshotIdentity>,
}

impl SnapshotReceiver {
    /// Nothing has arrived yet.
    pub(crate) fn new(folder: Arc<SnapshotStore>) -> Self {
        Self {
            folder,
            state: Mutex::default(),
        }
    }

    /// Takes a chunk if it is whole and the next one; installs the snapshot when it is complete.
    ///
    /// # Errors
    /// When the disk has no room, or Raft has stopped. The leader may try again later.
    pub(crate) async fn take(
        &self,
        raft: &Raft,
        chunk: Chunk,
        data: &[u8],
    ) -> io::Result<ChunkAck> {
        let own = raft.with_raft_state(|state| *state.vote_ref()).await;
        let vote = own.map_err(io::Error::other)?;
        if vote > chunk.vote {
            return Ok(ChunkAck { vote, bytes: 0 });
        }
        let vote = chunk.vote;
        let mut state = self.state.lock().await;
        if state.installed.as_ref() == Some(&chunk.file) {
            let bytes = chunk.file.length;
            return Ok(ChunkAck { vote, bytes });
        }
        let known = state.part.take_if(|part| part.identity == chunk.file);
        let mut part = match known {
            Some(part) => part,
            None => {
                state.part.take().inspect(Part::discard);
                Part {
                    identity: chunk.file.clone(),
                    file: Box::new(self.folder.receive()?),
                    bytes: 0,
                    sum: crc32fast::Hasher::new(),
                }
            }
        };
        if let Err(error) = part.take(&chunk, data).await {
            // Nobody knows what of the chunk has been written.
            part.discard();
            return Err(error);
        }
        let bytes = part.bytes;
        if bytes < chunk.file.length {
            state.part = Some(part);
            return Ok(ChunkAck { vote, bytes });
        }
        if part.sum.clone().finalize() != chunk.file.checksum {
            tracing::warn!("a snapshot has arrived damaged; it is asked for again");
            part.discard();
            return Ok(ChunkAck { vote, bytes: 0 });
        }
        let snapshot = Snapshot {
            meta: chunk.file.meta.clone(),
            snapshot: part.file,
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

impl Part {
    /// Gives its room on the disk back.
    fn discard(&self) {
        if let Err(error) = self.file.folder.remove(&self.file.name) {
            tracing::debug!(%error, "a part of a snapshot stays until the next start");
        }
    }

    async fn take(&mut self, chunk: &Chunk, data: &[u8]) -> io::Result<()> {
        let fits =
            chunk.offset == self.bytes && self.bytes + data.len() as u64 <= chunk.file.length;
        if data.is_empty() || !fits {
            return Ok(());
        }
        if crc32fast::hash(data) != chunk.checksum {
            tracing::warn!(
                offset = chunk.offset,
                "a chunk of a snapshot has arrived damaged"
            );
            return Ok(());
        }
        self.file.folder.check_room()?;
        self.file.write_all(data).await?;
        // The system's file says only now whether there was room.
        self.file.flush().await?;
        let body = chunk.file.length.saturating_sub(FOOTER + self.bytes);
        let body = usize::try_from(body).unwrap_or(usize::MAX).min(data.len());
        self.sum.update(data.get(..body).unwrap_or_default());
        self.bytes += data.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
