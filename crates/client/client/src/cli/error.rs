//! The errors of commands, with their exit codes.

use std::io;

use crate::config::ConfigError;
use crate::connection::client::ExchangeError;
use crate::connection::connect::ConnectError;
use crate::discovery::{DiscoveryError, PuppetDbError};
use crate::job::JobError;
use crate::report::outcome::Verdict;
use crate::request::ddl::{DdlError, InputError};
use crate::request::filter::{FactFilterError, FilterError};
use crate::request::limit::LimitError;
use crate::run::rpc::CallError;
use crate::run::tasks::{ServerError, SourceError, TaskError, TaskId};

/// The reason why a command failed. The message fits on one line and names the file, key or option.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The configuration is missing or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The keys cannot be used, or the broker cannot be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The agent or its action is unknown, or its DDL cannot be used.
    #[error(transparent)]
    Ddl(#[from] DdlError),
    /// The inputs of the action are invalid.
    #[error(transparent)]
    Input(#[from] InputError),
    /// A fact filter (`-F`) is invalid.
    #[error(transparent)]
    Filter(FactFilterError),
    /// Another part of the filter is invalid.
    #[error(transparent)]
    Word(FilterError),
    /// The filter options are all empty, for example because a shell variable is not set.
    #[error("the filter is empty and would select all nodes; to target all nodes, omit the option")]
    EmptyFilter,
    /// One of several filter options is empty.
    #[error("a filter by {kind} is empty and would exclude no node; give it a value, or omit it")]
    EmptyCondition {
        /// The kind of filter, with its option.
        kind: &'static str,
    },
    /// A request to a service has a filter or a list of nodes.
    #[error(
        "{agent} is a service, whose node the broker chooses; omit the filter or list of nodes"
    )]
    SelectionForService {
        /// The name of the service.
        agent: String,
    },
    /// The limit (`--limit`) is invalid.
    #[error(transparent)]
    Limit(#[from] LimitError),
    /// The stored job of `--job` or `--except` cannot be used.
    #[error(transparent)]
    Job(#[from] JobError),
    /// Discovery failed.
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
    /// The request could not be sent, or replies could not be received.
    #[error(transparent)]
    Exchange(#[from] ExchangeError),
    /// The action could not be run.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The source of tasks cannot be used.
    #[error(transparent)]
    TaskSource(#[from] SourceError),
    /// The inputs of the task are invalid.
    #[error(transparent)]
    TaskInput(#[from] antiphon_puppet::InputError),
    /// The task could not be run.
    #[error(transparent)]
    Task(#[from] TaskError),
    /// A file or argument with inputs cannot be read.
    #[error("cannot read the inputs in {name}: {problem}")]
    Inputs {
        /// The file or the argument.
        name: String,
        /// The cause.
        problem: String,
    },
    /// None of the nodes knows the task.
    #[error("none of {nodes} nodes knows task {id}")]
    UnknownTask {
        /// The id of the task.
        id: TaskId,
        /// The number of nodes that were asked.
        nodes: usize,
    },
    /// The discovery method is not supported.
    #[error(
        "discovery method {method:?} is not supported; use broadcast (mc), puppetdb (choria), external, inventory, flatfile (file) or stdin"
    )]
    Method {
        /// The requested method.
        method: String,
    },
    /// The value of an option is invalid.
    #[error("{option}: {problem}")]
    Option {
        /// The option.
        option: &'static str,
        /// The mistake.
        problem: String,
    },
    /// An option requires another one that is missing.
    #[error("{needing} needs {missing}")]
    Needs {
        /// The option that is present.
        needing: &'static str,
        /// The option that is missing.
        missing: &'static str,
    },
    /// Standard input contains host names, but no option defines their purpose.
    #[error(
        "standard input contains host names: add --nodes - to target only these, or < /dev/null to target all nodes"
    )]
    NamesOnInput,
    /// Standard input was redirected from a command or file that named no nodes.
    #[error("standard input contains no nodes; add < /dev/null to target all nodes")]
    NothingOnInput,
    /// A client earlier in the pipeline printed neither JSON nor full host names.
    #[error(
        "the earlier command in the pipe printed no JSON: add -j to it, or --nodes - here if it prints names"
    )]
    TextOnInput,
    /// The result of a failed command is piped into a command that finds its nodes in another way.
    #[error("standard input is the output of a command that has failed")]
    FailureOnInput,
    /// A client is piped into a command that finds its nodes in another way.
    #[error("{selector} selects the nodes, so those in the pipe would be ignored")]
    UnusedInput {
        /// The option or file that selects the nodes.
        selector: &'static str,
    },
    /// Standard input is a pipe, and this system cannot inspect it for a list of nodes.
    #[error(
        "standard input is a pipe: add --nodes - to target the nodes in it, or < /dev/null to ignore it"
    )]
    UnknownInput,
    /// A file or standard input cannot be read.
    #[error("cannot read {name}")]
    Read {
        /// The file, or standard input.
        name: String,
        /// The cause.
        source: io::Error,
    },
    /// Discovery found no nodes.
    #[error("did not discover any nodes")]
    NoNodes,
    /// No node answered.
    #[error("no responses received")]
    NoResponses,
    /// The command found nothing, but did not reach all regions.
    #[error("{0}, but regions may be missing")]
    Incomplete(Box<Self>),
    /// The result that selects the nodes of a new job lacks a region.
    #[error(
        "nothing was sent, because a job cannot add the missing nodes to its list later; select the nodes again when all regions are reached, or add --allow-missing-regions {regions}"
    )]
    IncompleteList {
        /// The value of the option that accepts the list.
        regions: String,
    },
    /// The error would exit with 64, but nodes may have run the action.
    #[error(transparent)]
    AfterSending(Box<Self>),
    /// The user interrupted the command before it had results.
    #[error("interrupted")]
    Interrupted,
    /// The results cannot be written.
    #[error("cannot write the results")]
    Output(#[from] io::Error),
}

