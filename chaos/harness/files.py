"""Reads the repository's pages, and writes the results of benchmarks."""

import json
import re
from pathlib import Path

REPO_ROOT = Path(__file__).resolve().parents[2]


def code_blocks(page, language, title=None):
    """Returns the text of each block in `language`. `page` is the path of a Markdown file in the repository.

    With a `title`, only the section whose second-level heading starts with it is read.
    """
    text = (REPO_ROOT / page).read_text()
    if title:
        [text] = [section for section in text.split("\n## ") if section.startswith(title)]
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text)


def write_results(path, results):
    """Writes `results` as JSON, and creates the file's directory."""
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(results, indent=2) + "\n")
