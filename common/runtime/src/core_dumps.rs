//! Disables core dumps, because process memory contains keys and tokens.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Disables core dumps for this process and its children, including Envoy. Containers often start
/// with them unlimited. To debug a crash, enable them on the running process with
/// `prlimit --core=unlimited --pid PID`.
pub fn disable() {
    let limit = Rlimit {
        current: Some(0),
        ..getrlimit(Resource::Core)
    };
    if let Err(error) = setrlimit(Resource::Core, limit) {
        tracing::warn!(%error, "failed to disable core dumps, so a crash may write private keys to disk; start this process with `ulimit -c 0`");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disable_lowers_only_soft_limit() {
        let before = getrlimit(Resource::Core);
        disable();
        let after = getrlimit(Resource::Core);
        assert_eq!((after.current, after.maximum), (Some(0), before.maximum));
    }
}
