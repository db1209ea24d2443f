//! Commands that the pages offer for copying, with the options that reach the data shown by the
//! console.

use std::path::Path;

use antiphon_core::GatewayId;

use crate::{
    output::CommandLine,
    source::admin::{AdminArgs, absolute_path},
};

/// The commands that show the view of one gateway, unless they get `--all-gateways`.
const VIEWS_OF_ONE: &[&str] = &[
    "antiphon collectives",
    "antiphon drops",
    "antiphon gateways",
    "antiphon halt list",
    "antiphon links",
    "antiphon policy show",
    "antiphon regions",
    "antiphon routes",
    "antiphon status",
    "antiphon topology",
];

/// The way in which commands reach the gateways or the file that the console reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Commands {
    reach: Reach,
    /// The options that select the gateways or the file, with their values.
    source: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Reach {
    /// All gateways of a lab, by name. Contains the gateway that the console asks.
    Lab(GatewayId),
    /// This gateway, and the others through it. The others only answer questions and cannot be
    /// changed.
    Gateway(GatewayId),
    /// An archive, which cannot be changed.
    File,
}

/// A command that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) line: CommandLine,
    /// The gateway on whose machine the command must be run, if it cannot be reached from here.
    pub(super) on: Option<GatewayId>,
}

impl Commands {
    /// Creates the commands for running gateways. `asked` is the gateway that answered.
    pub(super) fn of_gateways(admin: &AdminArgs, asked: &GatewayId) -> Self {
        let reach = match admin.lab() {
            Some(_) => Reach::Lab(asked.clone()),
            None => Reach::Gateway(asked.clone()),
        };
        Self { reach, source: admin.options().into_iter().collect() }
    }

    pub(super) fn of_file(file: &Path) -> Self {
        Self { reach: Reach::File, source: vec![("--archive", absolute_path(file))] }
    }

    /// Returns a command that reads from the same source as the console.
    pub(super) fn asking(&self, line: CommandLine) -> CommandLine {
        match &self.reach {
            Reach::Lab(gateway) => self.asking_of(line, gateway),
            Reach::Gateway(_) | Reach::File => self.with_source(line),
        }
    }

    /// Returns a command that examines a finding. It asks all gateways, as the checks do, because
    /// the connected one does not show the faults of another.
    pub(super) fn examining(&self, line: CommandLine) -> CommandLine {
        let has_option = |option| line.as_str().split(' ').any(|word| word == option);
        let has_all = has_option("-A") || has_option("--all-gateways");
        if has_option("--gateway") {
            self.with_source(line)
        } else if !has_all && VIEWS_OF_ONE.iter().any(|view| line.as_str().starts_with(view)) {
            self.asking(line.words("--all-gateways"))
        } else {
            self.asking(line)
        }
    }

    /// Returns a command that asks this gateway.
    pub(super) fn asking_of(&self, line: CommandLine, gateway: &GatewayId) -> CommandLine {
        self.with_source(line.option("--gateway", gateway))
    }

    fn with_source(&self, line: CommandLine) -> CommandLine {
        self.source.iter().fold(line, |line, &(name, ref value)| line.option(name, value))
    }

    /// Returns a command that changes something at one of these gateways, or `None` if there is no
    /// gateway or the source is a file.
    pub(super) fn changing<'a>(
        &self,
        line: CommandLine,
        at: impl IntoIterator<Item = &'a GatewayId>,
    ) -> Option<Change> {
        let mut at = at.into_iter().peekable();
        let first = *at.peek()?;
        let here = |line| Some(Change { line, on: None });
        match &self.reach {
            Reach::File => None,
            Reach::Lab(_) => here(self.asking_of(line, first)),
            Reach::Gateway(asked) if at.any(|gateway| gateway == asked) => here(self.asking(line)),
            Reach::Gateway(_) => Some(Change { line, on: Some(first.clone()) }),
        }
    }

    /// Returns true if there are nodes that commands can ask.
    pub(super) fn reach_nodes(&self) -> bool {
        self.reach != Reach::File
    }

    /// Returns a command that asks nodes as a client.
    pub(super) fn as_client(&self, line: CommandLine) -> CommandLine {
        match self.reach {
            Reach::Lab(_) => self.with_source(line),
            // The client finds its broker in Choria's own configuration.
            Reach::Gateway(_) | Reach::File => line,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(reach: Reach, name: &'static str, value: &str) -> Commands {
        Commands { reach, source: vec![(name, value.to_owned())] }
    }

    #[test]
    fn a_command_for_a_finding_asks_all_gateways() {
        let lab = of(Reach::Lab("eu-1".parse().unwrap()), "--lab", "lab");
        let examining = |line| lab.examining(CommandLine::new(line)).to_string();
        assert_eq!(
            examining("antiphon links"),
            "antiphon links --all-gateways --gateway eu-1 --lab lab"
        );
        assert_eq!(examining("antiphon drops -A"), "antiphon drops -A --gateway eu-1 --lab lab");
        assert_eq!(examining("antiphon trace us"), "antiphon trace us --gateway eu-1 --lab lab");
    }

    #[test]
    fn a_command_reaches_what_the_console_reads() {
        const DRAIN: CommandLine = CommandLine::new("antiphon drain");
        let [eu, us] = ["eu-1", "us-1"].map(|name| name.parse::<GatewayId>().unwrap());
        let lab = of(Reach::Lab(eu.clone()), "--lab", "/tmp/lab");
        let gateway = of(Reach::Gateway(eu.clone()), "--admin", "unix:/run/eu-1.sock");
        let file = of(Reach::File, "--archive", "/tmp/run.gz");
        let drain = |commands: &Commands, at| {
            let change = commands.changing(DRAIN, [at])?;
            Some((change.line.to_string(), change.on))
        };
        let here = |line: &str| Some((line.to_owned(), None));
        assert_eq!(drain(&lab, &us), here("antiphon drain --gateway us-1 --lab /tmp/lab"));
        assert_eq!(drain(&gateway, &eu), here("antiphon drain --admin unix:/run/eu-1.sock"));
        assert_eq!(drain(&gateway, &us), Some(("antiphon drain".to_owned(), Some(us.clone()))));
        assert_eq!(drain(&file, &eu), None);
        let check = file.asking(CommandLine::new("antiphon check"));
        assert_eq!(check.as_str(), "antiphon check --archive /tmp/run.gz");
    }
}
