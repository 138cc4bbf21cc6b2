"""The tests and benchmarks that are written in Python. `chaos/run` starts them."""
