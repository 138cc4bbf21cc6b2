"""Migrates generated installations of a real Kuma, and compares their answers before and after."""
