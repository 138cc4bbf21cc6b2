#!/usr/bin/env bash
# Cargo 1.95.0: a profile's `strip = true` is ignored for any package that has an override in that
# profile, even if the override sets something else. A binary whose crate overrides opt-level keeps
# all its symbols.
#
# Expected: an override changes only the settings it lists (here opt-level) and inherits the rest.
# Actual: rustc gets `-C strip=symbols` without the override and `-C strip=debuginfo` with it, so
#   the binary has a symbol table. There is no warning.
# Workaround: repeat `strip = true` in the override.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash and cargo on PATH. Nothing is downloaded.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
unset CARGO_TARGET_DIR
mkdir src
echo 'fn main() {}' >src/main.rs

# Builds with $1 appended to the manifest and prints the strip flag passed to rustc.
strip_flag() {
    cat >Cargo.toml <<TOML
[package]
name = "demo"
version = "0.0.0"
edition = "2021"

[workspace]

[profile.dist]
inherits = "release"
strip = true
$1
TOML
    rm -rf target
    cargo build --verbose --profile dist 2>&1 | grep -o -- '-C strip=[a-z]*'
}

cargo --version
plain=$(strip_flag '')
override=$(strip_flag $'[profile.dist.package.demo]\nopt-level = "z"')
repeated=$(strip_flag $'[profile.dist.package.demo]\nopt-level = "z"\nstrip = true')
echo "profile alone:                  $plain"
echo "opt-level overridden:           $override"
echo "opt-level and strip overridden: $repeated"
if [ "$plain $override $repeated" != '-C strip=symbols -C strip=debuginfo -C strip=symbols' ]; then
    echo 'Cargo no longer behaves as described at the top of this script.' >&2
    exit 1
fi
