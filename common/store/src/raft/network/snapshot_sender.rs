//! Resumable snapshot upload to a peer. See
//! [`SnapshotReceiver`](crate::raft::snapshot::SnapshotReceiver).

use std::io::{self, SeekFrom};

use openraft::errors::{NetworkError, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::SnapshotResponse;
use openraft::{ErrorSubject, ErrorVerb, StorageError};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::time::{sleep, timeout};

use crate::cluster::peer::client::decode;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::peer::wire;
use crate::raft::network::PeerNetwork;
use crate::raft::snapshot::{Chunk, ChunkAck, SnapshotFile, SnapshotIdentity};
use crate::raft::types::{Snapshot, Types, Vote, any_error};

/// Number of consecutive RPCs without progress after which the transfer is aborted. openraft then
/// starts another transfer, which resumes at the same offset.
const MAX_ATTEMPTS: u32 = 10;

pub(super) type SendOutcome = Result<SnapshotResponse<Types>, StreamingError<Types>>;

impl PeerNetwork {
    /// Sends the snapshot until the peer has installed it or reports a greater vote.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
        option: &RPCOption,
    ) -> SendOutcome {
        let failed = |error: io::Error| {
            StorageError::<Types>::from_io_error(
                ErrorSubject::Snapshot(None),
                ErrorVerb::Read,
                error,
            )
        };
        let mut source = snapshot.snapshot;
        let file = SnapshotIdentity::read(snapshot.meta, &mut source)
            .await
            .map_err(failed)?;
        let size = option.snapshot_chunk_size().unwrap_or(1 << 20);
        let mut offset = 0;
        let mut data = Vec::new();
        let mut attempts = 0;
        loop {
            let chunk = Chunk {
                vote,
                file: file.clone(),
                offset,
                checksum: crc32fast::hash(&data),
            };
            // The first request carries no data. Its response gives the offset to resume from.
            let is_probe = data.is_empty();
            let result = timeout(option.hard_ttl(), self.send_chunk(&chunk, data)).await;
            let response = result.unwrap_or_else(|_| Err("timed out".into()));
            attempts += 1;
            let reason = match response {
                Ok(ack) if ack.vote > vote => {
                    return Ok(SnapshotResponse::new(ack.vote));
                }
                Ok(ack) if ack.bytes >= file.length => {
                    let last = file.meta.last_log_id;
                    self.network.peer_acks.record(self.target, vote, last);
                    return Ok(SnapshotResponse::new(vote));
                }
                Ok(ack) => {
                    if !is_probe && ack.bytes < offset {
                        // The peer restarted, or the complete file failed its checksum.
                        return Err(NetworkError::<Types>::new(&any_error(
                            &"the peer restarted the snapshot transfer",
                        ))
                        .into());
                    }
                    if is_probe || ack.bytes > offset {
                        attempts = 0;
                    }
                    offset = ack.bytes;
                    "the peer is not accepting snapshot chunks".to_owned()
                }
                Err(reason) => {
                    sleep(self.network.timeouts.retry_delay()).await;
                    reason
                }
            };
            if attempts >= MAX_ATTEMPTS {
                return Err(NetworkError::<Types>::new(&any_error(&reason)).into());
            }
            data = read_chunk(&mut source, offset, size)
                .await
                .map_err(failed)?;
        }
    }

    async fn send_chunk(&self, chunk: &Chunk, data: Vec<u8>) -> Result<ChunkAck, String> {
        let header = wire::encode(chunk).map_err(|error| error.to_string())?;
        let call = PeerRpc::Snapshot {
            header: header.into(),
            data: data.into(),
        };
        let peer = &self.peer;
        let reply = self.network.peers.call(self.target, peer, call).await;
        let response = reply.and_then(|reply| decode(peer, &reply));
        response.map_err(|error| error.to_string())
    }
}

async fn read_chunk(file: &mut SnapshotFile, offset: u64, size: usize) -> io::Result<Vec<u8>> {
    file.seek(SeekFrom::Start(offset)).await?;
    let mut data = Vec::with_capacity(size);
    file.take(size as u64).read_to_end(&mut data).await?;
    Ok(data)
}
