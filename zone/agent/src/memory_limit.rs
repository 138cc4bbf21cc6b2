//! Derives the limit of Envoy's heap from the memory limit of the agent's cgroup, or else from the
//! memory of the host.

use std::fs;
use std::path::{Path, PathBuf};

const MIB: u64 = 1 << 20;
/// Least memory that is left for the agent, Envoy's stacks and the kernel's socket buffers.
const MIN_RESERVE: u64 = 64 * MIB;
/// cgroup v1 writes no limit as a number close to 2^63.
const UNLIMITED: u64 = 1 << 60;

/// Returns the limit of Envoy's heap in bytes, or 0 for none. `limit_mib` overrides the cgroup's.
pub(crate) fn max_heap_size(limit_mib: Option<u32>) -> u64 {
    let of_cgroup = || {
        let cgroups = fs::read_to_string("/proc/self/cgroup").ok()?;
        cgroup_limit(&cgroups, Path::new("/sys/fs/cgroup"))
    };
    let of_host = || host_memory(&fs::read_to_string("/proc/meminfo").ok()?);
    let limit = limit_mib
        .map(|mib| u64::from(mib) * MIB)
        .or_else(of_cgroup)
        .or_else(of_host);
    limit.map_or(0, |limit| {
        limit - (limit / 5).max(MIN_RESERVE).min(limit / 2)
    })
}

/// Returns the memory of the host in bytes. `meminfo` is the text of `/proc/meminfo`.
fn host_memory(meminfo: &str) -> Option<u64> {
    let total = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// Returns the lowest limit of a process's cgroup and its ancestors, in bytes. `cgroups` is the text
/// of `/proc/PID/cgroup`.
///
/// A container without a cgroup namespace has its own cgroup at `root`, so the other files may be
/// missing.
fn cgroup_limit(cgroups: &str, root: &Path) -> Option<u64> {
    let files = cgroups.lines().flat_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (dir, file) = match fields.next() {
            Some("") => (root.to_owned(), "memory.max"),
            Some("memory") => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return Vec::<PathBuf>::new(),
        };
        let cgroup = Path::new(fields.next().unwrap_or_default().trim_start_matches('/'));
        cgroup
            .ancestors()
            .map(|cgroup| dir.join(cgroup).join(file))
            .collect()
    });
    files
        .filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok())
        .filter(|limit| *limit < UNLIMITED)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_memory_is_total_in_bytes() {
        assert_eq!(
            host_memory("MemTotal:    2048 kB\nMemFree:  1 kB\n"),
            Some(2 * MIB)
        );
        assert_eq!(host_memory("MemFree:  1 kB\n"), None);
    }

    #[test]
    fn lowest_limit_of_cgroup_and_ancestors_applies() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("slice/memory.max", "300\n"),
            ("slice/service/memory.max", "max\n"),
            ("slice/small/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/pod/memory.limit_in_bytes", "200\n"),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        for (cgroups, expected) in [
            ("0::/slice/service\n", Some(300)),
            ("0::/slice/small\n", Some(100)),
            (
                "5:cpu:/slice/small\n4:memory:/pod/container\n0::/\n",
                Some(200),
            ),
            ("4:memory:/\n0::/\n", None),
        ] {
            assert_eq!(cgroup_limit(cgroups, root.path()), expected, "{cgroups}");
        }
    }

    #[test]
    fn heap_leaves_reserve() {
        for (limit, heap) in [(0, 0), (64, 32), (256, 192), (500, 400), (4000, 3200)] {
            assert_eq!(max_heap_size(Some(limit)), heap * MIB, "{limit}");
        }
    }
}
