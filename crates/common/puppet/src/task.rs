//! A task, and the choice of the program that a node runs.

use serde_json::{Value, json};

use crate::file::TaskFile;
use crate::metadata::{Implementation, Metadata};
use crate::name::TaskName;

/// A task with its files, as of one environment.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// The task's name.
    pub name: TaskName,
    /// The task's metadata.
    pub metadata: Metadata,
    /// Its files, programs first.
    pub files: Vec<TaskFile>,
}

/// The feature of nodes that have Puppet's agent.
const PUPPET_AGENT: &str = "puppet-agent";
/// The explanation for a node without that feature, which may well have a distribution's agent.
const AGENT_NOTE: &str = "; only an agent in /opt/puppetlabs counts, which has the fact \
    aio_agent_version, unlike Debian's agent";

/// The kind of system that a node runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum System {
    /// A system with a shell.
    Unix,
    /// A system with PowerShell.
    Windows,
}

/// The features of a node. They decide between the programs of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Features {
    /// The system, which has either the feature `shell` or `powershell`.
    pub system: System,
    /// True if Puppet's agent is installed, which is the feature `puppet-agent`.
    pub puppet_agent: bool,
}

/// The part of a task that nodes with the same features need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The program, followed by the files that it needs.
    pub files: Vec<TaskFile>,
    /// The way in which the program receives its inputs, if the task specifies one.
    pub input_method: Option<String>,
}

/// The error for a task that has no program for a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("task {task} has no program for {nodes}{reason}")]
pub struct ProgramError {
    task: TaskName,
    nodes: &'static str,
    reason: String,
}

impl Task {
    /// Parses a Puppet Server's description of a task.
    pub fn read(name: &TaskName, answer: &Value) -> Result<Self, serde_json::Error> {
        let part = |key: &str| answer.get(key).filter(|part| !part.is_null()).cloned();
        Ok(Self {
            name: name.clone(),
            metadata: part("metadata").map(serde_json::from_value).transpose()?.unwrap_or_default(),
            files: part("files").map(serde_json::from_value).transpose()?.unwrap_or_default(),
        })
    }

    /// Returns the task in the form of a Puppet Server's description.
    pub fn description(&self) -> Value {
        json!({"name": self.name, "metadata": self.metadata, "files": self.files})
    }

    /// Returns true if nodes of different systems run different programs.
    pub fn depends_on_system(&self) -> bool {
        self.metadata.implementations.as_ref().is_some_and(|all| !all.is_empty())
    }

    /// Returns the program for nodes of a system that have Puppet's agent.
    pub fn program(&self, system: System) -> Result<Program, ProgramError> {
        self.program_for(Features { system, puppet_agent: true })
    }

    /// Returns the program for nodes with these features: the first one whose requirements they
    /// meet, with its own files and those of the whole task. A task without `implementations` has
    /// one program for all nodes.
    pub fn program_for(&self, features: Features) -> Result<Program, ProgramError> {
        let (program, chosen) = self.choose(features, |_| true)?;
        let files = match chosen {
            None => self.files.clone(),
            Some(chosen) => {
                let others = self.files.iter().filter(|file| !file.is_program());
                let needed = others.filter(|file| self.needs(chosen, file));
                std::iter::once(program).chain(needed).cloned().collect()
            }
        };
        Ok(Program { files, input_method: self.input_method(chosen) })
    }

    /// Chooses the program for nodes with these features, but only among those that `is_offered`
    /// accepts by their file names. Also returns its entry in `implementations`, if there is one.
    pub(crate) fn choose(
        &self,
        features: Features,
        is_offered: impl Fn(&str) -> bool,
    ) -> Result<(&TaskFile, Option<&Implementation>), ProgramError> {
        let error = |reason| {
            let (task, nodes) = (self.name.clone(), features.nodes());
            ProgramError { task, nodes, reason }
        };
        let implementations = self.metadata.implementations.as_deref().unwrap_or_default();
        if implementations.is_empty() {
            let first = self.files.first().filter(|file| file.is_program());
            let first = first.filter(|program| is_offered(&program.filename));
            return first.map(|program| (program, None)).ok_or_else(|| error(String::new()));
        }
        let offered: Vec<_> = implementations
            .iter()
            .filter(|implementation| {
                !self.metadata.is_remote(implementation) && is_offered(&implementation.name)
            })
            .collect();
        let chosen = offered
            .iter()
            .copied()
            .find(|implementation| features.meet(&implementation.requirements));
        let chosen = chosen.ok_or_else(|| {
            let needs = |implementation: &&Implementation| {
                format!(
                    "{} needs {}",
                    implementation.name,
                    implementation.requirements.join(" and ")
                )
            };
            let needs = offered.iter().map(needs).collect::<Vec<_>>().join(", ");
            let mut requirements = offered.iter().flat_map(|program| &program.requirements);
            let lacks_agent =
                !features.puppet_agent && requirements.any(|name| name == PUPPET_AGENT);
            let note = if lacks_agent { AGENT_NOTE } else { "" };
            error(if needs.is_empty() { needs } else { format!(": {needs}{note}") })
        })?;
        let program = self.files.iter().find(|file| file.filename == chosen.name);
        let program =
            program.ok_or_else(|| error(format!(": {} is not among its files", chosen.name)))?;
        Ok((program, Some(chosen)))
    }

    /// Returns the way in which a program receives its inputs, if the metadata specifies one.
    pub(crate) fn input_method(&self, program: Option<&Implementation>) -> Option<String> {
        let own = program.and_then(|program| program.input_method.clone());
        own.or_else(|| self.metadata.input_method.clone())
    }

