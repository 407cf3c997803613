//! Published test vectors for the primitives, as this crate calls them: those of Wycheproof, and
//! those of NIST and the RFCs in the Python package `cryptography-vectors`.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use aws_lc_rs::hkdf;
use dfs_common::config::CipherLibrary;
use dfs_common::{ClusterId, NodeName, Role};
use wycheproof::TestResult;

use crate::aead::Aead;
use crate::{CertificateAuthority, Verifier};

/// Checks one vector of AES-256-GCM with both libraries. Without `plain`, it must not open.
fn gcm([key, nonce, aad, sealed, tag]: [&[u8]; 5], plain: Option<&[u8]>) {
    for library in [CipherLibrary::AwsLc, CipherLibrary::AesGcm] {
        let aead = Aead::new(library, key.try_into().unwrap()).unwrap();
        let mut data = vec![0; sealed.len()];
        let opens = aead.open(nonce, aad, sealed, tag, &mut data).is_ok();
        assert_eq!(opens.then_some(&data[..]), plain);
        if opens {
            assert_eq!(aead.seal(nonce.try_into().unwrap(), aad, &mut data).unwrap(), tag);
            assert_eq!(data, sealed);
        }
    }
}

fn ed25519(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let authority = CertificateAuthority::generate(ClusterId([7; 16])).unwrap();
    let verifier = Verifier {
        identity: authority.issue(NodeName::new(Role::Meta, 1)).unwrap().identity(),
        public_key: public_key.to_vec(),
    };
    verifier.accepts(message, signature)
}

/// HKDF-SHA-256, from the library that HPKE and TLS get it from.
fn derive([secret, salt, info]: [&[u8]; 3], length: usize) -> Option<Vec<u8>> {
    struct Length(usize);
    impl hkdf::KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }
    let mut key = vec![0; length];
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    extracted.expand(&[info], Length(length)).ok()?.fill(&mut key).ok()?;
    Some(key)
}

#[test]
fn wycheproof() {
    let mut counts = [0; 3];
    let set = wycheproof::aead::TestSet::load(wycheproof::aead::TestName::AesGcm).unwrap();
    let groups = set.test_groups.into_iter();
    let groups = groups.filter(|group| (group.key_size, group.nonce_size, group.tag_size) == (256, 96, 128));
    for it in groups.flat_map(|group| group.tests) {
        let plain = (it.result == TestResult::Valid).then_some(&it.pt[..]);
        gcm([&it.key[..], &it.nonce, &it.aad, &it.ct, &it.tag], plain);
        counts[0] += 1;
    }
    let set = wycheproof::eddsa::TestSet::load(wycheproof::eddsa::TestName::Ed25519).unwrap();
    for group in set.test_groups {
        for it in group.tests {
            assert_eq!(
                ed25519(&group.key.pk, &it.msg, &it.sig),
                it.result == TestResult::Valid,
                "{}",
                it.tc_id
            );
            counts[1] += 1;
        }
    }
    let set = wycheproof::hkdf::TestSet::load(wycheproof::hkdf::TestName::HkdfSha256).unwrap();
    for it in set.test_groups.into_iter().flat_map(|group| group.tests) {
        let expected = (it.result == TestResult::Valid).then(|| it.okm.to_vec());
        assert_eq!(
            derive([&it.ikm[..], &it.salt, &it.info], it.size),
            expected,
            "{}",
            it.tc_id
        );
        counts[2] += 1;
    }
    println!("Wycheproof: AES-256-GCM, Ed25519, HKDF-SHA-256: {counts:?}");
    assert!(counts.iter().all(|&count| count > 50), "{counts:?}");
}

/// The cases in a file of lines `NAME = HEX`. Each begins with its `count`.
fn cases(text: &str) -> Vec<BTreeMap<String, Vec<u8>>> {
    let case = |text: &str| {
        let lines = text.lines().filter_map(|line| line.split_once('='));
        let field = |(name, value): (&str, &str)| Some((name.trim().to_owned(), hex::decode(value.trim()).ok()?));
        lines.filter_map(field).collect()
    };
    text.to_lowercase().split("\ncount").skip(1).map(case).collect()
}

#[test]
#[ignore = "long: cargo xtask long access"]
fn nist_and_rfcs() {
    let scratch = tempfile::tempdir().unwrap();
    let mut pip = Command::new("python3");
    pip.args(["-m", "pip", "install", "-q", "cryptography-vectors", "--target"]);
    assert!(pip.arg(scratch.path()).status().unwrap().success());
    let read = |name: &str| fs::read_to_string(scratch.path().join("cryptography_vectors").join(name)).unwrap();
    let mut counts = [0; 3];
    for name in ["gcmDecrypt256", "gcmEncryptExtIV256"] {
        for it in cases(&read(&format!("ciphers/AES/GCM/{name}.rsp"))) {
            if (it["iv"].len(), it["tag"].len()) == (12, 16) {
                gcm(
                    ["key", "iv", "aad", "ct", "tag"].map(|name| &it[name][..]),
                    it.get("pt").map(Vec::as_slice),
                );
                counts[0] += 1;
            }
        }
    }
    for line in read("asymmetric/Ed25519/sign.input").lines() {
        let fields: Vec<_> = line.split(':').map(|field| hex::decode(field).unwrap()).collect();
        assert!(ed25519(&fields[1], &fields[2], &fields[3][..64]));
        counts[1] += 1;
    }
    for it in cases(&read("KDF/rfc-5869-HKDF-SHA256.txt")) {
        let derived = derive(["ikm", "salt", "info"].map(|name| &it[name][..]), it["okm"].len());
        assert_eq!(derived.as_ref(), Some(&it["okm"]));
        counts[2] += 1;
    }
    println!("NIST and RFCs: AES-256-GCM, Ed25519, HKDF-SHA-256: {counts:?}");
    assert!(counts.iter().all(|&count| count >= 3), "{counts:?}");
}
