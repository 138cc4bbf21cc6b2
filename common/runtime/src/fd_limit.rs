//! Descriptors: how many this process may have open, and who gets them.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Below it a busy control plane may run out.
const ENOUGH: u64 = 65_536;
/// Kept for the store, diagnostics, peers and what the process opens itself.
const SPARE: usize = 256;

/// Raises the soft limit of open files to the hard one, as Go's programs do; shells and systemd start with 1,024. Warns
/// when even that is little.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = Rlimit {
        current: maximum,
        maximum,
    };
    if current != maximum
        && let Err(error) = setrlimit(Resource::Nofile, wanted)
    {
        tracing::warn!(%error, "the limit of open files cannot be raised");
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if limit < ENOUGH {
        tracing::warn!(
            limit,
            "few open files are allowed: raise the hard limit to {ENOUGH} or more (LimitNOFILE= of the systemd unit)"
        );
    }
}

/// Files that this process may have open now.
fn limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| {
        usize::try_from(limit).unwrap_or(usize::MAX)
    })
}

/// Connections that one of the ports for clients may have; two such ports leave the spare ones alone.
pub(crate) fn connections() -> usize {
    (limit().saturating_sub(SPARE) / 2).clamp(16, 10_000)
}

/// Connections of callers who have proved nothing that such a port may have: each holds 46 KB, and nobody else needs their
/// places to get in.
pub(crate) fn strangers() -> usize {
    (limit() / 8).clamp(8, 512)
}
