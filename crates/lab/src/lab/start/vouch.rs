//! Settings that let gateways trust other regions if each region has its own CA.

use std::collections::BTreeMap;

use serde_json::json;
use toml::Table;

use super::Start;
use crate::config_file::table;
use crate::lab::keys::Keys;
use crate::pki::ORGANISATION;

impl Start<'_> {
    /// Returns the CAs of all gateways and the settings for vouching, or nothing if the regions
    /// share a CA. Each gateway vouches for the callers of all other regions, with both protocols.
    /// The caller `alice.mcollective` of region `us` becomes `alice.mcollective.us` here.
    pub(super) fn trust(&self, region: &str) -> Table {
        let own = self.keys(region);
        let Some(keys) = &own.vouch else { return Table::new() };
        let cas: BTreeMap<_, _> = self.keys.iter().map(|(name, it)| (name, it.pki.ca())).collect();
        let others = self.keys.iter().filter(|(name, _)| *name != region);
        let callers = others.flat_map(|(name, theirs)| {
            let with_certificates = json!({
                "from": [name],
                "callers": ["choria=*"],
                "as": format!("choria={{name}}.{name}"),
                "ca": theirs.pki.ca(),
            });
            let with_tokens = json!({
                "from": [name],
                "callers": ["up=*"],
                "as": format!("up={{name}}.{name}"),
                "issuers": { ORGANISATION: theirs.tokens.public_key().to_string() },
                "token": keys.callers,
            });
            [with_certificates, with_tokens]
        });
        let files = own.pki.files(&keys.certificate);
        let issuer = own.tokens.public_key().to_string();
        let vouch = json!({
            "certificate": files.certificate,
            "key": files.key,
            "signer": { "token": keys.signer.token, "seed": keys.signer.seed, "issuer": issuer },
            "callers": callers.collect::<Vec<_>>(),
        });
        table(&json!({ "identity": { "cas": cas }, "vouch": vouch }))
    }

    /// Returns the keys that are valid in a region.
    pub(super) fn keys(&self, region: &str) -> &Keys {
        self.keys.get(region).expect("every region has keys")
    }
}
