//! The text of the new file, with comments for later changes.

use std::{fmt::Display, path::Path};

use antiphon_admin::regions::{Signers, Unlisted};
use antiphon_broker::ServerUrl;
use antiphon_core::RegionId;
use toml::Value;

use crate::installer::read::answers::Answers;

/// The entry of `[[vouch.callers]]` for all regions in the list.
pub(super) const LISTED_CALLERS: &str = r#"
[[vouch.callers]]
# The operators who sign the list of regions can admit callers.
from = "listed"
callers = ["choria=*.mcollective"]
as = "choria={name}.{region}"
"#;

impl Answers {
    /// Returns the text of the file.
    pub(crate) fn text(&self) -> String {
        let Self { fabric, region, gateway, .. } = self;
        let tls = format!(
            "tls = {{ certificate = {}, key = {}, ca = {} }}",
            quoted(self.certificate.display()),
            quoted(self.key.display()),
            quoted(self.ca.display())
        );
        let speaks_tls = self.broker.iter().any(ServerUrl::wants_tls);
        let names = self.names.iter().map(|(region, names)| format!("{region} = {}", list(names)));
        let names: Vec<String> = names.collect();
        let identity = match names.as_slice() {
            [] => String::new(),
            names => format!(
                "\n[identity]\n\
                 # The certificates contain host names, but no antiphon:// URI. These names identify the regions.\n\
                 # List the gateways of all regions, and use the same list in every region.\n\
                 names = {{ {} }}\n",
                names.join(", ")
            ),
        };
        format!(
            "# Gateway {gateway} of region {region}. After a change, run antiphon gateway reload.\n\
             fabric = {fabric_quoted}\n\
             region = {region_quoted}\n\
             gateway = {gateway_quoted}\n\
             # Forward nothing, and record what would be forwarded: antiphon observe shows it.\n\
             {observe}\n\
             # Other teams run the other regions, so these may do less here.\n\
             {teams}separate_teams = true\n\
             \n\
             [broker]\n\
             # All servers of this region's broker cluster, and their monitoring ports.\n\
             servers = {servers}\n\
             monitors = {monitors}\n\
             {broker_tls}\n\
             \n\
             [link]\n\
             listen = {listen}\n\
             # The address for gateways of other regions.\n\
             advertise = {advertise}\n\
             {reach}{peers}\
             # {seeds_purpose}\n\
             seeds = {seeds}\n\
             {tls}\n\
             {identity}{regions}{vouch}{nodes}\
             \n\
             [export]\n\
             # Collectives whose requests may pass to and from other regions.\n\
             collectives = {collectives}\n\
             {federation}\n\
             [http]\n\
             # Serves /readyz, /healthz and /metrics. Use 0.0.0.0 if Prometheus runs on another host.\n\
             listen = {http}\n\
             \n\
             [admin]\n\
             # For antiphon status, check and other commands, run by root or by the gateway's user.\n\
             listen = {admin}\n\
             \n\
             # Carry messages between other regions:\n\
             {transit}\n\
             \n\
             # Restrict which requests may pass:\n\
             # [policy]\n\
             # file = \"policy.toml\"\n",
            fabric_quoted = quoted(fabric),
            region_quoted = quoted(region),
            gateway_quoted = quoted(gateway),
            observe = if self.observe { "observe = true" } else { "# observe = true" },
            teams = if self.separate_teams { "" } else { "# " },
            transit = match self.transit {
                Some(allow) => format!("[transit]\nallow = {allow}"),
                None => "# [transit]\n# allow = true".to_owned(),
            },
            servers = list(&self.broker),
            monitors = list(&self.monitors),
            broker_tls = if speaks_tls { tls.clone() } else { format!("# {tls}") },
            listen = quoted(self.listen()),
            advertise = quoted(&self.advertise),
            reach = if self.behind_firewall { "reach = \"siblings\"\n" } else { "" },
            peers = if self.hubs.is_empty() {
                String::new()
            } else {
                format!("site = true\npeers = {}\n", list(&self.hubs))
            },
            seeds_purpose = if !self.hubs.is_empty() {
                "All gateways of the hub, and no others."
            } else if self.join.is_some() {
                "Gateways to dial besides those in the list of regions."
            } else {
                "Gateways of other regions. One that is running is enough."
            },
            regions = self.regions_text().unwrap_or_default(),
            vouch = self.vouch_text().unwrap_or_default(),
            federation =
                if self.serves_region_names { federation_section([region]) } else { String::new() },
            nodes = self.nodes_text().unwrap_or_default(),
            seeds = list(&self.seeds),
            collectives = list(&self.collectives),
            http = quoted(self.http()),
            admin = quoted(format_args!("unix:{}", self.socket.display())),
        )
    }

    fn regions_text(&self) -> Option<String> {
        let join = self.join.as_ref()?;
        Some(format!("\n{}", regions_section(&join.file, join.list.signers(), Unlisted::Refuse)))
    }

    fn nodes_text(&self) -> Option<String> {
        let share = self.may_lose.map(|percent| format!("may_lose = \"{percent}%\"\n"));
        let time = self.known_for.map(crate::installer::known_for::text);
        let time = time.map(|time| format!("known_for = \"{time}\"\n"));
        let keys: String = share.into_iter().chain(time).collect();
        (!keys.is_empty()).then(|| format!("\n[nodes]\n{keys}"))
    }

    fn vouch_text(&self) -> Option<String> {
        let vouch = self.vouch.as_ref()?;
        let [certificate, key, ca] =
            [&vouch.certificate, &vouch.key, &self.ca].map(|file| quoted(file.display()));
        Some(format!(
            "\n[vouch]\n\
             # Signs requests of other regions again, so that the nodes here accept them.\n\
             certificate = {certificate}\n\
             key = {key}\n\
             ca = {ca}\n\
             {LISTED_CALLERS}"
        ))
    }
}

/// Returns the section `[federation]`, in which each region has its own name.
pub(super) fn federation_section<'a>(regions: impl IntoIterator<Item = &'a RegionId>) -> String {
    let names = regions.into_iter().map(|region| format!("{region} = {}", quoted(region)));
    format!(
        "\n[federation]\n\
         # For choria req --federations NAME, which asks only that region.\n\
         names = {{ {} }}\n",
        Vec::from_iter(names).join(", ")
    )
}

/// Returns the section `[regions]` for the list in `file`.
pub(crate) fn regions_section(file: &Path, signers: &[Signers], unlisted: Unlisted) -> String {
    let group = |group: &Signers| {
        let regions = group.regions.as_ref().map(|all| format!("regions = {}\n", list(all)));
        let (keys, required, regions) =
            (list(&group.keys), group.required, regions.unwrap_or_default());
        format!("\n[[regions.signers]]\nkeys = {keys}\nrequired = {required}\n{regions}")
    };
    let unlisted = match unlisted {
        Unlisted::Allow => "",
        Unlisted::Refuse => "# Trust no region that is not in the list.\nunlisted = \"refuse\"\n",
    };
    format!(
        "[regions]\n\
         # The list to start with. Later changes arrive over the links: antiphon region list shows them.\n\
         list = {}\n{unlisted}{}",
        quoted(file.display()),
        signers.iter().map(group).collect::<String>()
    )
}

pub(crate) fn quoted(value: impl Display) -> String {
    Value::String(value.to_string()).to_string()
}

pub(crate) fn list(values: impl IntoIterator<Item: Display>) -> String {
    let values: Vec<String> = values.into_iter().map(quoted).collect();
    format!("[{}]", values.join(", "))
}
