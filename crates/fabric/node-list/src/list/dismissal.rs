//! An operator's statement that absent nodes are gone for good. It holds until a reading shows them.

use std::collections::BTreeSet;

use antiphon_core::Now;

use super::NodeList;
use crate::{
    NoticeKind,
    node::{Node, Presence},
};

/// The reason why named nodes cannot be dismissed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DismissError {
    /// The list has no node with this name.
    #[error("its list has no node {name}{}", hint(similar.as_deref()))]
    Unknown {
        /// The name.
        name: String,
        /// A node that has this short name, or this name in another case.
        similar: Option<String>,
    },
    /// The next reading would undo the dismissal.
    #[error("{name} is still connected: stop it, and wait until the broker has noticed that")]
    Connected {
        /// The name.
        name: String,
    },
}

impl NodeList {
    /// Stops expecting the absent nodes, and those that no gateway reads. Returns their names.
    pub fn dismiss_absent(&mut self, now: Now) -> Vec<String> {
        let oldest_secs = self.oldest_known_secs(now);
        self.dismiss_where(now, |_, node| node.is_known(oldest_secs) && may_be_gone(node))
    }

    /// Stops expecting all these nodes, or none of them. Returns those that were not dismissed before.
    pub fn dismiss_named(
        &mut self,
        names: &BTreeSet<String>,
        now: Now,
    ) -> Result<Vec<String>, DismissError> {
        for name in names {
            let Some(node) = self.nodes.get(name.as_str()) else {
                let similar = self.similar_to(name).map(str::to_owned);
                return Err(DismissError::Unknown { name: name.clone(), similar });
            };
            if !may_be_gone(node) && node.notice.kind != NoticeKind::Dismissed {
                return Err(DismissError::Connected { name: name.clone() });
            }
        }
        Ok(self.dismiss_where(now, |name, node| {
            names.contains(name) && node.notice.kind != NoticeKind::Dismissed
        }))
    }

    fn dismiss_where(&mut self, now: Now, is_chosen: impl Fn(&str, &Node) -> bool) -> Vec<String> {
        let date = self.correct_for_clock_jump(now);
        let mut dismissed = Vec::new();
        for (name, node) in &mut self.nodes {
            if is_chosen(name, node) {
                node.set_notice(NoticeKind::Dismissed, date);
                node.mark_for_copies(&mut self.version);
                dismissed.push(name.to_string());
            }
        }
        // Some of them may have returned since the last reading.
        self.schedule.want(now.mono);
        self.revision += 1;
        dismissed
    }

    fn similar_to(&self, name: &str) -> Option<&str> {
        self.nodes_after(None).map(|(known, _)| known).find(|known| {
            let short = known.split_once('.').map_or(*known, |(short, _)| short);
            known.eq_ignore_ascii_case(name) || short.eq_ignore_ascii_case(name)
        })
    }
}

fn may_be_gone(node: &Node) -> bool {
    node.is_unread || node.presence() != Presence::Connected
}

fn hint(similar: Option<&str>) -> String {
    similar.map(|name| format!("; did you mean {name}?")).unwrap_or_default()
}
