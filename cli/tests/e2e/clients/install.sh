#!/bin/sh
# Installs the clients for `make test-clients` where possible: Debian packages (requires root), and Python libraries and
# h2spec under target/tools. The test fails if a client is still missing.
set -eu
cd "$(dirname "$0")"
clients=$(cd ../../../.. && pwd)/target/tools/clients

missing=
for program in chromium nginx; do
    command -v "$program" >/dev/null || missing="$missing $program"
done
if [ -n "$missing" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "installing$missing"
    # Word splitting is intended.
    # shellcheck disable=SC2086
    ../../../../.ci/install $missing >/dev/null 2>&1 || echo "failed to install$missing" >&2
fi

if ! cmp -s requirements.txt "$clients/requirements.txt"; then
    echo "installing $(tr '\n' ' ' <requirements.txt)"
    rm -rf "$clients"
    if python3 -m venv "$clients" &&
        "$clients/bin/pip" install --quiet --disable-pip-version-check -r requirements.txt; then
        cp requirements.txt "$clients/requirements.txt"
    else
        echo 'failed to install the Python libraries' >&2
    fi
fi

if [ ! -x "$clients/bin/h2spec" ] && command -v go >/dev/null; then
    echo 'building h2spec'
    GOBIN="$clients/bin" go install github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible >/dev/null 2>&1 ||
        echo 'failed to build h2spec' >&2
fi
