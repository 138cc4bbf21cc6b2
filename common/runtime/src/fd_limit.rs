//! Raises the file descriptor limit and divides it among the servers.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A busy control plane may run out of descriptors below this limit.
const RECOMMENDED_LIMIT: u64 = 65_536;
/// Descriptors reserved for the store, diagnostics, peers and outgoing connections.
const RESERVED: usize = 256;

/// Raises the soft open file limit to the hard limit, as Go programs do, because shells and systemd
/// default to 1,024. Warns if the limit is still low.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    if current != maximum
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if limit < RECOMMENDED_LIMIT {
        tracing::warn!(
            limit,
            "open file limit is low; raise the hard limit to at least {RECOMMENDED_LIMIT} (LimitNOFILE= in the systemd unit)"
        );
    }
}

/// Returns the current open file limit.
fn limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| {
        usize::try_from(limit).unwrap_or(usize::MAX)
    })
}

/// Returns the connection limit of one client-facing port. Two such ports together leave the
/// reserved descriptors free.
pub(crate) fn max_connections() -> usize {
    (limit().saturating_sub(RESERVED) / 2).clamp(16, 10_000)
}

/// Returns the limit of unauthenticated connections on one such port. It can be low: each uses 46
/// KB, and a full limiter does not block other clients.
pub(crate) fn max_unauthenticated() -> usize {
    (limit() / 8).clamp(8, 512)
}
