#!/bin/sh
# Builds the `torii` and `torii-dp` images with buildah, from Debian packages and local binaries. Does not push them.
#
# Usage: deploy/container/build.sh BIN_DIR ENVOY [TAG]
#
#   BIN_DIR  Directory that contains `torii` and `torii-kube`, for example target/release after
#            `cargo build --release -p torii-cli -p torii-kube`
#   ENVOY    The Envoy binary from deploy/package/download-envoy.sh. With the Python package of `make envoy`, or if
#            TEST_ENVOY is set, the images get the label io.torii.test-build=true.
#   TAG      Image tag (default: the Helm chart's appVersion, which is the tag that the chart uses)
#
# Requires root and the Debian packages buildah and mmdebstrap. Set SUITE to use a Debian release other than the host's.
# Set BASE_LAYER to a file that keeps the Debian layer between builds. Delete that file to get security updates.
set -eu
bin_dir=$(realpath "${1:?missing BIN_DIR, the directory that contains torii and torii-kube}")
envoy=$("$(dirname "$0")/../package/unwrap-envoy.sh" "${2:?missing ENVOY, the path to the Envoy binary}")
tag=${3:-$(sed -n 's/^appVersion: //p' "$(dirname "$0")/../helm/torii/Chart.yaml")}
base_layer=${BASE_LAYER:+$(realpath "$BASE_LAYER")}
label=
if [ -n "${TEST_ENVOY:-}" ] || [ "$envoy" != "$(realpath "$2")" ]; then
    echo 'warning: this Envoy is not verified, so the images are only for tests' >&2
    label=--label=io.torii.test-build=true
fi
cd "$(dirname "$0")"
suite=${SUITE:-$(. /etc/os-release && echo "$VERSION_CODENAME")}

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT INT TERM
# The base system provides a shell for the Helm chart scripts, the C library, CA certificates for Envoy, and `nft` and
# `ip` for the transparent proxy.
if [ -e "$base_layer" ]; then
    cp "$base_layer" "$context/root.tar"
else
    mmdebstrap --quiet --variant=essential --include=ca-certificates,iproute2,nftables \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --dpkgopt='path-exclude=/usr/share/doc/*' "$suite" "$context/root.tar"
    if [ -n "$base_layer" ]; then
        cp "$context/root.tar" "$base_layer.$$"
        mv "$base_layer.$$" "$base_layer"
    fi
fi
printf 'FROM scratch\nADD root.tar /\n' >"$context/base"
buildah build --isolation chroot --layers --iidfile "$context/base.id" --file "$context/base" "$context"
./collect.sh "$bin_dir" "$envoy" "$context/out"
for image in torii torii-dp; do
    buildah build --isolation chroot --layers --target "$image" --tag "$image:$tag" $label \
        --build-arg "BASE=$(cat "$context/base.id")" --build-context "build=$context" --file Containerfile "$context"
done
buildah images
