//! The issuer of an organisation for protocol v2, and its tokens.

use std::path::{Path, PathBuf};

use antiphon_identity::UnixTime;
use antiphon_identity::v2::{
    ClientPermissions, ClientToken, IssueError, Issuer, PublicKey, Seed, ServerPermissions,
    ServerToken,
};

use super::{PkiError, VALIDITY, write, write_secret};

/// The organisation in the tokens. It is Choria's default.
pub const ORGANISATION: &str = "choria";

/// An organisation's issuer of tokens, stored in a folder.
pub struct Tokens {
    folder: PathBuf,
    issuer: Issuer,
}

/// The token and the seed of a user or a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenFiles {
    /// The token, a JWT.
    pub token: PathBuf,
    /// The seed of the key: 64 hex digits.
    pub seed: PathBuf,
}

impl Tokens {
    /// Creates an issuer, and writes `issuer.seed` and `issuer.public` to `folder`, with 64
    /// hexadecimal digits each.
    pub fn create(folder: &Path) -> Result<Self, PkiError> {
        let seed = Seed::generate()?;
        write_secret(&folder.join("issuer.seed"), &seed.reveal_hex())?;
        write(&folder.join("issuer.public"), &seed.public().to_string())?;
        Ok(Self { folder: folder.to_owned(), issuer: Issuer::new(seed) })
    }

    /// Reads the issuer that [`Tokens::create`] has written to `folder`.
    pub fn open(folder: &Path) -> Result<Self, PkiError> {
        let file = folder.join("issuer.seed");
        let seed = Seed::from_file(&file).map_err(|error| PkiError::read(&file, error))?;
        Ok(Self { folder: folder.to_owned(), issuer: Issuer::new(seed) })
    }

    /// Returns the path of the issuer's seed.
    pub fn seed(&self) -> PathBuf {
        self.folder.join("issuer.seed")
    }

    /// Returns the path of the issuer's public key.
    pub fn public(&self) -> PathBuf {
        self.folder.join("issuer.public")
    }

    /// Returns the issuer's public key.
    pub fn public_key(&self) -> PublicKey {
        self.issuer.public()
    }

    /// Creates `NAME.jwt` and `NAME.seed` for a user who may call all agents and signs their own
    /// requests. The caller id is `up=NAME`.
    pub fn user(&self, name: &str) -> Result<TokenFiles, PkiError> {
        let permissions = ClientPermissions { fleet_management: true, ..Default::default() };
        self.client(name, &["*"], &permissions)
    }

    /// Creates the same files for a user who may sign requests for other callers, but may not call
    /// any agent.
    pub fn delegator(&self, name: &str) -> Result<TokenFiles, PkiError> {
        let permissions =
            ClientPermissions { authentication_delegator: true, ..Default::default() };
        self.client(name, &[], &permissions)
    }

    /// Creates the same files for a gateway, to which Choria's broker then allows every subject.
    pub fn gateway(&self, name: &str) -> Result<TokenFiles, PkiError> {
        self.client(name, &[], &ClientPermissions { org_admin: true, ..Default::default() })
    }

    fn client(
        &self,
        name: &str,
        agents: &[&str],
        permissions: &ClientPermissions,
    ) -> Result<TokenFiles, PkiError> {
        let caller_id = format!("up={name}");
        self.make(name, |public_key, now| {
            let token = ClientToken {
                caller_id: &caller_id,
                agents,
                organisation: ORGANISATION,
                permissions: permissions.clone(),
                public_key,
                validity: VALIDITY,
            };
            self.issuer.client(&token, now)
        })
    }

    /// Creates `IDENTITY.jwt` and `IDENTITY.seed` for a node in these collectives.
    pub fn server(&self, identity: &str, collectives: &[&str]) -> Result<TokenFiles, PkiError> {
        self.make(identity, |public_key, now| {
            let token = ServerToken {
                identity,
                collectives,
                organisation: ORGANISATION,
                permissions: ServerPermissions::default(),
                public_key,
                validity: VALIDITY,
            };
            self.issuer.server(&token, now)
        })
    }

    fn make(
        &self,
        name: &str,
        issue: impl Fn(PublicKey, UnixTime) -> Result<String, IssueError>,
    ) -> Result<TokenFiles, PkiError> {
        let own = Seed::generate()?;
        let text = issue(own.public(), UnixTime::now())
            .map_err(|source| PkiError::Token { name: name.to_owned(), source })?;
        let token = self.folder.join(format!("{name}.jwt"));
        let seed = self.folder.join(format!("{name}.seed"));
        write_secret(&seed, &own.reveal_hex())?;
        write(&token, &text)?;
        Ok(TokenFiles { token, seed })
    }
}
