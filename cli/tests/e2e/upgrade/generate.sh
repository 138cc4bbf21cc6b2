#!/bin/bash
# Writes fixtures/NAME.tar.gz with a `torii` binary from `make build`. Needs curl, faketime and openssl.
#
# Usage: generate.sh TORII NAME
set -euo pipefail

# A past date makes the certificates valid on any host, and the short-lived ones already expired.
if [ -z "${FAKETIME:-}" ]; then
    FAKETIME_DONT_FAKE_MONOTONIC=1 exec faketime '2026-01-01 00:00:00 UTC' "$0" "$@"
fi

torii=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
archive=$here/fixtures/${2:?usage: generate.sh TORII NAME}.tar.gz
[ ! -e "$archive" ] || { echo "$archive exists, and records what an earlier build wrote" >&2; exit 1; }
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
# Each store gets a snapshot and a log that continues it.
export FAILPOINTS='snapshot-every=return(8)'

global() { TORII_CONFIG=context.yaml "$torii" "$@"; }
zone() { TORII_CONFIG=data/east/context.yaml "$torii" "$@"; }
retry() {
    for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done
    "$@"
}
apply_certificate() {
    printf 'type: Secret\nmesh: default\nname: shop-cert\ndata: %s\n' "$(base64 -w0)" | global apply -f -
}
zone_has() { zone get "$1" "$2" -o yaml | grep -q "$3"; }

global global init --out global --node global-1=127.0.1.11
TORII_CONFIG=context.yaml "$torii" global run --dir global/global-1 --data-dir data/global-1 &
global_pid=$!
retry curl -f http://127.0.1.11:5680/ready
global generate zone-token --zone east --valid-for 3650d >east.token
TORII_CONFIG=unused.yaml "$torii" zone run --name east --address 127.0.1.21 --data-dir data/east \
    --global-address grpcs://127.0.1.11:5685 --global-ca-file global/ca.crt --token-file east.token &
zone_pid=$!
retry curl -f http://127.0.1.21:5680/ready

global generate user-token --name former-admin --group mesh-system:admin --valid-for 3650d >revoked.token
global tokens revoke --name former-admin

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 7000 -subj /CN=shop.example.com \
    -addext subjectAltName=DNS:shop.example.com -keyout shop.key -out shop.crt
cat shop.key shop.crt | apply_certificate
global apply -f "$here/resources.yaml"
retry zone_has mesh default builtin
zone apply -f "$here/zone-resources.yaml"
global global keys --rotate

# The first CA rotation completes. The second one waits for a user who does not trust the new CA yet.
global global ca --rotate
global generate user-token --name operator --group mesh-system:admin --valid-for 3650d >operator.token
global get meshes --token-file operator.token
global global ca --rotate --timeout 2 && exit 1

# The zone keeps serving the previous certificate as the last known good version.
printf invalid | apply_certificate
retry zone_has secret shop-cert aW52YWxpZA==

zone get hostnames -o json >hostnames.json
global audit -o json >audit.json
global global snapshot save global.backup --key-file backup.keys

kill "$zone_pid" && wait "$zone_pid"
kill "$global_pid" && wait "$global_pid"
test -s data/global-1/store/snapshots/current.snapshot
test -s data/east/store/snapshots/current.snapshot
rm -f unused.yaml* shop.key shop.crt data/*/admin.sock
tar --create --gzip --sparse --sort=name --owner=0 --group=0 --numeric-owner --file "$archive" -- *
