"""Real applications behind `torii run`."""
