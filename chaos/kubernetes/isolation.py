"""Runs the tests in new network, mount and PID namespaces, so that they cannot affect the host or leak processes."""

import os
import subprocess
import sys

ISOLATED_ENV_VAR = "TORII_CLUSTER_ISOLATED"


def enter_namespaces():
    """Re-executes this script in new namespaces and exits with its status. Returns only in the re-executed process."""
    if ISOLATED_ENV_VAR not in os.environ:
        command = [
            "unshare",
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            sys.executable,
            *sys.argv,
        ]
        sys.exit(subprocess.call(command, env={**os.environ, ISOLATED_ENV_VAR: "yes"}))
