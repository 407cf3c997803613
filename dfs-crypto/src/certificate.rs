//! Certificates that identify the members of a cluster. Each cluster has one CA. Each member has a
//! certificate with a URI SAN that names cluster, role and number:
//! `dfs://<cluster>/<role>/<number>`, followed by `/<issue>` if the machine replaced another one.
//! TLS itself checks the DNS SAN `<role>-<number>.dfs`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use dfs_common::wire::members::MemberKey;
use dfs_common::{Cause, CertificateIssue, ClusterId, NodeName, Role, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ED25519, PublicKeyData, SanType, SerialNumber, SignatureAlgorithm,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
use zeroize::Zeroizing;

use crate::error::{CryptoError, Result};
use crate::file;
use crate::key::fresh_secret;
use crate::term::{Renewal, Term};

/// A further name in the certificate of a log-in.
const LOGIN_URI: &str = "dfs:login";

/// The CA of one cluster.
#[derive(derive_more::Debug)]
#[debug("CertificateAuthority({cluster})")]
pub struct CertificateAuthority {
    cluster: ClusterId,
    certificate_pem: String,
    key: KeyPair,
}

/// A member's certificate, its private key, and the CA that it trusts.
#[derive(Clone, derive_more::Debug)]
#[debug("Credentials({} of {})", identity.name, identity.cluster)]
pub struct Credentials {
    identity: PeerIdentity,
    ca_pem: String,
    certificate_pem: String,
    key_pem: Zeroizing<String>,
}

/// The identity in a verified certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PeerIdentity {
    pub cluster: ClusterId,
    pub name: NodeName,
    pub issue: CertificateIssue,
    pub term: Term,
}

/// The name that TLS checks: `meta-1.dfs`.
#[must_use]
pub fn dns_name(name: NodeName) -> String {
    format!("{name}.dfs")
}

