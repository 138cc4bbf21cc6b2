"""The tests and the benchmark of the edge policies."""
