//! A text for some of a job's nodes, such as their region or the message of their failure.

use std::collections::BTreeMap;
use std::sync::Arc;

use antiphon_wire::Identity;

use super::record::Label;

/// The texts by node. The nodes of one record share their text. Limit: the nodes of the job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Labels(BTreeMap<Identity, Arc<str>>);

impl Labels {
    pub(crate) fn of(&self, node: &Identity) -> Option<&str> {
        self.0.get(node).map(|text| &**text)
    }

    /// Groups nodes by their text. Nodes without one are under `None`.
    pub(crate) fn group<'a>(
        &'a self,
        nodes: impl Iterator<Item = &'a Identity>,
    ) -> BTreeMap<Option<&'a str>, Vec<&'a Identity>> {
        by_value(nodes.map(|node| (node, self.of(node))))
    }

    /// Gives the text of a label to those of its nodes that `is_known` accepts.
    pub(super) fn set(&mut self, label: &Label, is_known: impl Fn(&Identity) -> bool) {
        let text: Arc<str> = label.text.as_str().into();
        let nodes = label.nodes.0.iter().filter(|node| is_known(node));
        self.0.extend(nodes.map(|node| (node.clone(), text.clone())));
    }

    pub(super) fn remove(&mut self, node: &Identity) {
        self.0.remove(node);
    }

    /// Returns labels that restore these texts.
    pub(super) fn to_labels(&self) -> impl Iterator<Item = Label> {
        Label::for_all(self.iter())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Identity, &str)> {
        self.0.iter().map(|(node, text)| (node, &**text))
    }
}

/// Groups nodes by the value that each has.
pub(super) fn by_value<N, V: Ord>(nodes: impl Iterator<Item = (N, V)>) -> BTreeMap<V, Vec<N>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (node, value) in nodes {
        groups.entry(value).or_default().push(node);
    }
    groups
}
