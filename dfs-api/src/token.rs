//! Bearer tokens: `dfsapi1.EXPIRY.CERTIFICATE.SIGNATURE`, signed with the key of that certificate.
//!
//! A token stands for its certificate, and ends with it. So no server stores tokens, and a token
//! reveals no key.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use dfs_command::Outcome;
use dfs_common::Timestamp;
use dfs_crypto::signature::{Signer, Verifier};
use dfs_crypto::{Credentials, PeerIdentity};

/// Nothing else that a member signs begins like this.
const PREFIX: &str = "dfsapi1.";

pub fn issue_token(credentials: &Credentials, until: Timestamp) -> Outcome<String> {
    let signer = Signer::new(credentials)?;
    let signed = format!("{PREFIX}{}.{}", until.to_parts().0, BASE64.encode(signer.certificate()));
    Ok(format!("{signed}.{}", BASE64.encode(signer.sign(signed.as_bytes()))))
}
pub(crate) fn verify(token: &str, authority: &[u8], now: Timestamp) -> Option<PeerIdentity> {
    let (signed, signature) = token.rsplit_once('.')?;
    let (until, certificate) = signed.strip_prefix(PREFIX)?.split_once('.')?;
    let verifier = Verifier::new(authority, &BASE64.decode(certificate).ok()?).ok()?;
    let is_valid = verifier.accepts(signed.as_bytes(), &BASE64.decode(signature).ok()?)
        && now.to_parts().0 < until.parse().ok()?;
    is_valid.then_some(verifier.identity)
}

#[cfg(test)]
mod tests {
    use dfs_crypto::certificate::CertificateAuthority;

    use super::*;

    #[test]
    fn a_token_counts_only_unchanged_in_time_and_in_its_cluster() {
        let member = || {
            let authority = CertificateAuthority::generate(dfs_common::ClusterId([1; 16])).unwrap();
            authority.issue("admin-1".parse().unwrap()).unwrap()
        };
        let (own, at) = (member(), |seconds| Timestamp::from_parts(seconds, 0));
        let (token, authority) = (issue_token(&own, at(100)).unwrap(), own.ca().unwrap());
        assert_eq!(verify(&token, &authority, at(99)), Some(own.identity()));
        assert_eq!(verify(&token, &authority, at(100)), None);
        assert_eq!(verify(&token, &member().ca().unwrap(), at(99)), None);
        for place in 0..token.len() {
            let mut changed = token.clone();
            changed.replace_range(place..=place, if &token[place..=place] == "7" { "8" } else { "7" });
            assert_eq!(verify(&changed, &authority, at(99)), None, "{place}");
        }
    }
}
