"""Reads the repository's pages, and writes the results of benchmarks."""

import json
import re
from pathlib import Path

REPO_ROOT = Path(__file__).resolve().parents[2]


def code_blocks(page, language):
    """Returns the text of each block in `language`. `page` is the path of a Markdown file in the repository."""
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", (REPO_ROOT / page).read_text())


def write_results(path, results):
    """Writes `results` as JSON, and creates the file's directory."""
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(results, indent=2) + "\n")
