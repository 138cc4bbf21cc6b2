//! Sends HTTP/1.1 requests with large headers that are never terminated.

use super::{AttackConnection, HeldConnections, connect_all};
use crate::targets::Targets;

/// More header bytes than any legitimate client sends.
const HEADER_BYTES: usize = 100 << 10;

pub(super) async fn run(targets: &Targets, count: usize) -> HeldConnections {
    let ports = [
        &targets.kds,
        &targets.global_api,
        &targets.zone_api,
        &targets.xds,
    ];
    let connect = |number: usize| {
        let port = ports[number % ports.len()].with_source(targets.attacker_address(number));
        async move {
            let field = format!("x-{number}: {}\r\n", "a".repeat(1000));
            let head = format!(
                "POST /bootstrap HTTP/1.1\r\nhost: a\r\n{}",
                field.repeat(HEADER_BYTES / field.len())
            );
            let stream = port.send_partial(head.as_bytes()).await?;
            Ok(AttackConnection::Tls(Box::new(stream)))
        }
    };
    connect_all((0..count).map(connect)).await
}
