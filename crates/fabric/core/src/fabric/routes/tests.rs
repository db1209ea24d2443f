mod backup;
mod next_hops;
mod paths;
mod plan;
mod stale;
mod updated_tables;
