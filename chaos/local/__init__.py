"""Deployments of processes on this host, and the servers and browser around them."""
