//! The check of the files that another host wants a node to run as a task.

use crate::file::TaskFile;
use crate::name::TaskName;
use crate::task::{Features, Program, ProgramError, Task};

/// The reason why a list of files is not run as a task.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OfferError {
    /// The task does not have this file.
    #[error("{filename:?} is not a file of task {task}")]
    Foreign {
        /// The task.
        task: TaskName,
        /// The name of the file.
        filename: String,
    },
    /// The task has another version of this file.
    #[error("this node has another version of {filename}")]
    Version {
        /// The name of the file.
        filename: String,
    },
    /// The list contains only files that programs need.
    #[error("the list of files has no program of task {0}")]
    NoProgram(TaskName),
    /// A node with these features cannot run any of the programs in the list.
    #[error(transparent)]
    Program(#[from] ProgramError),
}

impl Task {
    /// Checks a list of files that another host sent, and returns the program that a node with
    /// these features runs. `self` is the task as the node's own source describes it.
    ///
    /// Only the names and digests in the list count. The result has the addresses of `self`.
    ///
    /// Returns an error if a file does not belong to the task, or if the node cannot run any
    /// program in the list.
    pub fn accept(&self, offered: &[TaskFile], features: Features) -> Result<Program, OfferError> {
        let own = offered.iter().map(|file| self.own(file)).collect::<Result<Vec<_>, _>>()?;
        if !own.iter().any(|file| file.is_program()) {
            return Err(OfferError::NoProgram(self.name.clone()));
        }
        let is_offered = |name: &str| own.iter().any(|file| file.filename == name);
        let (program, chosen) = self.choose(features, is_offered)?;
        let needed = own.iter().copied().filter(|file| !file.is_program());
        Ok(Program {
            files: std::iter::once(program).chain(needed).cloned().collect(),
            input_method: self.input_method(chosen),
        })
    }

    /// Returns the task's own description of a file with the same name and content.
    fn own(&self, offered: &TaskFile) -> Result<&TaskFile, OfferError> {
        let (task, filename) = (self.name.clone(), offered.filename.clone());
        match self.files.iter().find(|file| file.filename == filename) {
            None => Err(OfferError::Foreign { task, filename }),
            Some(own) if (&own.sha256, own.size_bytes) != (&offered.sha256, offered.size_bytes) => {
                Err(OfferError::Version { filename })
            }
            Some(own) => Ok(own),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::task::System;

    fn file(filename: &str, sha256: &str, path: &str) -> Value {
        json!({"filename": filename, "sha256": sha256, "size_bytes": 1, "uri": {"path": path}})
    }

    /// Creates a task with a Ruby program for nodes with Puppet's agent, a shell script, and a
    /// helper file.
    fn task() -> Task {
        let answer = json!({
            "metadata": {"implementations": [
                {"name": "a.rb", "requirements": ["puppet-agent"]},
                {"name": "a.sh", "requirements": ["shell"], "input_method": "environment"},
            ]},
            "files": [file("a.rb", "1", "/a.rb"), file("a.sh", "2", "/a.sh"), file("m/files/x", "3", "/x")],
        });
        Task::read(&"shop::deploy".parse().unwrap(), &answer).unwrap()
    }

    fn accept(offered: &[(&str, &str)], puppet_agent: bool) -> Result<Program, String> {
        let files = offered.iter().map(|(name, sha256)| file(name, sha256, "/etc/shadow"));
        let files: Vec<_> = files.map(|file| serde_json::from_value(file).unwrap()).collect();
        let features = Features { system: System::Unix, puppet_agent };
        task().accept(&files, features).map_err(|error| error.to_string())
    }

    #[test]
    fn accepted_files_have_the_addresses_of_the_own_source() {
        let program = accept(&[("a.sh", "2"), ("m/files/x", "3")], false).unwrap();
        let paths: Vec<_> = program.files.iter().map(|file| file.uri.path.as_str()).collect();
        assert_eq!(paths, ["/a.sh", "/x"]);
        assert_eq!(program.input_method.as_deref(), Some("environment"));
    }

    #[test]
    fn of_several_programs_the_first_one_that_the_node_can_run_is_chosen() {
        let all = [("a.rb", "1"), ("a.sh", "2"), ("m/files/x", "3")];
        for (puppet_agent, program) in [(true, "a.rb"), (false, "a.sh")] {
            let files = accept(&all, puppet_agent).unwrap().files;
            let names: Vec<_> = files.iter().map(|file| file.filename.as_str()).collect();
            assert_eq!(names, [program, "m/files/x"]);
        }
    }

    #[test]
    fn files_that_do_not_belong_to_the_task_are_refused() {
        for (offered, problem) in [
            (&[("b.sh", "2")][..], "\"b.sh\" is not a file of task shop::deploy"),
            (&[("a.sh", "1")], "this node has another version of a.sh"),
            (&[("m/files/x", "3")], "the list of files has no program of task shop::deploy"),
            (&[], "the list of files has no program of task shop::deploy"),
            (
                &[("a.rb", "1")],
                "task shop::deploy has no program for Unix nodes without Puppet's agent: \
                    a.rb needs puppet-agent; only an agent in /opt/puppetlabs counts, which has \
                    the fact aio_agent_version, unlike Debian's agent",
            ),
        ] {
            assert_eq!(accept(offered, false).unwrap_err(), problem);
        }
    }
}
