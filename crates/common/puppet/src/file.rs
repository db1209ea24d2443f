//! The files of a task, as a Puppet Server lists them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One file of a task, in the exact form in which a request to the `bolt_tasks` agent lists it in
/// `files`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFile {
    /// The file's name: `init.rb` for a program, `<module>/<files|lib|scripts|tasks>/<path>` for
    /// any other file.
    pub filename: String,
    /// The SHA-256 digest of its content, in hexadecimal.
    pub sha256: String,
    /// Its size in bytes.
    pub size_bytes: u64,
    /// The address of the file on the Puppet Server.
    pub uri: FileUri,
}

/// A path on a Puppet Server, with its query parameters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileUri {
    /// The absolute path.
    pub path: String,
    /// `environment`, and `code_id` if the server keeps versions of its code.
    #[serde(default)]
    pub params: BTreeMap<String, String>,
}

impl TaskFile {
    /// Returns true if the file is a program of the task, and false if it is a file that a program
    /// needs.
    pub fn is_program(&self) -> bool {
        !self.filename.contains('/')
    }
}

impl FileUri {
    /// Returns the address under which a Puppet Server serves a file of a module. It depends on the
    /// folder that holds the file (see `master_core.clj`). Returns `None` for folders that the
    /// server does not serve.
    pub fn of(module: &str, folder: &str, path: &str, environment: &str) -> Option<Self> {
        let path = match folder {
            "files" => format!("/puppet/v3/file_content/modules/{module}/{path}"),
            "lib" => format!("/puppet/v3/file_content/plugins/{path}"),
            "scripts" => format!("/puppet/v3/file_content/scripts/{module}/{path}"),
            "tasks" => format!("/puppet/v3/file_content/tasks/{module}/{path}"),
            _ => return None,
        };
        let params = [("environment".to_owned(), environment.to_owned())].into();
        Some(Self { path, params })
    }
}
