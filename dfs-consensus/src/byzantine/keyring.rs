//! The keys with which the servers sign, which are those of their certificates, and the bans.

use std::collections::{BTreeMap, BTreeSet};

use dfs_bft::{Evidence, Keys, Signature};
use dfs_common::wire::byzantine::Ban;
use dfs_common::{CertificateIssue, ClusterId, MetaId, Role, codec};
use dfs_crypto::signature::{Signer, Verifier};
use dfs_crypto::{Credentials, CryptoError};
use parking_lot::RwLock;

/// Neither a TLS handshake nor a checkpoint of the audit trail begins like this.
fn in_context(cluster: ClusterId, message: &[u8]) -> Vec<u8> {
    [b"dfs-bft1".as_slice(), &cluster.0, message].concat()
}

/// A metadata server's certificate.
#[derive(Debug)]
struct ServerKey {
    verifier: Verifier,
    certificate: Vec<u8>,
}

impl ServerKey {
    fn new(authority: &[u8], certificate: Vec<u8>) -> Option<Self> {
        let verifier = Verifier::new(authority, &certificate).ok()?;
        (verifier.identity.name.role == Role::Meta).then_some(Self { verifier, certificate })
    }

    const fn server(&self) -> MetaId {
        MetaId(self.verifier.identity.name.number)
    }

    const fn issue(&self) -> CertificateIssue {
        self.verifier.identity.issue
    }
}

/// It only verifies.
impl Keys for ServerKey {
    fn sign(&self, _: &[u8]) -> Signature {
        Signature([[0; 32]; 2])
    }

    fn verify(&self, by: MetaId, message: &[u8], signature: &Signature) -> bool {
        by == self.server()
            && self.verifier.accepts(
                &in_context(self.verifier.identity.cluster, message),
                signature.0.as_flattened(),
            )
    }
}

/// What the proof of a ban shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conviction {
    pub server: MetaId,
    pub issue: CertificateIssue,
    pub height: u64,
    pub round: u32,
    /// `proposal`, `prevote` or `precommit`.
    pub phase: &'static str,
    /// What each statement is for: the start of a block's hash, or `nothing`.
    pub blocks: [String; 2],
}

impl Conviction {
    /// Checks a proof with nothing but the certificate of the cluster's authority, in DER.
    pub fn check(authority: &[u8], proof: &[u8]) -> Option<Self> {
        let (evidence, certificate): (Evidence, Vec<u8>) = codec::decode(proof).ok()?;
        let signer = ServerKey::new(authority, certificate).filter(|signer| evidence.holds(signer))?;
        let first = evidence.0[0].what;
        Some(Self {
            server: signer.server(),
            issue: signer.issue(),
            height: first.height,
            round: first.round,
            phase: match first.phase {
                dfs_bft::Phase::Propose => "proposal",
                dfs_bft::Phase::Prevote => "prevote",
                dfs_bft::Phase::Precommit => "precommit",
            },
            blocks: evidence.0.map(|it| {
                it.what
                    .block
                    .map_or_else(|| "nothing".to_owned(), |block| block.to_string())
            }),
        })
    }
}

#[derive(Debug)]
pub(super) struct Keyring {
    cluster: ClusterId,
    signer: Signer,
    authority: Vec<u8>,
    /// The highest issue of each server. A replaced machine signs nothing that counts.
    members: RwLock<BTreeMap<MetaId, ServerKey>>,
    bans: RwLock<BTreeMap<MetaId, Ban>>,
}

impl Keyring {
    pub(super) fn new(credentials: &Credentials) -> Result<Self, CryptoError> {
        let this = Self {
            cluster: credentials.cluster(),
            signer: Signer::new(credentials)?,
            authority: credentials.ca()?.to_vec(),
            members: RwLock::default(),
            bans: RwLock::default(),
        };
        this.learn(this.signer.certificate().to_vec());
        Ok(this)
    }

    /// Takes a certificate from anybody: the authority has signed it.
    pub(super) fn learn(&self, certificate: Vec<u8>) {
        let Some(new) = ServerKey::new(&self.authority, certificate) else {
            return;
        };
        let mut members = self.members.write();
        if members
            .get(&new.server())
            .is_none_or(|known| known.issue() < new.issue())
        {
            members.insert(new.server(), new);
        }
    }

    pub(super) fn issues(&self) -> BTreeMap<MetaId, CertificateIssue> {
        self.members
            .read()
            .iter()
            .map(|(&server, known)| (server, known.issue()))
            .collect()
    }

    /// The certificates that are newer than these.
    pub(super) fn newer_than(&self, issues: &BTreeMap<MetaId, CertificateIssue>) -> Vec<Vec<u8>> {
        let members = self.members.read();
        let newer = members
            .iter()
            .filter(|(server, known)| issues.get(server) < Some(&known.issue()));
        newer.map(|(_, known)| known.certificate.clone()).collect()
    }

    pub(super) fn convict(&self, evidence: &Evidence) {
        let ban = self.members.read().get(&evidence.server()).and_then(|known| {
            let proof = codec::encode(&(evidence, &known.certificate)).ok()?;
            Some(Ban {
                server: known.server(),
                issue: known.issue(),
                proof,
            })
        });
        if let Some(ban) = ban {
            self.ban(&ban);
        }
    }

    pub(super) fn ban(&self, ban: &Ban) -> bool {
        if self.bans.read().get(&ban.server) == Some(ban) {
            return true;
        }
        let found = Conviction::check(&self.authority, &ban.proof);
        let Some(found) = found.filter(|it| (it.server, it.issue) == (ban.server, ban.issue)) else {
            return false;
        };
        let mut bans = self.bans.write();
        if bans.get(&ban.server).is_none_or(|known| known.issue < ban.issue) {
            let Conviction {
                server,
                height,
                round,
                phase,
                ..
            } = found;
            tracing::error!(%server, height, round, phase, "a metadata server has contradicted itself, and is banned");
            bans.insert(server, ban.clone());
        }
        true
    }

    /// Those whose machines have not been replaced.
    pub(super) fn bans(&self) -> Vec<Ban> {
        let (members, bans) = (self.members.read(), self.bans.read());
        bans.values()
            .filter(|ban| members.get(&ban.server).is_none_or(|known| known.issue() <= ban.issue))
            .cloned()
            .collect()
    }

    pub(super) fn banned(&self) -> BTreeSet<MetaId> {
        self.bans().iter().map(|ban| ban.server).collect()
    }

    pub(super) fn is_banned(&self, server: MetaId) -> bool {
        self.banned().contains(&server)
    }
}

impl Keys for Keyring {
    fn sign(&self, message: &[u8]) -> Signature {
        let bytes = self.signer.sign(&in_context(self.cluster, message));
        Signature(std::array::from_fn(|half| {
            std::array::from_fn(|at| bytes[32 * half + at])
        }))
    }

    fn verify(&self, by: MetaId, message: &[u8], signature: &Signature) -> bool {
        self.members
            .read()
            .get(&by)
            .is_some_and(|known| known.verify(by, message, signature))
    }
}