impl CertificateAuthority {
    /// A new CA, with a fresh Ed25519 key.
    pub fn generate(cluster: ClusterId) -> Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let mut params = CertificateParams::new(Vec::new())?;
        params
            .distinguished_name
            .push(DnType::CommonName, format!("dfs cluster {cluster}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.subject_alt_names = vec![SanType::URI(uri(cluster, "ca")?)];
        validity(&mut params, Term::LASTING);
        let certificate_pem = params.self_signed(&key)?.pem();
        Ok(Self {
            cluster,
            certificate_pem,
            key,
        })
    }

    /// A secret for another purpose, which reveals nothing about the authority's key.
    pub(crate) fn derive(&self, purpose: &str) -> zeroize::Zeroizing<[u8; 32]> {
        blake3::derive_key(purpose, self.key.serialized_der()).into()
    }

    /// Reads `ca.pem` and `ca.key`.
    pub fn load(directory: &Path) -> Result<Self> {
        let certificate = file::read_secret(&directory.join("ca.pem"))?;
        Self::parse(&certificate, &file::read_secret(&directory.join("ca.key"))?, directory)
    }

    /// Errors name the files in `directory`.
    pub fn parse(certificate_pem: &str, key_pem: &str, directory: &Path) -> Result<Self> {
        let key = KeyPair::from_pem(key_pem).map_err(|error| CryptoError::bad_file(directory.join("ca.key"), error))?;
        let certificate = first_certificate(certificate_pem, &directory.join("ca.pem"))?;
        let (cluster, _) = split_uri(&uri_of(&certificate)?)?;
        Ok(Self {
            cluster,
            certificate_pem: certificate_pem.to_owned(),
            key,
        })
    }

    /// Its private key in PEM, for a backup.
    #[must_use]
    pub fn expose_key(&self) -> Zeroizing<String> {
        Zeroizing::new(self.key.serialize_pem())
    }

    /// What seals the small secrets that key servers share, such as a provider's password.
    pub fn sealer(&self) -> Result<crate::record::RecordSealer> {
        crate::record::RecordSealer::new(
            dfs_common::config::CipherLibrary::default(),
            &self.derive("dfs 2026-12 secrets of key servers"),
        )
    }

    /// Writes `ca.pem` and `ca.key` (both readable only by the owner) into an existing directory.
    pub fn save(&self, directory: &Path) -> Result<()> {
        file::save_secret(&directory.join("ca.pem"), self.certificate_pem.as_bytes())?;
        file::save_secret(&directory.join("ca.key"), self.expose_key().as_bytes())
    }

    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Issues a certificate for one member, with a new key.
    pub fn issue(&self, name: NodeName) -> Result<Credentials> {
        self.issue_again(name, CertificateIssue(0))
    }

    /// The same for a machine that replaces another one of this name.
    pub fn issue_again(&self, name: NodeName, issue: CertificateIssue) -> Result<Credentials> {
        self.issue_for(name, issue, Term::LASTING)
    }

    /// The same with this term.
    pub fn issue_for(&self, name: NodeName, issue: CertificateIssue, term: Term) -> Result<Credentials> {
        let applicant = Applicant::generate()?;
        let certificate = self.certify((name, issue), applicant.key()?, term)?;
        applicant.admitted(self.certificate_pem.clone(), certificate)
    }

    /// A certificate in PEM, for a key whose private half is elsewhere.
    pub fn certify(&self, (name, issue): (NodeName, CertificateIssue), key: MemberKey, term: Term) -> Result<String> {
        let mut params = CertificateParams::new(vec![dns_name(name)])?;
        params.distinguished_name.push(DnType::CommonName, name.to_string());
        let mut who = format!("{}/{}", name.role, name.number);
        if issue > CertificateIssue(0) {
            who = format!("{who}/{issue}");
        }
        params.subject_alt_names.push(SanType::URI(uri(self.cluster, &who)?));
        if term.renewal == Renewal::ByLogin {
            params.subject_alt_names.push(SanType::URI(LOGIN_URI.try_into()?));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        params.serial_number = Some(SerialNumber::from_slice(&fresh_secret()?[..16]));
        validity(&mut params, term);
        let issuer = Issuer::from_ca_cert_pem(&self.certificate_pem, &self.key)?;
        Ok(params.signed_by(&Ed25519(key), &issuer)?.pem())
    }

    /// Its own certificate, in PEM.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }
}

struct Ed25519(MemberKey);

impl PublicKeyData for Ed25519 {
    fn der_bytes(&self) -> &[u8] {
        &self.0.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}

/// The SHA-256 hash of an authority's certificate, as `openssl x509 -fingerprint -sha256` has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    #[must_use]
    pub fn of(certificate: &[u8]) -> Self {
        let hash = digest(&SHA256, certificate);
        Self(std::array::from_fn(|at| hash.as_ref()[at]))
    }
}

/// A private key that has no certificate yet.
#[derive(derive_more::Debug)]
#[debug("Applicant(..)")]
pub struct Applicant(KeyPair);

impl Applicant {
    pub fn generate() -> Result<Self> {
        Ok(Self(KeyPair::generate_for(&PKCS_ED25519)?))
    }

    pub fn key(&self) -> Result<MemberKey> {
        member_key(self.0.der_bytes())
    }

    /// The key in this file. A new one is saved there first, so that a join can be repeated.
    pub fn kept_at(path: &Path) -> Result<Self> {
        if !path.exists() {
            file::save_secret(path, Zeroizing::new(Self::generate()?.0.serialize_pem()).as_bytes())?;
        }
        let key = KeyPair::from_pem(&file::read_secret(path)?).map_err(|error| CryptoError::bad_file(path, error))?;
        Ok(Self(key))
    }

    /// The credentials with these certificates of the authority and of this key, both in PEM.
    pub fn admitted(&self, ca_pem: String, certificate_pem: String) -> Result<Credentials> {
        Credentials::checked(
            ca_pem,
            certificate_pem,
            Zeroizing::new(self.0.serialize_pem()),
            self.key()?,
        )
    }
}

impl Credentials {
    /// Reads `ca.pem`, `cert.pem` and `key.pem`.
    pub fn load(directory: &Path) -> Result<Self> {
        let certificate_path = directory.join("cert.pem");
        let certificate_pem = file::read_secret(&certificate_path)?;
        let identity = identity_of(&first_certificate(&certificate_pem, &certificate_path)?)
            .map_err(|error| CryptoError::bad_file(certificate_path, error))?;
        Ok(Self {
            identity,
            ca_pem: file::read_secret(&directory.join("ca.pem"))?.to_string(),
            certificate_pem: certificate_pem.to_string(),
            key_pem: file::read_secret(&directory.join("key.pem"))?,
        })
    }

    fn checked(ca_pem: String, certificate_pem: String, key_pem: Zeroizing<String>, key: MemberKey) -> Result<Self> {
        let certificate = first_certificate(&certificate_pem, Path::new("cert.pem"))?;
        let credentials = Self {
            identity: identity_of(&certificate)?,
            ca_pem,
            certificate_pem,
            key_pem,
        };
        if credentials.member_key()? != key {
            return Err(CryptoError::BadCertificate("it is for another key".into()));
        }
        Ok(credentials)
    }

    /// The same with a later certificate, in PEM.
    pub fn with_certificate(&self, certificate: String) -> Result<Self> {
        let renewed = Self::checked(
            self.ca_pem.clone(),
            certificate,
            self.key_pem.clone(),
            self.member_key()?,
        )?;
        if !renewed.succeeds(self) {
            let why = "it is older than the present one; check the clocks of the key servers";
            return Err(CryptoError::BadCertificate(why.into()));
        }
        Ok(renewed)
    }

    /// Whether these are later credentials of the same member.
    #[must_use]
    pub fn succeeds(&self, other: &Self) -> bool {
        let order = |of: &Self| (of.issue(), of.identity.term.from);
        (self.name(), &self.ca_pem) == (other.name(), &other.ca_pem)
            && self.certificate_pem != other.certificate_pem
            && order(self) >= order(other)
    }

    /// Replaces `cert.pem`, unless the directory has got another key in the meantime.
    pub fn save_certificate(&self, directory: &Path) -> Result<()> {
        let _lock = file::lock(directory)?;
        if file::read_secret(&directory.join("key.pem"))? != self.key_pem {
            return Ok(());
        }
        file::save_secret(&directory.join("cert.pem"), self.certificate_pem.as_bytes())
    }

    pub fn member_key(&self) -> Result<MemberKey> {
        member_key(&parse(&self.certificate()?)?.public_key().subject_public_key.data)
    }

    #[must_use]
    pub const fn identity(&self) -> PeerIdentity {
        self.identity
    }

    /// Writes the three files. Creates the directory if necessary.
    pub fn save(&self, directory: &Path) -> Result<()> {
        fs::create_dir_all(directory).map_err(file::at(directory))?;
        let _lock = file::lock(directory)?;
        file::save_secret(&directory.join("ca.pem"), self.ca_pem.as_bytes())?;
        file::save_secret(&directory.join("cert.pem"), self.certificate_pem.as_bytes())?;
        file::save_secret(&directory.join("key.pem"), self.key_pem.as_bytes())
    }

    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.identity.cluster
    }

    #[must_use]
    pub const fn name(&self) -> NodeName {
        self.identity.name
    }

    /// See [`PeerIdentity::issue`].
    #[must_use]
    pub const fn issue(&self) -> CertificateIssue {
        self.identity.issue
    }

    /// The certificate of the authority that this member trusts.
    pub fn ca(&self) -> Result<CertificateDer<'static>> {
        first_certificate(&self.ca_pem, Path::new("ca.pem"))
    }

