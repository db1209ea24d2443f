//! Generation of RSA keys, which `ring` can only use.

use getrandom::SysRng;
use rcgen::KeyPair;
use rsa::PrivateKey;
use rsa::pkcs8::EncodePrivateKey;
use rsa::rand_core::UnwrapErr;

const BITS: usize = 2048;

/// Generates a key. The error is the library's message.
pub(crate) fn generate() -> Result<KeyPair, String> {
    let key = PrivateKey::new(&mut UnwrapErr(SysRng), BITS).map_err(|error| error.to_string())?;
    let pkcs8 = key.to_pkcs8_der().map_err(|error| error.to_string())?;
    KeyPair::try_from(pkcs8.as_bytes()).map_err(|error| error.to_string())
}
