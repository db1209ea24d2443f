"""Compares what `antiphon sim run --what-if` predicts with what the same faults do to a real fabric."""
