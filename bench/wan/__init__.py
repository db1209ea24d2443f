"""The benchmark `make bench-wan`."""
