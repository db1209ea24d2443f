//! A task run, and its requests to nodes, within the limits of nodes.

use std::time::Duration;

use antiphon_puppet::{Features, Inputs, Program, ProgramError, System, Task};
use antiphon_wire::Collective;
use serde_json::{Map, Value};

use super::TaskId;

/// The maximum length of the list of files that a node accepts, in characters of JSON.
const FILES_MAX: usize = 4000;
/// The maximum length of the inputs that a node accepts, in characters of JSON.
const INPUT_MAX: usize = 102_400;
/// The maximum length of a user name that a node accepts.
const RUN_AS_MAX: usize = 32;
/// The maximum length of the name of a task or an environment.
const NAME_MAX: usize = 100;

/// One run of a task. All its nodes and batches share the id.
#[derive(Clone, Debug)]
pub struct Run<'a> {
    /// The id of the run. If the run must survive this process, store the id before the first
    /// request.
    pub id: TaskId,
    /// The task.
    pub task: &'a Task,
    /// The inputs, as [`Task::inputs`] returns them.
    pub inputs: &'a Inputs,
    /// The user that runs the task. `None` for the user of the node process.
    pub run_as: Option<&'a str>,
    /// The Puppet environment that contains the task.
    pub environment: &'a str,
    /// The collective in which the nodes are asked.
    pub collective: &'a Collective,
    /// The time for which the task is followed. After that, it continues to run. `None` to follow
    /// it to its end.
    pub timeout: Option<Duration>,
}

/// The reason why no node would accept a run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// The task has no program for an operating system.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// The list of files is too long.
    #[error(
        "task {task} has {count} files: nodes accept a list of {FILES_MAX} characters, but this one has {length}; \
         use fewer files"
    )]
    Files {
        /// The task.
        task: String,
        /// The number of files.
        count: usize,
        /// The length of the list.
        length: usize,
    },
    /// Another value is too long.
    #[error("{what} has {length} characters; nodes accept at most {max}")]
    TooLong {
        /// The name of the value.
        what: &'static str,
        /// The length of the value.
        length: usize,
        /// The maximum length.
        max: usize,
    },
}

impl Run<'_> {
    /// Checks whether nodes would accept the run, as far as this is known without asking them.
    pub fn check(&self) -> Result<(), LimitError> {
        let fits = |what, text: &str, max| match text.chars().count() {
            length if length > max => Err(LimitError::TooLong { what, length, max }),
            _ => Ok(()),
        };
        fits("the name of the task", &self.task.name.to_string(), NAME_MAX)?;
        fits("the name of the environment", self.environment, NAME_MAX)?;
        fits("the user's name", self.run_as.unwrap_or_default(), RUN_AS_MAX)?;
        fits("the list of inputs", &self.input(), INPUT_MAX)?;
        if !self.task.depends_on_system() {
            return self.files(&self.task.program(System::Unix)?).map(drop);
        }
        // If the task has no program for some nodes, it fails only on these. If it has no program at
        // all, the run is rejected.
        let nodes = [
            (System::Windows, false),
            (System::Windows, true),
            (System::Unix, false),
            (System::Unix, true),
        ];
        let programs = nodes
            .map(|(system, puppet_agent)| self.task.program_for(Features { system, puppet_agent }));
        for program in programs.iter().flatten() {
            self.files(program)?;
        }
        programs.into_iter().reduce(Result::or).transpose()?;
        Ok(())
    }

    /// Returns the inputs of the action `download`, for nodes with these features.
    pub(super) fn download(&self, features: Features) -> Result<Map<String, Value>, LimitError> {
        let program = self.program(features)?;
        Ok(inputs([
            ("task", self.task.name.to_string()),
            ("environment", self.environment.to_owned()),
            ("files", self.files(&program)?),
        ]))
    }

    /// Returns the inputs of the action `run_no_wait`, for nodes with these features.
    pub(super) fn start(&self, features: Features) -> Result<Map<String, Value>, LimitError> {
        let program = self.program(features)?;
        let mut data = inputs([
            ("task", self.task.name.to_string()),
            ("files", self.files(&program)?),
            ("input", self.input()),
        ]);
        // The method `stdin` is never sent. Without a method, nodes pass the inputs both on
        // standard input and in the environment, and only the environment contains `_installdir`.
        let method = program.input_method.filter(|method| method != "stdin");
        let more = [("input_method", method), ("run_as", self.run_as.map(str::to_owned))];
        let more =
            more.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?.into())));
        data.extend(more);
        Ok(data)
    }

    /// Returns the program for nodes with these features. If nodes without Puppet's agent have no
    /// program, they get the one that needs the agent, because the agent may be installed although
    /// no fact shows it. If it is not installed, the node refuses the program.
    fn program(&self, features: Features) -> Result<Program, ProgramError> {
        let program = self.task.program_for(features);
        program.or_else(|_| self.task.program(features.system))
    }

    fn input(&self) -> String {
        Value::Object(self.inputs.values.clone()).to_string()
    }

    fn files(&self, program: &Program) -> Result<String, LimitError> {
        let text = serde_json::to_string(&program.files).expect("names and numbers are JSON");
        let length = text.chars().count();
        if length > FILES_MAX {
            let (task, count) = (self.task.name.to_string(), program.files.len());
            return Err(LimitError::Files { task, count, length });
        }
        Ok(text)
    }
}

fn inputs<const N: usize>(inputs: [(&str, String); N]) -> Map<String, Value> {
    inputs.into_iter().map(|(name, text)| (name.to_owned(), Value::from(text))).collect()
}
