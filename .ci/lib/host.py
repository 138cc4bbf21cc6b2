"""What tests and suites need from the host: how to detect it, and how CI installs it."""

import functools
import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DEBIAN_PACKAGES = (
    "bind9-dnsutils chromium curl dpkg-dev fonts-inter fonts-jetbrains-mono iproute2 iptables libfaketime nftables nginx openssl "
    "pdns-backend-bind pdns-server prometheus unbound"
).split()
# For each prerequisite, a shell command that succeeds if the host has it, and how to provide it.
PREREQUISITES = {
    "Envoy": ('command -v "${TORII_ENVOY:-envoy}" || test -x .envoy/bin/envoy', "run `make envoy`"),
    "Kuma": (
        'for name in kuma-cp kuma-dp kumactl; do test -x "${TORII_KUMA_BIN:?}/$name" || exit; done',
        "set TORII_KUMA_BIN to a directory with kuma-cp, kuma-dp and kumactl 2.14.3",
    ),
    "Kuma recordings": ('test -d "${TORII_SHARED:-../shared}/recordings"', "set TORII_SHARED to their directory"),
    "Kubernetes": ('test -x "$TORII_CLUSTER_PROGRAMS/kube-apiserver"', "run `make test-kubernetes-api`"),
    "root": (
        "unshare --net --mount --pid --fork --mount-proc mount -t tmpfs tmpfs /tmp",
        "run as root, with permission to create namespaces",
    ),
    "nftables": (
        "unshare --net sh -c 'ip link add left type veth peer name right && nft add table inet probe'",
        "install nftables and iproute2, and run as root",
    ),
    "iptables": (
        "unshare --net sh -c 'ip link add hub type bridge && ip link add left type veth peer name right && iptables -S'",
        "install iptables and iproute2, and run as root",
    ),
    "libfaketime": ("ls /usr/lib/*/faketime/libfaketimeMT.so.1", "install it from Debian or Ubuntu"),
    "PostgreSQL": ("ls /usr/lib/postgresql/*/bin/initdb", "install it from Debian or Ubuntu"),
    "PowerDNS": (
        "test -x /usr/sbin/pdns_server && command -v dig && ls /usr/lib/*/pdns/libbindbackend.so",
        "install pdns-server, pdns-backend-bind and bind9-dnsutils from Debian or Ubuntu",
    ),
    "Go": ("command -v go", "install it"),
    "IPv6": ("test -e /proc/net/if_inet6", "enable it in the kernel"),
    "a cluster host": ("chaos/kubernetes/isolate --check", "see `chaos/kubernetes/isolate --check`"),
    "a memory cgroup": (
        "test -w /sys/fs/cgroup/memory || { test -w /sys/fs/cgroup && grep -w memory /sys/fs/cgroup/cgroup.subtree_control; }",
        "run as root, with writable cgroups",
    ),
    "cargo-fuzz": ("cargo +nightly fuzz --version", "install it, and Rust's nightly toolchain"),
    "the RustSec database": (
        "GIT_TERMINAL_PROMPT=0 timeout 20 git ls-remote https://github.com/RustSec/advisory-db HEAD",
        "connect to github.com",
    ),
    **{
        program: (f"command -v {program}", "install it")
        for program in ("chromium", "curl", "dpkg", "micromamba", "nginx", "npm", "openssl", "prometheus", "python3")
    },
}
# What every host of CI has after `prepare`. This is declared and not probed, so that all hosts choose the same suites.
CI_HOST = PREREQUISITES.keys() - {"Kuma", "Kuma recordings", "PostgreSQL", "cargo-fuzz", "the RustSec database"}
NIGHTLY_HOST = CI_HOST | {"the RustSec database"}


@functools.lru_cache(maxsize=None)
def is_available(prerequisite):
    probe, _ = PREREQUISITES[prerequisite]
    return subprocess.run(probe, shell=True, cwd=ROOT, capture_output=True).returncode == 0


def missing_prerequisites(needs):
    """Returns which of `needs` this host lacks and how to provide them, or None if it has all."""
    missing = [f"{need} ({PREREQUISITES[need][1]})" for need in needs if not is_available(need)]
    return "needs " + " and ".join(missing) if missing else None


def prepare():
    """Installs what this host allows, restores the compiled dependencies, and sets the environment of a CI run."""
    os.chdir(ROOT)
    os.environ["CARGO_TERM_COLOR"] = "never"
    if os.geteuid() == 0 and shutil.which("apt-get"):
        if subprocess.run([".ci/install", *DEBIAN_PACKAGES], stdout=subprocess.DEVNULL).returncode:
            print("failed to install the Debian packages", flush=True)
    if shutil.which("micromamba"):
        programs = subprocess.check_output(["chaos/kubernetes/install"], text=True)
        os.environ["TORII_CLUSTER_PROGRAMS"] = programs.strip()
    subprocess.run([".ci/dependencies", "restore"], check=True)
