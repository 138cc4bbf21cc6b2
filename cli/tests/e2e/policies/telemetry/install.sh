#!/bin/sh
# Installs the tools for `make test-telemetry`: Prometheus from Debian (requires root, unless it is on PATH), and
# OpenTelemetry's Python packages under target/tools.
set -eu
cd "$(dirname "$0")"
root=$(cd ../../../../.. && pwd)
tools=$root/target/tools/telemetry

command -v prometheus >/dev/null || "$root/.ci/install" prometheus >/dev/null
if ! cmp -s requirements.txt "$tools/requirements.txt"; then
    rm -rf "$tools"
    python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet --disable-pip-version-check -r requirements.txt
    cp requirements.txt "$tools/requirements.txt"
fi
