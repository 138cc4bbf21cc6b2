"""The generated test of the whole product. chaos/README.md describes it."""
