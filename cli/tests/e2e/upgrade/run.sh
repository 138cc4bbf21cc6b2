#!/bin/sh
# Usage: run.sh [COMMIT]
#
# Builds COMMIT, and tests an upgrade from it to the working tree. The default is the latest release before HEAD, or else the
# first commit of the upgrade policy.
#
# TORII_UPGRADE_FROM selects a binary instead of building one.
set -eu
cd "$(dirname "$0")/../../../.."
cargo=${CARGO:-cargo}
# The policy starts with the commit that recorded the formats of cluster version 2.
first=$(git log --diff-filter=A --format=%H -- cli/tests/e2e/upgrade/fixtures/v2.tar.gz | tail -n 1)
if [ -z "$first" ] || [ "$(git rev-parse --is-shallow-repository)" = true ]; then
    echo 'failed to find the first commit of the upgrade policy: run `git fetch --unshallow`' >&2
    exit 1
fi
release=$(git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null || echo "$first")
commit=$(git rev-parse --verify "${1:-$release}^{commit}")
if ! git merge-base --is-ancestor "$first" "$commit"; then
    echo "$commit predates the upgrade policy: pass $first or a later commit" >&2
    exit 1
fi

if [ -z "${TORII_UPGRADE_FROM:-}" ]; then
    checkout=$PWD/target/upgrade/$commit
    if [ ! -x "$checkout/torii" ]; then
        echo "building $commit"
        mkdir -p "$checkout"
        git archive "$commit" | tar --extract --touch --directory "$checkout"
        (cd "$checkout" && $cargo build --locked --target-dir ../target -p torii-cli)
        cp "$checkout/../target/debug/torii" "$checkout/torii"
    fi
    TORII_UPGRADE_FROM=$checkout/torii
fi
TORII_UPGRADE_FROM=$(realpath "$TORII_UPGRADE_FROM")
export TORII_UPGRADE_FROM

$cargo test -p torii-cli --test e2e upgrade::rolling:: -- --ignored --nocapture --test-threads 1
