#!/usr/bin/env bash
# mimalloc crate 0.1.52 (libmimalloc-sys 0.1.49): the `no_thp` feature does not disable transparent
# huge pages. On a host where they are set to `always`, the heap still gets them.
#
# Expected: the same effect as mimalloc's CMake option MI_NO_THP, which disables them for the process.
# Actual: the feature only removes a madvise(MADV_HUGEPAGE) call, because build.rs does not also
#   define MI_DEFAULT_ALLOW_THP=0. /proc/self/status shows `THP_enabled: 1`.
# Workaround: set MIMALLOC_ALLOW_THP=0, or call prctl(PR_SET_THP_DISABLE). Children inherit either.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires Linux 5.0, bash, cargo and a C compiler. Downloads the crates from crates.io.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
unset CARGO_TARGET_DIR MIMALLOC_ALLOW_THP
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "demo"
version = "0.0.0"
edition = "2021"

[workspace]

[dependencies]
mimalloc = { version = "=0.1.52", default-features = false, features = ["no_thp"] }
libmimalloc-sys = "=0.1.49"
TOML
cat >src/main.rs <<'RUST'
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let value = status.lines().find_map(|line| line.strip_prefix("THP_enabled:"));
    println!("{}", value.unwrap().trim());
}
RUST
cargo build --quiet

feature=$(target/debug/demo)
variable=$(MIMALLOC_ALLOW_THP=0 target/debug/demo)
echo "THP_enabled with the no_thp feature:   $feature"
echo "THP_enabled with MIMALLOC_ALLOW_THP=0: $variable"
if [ "$feature $variable" != '1 0' ]; then
    echo 'mimalloc no longer behaves as described at the top of this script.' >&2
    exit 1
fi