    pub(crate) fn certificate(&self) -> Result<CertificateDer<'static>> {
        first_certificate(&self.certificate_pem, Path::new("cert.pem"))
    }

    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>> {
        PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes()).map_err(|error| CryptoError::bad_file("key.pem", error))
    }
}

/// Reads a certificate in PEM. Returns it in DER.
pub fn read_certificate(path: &Path) -> Result<CertificateDer<'static>> {
    first_certificate(&file::read_secret(path)?, path)
}

/// The identity in a certificate that TLS has already verified.
///
/// # Errors
/// `BadCertificate` when there is no URI SAN of the form `dfs://<cluster>/<role>/<number>` or
/// `dfs://<cluster>/<role>/<number>/<issue>`.
pub fn identity_of(certificate: &CertificateDer<'_>) -> Result<PeerIdentity> {
    let (cluster, rest) = split_uri(&uri_of(certificate)?)?;
    let bad = || CryptoError::BadCertificate(format!("{rest:?} is neither role/number nor role/number/issue").into());
    let (role, number) = rest.split_once('/').ok_or_else(bad)?;
    let (number, issue) = number.split_once('/').unwrap_or((number, "0"));
    let role: Role = role.parse().map_err(|_| bad())?;
    let number = number.parse().map_err(|_| bad())?;
    Ok(PeerIdentity {
        cluster,
        name: NodeName::new(role, number),
        issue: CertificateIssue(issue.parse().map_err(|_| bad())?),
        term: term_of(certificate)?,
    })
}

pub(crate) fn term_of(certificate: &CertificateDer<'_>) -> Result<Term> {
    let parsed = parse(certificate)?;
    let is_login = uris(&parsed)?.contains(&LOGIN_URI);
    Ok(Term {
        from: Timestamp::from_parts(parsed.validity().not_before.timestamp(), 0),
        until: Timestamp::from_parts(parsed.validity().not_after.timestamp(), 0),
        renewal: if is_login { Renewal::ByLogin } else { Renewal::Automatic },
    })
}

fn member_key(bytes: &[u8]) -> Result<MemberKey> {
    let key = bytes.try_into().map(MemberKey);
    key.map_err(|_| CryptoError::BadCertificate("its key is not Ed25519".into()))
}

