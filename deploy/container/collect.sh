#!/bin/sh
# Lays out the files that the Containerfile copies into the images.
#
# Usage: deploy/container/collect.sh BIN_DIR ENVOY OUTPUT
set -eu
repository=$(dirname "$0")/../..
umask 022
install -D -t "$3/torii/usr/local/bin" "$1/torii" "$1/torii-kube"
install -D -m 0644 -t "$3/torii/usr/share/doc/torii" "$repository/LICENSE"
install -D "$2" "$3/envoy/usr/local/bin/envoy"
install -D -m 0644 -t "$3/envoy/usr/share/doc/torii/envoy" "$repository/LICENSE"
install -m 0644 "$repository/deploy/package/envoy.notice" "$3/envoy/usr/share/doc/torii/envoy/NOTICE"
mkdir "$3/data"
