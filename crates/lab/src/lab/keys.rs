//! Creates the keys of each region.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::Options;
use super::files::Files;
use crate::manifest::{ClientFiles, PkiFiles};
use crate::names;
use crate::pki::{KeyCache, Pki, PkiError, Profile, TokenFiles, Tokens};
use crate::progress::Progress;

/// A CA and an issuer of tokens, and a user with credentials from both.
pub(super) struct Keys {
    pub(super) pki: Pki,
    pub(super) tokens: Tokens,
    user: TokenFiles,
    /// The keys for vouching, if each region has its own CA.
    pub(super) vouch: Option<VouchKeys>,
}

/// The keys with which a region's gateways sign requests for callers from other regions.
pub(super) struct VouchKeys {
    /// The name of a privileged certificate, without file extension.
    pub(super) certificate: String,
    /// A token that allows signing for other callers.
    pub(super) signer: TokenFiles,
    /// The token of the callers for whom the gateways sign.
    pub(super) callers: PathBuf,
}

/// The regions that need keys, and the numbers of their gateways and nodes.
#[derive(Clone)]
pub(super) struct Plan {
    pub(super) regions: Vec<String>,
    /// The user of the running lab that these regions join; `None` for a new lab.
    pub(super) user: Option<TokenFiles>,
    gateways: usize,
    nodes: usize,
    own_cas: bool,
    key_cache: Option<&'static KeyCache>,
}

impl Plan {
    pub(super) fn of(options: &Options) -> Self {
        let Options { regions, gateways, own_cas, key_cache, .. } = *options;
        let regions = (0..regions).map(names::region).collect();
        Self { regions, user: None, gateways, nodes: options.all_nodes(), own_cas, key_cache }
    }
}

/// Creates the keys of all regions. Each certificate takes about a tenth of a second.
pub(super) fn make(
    plan: &Plan,
    files: &Files,
    progress: &dyn Progress,
) -> Result<BTreeMap<String, Arc<Keys>>, PkiError> {
    let regions: Vec<String> = plan.regions.clone();
    let profiles = |region: &String| profiles(plan, region);
    let count = 1 + regions.iter().map(|region| profiles(region).len()).sum::<usize>();
    progress.begin("Creating keys and certificates", count);
    if !plan.own_cas {
        let all: Vec<_> = regions.iter().flat_map(profiles).collect();
        let done = |done| progress.done(done);
        let keys = Arc::new(match plan.user.clone() {
            None => Keys::make(Pki::create(&files.pki())?, plan, all, &done)?,
            Some(user) => {
                let (pki, tokens) = (Pki::open(&files.pki())?, Tokens::open(&files.pki())?);
                pki.issue(&all, &done)?;
                Keys { pki, tokens, user, vouch: None }
            }
        });
        return Ok(regions.into_iter().map(|region| (region, Arc::clone(&keys))).collect());
    }
    let mut made = BTreeMap::new();
    let mut finished = 0;
    for region in regions {
        let mut profiles = profiles(&region);
        let count = profiles.len() + 1;
        let certificate = names::privileged(&region);
        profiles.push(Profile::client(&certificate));
        let name = format!("Antiphon lab CA of {region}");
        let done = |done| progress.done(finished + done);
        let pki = Pki::create_named(&files.pki().join(&region), &name)?;
        let mut keys = Keys::make(pki, plan, profiles, &done)?;
        keys.vouch = Some(VouchKeys {
            certificate,
            signer: keys.tokens.delegator("gateways")?,
            callers: keys.tokens.user("visitors")?.token,
        });
        finished += count;
        made.insert(region, Arc::new(keys));
    }
    Ok(made)
}

fn profiles(plan: &Plan, region: &str) -> Vec<Profile> {
    let gateways = (1..=plan.gateways)
        .map(|number| Profile::gateway(names::FABRIC, region, &names::gateway(region, number)));
    let nodes = (1..=plan.nodes).map(|number| Profile::client(&names::node(region, number)));
    [Profile::broker(&broker_certificate(region))]
        .into_iter()
        .chain(gateways)
        .chain(nodes)
        .collect()
}

/// Returns the name of the certificate that all broker servers of a region share.
pub(super) fn broker_certificate(region: &str) -> String {
    format!("broker.{region}")
}

impl Keys {
    fn make(
        pki: Pki,
        plan: &Plan,
        mut profiles: Vec<Profile>,
        done: &(dyn Fn(usize) + Sync),
    ) -> Result<Self, PkiError> {
        let tokens = Tokens::create(pki.folder())?;
        profiles.push(Profile::client(names::USER));
        pki.issue_with(plan.key_cache, &profiles, done)?;
        let user = tokens.user(names::TOKEN_USER)?;
        Ok(Self { pki, tokens, user, vouch: None })
    }

    pub(super) fn pki_files(&self) -> PkiFiles {
        PkiFiles {
            ca: self.pki.ca(),
            ca_key: self.pki.ca_key(),
            issuer_seed: self.tokens.seed(),
            issuer_public: self.tokens.public(),
        }
    }

    pub(super) fn client_files(&self) -> ClientFiles {
        let files = self.pki.files(names::USER);
        ClientFiles {
            certificate: files.certificate,
            key: files.key,
            ca: files.ca,
            token: self.user.token.clone(),
            seed: self.user.seed.clone(),
        }
    }
}
