#!/bin/sh
# Signs the files of `release.sh build` with a temporary key, and pushes them to a temporary registry in a network
# namespace. Then checks that changed files and other keys are rejected. Requires root, micromamba and jq.
#
# Usage: deploy/package/try-release.sh
set -eu
cd "$(dirname "$0")/../.."
if [ "${1:-}" != inside ]; then
    # Install the programs while there is a network.
    .ci/tool cosign version >/dev/null
    .ci/tool helm version >/dev/null
    node_programs=$(chaos/kubernetes/install --node)
    PATH=$PATH:$node_programs exec unshare --net --mount --pid --fork --kill-child --mount-proc deploy/package/try-release.sh inside
fi
ip link set lo up
release=deploy/package/release.sh
out=${CARGO_TARGET_DIR:-target}/package
version=$(sed -n 's/^appVersion: //p' deploy/helm/torii/Chart.yaml)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() {
    echo "$*" >&2
    exit 1
}

export COSIGN_PASSWORD='' COSIGN_KEY="$work/own.key" COSIGN_PUBLIC_KEY="$work/own.pub"
export REGISTRY=127.0.0.1:5000/test SSL_CERT_FILE="$work/tls.crt"
for key in own other; do .ci/tool cosign generate-key-pair --output-key-prefix "$work/$key"; done
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=registry -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$work/tls.key" -out "$work/tls.crt" 2>/dev/null
cat >"$work/registry.yaml" <<END
version: 0.1
http: {addr: "127.0.0.1:5000", tls: {certificate: "$work/tls.crt", key: "$work/tls.key"}}
storage: {filesystem: {rootdirectory: "$work/registry"}}
END
docker-registry serve "$work/registry.yaml" >/dev/null 2>&1 &
curl --silent --retry 60 --retry-connrefused --retry-delay 1 --cacert "$work/tls.crt" https://127.0.0.1:5000

$release sign
$release push
.ci/tool helm template torii "oci://$REGISTRY/charts/torii" --version "$version" --set mode=standalone >"$work/manifests"
for image in torii torii-dp; do
    grep -qF "$REGISTRY/$image:$version" "$work/manifests" || fail "the chart does not use the pushed image $image"
    buildah manifest inspect "$REGISTRY/$image:$version" | grep -qF "\"architecture\": \"$(dpkg --print-architecture)\"" ||
        fail "the pushed image $image lacks this architecture"
done

# Usage: expect_rejection WHAT
expect_rejection() { ! $release verify 2>/dev/null >&2 || fail "verify accepted $1"; }
(COSIGN_PUBLIC_KEY=$work/other.pub && expect_rejection 'the signature of another key')
chart=$out/torii-$version.tgz
cp "$chart" "$out/SHA256SUMS" "$work"
echo >>"$chart"
expect_rejection 'a changed file'
sed -i "s/^.*\(  ${chart##*/}\)$/$(sha256sum <"$chart" | cut -c -64)\1/" "$out/SHA256SUMS"
expect_rejection 'a changed file with a matching checksum'
cp "$work/${chart##*/}" "$work/SHA256SUMS" "$out"
touch "$out/added.deb"
expect_rejection 'an added file'
rm "$out/added.deb"
echo 'signed, pushed, verified'
