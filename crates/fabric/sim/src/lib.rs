//! A simulation of gateways, brokers, nodes and clients. All events are in one ordered queue,
//! without sockets and without real time. The gateways are the daemon's own state machines, created
//! with their public constructor.

mod broker;
mod chance;
mod event_queue;
mod link;
mod machine;
mod message;
mod network;
mod process;
mod run;
mod scenario;
pub mod swarm;
mod trace;
mod trust;
mod watch;
mod world;

pub use chance::{Chance, Concern};
pub use machine::{Machine, Make, gateway};
pub use network::{Flow, LineId, Network, Path};
pub use process::{BEGIN, Skew};
pub use run::{
    ClientResults, MissedPeriod, Outcome, PAUSE_MAX, Percentiles, Schedule, Second,
    ViolationReport, build, run, watch, world_at,
};
pub use scenario::{
    Act, Between, BusySpec, DefaultSpec, DenySpec, ExpectSpec, ForgeSpec, GATEWAYS_MAX,
    GatewaySpec, LimitsSpec, LineSpec, LinkSpec, ListChange, ListSpec, MoveSpec, Offset, OrderSpec,
    Pings, PlaceSpec, Plan, PolicySpec, RegionSpec, ResolveSpec, RuleSpec, Scenario, ScenarioError,
    SkewSpec, Span, SplitSpec, StepSpec, TrafficSpec, WhatIfError,
};
pub use watch::{
    BROADCAST_TIMEOUT, FinishedSearch, Invariant, Question, Recipients, SearchFilter, SentEvent,
    SentRequest, Settled, UsedRoute, Violation, Watch,
};
pub use world::{Ending, NodeResponses, OPERATOR, Slot, Startup, World};
