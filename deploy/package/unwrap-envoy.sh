#!/bin/sh
# Prints the path of the binary behind ENVOY. The Python package that `make envoy` installs has a wrapper script.
#
# Usage: deploy/package/unwrap-envoy.sh ENVOY
set -eu
envoy=$(realpath --canonicalize-existing "${1:?missing ENVOY}")
if [ "$(head -c 2 "$envoy")" != '#!' ]; then
    echo "$envoy"
elif ! find "${envoy%/*/*}"/lib/python*/site-packages/envoy/_bin/envoy; then
    echo "$envoy is a script. Pass the path of the Envoy binary that it runs" >&2
    exit 2
fi