pub(crate) fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>> {
    let parsed = X509Certificate::from_der(certificate);
    Ok(parsed.map_err(|error| CryptoError::BadCertificate(error.into()))?.1)
}

fn uris<'a>(certificate: &X509Certificate<'a>) -> Result<Vec<&'a str>> {
    let names = certificate.subject_alternative_name();
    let names = names.map_err(|error| CryptoError::BadCertificate(error.into()))?;
    let uri = |name: &GeneralName<'a>| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    };
    let names = names.iter().flat_map(|names| &names.value.general_names);
    Ok(names.filter_map(uri).collect())
}

fn uri_of(certificate: &CertificateDer<'_>) -> Result<String> {
    let found = uris(&parse(certificate)?)?
        .into_iter()
        .find(|uri| uri.starts_with("dfs://"));
    found
        .map(str::to_owned)
        .ok_or_else(|| CryptoError::BadCertificate("it has no dfs:// name".into()))
}

fn split_uri(uri: &str) -> Result<(ClusterId, String)> {
    let bad = || CryptoError::BadCertificate(format!("{uri:?} is not dfs://cluster/role/number").into());
    let (cluster, rest) = uri
        .strip_prefix("dfs://")
        .and_then(|rest| rest.split_once('/'))
        .ok_or_else(bad)?;
    Ok((cluster.parse().map_err(|_| bad())?, rest.to_owned()))
}

fn uri(cluster: ClusterId, rest: &str) -> Result<rcgen::string::Ia5String> {
    Ok(format!("dfs://{cluster}/{rest}").try_into()?)
}

fn validity(params: &mut CertificateParams, term: Term) {
    let date = |time: Timestamp| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(u64::try_from(time.to_parts().0).unwrap_or(0))
    };
    (params.not_before, params.not_after) = (date(term.from), date(term.until));
}

fn first_certificate(pem: &str, path: &Path) -> Result<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(pem.as_bytes())
        .map_err(|error| CryptoError::bad_file(path, Cause::context("no certificate in PEM", error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_keeps_the_key_and_never_goes_back() {
        let directory = tempfile::tempdir().unwrap();
        let ca = CertificateAuthority::generate(ClusterId([7; 16])).unwrap();
        let (name, issue) = (NodeName::new(Role::Client, 3), CertificateIssue(1));
        let term = |day: i64| Term::new(Timestamp::from_parts(day * 86_400, 0), Term::USUAL, Renewal::ByLogin);
        let (first, other) = (
            ca.issue_for(name, issue, term(20_000)).unwrap(),
            ca.issue(name).unwrap(),
        );
        let renewed = |of: &Credentials, day| {
            first.with_certificate(ca.certify((name, issue), of.member_key().unwrap(), term(day)).unwrap())
        };
        assert!(renewed(&first, 19_999).is_err() && renewed(&other, 20_001).is_err());
        let second = renewed(&first, 20_001).unwrap();
        for (before, after) in [(&first, term(20_001)), (&other, Term::LASTING)] {
            before.save(directory.path()).unwrap();
            second.save_certificate(directory.path()).unwrap();
            assert_eq!(Credentials::load(directory.path()).unwrap().identity().term, after);
        }
    }

    #[test]
    fn issued_certificates_say_who_they_are_and_survive_their_files() {
        let directory = tempfile::tempdir().unwrap();
        let ca = CertificateAuthority::generate(ClusterId([7; 16])).unwrap();
        ca.save(directory.path()).unwrap();
        let ca = CertificateAuthority::load(directory.path()).unwrap();
        assert_eq!(ca.cluster(), ClusterId([7; 16]));
        let name = NodeName::new(Role::Storage, 3);
        let at = directory.path().join("storage-3");
        ca.issue(name).unwrap().save(&at).unwrap();
        let loaded = Credentials::load(&at).unwrap();
        assert_eq!((loaded.cluster(), loaded.name()), (ca.cluster(), name));
        assert_eq!(
            identity_of(&loaded.certificate().unwrap()).unwrap(),
            PeerIdentity {
                cluster: ca.cluster(),
                name,
                issue: CertificateIssue(0),
                term: Term::LASTING,
            }
        );
        let again = ca.issue_again(name, CertificateIssue(2)).unwrap();
        let identity = identity_of(&again.certificate().unwrap()).unwrap();
        assert_eq!((identity.name, identity.issue), (name, CertificateIssue(2)));
        assert!(identity_of(&loaded.ca().unwrap()).is_err(), "the CA is nobody");
        assert!(
            Credentials::load(&directory.path().join("none"))
                .unwrap_err()
                .to_string()
                .contains("none")
        );
    }
}
