//! The collectives in which the nodes of a run are asked.

use std::collections::BTreeMap;

use antiphon_playbook::Name;
use antiphon_wire::{Collective, IdError, Identity};

/// Groups nodes by their collective. Nodes without an entry in `collectives` are asked in the main
/// collective.
pub(crate) fn by_collective<'n>(
    nodes: impl IntoIterator<Item = &'n Name>,
    collectives: &BTreeMap<Name, String>,
    main: &Collective,
) -> Result<BTreeMap<Collective, Vec<Identity>>, IdError> {
    let mut groups: BTreeMap<Collective, Vec<Identity>> = BTreeMap::new();
    for node in nodes {
        let collective = match collectives.get(node) {
            Some(collective) => Collective::try_from(collective.as_str())?,
            None => main.clone(),
        };
        groups.entry(collective).or_default().push(Identity::try_from(&**node)?);
    }
    Ok(groups)
}
