//! TLS connections to brokers, optionally with fewer algorithms or without verification of the
//! broker.

use std::sync::Arc;

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, NamedGroup, ProtocolVersion};

use super::legacy::BrokerVerifier;
use super::{BUNDLE_NOT_EMPTY, RING_SPEAKS_TLS, provider};
use crate::CommonName;
use crate::credentials::Credentials;
use crate::trust::TrustBundle;

/// The supported curves, with their names in Go.
const CURVES: [(&str, NamedGroup); 3] = [
    ("X25519", NamedGroup::X25519),
    ("CurveP256", NamedGroup::secp256r1),
    ("CurveP384", NamedGroup::secp384r1),
];

/// The algorithms that a connection to a broker may use. If a list is empty, everything that we
/// support is allowed: TLS 1.2 with forward secrecy, and TLS 1.3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerTls {
    /// The cipher suites of TLS 1.2, such as `TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384`. Unsupported
    /// names are ignored. Those of TLS 1.3 are always allowed, as in Go's `crypto/tls`.
    pub cipher_suites: Vec<String>,
    /// The curves for the key exchange: `X25519`, `CurveP256`, `CurveP384`.
    pub curves: Vec<String>,
}

/// The error if none of the configured curves is supported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no supported curve in {wanted}: use X25519, CurveP256 or CurveP384")]
pub struct UnknownCurves {
    /// The configured names.
    pub wanted: String,
}

impl BrokerTls {
    /// Returns the configuration for a connection to a broker. `own` is presented if it is set. The
    /// broker's certificate is verified with `trust`. Without `trust`, the broker is not
    /// authenticated, and the connection is protected only against passive eavesdropping.
    pub fn client_config(
        &self,
        trust: Option<&TrustBundle>,
        own: Option<&Credentials>,
    ) -> Result<ClientConfig, UnknownCurves> {
        self.config(trust, own, None)
    }

    /// Returns the configuration like [`BrokerTls::client_config`], with a rule for a broker whose
    /// certificate has no alternative names.
    pub fn client_config_with(
        &self,
        trust: Option<&TrustBundle>,
        own: Option<&Credentials>,
        legacy_certificates: bool,
    ) -> Result<ClientConfig, UnknownCurves> {
        let common_name =
            if legacy_certificates { CommonName::LastResort } else { CommonName::Ignored };
        self.config(trust, own, Some(common_name))
    }

    fn config(
        &self,
        trust: Option<&TrustBundle>,
        own: Option<&Credentials>,
        common_name: Option<CommonName>,
    ) -> Result<ClientConfig, UnknownCurves> {
        let provider = self.provider()?;
        let usual = trust.map(|trust| {
            let roots = Arc::new(trust.root_store());
            WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
                .with_crls(trust.crls())
                .allow_unknown_revocation_status()
                .build()
                .expect(BUNDLE_NOT_EMPTY)
        });
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect(RING_SPEAKS_TLS)
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(BrokerVerifier {
                usual,
                common_name,
                algorithms,
            }));
        let mut config = match own {
            Some(own) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own.certified())))
            }
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn provider(&self) -> Result<Arc<CryptoProvider>, UnknownCurves> {
        let mut narrowed = CryptoProvider::clone(&provider());
        if !self.cipher_suites.is_empty() {
            narrowed.cipher_suites.retain(|suite| {
                let wanted = |name: &String| suite.suite().as_str() == Some(name);
                suite.version().version == ProtocolVersion::TLSv1_3
                    || self.cipher_suites.iter().any(wanted)
            });
        }
        if !self.curves.is_empty() {
            let wanted = |group| {
                CURVES.iter().any(|(name, curve)| {
                    *curve == group && self.curves.iter().any(|wanted| wanted == name)
                })
            };
            narrowed.kx_groups.retain(|group| wanted(group.name()));
        }
        if narrowed.kx_groups.is_empty() {
            return Err(UnknownCurves { wanted: self.curves.join(", ") });
        }
        Ok(Arc::new(narrowed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn cipher_suites_and_curves_are_narrowed_as_go_narrows_them() {
        const ONE: &str = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
        let all = BrokerTls::default().provider().unwrap();
        let narrow = BrokerTls {
            cipher_suites: names(&[ONE, "TLS_RSA_WITH_AES_128_CBC_SHA"]),
            curves: names(&["CurveP384", "CurveP521"]),
        };
        let narrowed = narrow.provider().unwrap();
        let of = |provider: &CryptoProvider, version| {
            let suites = provider.cipher_suites.iter();
            let names = suites.filter(|suite| suite.version().version == version);
            names.filter_map(|suite| suite.suite().as_str()).collect::<Vec<_>>()
        };
        assert_eq!(of(&narrowed, ProtocolVersion::TLSv1_2), [ONE]);
        let (tls13, before) =
            (of(&narrowed, ProtocolVersion::TLSv1_3), of(&all, ProtocolVersion::TLSv1_3));
        assert_eq!(tls13, before);
        let curves: Vec<_> = narrowed.kx_groups.iter().map(|group| group.name()).collect();
        assert_eq!(curves, [NamedGroup::secp384r1]);
        narrow.client_config(None, None).unwrap();
    }

    #[test]
    fn curves_that_nobody_has_are_refused_by_name() {
        let none = BrokerTls { curves: names(&["CurveP521"]), ..BrokerTls::default() };
        let error = none.client_config(None, None).unwrap_err().to_string();
        assert!(error.starts_with("no supported curve in CurveP521"), "{error}");
    }
}