    fn needs(&self, program: &Implementation, file: &TaskFile) -> bool {
        let mut wanted = self.metadata.files.iter().chain(&program.files);
        wanted.any(|wanted| match wanted.ends_with('/') {
            true => file.filename.starts_with(wanted.as_str()),
            false => file.filename == *wanted,
        })
    }
}

impl Features {
    /// Returns true if nodes with these features have all that a program requires.
    fn meet(self, requirements: &[String]) -> bool {
        requirements.iter().all(|requirement| match requirement.as_str() {
            "shell" => self.system == System::Unix,
            "powershell" => self.system == System::Windows,
            PUPPET_AGENT => self.puppet_agent,
            _ => false,
        })
    }

    /// Returns a name for nodes with these features, for messages.
    fn nodes(self) -> &'static str {
        match (self.system, self.puppet_agent) {
            (System::Unix, true) => "Unix nodes",
            (System::Unix, false) => "Unix nodes without Puppet's agent",
            (System::Windows, true) => "Windows nodes",
            (System::Windows, false) => "Windows nodes without Puppet's agent",
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn file(filename: &str) -> Value {
        json!({"filename": filename, "sha256": "00", "size_bytes": 1, "uri": {"path": "/", "params": {}}})
    }

    fn task(metadata: Value, files: &[&str]) -> Task {
        let files: Vec<_> = files.iter().map(|name| file(name)).collect();
        let answer = json!({"name": "shop::deploy", "metadata": metadata, "files": files});
        Task::read(&"shop::deploy".parse().unwrap(), &answer).unwrap()
    }

    fn names(program: &Program) -> Vec<&str> {
        program.files.iter().map(|file| file.filename.as_str()).collect()
    }

    #[test]
    fn a_task_of_one_program_runs_everywhere_with_its_files_as_the_server_lists_them() {
        let task = task(json!({"input_method": "environment"}), &["deploy.sh", "shop/files/x"]);
        assert!(!task.depends_on_system());
        let program = task.program(System::Windows).unwrap();
        assert_eq!(names(&program), ["deploy.sh", "shop/files/x"]);
        assert_eq!(program.input_method.as_deref(), Some("environment"));
    }

    #[test]
    fn the_program_of_a_system_comes_first_and_those_of_others_are_left_out() {
        let metadata = json!({
            "files": ["shop/lib/all.rb"],
            "implementations": [
                {"name": "deploy_ps.ps1", "requirements": ["powershell"], "input_method": "powershell"},
                {"name": "deploy_sh.sh", "requirements": ["shell"], "files": ["shop/files/sh/"]},
            ],
        });
        let files =
            ["deploy_ps.ps1", "deploy_sh.sh", "shop/lib/all.rb", "shop/files/sh/a", "shop/files/b"];
        let task = task(metadata, &files);
        assert!(task.depends_on_system());
        let unix = task.program(System::Unix).unwrap();
        assert_eq!(names(&unix), ["deploy_sh.sh", "shop/lib/all.rb", "shop/files/sh/a"]);
        let windows = task.program(System::Windows).unwrap();
        assert_eq!(names(&windows), ["deploy_ps.ps1", "shop/lib/all.rb"]);
        assert_eq!(windows.input_method.as_deref(), Some("powershell"));
    }

    /// The implementations of a task that has a Ruby program for nodes with Puppet's agent, and a
    /// shell script for others.
    fn for_all_nodes() -> Task {
        let metadata = json!({"implementations": [
            {"name": "deploy_rb.rb", "requirements": ["puppet-agent"]},
            {"name": "deploy_ps.ps1", "requirements": ["powershell"]},
            {"name": "deploy_sh.sh", "requirements": ["shell"]},
        ]});
        task(metadata, &["deploy_rb.rb", "deploy_ps.ps1", "deploy_sh.sh"])
    }

    #[test]
    fn a_node_without_puppet_gets_the_program_that_needs_none() {
        let task = for_all_nodes();
        for (system, puppet_agent, name) in [
            (System::Unix, true, "deploy_rb.rb"),
            (System::Unix, false, "deploy_sh.sh"),
            (System::Windows, false, "deploy_ps.ps1"),
        ] {
            let program = task.program_for(Features { system, puppet_agent }).unwrap();
            assert_eq!(names(&program), [name]);
        }
    }

    #[test]
    fn programs_for_remote_targets_are_never_chosen() {
        let metadata = json!({"remote": true, "implementations": [
            {"name": "far.sh", "requirements": []},
            {"name": "near.sh", "requirements": ["shell"], "remote": false},
        ]});
        let program = task(metadata, &["far.sh", "near.sh"]).program(System::Unix).unwrap();
        assert_eq!(names(&program), ["near.sh"]);
    }

    #[test]
    fn a_task_without_a_program_for_a_node_names_what_it_needs() {
        let metadata = json!({"implementations": [
            {"name": "a.ps1", "requirements": ["powershell"]},
            {"name": "a.rb", "requirements": ["puppet-agent", "shell"]},
        ]});
        let features = Features { system: System::Unix, puppet_agent: false };
        let error = task(metadata, &["a.ps1", "a.rb"]).program_for(features).unwrap_err();
        assert_eq!(
            error.to_string(),
            "task shop::deploy has no program for Unix nodes without Puppet's agent: \
                a.ps1 needs powershell, a.rb needs puppet-agent and shell; only an agent in \
                /opt/puppetlabs counts, which has the fact aio_agent_version, unlike Debian's agent"
        );
    }
}
