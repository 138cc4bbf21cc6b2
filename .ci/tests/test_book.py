"""Checks the size of the book's first part, and the links that lychee cannot check."""

import re
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SUMMARY = DOCS / "SUMMARY.md"
CONTRIBUTOR_DIRECTORIES = [DOCS / name for name in ("decisions", "internals", "kuma-spec")]
MAX_GUIDE_PAGES = 40
MAX_GUIDE_WORDS = 40_000


def linked_files(text, directory):
    """Returns the files that the relative links in the Markdown `text` lead to."""
    prose = re.sub(r"(?s)```.*?```|`[^`\n]*`", "", text)
    return {(directory / path).resolve() for path in re.findall(r"\]\(([^\s:#)]+)[#)]", prose)}


class Book(unittest.TestCase):
    def setUp(self):
        self.pages = linked_files(SUMMARY.read_text(), DOCS)

    def test_gateway_guide_stays_short(self):
        introduction, guide, *_ = SUMMARY.read_text().split("\n# ")
        self.assertEqual(guide.splitlines()[0], "Gateway guide")
        pages = linked_files(introduction + guide, DOCS)
        words = sum(len(page.read_text().split()) for page in pages)
        self.assertLessEqual(len(pages), MAX_GUIDE_PAGES, "merge pages, or move one to another part")
        self.assertLessEqual(words, MAX_GUIDE_WORDS, "move details to the reference")

    def test_summary_lists_exactly_pages_for_users(self):
        for_users = {page for page in DOCS.rglob("*.md") if page.parent not in CONTRIBUTOR_DIRECTORIES}
        self.assertEqual(self.pages, for_users - {SUMMARY})

    def test_links_stay_in_book(self):
        # mdBook renders the listed pages, and copies the files that are not Markdown.
        built = self.pages | {file for file in DOCS.rglob("*.*") if file.suffix != ".md"}
        for page in sorted(self.pages):
            with self.subTest(page=page):
                self.assertEqual(linked_files(page.read_text(), page.parent) - built, set())

    def test_pages_named_in_any_file_exist(self):
        # The specification names files of Kuma's repository.
        command = ["git", "grep", "-IoE", r"\bdocs/[A-Za-z0-9_/-]+\.md", "--", ":!docs/kuma-spec"]
        mentions = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
        missing = [mention for mention in mentions if not (ROOT / mention.rpartition(":")[2]).is_file()]
        self.assertEqual(missing, [])
