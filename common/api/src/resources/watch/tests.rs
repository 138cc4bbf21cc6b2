use futures::FutureExt as _;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use tokio::time::advance;
use torii_store::{Change as Write, KeyPrecondition, Op, Proposal, Store, StoreConfig};

use super::*;

fn put(name: &str) -> Proposal {
    let change = Write {
        key: ResourceKey::new("Mesh", "", name),
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            spec: Bytes::new(),
            created: None,
        },
    };
    Proposal {
        changes: vec![change],
        ..Proposal::default()
    }
}

/// The store runs on its own runtime in real time. The reader's clock is paused and advanced by the
/// test.
#[test]
fn progress_is_sent_once_per_second_despite_filtered_changes() {
    let dir = tempfile::tempdir().unwrap();
    let real = Runtime::new().unwrap();
    let mut paused = Builder::new_current_thread();
    let paused = paused.enable_time().start_paused(true).build().unwrap();
    let store = real
        .block_on(Store::open(StoreConfig::single("n1", dir.path()), None))
        .unwrap();
    let watch = store.watch(Revision::ZERO);
    let filter = WatchFilter {
        kinds: Kinds::from(["MeshGateway"]),
        redaction: RedactionMode::Masked,
        permissions: None,
    };
    let mut reader = paused.block_on(async { Reader::new(watch, filter, Arc::default()) });
    let mut progress = Vec::new();
    for number in 1..=22 {
        real.block_on(store.propose(put(&format!("m{number}"))))
            .unwrap();
        let line = paused.block_on(async {
            advance(PROGRESS_INTERVAL / 4).await;
            reader.next().now_or_never()
        });
        if let Some(line) = line {
            let line: Value = serde_json::from_slice(&line.unwrap().unwrap()).unwrap();
            assert_eq!(line["changes"].as_array().unwrap().len(), 0);
            progress.push((number, line["revision"].as_u64().unwrap()));
        }
    }
    let numbers: Vec<u64> = progress.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, [4, 8, 12, 16, 20]);
    for (number, revision) in progress {
        assert!(
            revision == number || revision + 1 == number,
            "{revision} after change {number}"
        );
    }
    real.block_on(store.shutdown());
}
