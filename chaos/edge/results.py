"""Collects the counts of `make test-policies` in the file that TORII_POLICY_RESULTS names."""

import json
import os
from pathlib import Path


def record(**counts):
    if name := os.environ.get("TORII_POLICY_RESULTS"):
        path = Path(name)
        earlier = json.loads(path.read_text()) if path.exists() else {}
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(earlier | counts, indent=2) + "\n")
