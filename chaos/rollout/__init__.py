"""The tests and the benchmark of staged rollouts."""
