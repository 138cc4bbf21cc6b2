//! Sends a snapshot to a peer, from where that one has it. See [`SnapshotReceiver`](crate::raft::snapshot::Arriving).

use std::io::{self, SeekFrom};

use openraft::error::{Fatal, NetworkError, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::SnapshotResponse;
use openraft::{ErrorSubject, ErrorVerb};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::time::{sleep, timeout};

use crate::cluster::peer::client::decode;
use crate::cluster::peer::rpc::PeerRpc;
use crate::disk::codec;
use crate::raft::network::{PAUSE, PeerNetwork};
use crate::raft::snapshot::{Chunk, ChunkAck, SnapshotFile, SnapshotIdentity};
use crate::raft::types::{Snapshot, Types, Vote, any_error, storage_error};

/// Questions in a row after which nothing more has arrived, before the transfer is given up. openraft begins another
/// one then, which goes on where this one stopped.
const TRIES: u32 = 10;

pub(super) type SendOutcome = Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>>;

impl PeerNetwork {
    /// Sends until the peer has installed the snapshot, or goes by a greater vote.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
        option: &RPCOption,
    ) -> SendOutcome {
        let failed =
            |error: io::Error| storage_error(ErrorSubject::Snapshot(None), ErrorVerb::Read, &error);
        let mut source = snapshot.snapshot;
        let file = SnapshotIdentity::of(snapshot.meta, &mut source)
            .await
            .map_err(failed)?;
        let size = option.snapshot_chunk_size().unwrap_or(1 << 20);
        let (mut offset, mut data) = (0, Vec::new());
        let mut vain = 0;
        loop {
            let chunk = Chunk {
                vote,
                file: file.clone(),
                offset,
                checksum: crc32fast::hash(&data),
            };
            // The answer to the first question, which brings nothing, says where to begin.
            let begins = data.is_empty();
            let asked = timeout(option.hard_ttl(), self.chunk(&chunk, data)).await;
            let answer = asked.unwrap_or_else(|_| Err("it did not answer in time".into()));
            vain += 1;
            let reason = match answer {
                Ok(arrived) if arrived.vote > vote => {
                    return Ok(SnapshotResponse::new(arrived.vote));
                }
                Ok(arrived) if arrived.bytes >= file.length => {
                    let last = file.meta.last_log_id;
                    self.promises.note(self.link.target, vote, last);
                    return Ok(SnapshotResponse::new(vote));
                }
                Ok(arrived) => {
                    if !begins && arrived.bytes < offset {
                        // It was restarted, or the file has arrived whole and is damaged.
                        return Err(NetworkError::new(&any_error(&"the peer begins anew")).into());
                    }
                    if begins || arrived.bytes > offset {
                        vain = 0;
                    }
                    offset = arrived.bytes;
                    "nothing more arrives whole".to_owned()
                }
                Err(reason) => {
                    sleep(PAUSE).await;
                    reason
                }
            };
            if vain >= TRIES {
                return Err(NetworkError::new(&any_error(&reason)).into());
            }
            data = read(&mut source, offset, size).await.map_err(failed)?;
        }
    }

    async fn chunk(&self, chunk: &Chunk, data: Vec<u8>) -> Result<ChunkAck, String> {
        let header = codec::encode(chunk).map_err(|error| error.to_string())?;
        let call = PeerRpc::Snapshot {
            header: header.into(),
            data: data.into(),
        };
        let peer = &self.link.peer;
        let reply = self.link.peers.call(self.link.target, peer, call).await;
        let answer = reply.and_then(|reply| decode(peer, &reply));
        answer.map_err(|error| error.to_string())
    }
}

async fn read(file: &mut SnapshotFile, offset: u64, size: usize) -> io::Result<Vec<u8>> {
    file.seek(SeekFrom::Start(offset)).await?;
    let mut data = Vec::with_capacity(size);
    file.take(size as u64).read_to_end(&mut data).await?;
    Ok(data)
}
