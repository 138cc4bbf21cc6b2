//! The limit on what a peer may offer.

use std::time::Duration;

use super::{SenderConfig, SenderEvent, kind, loaded};
use crate::digest::{DigestSeed, MAX_BUCKETS, Offer};
use crate::sender::{DigestConfig, InitialSyncMode, Sender, SenderAction};

#[test]
fn offers_beyond_limit_of_stream_get_full_snapshots() {
    let mut sender = Sender::new(SenderConfig {
        torii: true,
        initial_sync: InitialSyncMode::Chunked,
        digests: Some(DigestConfig {
            seed: DigestSeed(1),
            interval: Duration::MAX,
        }),
        ..SenderConfig::default()
    });
    for name in ["A", "B", "C", "D", "E", "F"] {
        let type_name = kind(name);
        let offer = Offer::Digests(vec![1; MAX_BUCKETS]);
        let event = SenderEvent::Resume { type_name, offer };
        sender.handle(event).unwrap();
    }
    let actions = sender.handle(loaded(1, &[])).unwrap();
    let snapshots = actions.iter().filter_map(|action| match action {
        SenderAction::Send(response) if response.comparison.is_none() => {
            Some((response.type_name.as_str(), response.full))
        }
        _ => None,
    });
    assert_eq!(Vec::from_iter(snapshots), [("E", true), ("F", true)]);
}
