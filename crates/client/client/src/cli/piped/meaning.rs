//! Decides whether standard input selects the nodes of a command.

use antiphon_wire::Filter;

use super::{Input, Origin, Output, Piped};
use crate::cli::CommandError;
use crate::connection::client::is_empty;

/// The effect of a command on the nodes that it selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Effect {
    Reads,
    /// It runs an action that only reads.
    Acts,
    Changes,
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
    let Input { content, origin, is_attended, awaited } = input;
    let follows_client = awaited.is_some();
    let acts = effect != Effect::Reads;
    // Cron and CI runners start commands with an empty pipe, also through `sudo`. At a terminal, the
    // user has made that pipe.
    let may_be_redirected = origin == Origin::Hidden && is_attended && acts;
    let is_redirected = origin == Origin::Redirected || (may_be_redirected && is_empty(filter));
    let is_direct = is_redirected || awaited == Some(Output::Json);
    let refusal = match content {
        Piped::Json => return Ok(Meaning::List),
        Piped::Unknown => return Err(CommandError::UnknownInput),
        // As in Choria, plain names are not a list of nodes.
        Piped::Names => CommandError::NamesOnInput,
        Piped::List if is_empty(filter) || is_direct || is_attended => CommandError::NamesOnInput,
        Piped::Nothing if is_redirected || follows_client => CommandError::NothingOnInput,
        Piped::EmptyList if is_redirected => CommandError::NothingOnInput,
        // The earlier command lacks `-j`, or has printed short names or an error.
        Piped::Other | Piped::List | Piped::EmptyList if follows_client => {
            CommandError::TextOnInput
        }
        Piped::Nothing | Piped::Silence if acts && is_empty(filter) => {
            return Ok(Meaning::Doubtful);
        }
        Piped::Nothing | Piped::Silence | Piped::EmptyList
            if acts && is_attended && filter.names().is_none() =>
        {
            return Ok(Meaning::Doubtful);
        }
        Piped::Other if acts && is_redirected => return Ok(Meaning::Doubtful),
        // A loop that reads a table gets no note without a terminal, because cron would mail it.
        Piped::Nothing
        | Piped::Silence
        | Piped::List
        | Piped::EmptyList
        | Piped::Other
        | Piped::Absent => return Ok(Meaning::Unrelated),
    };
    if filter.names().is_some() {
        Ok(Meaning::Unrelated)
    } else if is_empty(filter) || (acts && is_direct) {
        Err(refusal)
    } else {
        // A loop may read this input line by line, and put each line into the filter.
        Ok(Meaning::Doubtful)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meaning(
        content: Piped,
        origin: Origin,
        is_attended: bool,
        filter: &Filter,
    ) -> Option<Meaning> {
        of(Input { content, origin, is_attended, awaited: None }, filter, Effect::Acts).ok()
    }

    fn class() -> Filter {
        Filter { class: vec!["web".to_owned()], ..Filter::default() }
    }

    #[test]
    fn empty_pipe_behind_sudo_stops_an_action_only_at_a_terminal() {
        let all = Filter::default();
        assert_eq!(meaning(Piped::Nothing, Origin::Hidden, true, &all), None);
        assert_eq!(meaning(Piped::Nothing, Origin::Hidden, false, &all), Some(Meaning::Doubtful));
        assert_eq!(meaning(Piped::Nothing, Origin::Inherited, true, &all), Some(Meaning::Doubtful));
    }

    #[test]
    fn action_with_a_filter_gets_a_note_only_at_a_terminal() {
        for origin in [Origin::Hidden, Origin::Inherited] {
            for content in [Piped::Nothing, Piped::Silence, Piped::List, Piped::EmptyList] {
                assert_eq!(meaning(content, origin, true, &class()), Some(Meaning::Doubtful));
                assert_eq!(meaning(content, origin, false, &class()), Some(Meaning::Unrelated));
            }
        }
    }
}
