//! The settings of Puppet's agent. Puppet itself is asked, because the defaults depend on its package.

use std::{
    cell::OnceCell,
    collections::BTreeMap,
    io::ErrorKind,
    process::{Command, Stdio},
};

use super::site::Found;
use crate::{Failure, installer::stop, output::text::clean_line};

/// The places of the program. Under `sudo`, that of Puppet's own packages is not in the path.
const PROGRAMS: [&str; 2] = ["puppet", "/opt/puppetlabs/bin/puppet"];
/// The settings that are read, all in one call, because Puppet takes seconds to start.
const SETTINGS: [&str; 6] = ["certname", "ssldir", "server", "server_list", "ca_server", "ca_port"];

/// Puppet's settings, which are read when the first one is needed.
#[derive(Default)]
pub(crate) struct Puppet {
    settings: OnceCell<Result<BTreeMap<String, String>, String>>,
}

impl Puppet {
    /// Returns a setting. The error advises `options`, which make the setting unnecessary.
    pub(crate) fn setting(&self, name: &str, options: &str) -> Result<Found<String>, Failure> {
        let failed = |reason: &str| {
            stop(format_args!("cannot ask Puppet for its {name}: {reason}: give {options}"))
        };
        let settings = self.settings.get_or_init(read).as_ref().map_err(|reason| failed(reason))?;
        let value = settings.get(name).ok_or_else(|| failed("it prints no value"))?;
        Ok(Found::new(value.clone(), format_args!("puppet config print {name}")))
    }
}

fn read() -> Result<BTreeMap<String, String>, String> {
    for program in PROGRAMS {
        let mut command = Command::new(program);
        command.args(["config", "print", "--section", "agent"]).args(SETTINGS);
        let output = match command.stdin(Stdio::null()).output() {
            Ok(output) => output,
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(format!("{program}: {error}")),
        };
        if !output.status.success() {
            return Err(clean_line(String::from_utf8_lossy(&output.stderr).trim()).into_owned());
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        return Ok(pairs.map(|(name, value)| (name.trim().into(), value.trim().into())).collect());
    }
    Err("the command puppet is not installed".to_owned())
}
