//! Model-based test of a store, a sender and a receiver over a link that can disconnect at any
//! point.
//!
//! Checks that both ends converge, that only resources deleted at the source are removed, and that
//! a checkpoint never covers changes that were not stored. Torii peers resume and compare digests.
//!
//! All traffic is encoded as Kuma's messages. The source is sometimes a lagging replica or a
//! different global control plane without data, which the receiver must detect.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test helpers can panic"
)]

use proptest::prelude::{Just, ProptestConfig, Strategy, any, prop, prop_oneof, proptest};

mod fixture;

use fixture::{KINDS, Model};

#[derive(Clone, Debug)]
pub(crate) enum Op {
    Put(usize, u8),
    Delete(usize, u8),
    /// Delivers the next store change to the sender.
    NextChange,
    /// The sender's watch stream lagged, so it reloads the full state.
    Reload,
    ToReceiver,
    /// Like `ToReceiver`, but one resource in the response cannot be decoded.
    Corrupt,
    Idle,
    Store,
    ToSender,
    MeshWaitTimeout,
    /// The periodic digests are due.
    Verify,
    Disconnect,
    /// Stores the transaction and disconnects before the ACK.
    StoreAndDisconnect,
    /// Opens a stream to a replica that lags by this many revisions. The flag is whether the zone
    /// announces its checkpoint.
    Open(u64, bool),
    /// Opens a stream to a different global control plane without data.
    OpenToEmptyGlobal,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (0..KINDS.len(), 0..4u8).prop_map(|(kind, name)| Op::Put(kind, name)),
        3 => (0..KINDS.len(), 0..4u8).prop_map(|(kind, name)| Op::Delete(kind, name)),
        6 => Just(Op::NextChange),
        1 => Just(Op::Reload),
        8 => Just(Op::ToReceiver),
        1 => Just(Op::Corrupt),
        4 => Just(Op::Idle),
        5 => Just(Op::Store),
        8 => Just(Op::ToSender),
        1 => Just(Op::MeshWaitTimeout),
        1 => Just(Op::Verify),
        1 => Just(Op::Disconnect),
        1 => Just(Op::StoreAndDisconnect),
        2 => (0..4u64, any::<bool>()).prop_map(|(lag, announce)| Op::Open(lag, announce)),
        1 => Just(Op::OpenToEmptyGlobal),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 400,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn torii_peers_converge(ops in prop::collection::vec(op(), 0..150)) {
        Model::run(true, ops);
    }

    #[test]
    fn foreign_peers_converge(ops in prop::collection::vec(op(), 0..150)) {
        Model::run(false, ops);
    }
}
