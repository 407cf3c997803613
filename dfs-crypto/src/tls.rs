//! TLS configurations: only TLS 1.3, certificates of the cluster's CA, no early data, no
//! resumption.
//!
//! TLS does not check whether a certificate has expired, because this machine's clock may be wrong.
//! `dfs-net` checks that with the time of the metadata group (docs/internals/access.md).

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};

use crate::certificate::{Credentials, Fingerprint, term_of};
use crate::error::Result;

/// Whether callers without a certificate may connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guests {
    Refused,
    Welcome,
}

pub fn server_config(credentials: &Credentials, alpn: &[u8], guests: Guests) -> Result<ServerConfig> {
    let authority = credentials.ca()?;
    let mut chain = vec![credentials.certificate()?];
    // A guest knows only its fingerprint.
    chain.extend((guests == Guests::Welcome).then(|| authority.clone()));
    let verifier = Verifier::new(Authority::Known(authority), guests);
    let mut config = ServerConfig::builder_with_provider(Arc::clone(&verifier.provider))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, credentials.key()?)?;
    config.alpn_protocols = vec![alpn.to_vec()];
    config.max_early_data_size = 0;
    config.send_tls13_tickets = 0;
    Ok(config)
}

pub fn client_config(credentials: &Credentials, alpn: &[u8]) -> Result<ClientConfig> {
    caller_config(Authority::Known(credentials.ca()?), Some(credentials), alpn)
}

/// For a caller without a certificate. It accepts servers of the authority with this fingerprint.
pub fn guest_config(authority: Fingerprint, alpn: &[u8]) -> Result<ClientConfig> {
    caller_config(Authority::Presented(authority), None, alpn)
}

fn caller_config(authority: Authority, own: Option<&Credentials>, alpn: &[u8]) -> Result<ClientConfig> {
    let verifier = Verifier::new(authority, Guests::Refused);
    let builder = ClientConfig::builder_with_provider(Arc::clone(&verifier.provider))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match own {
        Some(own) => builder.with_client_auth_cert(vec![own.certificate()?], own.key()?)?,
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![alpn.to_vec()];
    config.enable_early_data = false;
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Checks that `authority` has issued this certificate of a member, at whatever time.
pub(crate) fn verify_issued(authority: &[u8], certificate: &CertificateDer<'_>) -> Result<()> {
    let verifier = Verifier::new(Authority::Known(authority.to_vec().into()), Guests::Refused);
    verifier.verify_client_cert(certificate, &[], beginning(certificate)?)?;
    Ok(())
}

#[derive(Debug)]
enum Authority {
    Known(CertificateDer<'static>),
    /// The peer sends it along.
    Presented(Fingerprint),
}

/// Leaves every check to webpki, with a time at which the certificate was valid.
#[derive(Debug)]
struct Verifier {
    authority: Authority,
    guests: Guests,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn new(authority: Authority, guests: Guests) -> Arc<Self> {
        Arc::new(Self {
            authority,
            guests,
            provider: Arc::new(default_provider()),
        })
    }

    fn roots(&self, presented: &[CertificateDer<'_>]) -> Result<Arc<RootCertStore>, Error> {
        let authority = match &self.authority {
            Authority::Known(known) => Some(known),
            Authority::Presented(wanted) => presented.iter().find(|it| Fingerprint::of(it) == *wanted),
        };
        let mut roots = RootCertStore::empty();
        roots.add(authority.ok_or(CertificateError::UnknownIssuer)?.clone())?;
        Ok(Arc::new(roots))
    }
}

fn beginning(certificate: &CertificateDer<'_>) -> Result<UnixTime, Error> {
    let term = term_of(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let seconds = u64::try_from(term.from.to_parts().0).unwrap_or(0);
    Ok(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
}

/// The methods that both traits have.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls12_signature(message, certificate, signed, algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signed, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        presented: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        WebPkiServerVerifier::builder_with_provider(self.roots(presented)?, Arc::clone(&self.provider))
            .build()
            .map_err(|_| CertificateError::UnknownIssuer)?
            .verify_server_cert(certificate, &[], name, ocsp, beginning(certificate)?)
    }

    signatures!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.guests == Guests::Refused
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        presented: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        WebPkiClientVerifier::builder_with_provider(self.roots(presented)?, Arc::clone(&self.provider))
            .build()
            .map_err(|_| CertificateError::UnknownIssuer)?
            .verify_client_cert(certificate, &[], beginning(certificate)?)
    }

    signatures!();
}
