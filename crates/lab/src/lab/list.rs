//! The signed list of a running lab's regions. It is changed with the commands that operators use.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use antiphon_output::CommandLine;
use toml::{Table, Value};

use super::UpError;
use crate::manifest::{GatewayEntry, Manifest};

/// The operator's key, in the lab's folder.
const KEY: &str = "operator.key";
/// The list that gateways start with, in the lab's folder.
const LIST: &str = "regions.list";

/// The list of the lab in a folder.
pub(crate) struct List<'a> {
    dir: &'a Path,
    program: &'a Path,
}

impl<'a> List<'a> {
    /// Returns the list of the lab in `dir`, which must be an absolute path.
    pub(crate) fn of(dir: &'a Path, program: &'a Path) -> Self {
        Self { dir, program }
    }

    /// Makes the gateways use a list, unless they do. Returns the settings that a new gateway needs
    /// for it.
    pub(super) async fn introduce(&self, lab: &Manifest) -> Result<Table, UpError> {
        let mut settings = None;
        for gateway in lab.regions.values().flat_map(|region| region.gateways.values()) {
            let mut config = read_config(&gateway.config)?;
            let is_new = !config.contains_key("regions");
            let regions = match settings.take().or_else(|| config.get("regions").cloned()) {
                Some(regions) => regions,
                None => self.create(lab).await?,
            };
            if is_new {
                config.insert("regions".to_owned(), regions.clone());
                vouch_for_listed(&mut config);
                write(&gateway.config, &config.to_string())?;
                self.run(&["gateway", "reload", "--admin", &gateway.admin]).await?;
            }
            settings = Some(regions);
        }
        Ok(settings.map(|regions| ("regions".to_owned(), regions)).into_iter().collect())
    }

    /// Creates the operator's key and the first list. Returns the section `[regions]`.
    async fn create(&self, lab: &Manifest) -> Result<Value, UpError> {
        // An earlier lab may have left its key.
        fs::remove_file(self.dir.join(KEY)).ok();
        let key = self.run(&["region", "key", KEY]).await?.trim().to_owned();
        let mut requests = Vec::new();
        for (name, region) in &lab.regions {
            let ca = &region.pki.as_ref().unwrap_or(&lab.pki).ca;
            let links = region.gateways.iter().map(|(name, at)| (name.clone(), at.link.clone()));
            requests.push(self.request(name, ca, links.collect()).await?);
        }
        let mut init = vec!["region", "init", "--key", KEY];
        init.extend(requests.iter().map(String::as_str));
        let file = self.dir.join(LIST);
        write(&file, &self.run(&init).await?)?;
        let file = file.display().to_string();
        Ok(Value::Table(toml::toml! {
            list = file
            signers = [{ keys = [key] }]
        }))
    }

    /// Writes the request of a region whose gateways have these names and addresses. Returns the
    /// name of its file.
    pub(super) async fn request(
        &self,
        region: &str,
        ca: &Path,
        gateways: Vec<(String, String)>,
    ) -> Result<String, UpError> {
        let mut options = vec![format!("--ca={}", ca.display())];
        for (gateway, address) in gateways {
            let certificate = ca.with_file_name(format!("{gateway}.pem"));
            options.push(format!("--certificate={}", certificate.display()));
            options.push(format!("--gateway={gateway}={address}"));
        }
        let mut request = vec!["region", "request"];
        request.extend(options.iter().map(String::as_str));
        let name = format!("{region}.request");
        write(&self.dir.join(&name), &self.run(&request).await?)?;
        Ok(name)
    }

    /// Admits the region of a request.
    pub(super) async fn add(&self, request: &str, at: &GatewayEntry) -> Result<(), UpError> {
        let added =
            self.run(&["region", "add", request, "--key", KEY, "--admin", &at.admin]).await?;
        write(&self.dir.join(LIST), &added)
    }

    /// Removes a region from the list, and leaves `lab.json` as it is.
    pub(super) async fn expel(&self, region: &str, at: &GatewayEntry) -> Result<(), UpError> {
        let remove = ["region", "remove", region, "--key", KEY, "--admin", &at.admin];
        self.run(&remove).await.map(drop)
    }

    /// Removes a region from the list and from `lab.json`. Its processes keep running.
    pub(crate) async fn remove(&self, region: &str) -> Result<(), UpError> {
        let before = Manifest::read(self.dir)?;
        let refused = |reason| UpError::Region { name: region.to_owned(), reason };
        let mut after = before.clone();
        after.regions.remove(region).ok_or_else(|| refused("the lab has no such region"))?;
        let at = any_gateway(&after).ok_or_else(|| refused("no other region has a gateway"))?;
        self.introduce(&before).await?;
        self.expel(region, at).await?;
        after.write(self.dir).map_err(|source| UpError::write(self.dir, source))
    }

    /// Runs `antiphon`, and returns its output. A change of the list succeeds only if all gateways
    /// confirm it.
    async fn run(&self, arguments: &[&str]) -> Result<String, UpError> {
        let typed = arguments.iter().fold(CommandLine::new("antiphon"), CommandLine::value);
        let failed = |reason| UpError::Command { command: typed.to_string(), reason };
        let mut command = tokio::process::Command::new(self.program);
        command.args(arguments).current_dir(self.dir).stdin(Stdio::null()).kill_on_drop(true);
        // The lab's signers are recorded in its folder, and not among the user's fabrics.
        command.env("XDG_CONFIG_HOME", self.dir);
        let output = command.output().await.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Returns a gateway of the lab, if it has one.
pub(super) fn any_gateway(lab: &Manifest) -> Option<&GatewayEntry> {
    lab.regions.values().flat_map(|region| region.gateways.values()).next()
}

/// Replaces the entries of `[[vouch.callers]]` that name a CA by one for all listed regions.
pub(super) fn vouch_for_listed(config: &mut Table) {
    let callers = config.get_mut("vouch").and_then(|vouch| vouch.get_mut("callers"));
    let Some(Value::Array(callers)) = callers else { return };
    callers.retain(|entry| entry.get("ca").is_none());
    callers.push(Value::Table(toml::toml! {
        from = "listed"
        callers = ["choria=*"]
        "as" = "choria={name}.{region}"
    }));
}

fn read_config(file: &Path) -> Result<Table, UpError> {
    let text = fs::read_to_string(file).map_err(|source| UpError::write(file, source))?;
    text.parse()
        .map_err(|error: toml::de::Error| UpError::write(file, std::io::Error::other(error)))
}

fn write(file: &Path, text: &str) -> Result<(), UpError> {
    fs::write(file, text).map_err(|source| UpError::write(file, source))
}
