//! Selects the source of tasks, from the options or the configuration.

use std::path::PathBuf;

use antiphon_puppet::ENVIRONMENT;
use clap::Args;

use super::super::{CommandError, ConnectArgs};
use crate::config::Config;
use crate::config::tasks::TaskSettings;
use crate::environment::Environment;
use crate::run::tasks::{Modules, Server, Source, SourceError, TlsFiles};

/// The Puppet Server that is used if the configuration names none, as in Choria.
const DEFAULT_SERVER: &str = "https://puppet:8140";

/// The options that choose the source of tasks.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TaskSourceArgs {
    /// The Puppet Server to get the tasks from [default: as configured]
    #[arg(long, value_name = "URL", conflicts_with = "modules")]
    pub(crate) server: Option<String>,
    /// Read the tasks from these module directories instead of a Puppet Server
    #[arg(long, value_name = "DIR[:DIR]", value_delimiter = ':')]
    pub(crate) modules: Vec<PathBuf>,
    /// The Puppet environment of the tasks
    #[arg(short = 'E', long, value_name = "NAME", default_value = ENVIRONMENT)]
    pub(crate) environment: String,
}

impl TaskSourceArgs {
    /// Returns the source of tasks. If neither an option nor the configuration names folders of
    /// modules, DNS may name the Puppet Server.
    pub(crate) async fn look_up(
        &self,
        config: &Config,
        environment: &Environment,
    ) -> Result<Source, CommandError> {
        let settings = TaskSettings::of(config, environment)?;
        if !self.modules.is_empty() {
            return self.folders(self.modules.clone());
        }
        if let (None, [_, ..]) = (&self.server, &*settings.modules) {
            return self.folders(settings.modules);
        }
        let in_dns =
            if self.server.is_none() { settings.servers_in_dns().await } else { Vec::new() };
        let url = self.server.as_ref().or(settings.server.as_ref());
        let url = url.map_or(DEFAULT_SERVER, String::as_str);
        let tls = settings.tls.or_else(|| {
            let files = config.tls.as_ref()?;
            Some(TlsFiles { ca: files.ca.clone(), own: files.own.clone() })
        });
        let tls = tls.ok_or(CommandError::Needs {
            needing: "a Puppet Server",
            missing: "certificates in the configuration; use --modules DIR to read tasks without a server",
        })?;
        let in_dns = in_dns.iter().map(|url| Server::new(url, &tls));
        let in_dns = in_dns.collect::<Result<_, _>>().map_err(SourceError::from)?;
        Ok(Source::Server(match Server::first_responding(in_dns).await {
            Some(server) => server,
            None => Server::new(url, &tls).map_err(SourceError::from)?,
        }))
    }

    /// Returns the source of tasks for commands that do not ask nodes. With `--modules` they need
    /// no configuration.
    pub(super) async fn open(
        &self,
        connect: &ConnectArgs,
        environment: &Environment,
    ) -> Result<Source, CommandError> {
        match self.modules.is_empty() {
            true => self.look_up(&connect.profile(environment)?.config, environment).await,
            false => self.folders(self.modules.clone()),
        }
    }

    fn folders(&self, folders: Vec<PathBuf>) -> Result<Source, CommandError> {
        if let Some(missing) = folders.iter().find(|folder| !folder.is_dir()) {
            let name = missing.display().to_string();
            let source = std::io::Error::from(std::io::ErrorKind::NotFound);
            return Err(CommandError::Read { name, source });
        }
        Ok(Source::Modules(Modules::new(folders)))
    }
}
