#!/bin/sh
# Smoke test for the `torii-dp` image. Runs the command of compose.yaml, and then a global control plane, a zone control
# plane and a gateway in one container, and checks that each gateway is serving. Then installs the transparent proxy rules,
# as a pod with a sidecar does at startup.
#
# Usage: deploy/container/try.sh [TAG]
#
# Run build.sh first. Requires root and buildah. Runs in its own network namespace and removes the container on exit.
set -eu
if [ "${TORII_SMOKE_TEST:-}" != inside ]; then
    TORII_SMOKE_TEST=inside exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi
ip link set lo up
tag=${1:-$(sed -n 's/^appVersion: //p' "$(dirname "$0")/../helm/torii/Chart.yaml")}
container=$(buildah from "localhost/torii-dp:$tag")
trap 'buildah rm "$container" > /dev/null' EXIT

scripts=$(dirname "$0")
setting() { sed -n "s/^ *$1: //p" "$scripts/compose.yaml"; }
setting net.ipv4.ip_unprivileged_port_start >/proc/sys/net/ipv4/ip_unprivileged_port_start
buildah copy --quiet "$container" "$scripts/../package/try-gateway.sh" /tmp/
buildah run --isolation chroot --user 0:0 "$container" -- install -d -o 5678 /etc/torii/resources
# shellcheck disable=SC2046 # the command must be split into arguments
buildah run --isolation chroot --env "TORII_CONFIG=$(setting TORII_CONFIG)" "$container" -- \
    /tmp/try-gateway.sh torii $(setting command)

buildah run --isolation chroot --user 5678:5678 --env HOME=/tmp "$container" -- timeout 120 sh -eu -c '
    trap "tail -n 3 /tmp/*.log" EXIT
    torii global run > /tmp/global.log 2>&1 &
    until torii generate zone-token --zone east > /tmp/zone.token 2> /dev/null; do sleep 0.3; done
    torii zone run --name east --address 127.0.0.21 --token-file /tmp/zone.token > /tmp/zone.log 2>&1 &
    until torii generate dataplane-token --mesh default --proxy-type builtin-gateway --tag kuma.io/service=edge > /tmp/proxy.token 2> /dev/null; do sleep 0.3; done
    until [ -s /tmp/.local/share/torii/zone-east/context.yaml ]; do sleep 0.3; done
    torii dp run --cp-address https://127.0.0.21:5678 --ca-cert-file /tmp/.local/share/torii/zone-east/ca.crt \
        --dataplane-token-file /tmp/proxy.token --readiness-address 127.0.0.1:9902 --dataplane "{type: Dataplane, mesh: default, name: edge, \
        networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}" > /tmp/proxy.log 2>&1 &
    echo "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}],         conf: {listeners: [{port: 8080, protocol: HTTP}]}}" > /tmp/gateway.yaml
    until torii apply -f /tmp/gateway.yaml --wait; do sleep 0.3; done
    torii status --check
    trap - EXIT
    echo "ok: the gateway is serving in the container"
'
buildah run --isolation chroot --user 0:0 --cap-add CAP_NET_ADMIN "$container" -- torii install transparent-proxy --user 5678
echo "ok: installed the transparent proxy rules"
