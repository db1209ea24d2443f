//! Creates RSA keys.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use getrandom::SysRng;
use rcgen::KeyPair;
use rsa::PrivateKey;
use rsa::pkcs8::EncodePrivateKey;
use rsa::rand_core::UnwrapErr;

use super::PkiError;

/// Length of all keys. Choria's own tools create keys of this length, and `ring` does not sign with
/// shorter ones.
const BITS: usize = 2048;

/// Keys that the labs of one process share, so that each is created only once. Limit: one key for
/// each name.
#[derive(Default)]
pub struct KeyCache(Mutex<BTreeMap<String, Vec<u8>>>);

impl KeyCache {
    /// Returns the key for a name, and creates it if there is none.
    pub(super) fn key(&self, name: String) -> Result<KeyPair, PkiError> {
        let keys = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = keys().get(&name).cloned();
        if let Some(pkcs8) = known {
            return KeyPair::try_from(pkcs8).map_err(opaque);
        }
        let key = generate()?;
        keys().insert(name, key.serialize_der());
        Ok(key)
    }
}

/// Creates a key, which takes about a tenth of a second.
pub(super) fn generate() -> Result<KeyPair, PkiError> {
    let key = PrivateKey::new(&mut UnwrapErr(SysRng), BITS).map_err(opaque)?;
    let pkcs8 = key.to_pkcs8_der().map_err(opaque)?;
    KeyPair::try_from(pkcs8.as_bytes()).map_err(opaque)
}

fn opaque(error: impl ToString) -> PkiError {
    PkiError::Key(error.to_string())
}
