//! The text of the new file, with comments for later changes.

use std::fmt::Display;

use toml::Value;

use super::answers::Answers;

impl Answers {
    /// Returns the text of the file.
    pub(super) fn text(&self) -> String {
        let Self { fabric, region, gateway, .. } = self;
        let tls = format!(
            "tls = {{ certificate = {}, key = {}, ca = {} }}",
            quoted(self.certificate.display()),
            quoted(self.key.display()),
            quoted(self.ca.display())
        );
        let speaks_tls = self.broker.iter().any(|server| server.to_string().starts_with("tls:"));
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
            "# Gateway {gateway} of region {region}. After a change, run antiphon config check FILE and restart.\n\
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
             # Gateways of other regions. One that is running is enough.\n\
             seeds = {seeds}\n\
             {tls}\n\
             {identity}\
             \n\
             [export]\n\
             # Collectives whose requests may pass to and from other regions.\n\
             collectives = {collectives}\n\
             \n\
             [http]\n\
             # Serves /readyz, /healthz and /metrics. Use 0.0.0.0 if Prometheus runs on another host.\n\
             listen = {http}\n\
             \n\
             [admin]\n\
             # For antiphon status, check and other commands, run by root or by the gateway's user.\n\
             listen = {admin}\n\
             \n\
             # Carry messages between other regions:\n\
             # [transit]\n\
             # allow = true\n\
             \n\
             # Restrict which requests may pass:\n\
             # [policy]\n\
             # file = \"policy.toml\"\n",
            fabric_quoted = quoted(fabric),
            region_quoted = quoted(region),
            gateway_quoted = quoted(gateway),
            observe = if self.observe { "observe = true" } else { "# observe = true" },
            teams = if self.separate_teams { "" } else { "# " },
            servers = list(&self.broker),
            monitors = list(&self.monitors),
            broker_tls = if speaks_tls { tls.clone() } else { format!("# {tls}") },
            listen = quoted(self.listen()),
            advertise = quoted(&self.advertise),
            seeds = list(&self.seeds),
            collectives = list(&self.collectives),
            http = quoted(self.http()),
            admin = quoted(format_args!("unix:{}", self.socket.display())),
        )
    }
}

fn quoted(value: impl Display) -> String {
    Value::String(value.to_string()).to_string()
}

fn list(values: impl IntoIterator<Item: Display>) -> String {
    let values: Vec<String> = values.into_iter().map(quoted).collect();
    format!("[{}]", values.join(", "))
}
