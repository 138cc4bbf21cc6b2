#!/bin/sh
# Builds the `torii` and `torii-dp` images with buildah, from Debian packages and local binaries. Does not push them.
#
# Usage: deploy/container/build.sh BIN_DIR ENVOY [TAG]
#
#   BIN_DIR  Directory that contains `torii` and `torii-kube`, for example target/dist after
#            `cargo build --profile dist -p torii-cli -p torii-kube`
#   ENVOY    Path to the Envoy 1.40.2 binary (not the Python wrapper script)
#   TAG      Image tag (default: latest)
#
# Requires root and the Debian packages buildah and mmdebstrap. Set SUITE to use a Debian release other than the host's.
set -eu
bin_dir=$(realpath "${1:?missing BIN_DIR, the directory that contains torii and torii-kube}")
envoy=$(realpath "${2:?missing ENVOY, the path to the Envoy binary}")
tag=${3:-latest}
if [ "$(head -c 2 "$envoy")" = '#!' ]; then
    echo "$envoy is a wrapper script. Pass the path of the Envoy binary that it runs" >&2
    exit 2
fi
cd "$(dirname "$0")"
suite=${SUITE:-$(. /etc/os-release && echo "$VERSION_CODENAME")}

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT INT TERM
# The base system provides a shell for the Helm chart scripts, the C library, CA certificates for Envoy, and `nft` and
# `ip` for the transparent proxy.
mmdebstrap --quiet --variant=essential --include=ca-certificates,iproute2,nftables \
    --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    --dpkgopt='path-exclude=/usr/share/doc/*' "$suite" "$context/root.tar"
cp "$bin_dir/torii" "$bin_dir/torii-kube" "$context"
cp "$envoy" "$context/envoy"
for image in torii torii-dp; do
    buildah build --isolation chroot --layers --target "$image" --tag "$image:$tag" --file Containerfile "$context"
done
buildah images
