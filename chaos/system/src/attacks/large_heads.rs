//! HTTP/1.1 requests whose head is long and has no end.

use super::{Connection, Held, connections};
use crate::targets::Targets;

/// More than any client of ours sends.
const LENGTH: usize = 100 << 10;

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let ports = [
        &targets.kds,
        &targets.global,
        &targets.zone,
        &targets.proxies,
    ];
    let one = |number: usize| {
        let port = ports[number % ports.len()].from(targets.stranger(number));
        async move {
            let field = format!("x-{number}: {}\r\n", "a".repeat(1000));
            let head = format!(
                "POST /bootstrap HTTP/1.1\r\nhost: a\r\n{}",
                field.repeat(LENGTH / field.len())
            );
            let stream = port.whisper(head.as_bytes()).await?;
            Ok(Connection::Whispered(Box::new(stream)))
        }
    };
    connections((0..count).map(one)).await
}
