#!/usr/bin/env bash
# Kubernetes 1.34.3: the API server answers 500 to a server-side apply of a Deployment with a
# malformed quantity. A create of the same object gets 400.
#
# Expected: a status from 400 to 499, by which a controller knows that repeating it cannot help.
# Actual: 500, as for a failure of etcd. Another invalid value in the same apply gets 422.
# Workaround: check quantities before the apply, or report a 500 that repeats to the user.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, curl, iproute2, openssl, micromamba with conda-forge, and permission to create
# namespaces. Traffic stays in a new network namespace.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$dir/env" kubernetes-server=1.34.3 etcd=3.4.16
export PATH=$dir/env/bin:$PATH
kube-apiserver --version

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=accounts -keyout accounts.key -out accounts.crt 2>/dev/null
echo test,admin,admin,system:masters >tokens.csv

cat >run.sh <<'SH'
ip link set lo up
etcd --data-dir=etcd --unsafe-no-fsync >etcd.log 2>&1 &
kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=. \
    --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 --token-auth-file=tokens.csv \
    --service-account-issuer=test --service-account-key-file=accounts.crt \
    --service-account-signing-key-file=accounts.key >apiserver.log 2>&1 &
call() { curl --silent --insecure --noproxy '*' --header 'authorization: Bearer test' --output /dev/null "$@"; }
call --fail --retry 180 --retry-delay 1 --retry-all-errors https://127.0.0.1:6443/api/v1/namespaces/default
deployments=https://127.0.0.1:6443/apis/apps/v1/namespaces/default/deployments
for cpu in lots -1 50m; do
    echo "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
        template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web, resources: {requests: {cpu: '$cpu'}}}]}}}}" |
        sed '1i ---' >web.yaml
    call --header 'content-type: application/yaml' --data-binary @web.yaml --write-out "create $cpu %{http_code}\n" "$deployments?dryRun=All"
    call --request PATCH --header 'content-type: application/apply-patch+yaml' --data-binary @web.yaml \
        --write-out "apply $cpu %{http_code}\n" "$deployments/web?dryRun=All&fieldManager=demo"
done
SH
unshare --map-root-user --net --pid --fork --kill-child sh -e run.sh | tee statuses

diff - statuses <<'TEXT' || { echo 'Kubernetes no longer behaves as described at the top of this script.' >&2; exit 1; }
create lots 400
apply lots 500
create -1 422
apply -1 422
create 50m 201
apply 50m 201
TEXT
