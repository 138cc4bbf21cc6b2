"""Real Kubernetes clusters, and the tests and benchmarks that run on them."""
