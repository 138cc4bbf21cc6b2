//! Reports how Raft performs on this node.

use std::time::Duration;

use tokio::time::timeout;
use torii_api_types::status::{ProblemCode, RaftTiming, ReportedProblem, Severity};
use torii_store::Store;

/// Returns the node's Raft settings and measurements.
pub(crate) fn raft_timing(store: &Store) -> RaftTiming {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let (timing, members) = (store.timing(), store.members());
    let members = members.borrow();
    let round_trips = members.nodes.iter().filter_map(|node| {
        let round_trip = timing.round_trips.get(&node.id)?;
        Some((node.name.clone(), millis(*round_trip)))
    });
    RaftTiming {
        heartbeat_interval_ms: millis(timing.timeouts.heartbeat()),
        election_timeout_ms: millis(timing.timeouts.election()),
        round_trip_ms: round_trips.collect(),
        commit_latency_ms: timing.commit_latency.map(millis),
        elections: timing.elections,
    }
}

/// Tries a linearizable read, and returns an error if it fails although there is a leader.
pub(crate) async fn read_problem(store: &Store) -> Option<ReportedProblem> {
    store.members().borrow().leader?;
    let time_limit = store.timing().timeouts.election();
    let cause = match timeout(time_limit, store.linearizable()).await {
        Ok(result) => result.err()?.to_string(),
        Err(_) => format!("a read took longer than {time_limit:?}"),
    };
    Some(ReportedProblem {
        severity: Severity::Error,
        code: ProblemCode::ReadsUnavailable,
        reason: format!(
            "reads are unavailable on this node: {cause}. Check the network between the nodes, and that this node keeps up with the leader"
        ),
        ..ReportedProblem::default()
    })
}
