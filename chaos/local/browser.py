"""Debian's Chromium."""

import base64
import contextlib
import hashlib
import shutil

from cryptography.hazmat.primitives import serialization
from playwright.sync_api import sync_playwright

from chaos.local.deployment import DIR


@contextlib.contextmanager
def open_page(certificate, *arguments):
    """Yields a page of a new browser that trusts `certificate`, an `x509.Certificate`."""
    key = certificate.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    arguments = [f"--ignore-certificate-errors-spki-list={base64.b64encode(hashlib.sha256(key).digest()).decode()}", *arguments]
    profile = DIR / "chromium"
    shutil.rmtree(profile, ignore_errors=True)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch_persistent_context(profile, executable_path=shutil.which("chromium"), args=arguments)
        browser.set_default_timeout(60_000)
        yield browser.pages[0]
        browser.close()
