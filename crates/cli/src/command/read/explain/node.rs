//! `antiphon explain NODE`: a request for a node that is given by its name alone.

use antiphon_admin::Report;
use antiphon_core::{ExplainQuery, MessageKind};
use antiphon_wire::{EventSubject, Identity, Subject};

use crate::{
    Failure,
    source::{admin::AdminConnection, whereabouts::Whereabouts},
};

/// Returns true if an argument is not one of Choria's subjects, and could be the name of a node.
pub(super) fn is_name(argument: &str) -> bool {
    matches!(Subject::parse(argument), Ok(Subject::Other(_)))
        && !EventSubject::is_legal(argument)
        && Identity::try_from(argument).is_ok()
}

/// Returns what the lists know of the node that an argument names, or `None` if it is a subject.
pub(super) async fn find(
    gateway: &mut AdminConnection,
    own: &Report,
    argument: &str,
) -> Result<Option<Whereabouts>, Failure> {
    if is_name(argument) {
        // A gateway's configuration may name further subjects for replies.
        let as_subject = ExplainQuery { subject: argument.to_owned(), ..ExplainQuery::default() };
        if gateway.explain(&as_subject).await?.content.kind == MessageKind::Reply {
            return Ok(None);
        }
        return Whereabouts::query(gateway, own, argument).await.map(Some);
    }
    // A name such as `web1.node.example.net` looks like a subject in the collective `web1`.
    let Ok(Subject::Node { collective, .. }) = Subject::parse(argument) else { return Ok(None) };
    let mut known =
        own.core.regions.iter().flat_map(|it| it.collectives.iter().chain(&it.observed));
    if known.any(|name| name == collective.as_str()) {
        return Ok(None);
    }
    let node = Whereabouts::query(gateway, own, argument).await?;
    Ok((!node.entries.is_empty()).then_some(node))
}
