#!/bin/sh
# Checks the release artifacts that dist.sh wrote for this host's architecture. Requires root, for try.sh.
#
# Usage: deploy/package/check.sh DIR
set -eu
scripts=$(realpath "$(dirname "$0")")
cd "$1"
arch=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() {
    echo "$*" >&2
    exit 1
}

sha256sum --check --quiet SHA256SUMS
tar --extract --file torii-*-linux-"$arch".tar.gz --directory "$work" --strip-components=1
for program in torii torii-kube envoy; do
    "$work/bin/$program" --help >/dev/null
done
[ "$(sha256sum <"$work/bin/envoy" | cut -c -64)" = "$(cut -c -64 "envoy-linux-$arch.sha256")" ] ||
    fail "the Envoy in the archive does not match envoy-linux-$arch.sha256"
for file in bin/download-envoy.sh systemd/torii.service systemd/run.env doc/LICENSE doc/envoy/LICENSE doc/envoy/NOTICE \
    doc/examples/services/README.md; do
    [ -e "$work/$file" ] || fail "the archive lacks $file"
done

has_component() { grep -q "\"purl\": \"pkg:cargo/$2@" "$1-linux-$arch.cdx.json"; }
has_component torii openraft || fail 'the SBOM of torii lacks openraft'
has_component torii-kube k8s-openapi || fail 'the SBOM of torii-kube lacks k8s-openapi'
! has_component torii proptest || fail 'the SBOM of torii lists test dependencies'

"$scripts/try.sh" torii_*_"$arch".deb
