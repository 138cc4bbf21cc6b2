"""The tests and the benchmark of health endpoints, drains and failover."""
