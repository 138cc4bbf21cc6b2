//! TCP connections on which nothing is said, or only the first bytes of a TLS handshake.

use super::{Connection, Held, connections};
use crate::targets::Targets;

/// A record of 512 bytes is announced, and its first one sent.
const BEGUN: [u8; 6] = [0x16, 0x03, 0x01, 0x02, 0x00, 0x01];

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let ports = targets.all();
    let one = |number: usize| {
        let port = ports[number % ports.len()].from(targets.stranger(number));
        async move {
            let stream = port.knock().await?;
            if number.is_multiple_of(2) {
                stream.writable().await.map_err(|error| error.to_string())?;
                stream
                    .try_write(&BEGUN)
                    .map_err(|error| error.to_string())?;
            }
            Ok(Connection::Silent(stream))
        }
    };
    connections((0..count).map(one)).await
}
