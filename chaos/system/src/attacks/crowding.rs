//! Strangers who take every place of every port, and come again whenever they are turned out.

use std::time::Duration;

use tokio::sync::mpsc;

use super::Held;
use crate::targets::Targets;
use crate::visitor::Port;

/// Before one comes again. Fewer are outside than inside: it is places that they take, not time.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let ports = [
        &targets.kds,
        &targets.global,
        &targets.zone,
        &targets.proxies,
    ];
    let mut held = Held::default();
    let (tried, mut all) = mpsc::channel(count);
    for number in 0..count {
        let port = ports[number % ports.len()].from(targets.stranger(number / ports.len()));
        held.coming.spawn(come(port, tried.clone()));
    }
    drop(tried);
    for _ in 0..count {
        all.recv().await;
    }
    held
}

async fn come(port: Port, tried: mpsc::Sender<()>) {
    let mut first = Some(tried);
    loop {
        let visit = port.enter().await;
        if let Some(tried) = first.take() {
            // Nobody waits for it any more when the attack is over.
            let _ = tried.send(()).await;
        }
        if let Ok(mut visit) = visit {
            visit.end().await;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
