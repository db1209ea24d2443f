"""A seeded test of real gateways and brokers under random faults. Run it with `make test-chaos`."""
