//! Decides whether standard input selects the nodes of a command.

use antiphon_wire::Filter;

use super::{Input, Output, Piped};
use crate::cli::CommandError;
use crate::client::is_empty;

/// The effect of a command on the nodes that it selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Effect {
    Reads,
    Acts,
}

/// The meaning of standard input for a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The list of nodes.
    List,
    /// No list, although the user may have meant one.
    Doubtful,
    Unrelated,
}

/// Returns the meaning of an input. Fails if the user probably meant fewer nodes than the filter has.
pub(super) fn of(input: Input, filter: &Filter, effect: Effect) -> Result<Meaning, CommandError> {
    let Input { content, is_redirected, awaited } = input;
    let follows_client = awaited.is_some();
    let is_direct = is_redirected || awaited == Some(Output::Json);
    let refusal = match content {
        Piped::Json => return Ok(Meaning::List),
        Piped::Unknown => return Err(CommandError::UnknownInput),
        // As in Choria, plain names are not a list of nodes.
        Piped::Names => CommandError::NamesOnInput,
        Piped::Nothing if is_redirected || follows_client => CommandError::NothingOnInput,
        // The earlier command lacks `-j`, or has printed short names or an error.
        Piped::Other if follows_client => CommandError::TextOnInput,
        Piped::Nothing | Piped::Silence if effect == Effect::Acts && is_empty(filter) => {
            return Ok(Meaning::Doubtful);
        }
        Piped::Other if effect == Effect::Acts && is_redirected => return Ok(Meaning::Doubtful),
        Piped::Nothing | Piped::Silence | Piped::Other | Piped::Absent => {
            return Ok(Meaning::Unrelated);
        }
    };
    if filter.names().is_some() {
        Ok(Meaning::Unrelated)
    } else if is_empty(filter) || (effect == Effect::Acts && is_direct) {
        Err(refusal)
    } else {
        // A loop may read this input line by line, and put each line into the filter.
        Ok(Meaning::Doubtful)
    }
}
