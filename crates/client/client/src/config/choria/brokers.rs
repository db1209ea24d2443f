//! The brokers of a client, and the login for them.

use antiphon_broker::Srv;

use super::super::{Login, broker_url};
use super::Reader;

const MIDDLEWARE: &str = "plugin.choria.middleware_hosts";
const FEDERATION_MIDDLEWARE: &str = "plugin.choria.federation_middleware_hosts";

/// The broker of a client, if neither a file nor DNS names one.
const DEFAULT_BROKER: &str = "puppet:4222";

impl Reader<'_> {
    /// Returns the configured brokers, and the DNS records that take precedence over them.
    ///
    /// Unlike in go-choria, a federated client that finds no broker of a federation uses its
    /// ordinary ones, because gateways take federated requests there.
    pub(super) fn brokers(&mut self, federated: bool) -> (Vec<String>, Option<Srv>) {
        let use_srv = self.settings.boolean("plugin.choria.use_srv", true);
        if federated {
            let hosts = self.settings.list(FEDERATION_MIDDLEWARE);
            if !hosts.is_empty() {
                return (self.urls(FEDERATION_MIDDLEWARE, hosts), None);
            }
        }
        let mut hosts = self.settings.list(MIDDLEWARE);
        let mut srv = federated.then(|| Srv::federation_brokers(self.srv_domain()));
        if hosts.is_empty() {
            hosts.push(DEFAULT_BROKER.to_owned());
            srv = Some(srv.map_or_else(|| Srv::brokers(self.srv_domain()), Srv::or_brokers));
        }
        (self.urls(MIDDLEWARE, hosts), if use_srv { srv } else { None })
    }

    /// Converts the hosts of a setting to URLs, and reports those that are invalid.
    fn urls(&mut self, key: &str, hosts: Vec<String>) -> Vec<String> {
        let mut urls = Vec::new();
        for host in hosts {
            match broker_url(&host) {
                Ok(url) => urls.push(url),
                Err(problem) => self.settings.problem(key, &format!(": {problem}")),
            }
        }
        urls
    }

    fn srv_domain(&self) -> Option<String> {
        let variable = self.environment.get("CHORIA_SRV_DOMAIN");
        variable.or_else(|| self.settings.text("plugin.choria.srv_domain")).map(str::to_owned)
    }

    /// Returns the user and password, if both are set (go-choria `choria/connection.go`).
    pub(super) fn login(&self) -> Option<Login> {
        let setting = |variable: &str, key: &str| {
            self.environment.get(variable).or_else(|| self.settings.text(key)).map(str::to_owned)
        };
        Some(Login {
            user: setting("MCOLLECTIVE_NATS_USERNAME", "plugin.nats.user")?,
            password: setting("MCOLLECTIVE_NATS_PASSWORD", "plugin.nats.pass")?,
        })
    }
}
