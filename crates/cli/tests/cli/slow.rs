//! Tests that compute for seconds, which `make test-quick` leaves out.

mod simulation;
mod topologies;
mod what_if;
