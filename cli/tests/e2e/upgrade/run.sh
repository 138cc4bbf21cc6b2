#!/bin/sh
# Usage: run.sh [COMMIT]
#
# Builds COMMIT, and tests an upgrade from it to the working tree. The default is the latest release before HEAD, or else the
# oldest commit that can be upgraded. Its binary is kept beside the cache of .ci/dependencies.
#
# TORII_UPGRADE_FROM selects a binary instead of building one.
set -eu
cd "$(dirname "$0")/../../../.."
cargo=${CARGO:-cargo}
# This commit supports only cluster version 3, so the upgrade from it raises the version.
first=757e7d24
if ! git cat-file -e "$first^{commit}" 2> /dev/null; then
    echo "commit $first not found: run \`git fetch --unshallow\`" >&2
    exit 1
fi
release=$(git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null || echo "$first")
commit=$(git rev-parse --verify "${1:-$release}^{commit}")
if ! git merge-base --is-ancestor "$first" "$commit"; then
    echo "$commit predates the upgrade policy: pass $first or a later commit" >&2
    exit 1
fi

if [ -z "${TORII_UPGRADE_FROM:-}" ]; then
    cache_dir=${TORII_CI_CACHE-${XDG_CACHE_HOME:-$HOME/.cache}/torii-ci}
    TORII_UPGRADE_FROM=${cache_dir:-target}/upgrade/torii-$commit
    if [ ! -x "$TORII_UPGRADE_FROM" ]; then
        echo "building $commit"
        # Inside the repository, Cargo would add the flags of both checkouts, and reuse nothing from the cache.
        checkout=$(mktemp -d)
        trap 'rm -rf "$checkout"' EXIT
        mkdir -p "$(dirname "$TORII_UPGRADE_FROM")"
        git archive "$commit" | tar --extract --touch --directory "$checkout"
        (
            export CARGO_TARGET_DIR="$checkout/target"
            .ci/dependencies restore
            make -C "$checkout" build
        )
        cp "$checkout/target/debug/torii" "$TORII_UPGRADE_FROM.$$"
        mv "$TORII_UPGRADE_FROM.$$" "$TORII_UPGRADE_FROM"
    fi
fi
TORII_UPGRADE_FROM=$(realpath "$TORII_UPGRADE_FROM")
export TORII_UPGRADE_FROM

$cargo test --workspace --test e2e upgrade::rolling:: -- --ignored --nocapture --test-threads 1
