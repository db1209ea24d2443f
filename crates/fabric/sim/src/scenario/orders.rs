//! Orders of operators: halts, and links that must not be used.

use std::ops::Range;

use antiphon_core::{FOREVER, OrderGiven, Stop};
use serde::{Deserialize, Serialize};

use super::{
    StepSpec,
    error::Fault,
    steps::{Act, Acts, must_not_last},
    topology::{Topology, fault},
};

/// An order of an operator. Exactly one target must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrderSpec {
    /// The gateway whose operator gives the order. The name of a region means its first running
    /// gateway.
    pub by: String,
    /// The collective whose requests are halted.
    pub collective: Option<String>,
    /// The caller whose requests are halted. `*` matches any characters.
    pub caller: Option<String>,
    /// The two regions between which requests are halted.
    pub between: Option<Vec<String>>,
    /// The region at the other end of the links.
    pub with: Option<String>,
    /// True if the order lasts until it is lifted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forever: bool,
}

/// Returns the changes for a step with an order, or `None` for another step.
pub(super) fn acts(
    step: &StepSpec,
    span: &Range<usize>,
    names: &Topology,
) -> Result<Option<Acts>, Fault> {
    let all = [
        ("halt", &step.halt, true, true),
        ("resume", &step.resume, false, true),
        ("link_down", &step.link_down, true, false),
        ("link_up", &step.link_up, false, false),
    ];
    let mut found = None;
    for (key, spec, is_stop, halts) in all {
        let Some(spec) = spec else { continue };
        let slots = names.slots(&spec.by, &format!("{key}.by"), span)?;
        let stop = stop(spec, key, span, names)?;
        if stop.is_halt() != halts {
            let wanted = if halts { "collective, caller or between" } else { "with" };
            return Err(fault(span, format!("{key}: expected the key {wanted}")));
        }
        if !is_stop {
            must_not_last(step, key, span)?;
        }
        let given = OrderGiven {
            stop,
            is_stop,
            by: "operator".to_owned(),
            reason: step.describe(),
            lasts: step.lasts.map(|span| span.0).or(spec.forever.then_some(FOREVER)),
            terms: Default::default(),
        };
        found = Some(vec![(step.at.0, Act::Order(slots, given))]);
    }
    Ok(found)
}

fn stop(spec: &OrderSpec, key: &str, span: &Range<usize>, names: &Topology) -> Result<Stop, Fault> {
    let wrong = |what: String| fault(span, format!("{key}.{what}"));
    let mut found = Vec::new();
    if let Some(name) = &spec.collective {
        let collective = name.parse().map_err(|error| wrong(format!("collective: {error}")))?;
        found.push(Stop::Collective { collective });
    }
    if let Some(name) = &spec.caller {
        let caller = name.parse().map_err(|error| wrong(format!("caller: {error}")))?;
        found.push(Stop::Caller { caller });
    }
    match spec.between.as_deref() {
        None => {}
        Some([region, other]) => {
            let region = names.region(region, "between", span)?;
            found.push(Stop::pair(region, names.region(other, "between", span)?));
        }
        Some(_) => return Err(wrong("between: expected two regions".to_owned())),
    }
    if let Some(name) = &spec.with {
        found.push(Stop::Link { with: names.region(name, "with", span)? });
    }
    match (found.pop(), found.is_empty()) {
        (Some(stop), true) => Ok(stop),
        (Some(_) | None, _) => Err(fault(span, format!("{key}: expected exactly one target"))),
    }
}
