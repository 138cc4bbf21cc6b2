#!/usr/bin/env bash
# Traefik 3.7.1: for an HTTPRoute with one parent of its own and one of another controller, Traefik
# writes a status entry for both, and counts the route twice.
#
# Expected: one entry, for Traefik's Gateway, and `attachedRoutes: 1`. Gateway API lets a controller
#   report only on the parents that it is responsible for.
# Actual: a second entry says that the other controller's Gateway accepted the route, and the
#   listener of Traefik's Gateway has `attachedRoutes: 2`.
# Workaround: select a route's status entries by both `controllerName` and `parentRef`.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, iproute2, openssl, micromamba with conda-forge, Go with its module proxy, and
# permission to create namespaces. Traffic stays in a new network namespace.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$dir/env" \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 traefik=3.7.1
go mod download sigs.k8s.io/gateway-api@v1.6.3
ln -s "$(go env GOMODCACHE)/sigs.k8s.io/gateway-api@v1.6.3/config/crd/standard" crds
export PATH=$dir/env/bin:$PATH KUBECONFIG=$dir/kubeconfig HOME=$dir

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=accounts -keyout accounts.key -out accounts.crt 2>/dev/null
echo test,admin,admin,system:masters >tokens.csv
cat >kubeconfig <<'YAML'
{apiVersion: v1, kind: Config, current-context: it, contexts: [{name: it, context: {cluster: it, user: it}}],
 clusters: [{name: it, cluster: {server: 'https://127.0.0.1:6443', certificate-authority: apiserver.crt}}],
 users: [{name: it, user: {token: test}}]}
YAML
object() { printf -- '---\n{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: %s}, spec: %s}\n' "$@"; }
{
    object GatewayClass own '{controllerName: traefik.io/gateway-controller}'
    object GatewayClass other '{controllerName: example.com/other}'
    object Gateway own '{gatewayClassName: own, listeners: [{name: http, port: 8000, protocol: HTTP}]}'
    object Gateway other '{gatewayClassName: other, listeners: [{name: http, port: 80, protocol: HTTP}]}'
    object HTTPRoute web '{parentRefs: [{name: own}, {name: other}],
        rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: example.com}}]}]}'
} >objects.yaml

cat >run.sh <<'SH'
retry() { for _ in $(seq 120); do "$@" >/dev/null 2>&1 && return; sleep 0.5; done; "$@"; }
ip link set lo up
etcd --data-dir=etcd --unsafe-no-fsync >etcd.log 2>&1 &
kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=. \
    --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 --token-auth-file=tokens.csv \
    --service-account-issuer=test --service-account-key-file=accounts.crt \
    --service-account-signing-key-file=accounts.key >apiserver.log 2>&1 &
retry kubectl apply --server-side -f crds/
retry kubectl apply -f objects.yaml
traefik --providers.kubernetesGateway=true --entryPoints.web.address=127.0.0.1:8000 --global.checkNewVersion=false >traefik.log 2>&1 &
retry kubectl wait httproute web --for='jsonpath={.status.parents[0]}'
retry kubectl wait gateway own --for=condition=Programmed
kubectl get httproute web -o jsonpath='{range .status.parents[*]}{.controllerName} {.parentRef.name} {.conditions[0].reason}{"\n"}{end}'
kubectl get gateway own -o jsonpath='attachedRoutes {.status.listeners[0].attachedRoutes}{"\n"}'
SH
unshare --map-root-user --net --pid --fork --kill-child sh -e run.sh | LC_ALL=C sort | tee status

diff - status <<'TEXT' || { echo 'Traefik no longer behaves as described at the top of this script.' >&2; exit 1; }
attachedRoutes 2
traefik.io/gateway-controller other Accepted
traefik.io/gateway-controller own Accepted
TEXT
