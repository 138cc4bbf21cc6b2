"""Hosts with the Debian package and real systemd, under random events."""
