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

/// The store has its own runtime and real time; the reader's time stands still but for what a test adds.
#[test]
fn a_caller_is_told_how_far_the_feed_is_each_second_however_many_other_changes_there_are() {
    let folder = tempfile::tempdir().unwrap();
    let real = Runtime::new().unwrap();
    let mut still = Builder::new_current_thread();
    let still = still.enable_time().start_paused(true).build().unwrap();
    let store = real.block_on(Store::open(StoreConfig::single("n1", folder.path()), None));
    let store = store.unwrap();
    let watch = store.watch(Revision::ZERO);
    let choice = Choice {
        kinds: Kinds::from(["MeshGateway"]),
        keys: RedactionMode::Masked,
    };
    let mut reader = still.block_on(async { Reader::new(watch, choice, Arc::default()) });
    let mut marks = Vec::new();
    for number in 1..=22 {
        real.block_on(store.propose(put(&format!("m{number}"))))
            .unwrap();
        let line = still.block_on(async {
            advance(PROGRESS / 4).await;
            reader.next().now_or_never()
        });
        if let Some(line) = line {
            let line: Value = serde_json::from_slice(&line.unwrap().unwrap()).unwrap();
            assert_eq!(line["changes"].as_array().unwrap().len(), 0);
            marks.push((number, line["revision"].as_u64().unwrap()));
        }
    }
    let numbers: Vec<u64> = marks.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, [4, 8, 12, 16, 20]);
    for (number, revision) in marks {
        assert!(
            revision == number || revision + 1 == number,
            "{revision} after change {number}"
        );
    }
    real.block_on(store.shutdown());
}