impl From<FilterError> for CommandError {
    fn from(error: FilterError) -> Self {
        if let FilterError::Fact(error) = error {
            return Self::Filter(error);
        }
        Self::Word(error)
    }
}

impl CommandError {
    /// Returns the exit code.
    pub fn code(&self) -> u8 {
        self.verdict().code()
    }

    /// Returns the verdict.
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Self::Job(JobError::InUse { .. } | JobError::StillActing { .. }) => Verdict::Partial,
            Self::Job(JobError::NoSuccess { .. }) => Verdict::Nobody,
            Self::Config(_)
            | Self::Job(_)
            | Self::Ddl(_)
            | Self::Input(_)
            | Self::Filter(_)
            | Self::Word(_)
            | Self::EmptyFilter
            | Self::EmptyCondition { .. }
            | Self::SelectionForService { .. }
            | Self::TextOnInput
            | Self::FailureOnInput
            | Self::UnusedInput { .. }
            | Self::Limit(_)
            | Self::Method { .. }
            | Self::Option { .. }
            | Self::Needs { .. }
            | Self::NamesOnInput
            | Self::UnknownInput
            | Self::Read { .. }
            | Self::TaskInput(_)
            | Self::Inputs { .. }
            | Self::TaskSource(
                SourceError::Modules(_)
                | SourceError::Server(ServerError::Url { .. } | ServerError::Tls(_)),
            )
            | Self::Task(TaskError::Limit(_))
            | Self::Connect(
                ConnectError::Signer(_)
                | ConnectError::Tls(_)
                | ConnectError::Server(_)
                | ConnectError::Settings(_)
                | ConnectError::Curves(_)
                | ConnectError::Login(_),
            )
            | Self::Exchange(ExchangeError::FilterRequired { .. })
            | Self::Discovery(
                DiscoveryError::List(_)
                | DiscoveryError::Identity(_)
                | DiscoveryError::Inventory(_)
                | DiscoveryError::PuppetDb(
                    PuppetDbError::None
                    | PuppetDbError::Filter(_)
                    | PuppetDbError::Url { .. }
                    | PuppetDbError::Tls { .. }
                    | PuppetDbError::NoCa { .. },
                )
                | DiscoveryError::Exchange(ExchangeError::FilterRequired { .. }),
            ) => Verdict::Usage,
            Self::NoNodes | Self::NothingOnInput | Self::NoResponses | Self::UnknownTask { .. } => {
                Verdict::Nobody
            }
            Self::Connect(_)
            | Self::Discovery(_)
            | Self::Exchange(_)
            | Self::Call(_)
            | Self::Task(_)
            | Self::TaskSource(_)
            | Self::Incomplete(_)
            | Self::AfterSending(_)
            | Self::IncompleteList { .. }
            | Self::Interrupted
            | Self::Output(_) => Verdict::Partial,
        }
    }

    /// Returns this error for a command that has sent its action, because exit code 64 promises that
    /// nothing was sent.
    pub(super) fn after_sending(self) -> Self {
        if self.verdict() == Verdict::Usage { Self::AfterSending(Box::new(self)) } else { self }
    }

    /// Returns true if the program that reads the results has closed the pipe, which needs no message.
    pub(super) fn is_quiet(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::one_line;

    #[test]
    fn full_disk_exits_with_2_once_the_action_was_sent() {
        let source = io::ErrorKind::StorageFull.into();
        let error =
            CommandError::Job(JobError::File { operation: "write", path: "x.job".into(), source });
        let (code, message) = (error.code(), one_line(&error));

        let later = error.after_sending();

        assert_eq!((code, later.code(), one_line(&later)), (64, 2, message));
        assert_eq!(CommandError::NoResponses.after_sending().code(), 3);
    }
}
