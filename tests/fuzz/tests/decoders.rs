//! Feeds damaged bytes to every public decoder. The decoders of storage nodes and of the consensus
//! log are private; their tests are in those crates.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::fs::FileExt;

use dfs_audit::export::{Header, Reader, line};
use dfs_audit::{Actor, Checkpoint, Head, Note, Record, RecordedPlace, Segment, Signature, Trail};
use dfs_common::config::{CipherLibrary, ClusterConfig};
use dfs_common::wire::keys::{KeyRequest, KeyResponse};
use dfs_common::wire::members::{GuestRequest, GuestResponse};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceChange, SetAccess, WrappedKey};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::{Hello, Introduction, Lane};
use dfs_common::{ClusterId, InodeId, NodeName, Role, SessionId, Timestamp, codec};
use dfs_crypto::token::{self, Claims, Confirmation, issuer};
use dfs_crypto::{CertificateAuthority, Credentials, KeyBinding, Keyring, RootKey, Verifier, identity_of};
use dfs_fuzz::{Fuzzer, decoder, golden, no_checksums};
use dfs_namespace::command::{Command, Outcome};
use dfs_namespace::store::keys;
use dfs_namespace::{Counters, DentryRow, HoldRow, InodeRow, LocksRow, OrphanRow, TrashRow, XattrRow};
use serde::Serialize;
use serde::de::DeserializeOwned;

const CLUSTER: ClusterId = ClusterId([7; 16]);

/// serde reserves at most 1 MiB for a sequence before it reads the first element, and sequences may
/// be nested.
const MESSAGE_MEMORY_BYTES: u64 = 8 << 20;

/// The longest text in these samples has some 10 KiB.
const TEXT_MEMORY_BYTES: u64 = 256 << 10;

/// Messages and rows have the same encoding.
fn encoded<T: Serialize + DeserializeOwned>() {
    let made = (0..16).filter_map(|seed| codec::encode(&Fuzzer::new(seed).make::<T>()).ok());
    let samples: Vec<Vec<u8>> = made.filter(|bytes| bytes.len() < 64 << 10).collect();
    assert!(samples.len() > 8, "most samples are too long");
    decoder(&samples, MESSAGE_MEMORY_BYTES, no_checksums, codec::decode::<T>);
}

#[test]
fn greetings_and_messages() {
    encoded::<(Hello, Lane)>();
    encoded::<(Hello, Introduction)>();
    encoded::<NodeName>();
    encoded::<dfs_common::Error>();
    encoded::<MetaRequest>();
    encoded::<MetaResponse>();
    encoded::<KeyRequest>();
    encoded::<KeyResponse>();
    encoded::<GuestRequest>();
    encoded::<GuestResponse>();
    encoded::<StorageRequest>();
    encoded::<StorageResponse>();
}

#[test]
fn messages_of_releases_keep_their_bytes() {
    golden::<(Hello, Lane)>("hello");
    golden::<(Hello, Introduction)>("introduction");
    golden::<dfs_common::Error>("error");
    golden::<MetaRequest>("meta-request");
    golden::<MetaResponse>("meta-response");
    golden::<KeyRequest>("key-request");
    golden::<KeyResponse>("key-response");
    golden::<GuestRequest>("guest-request");
    golden::<GuestResponse>("guest-response");
    golden::<StorageRequest>("storage-request");
    golden::<StorageResponse>("storage-response");
    golden::<Command>("meta-command");
}

#[test]
fn commands_and_rows_of_metadata_servers() {
    encoded::<Command>();
    encoded::<Outcome>();
    encoded::<Result<NamespaceChange, dfs_common::Error>>();
    encoded::<Counters>();
    encoded::<DentryRow>();
    encoded::<HoldRow>();
    encoded::<InodeRow>();
    encoded::<LocksRow>();
    encoded::<OrphanRow>();
    encoded::<TrashRow>();
    encoded::<XattrRow>();
    encoded::<dfs_namespace::state::HealthRow>();
    encoded::<dfs_common::AccessList>();
    encoded::<dfs_common::Conflict>();
    encoded::<dfs_common::HealthEvent>();
    encoded::<dfs_common::RoutingTable>();
    encoded::<dfs_common::Token>();
    encoded::<dfs_common::User>();
    encoded::<dfs_common::VolumeUsage>();
}

#[test]
fn policies_in_extended_attributes() {
    for (name, value) in [
        ("user.dfs.read_level", "QUORUM"),
        ("user.dfs.conflict", "keep-both"),
        ("user.dfs.trash", "7d"),
        ("user.dfs.profile", "billing"),
    ] {
        let decode = |bytes: &[u8]| dfs_common::PolicyChange::of_attribute(name.as_bytes(), bytes);
        decode(value.as_bytes()).unwrap();
        decoder(&[value.into()], TEXT_MEMORY_BYTES, no_checksums, decode);
    }
}

#[test]
fn access_lists_in_extended_attributes() {
    let samples = [
        "role:engineer user:alice=read,write role:public",
        "inherit:17",
        "adopt:17:none",
    ]
    .map(Vec::from);
    for sample in &samples {
        SetAccess::of_attribute(sample).unwrap();
    }
    decoder(&samples, TEXT_MEMORY_BYTES, no_checksums, SetAccess::of_attribute);
}

#[test]
fn keys_of_rows() {
    let samples = [keys::dentry(InodeId(5), keys::Slot(9))];
    decoder(&samples, 0, no_checksums, |key| {
        (keys::first_id(key), keys::slot_of(key), keys::trash_id(key))
    });
}

#[test]
fn configurations() {
    let sample = format!(
        "cluster = '{CLUSTER}'\ncredentials = 'keys'\ncipher_library = 'aes-gcm'\n\
         [node]\nname = 'meta-1'\nlisten = '0.0.0.0:7001'\ndata = 'data'\ncapacity_bytes = 1000\n\
         [[meta]]\nid = 1\naddress = '10.0.0.1:7001'\n"
    );
    let decode = |bytes: &[u8]| {
        let config: ClusterConfig = toml::from_str(&String::from_utf8_lossy(bytes)).ok()?;
        Some((config.cluster_id(), config.node?.node_name()))
    };
    assert!(matches!(decode(sample.as_bytes()), Some((Ok(_), Ok(_)))));
    decoder(&[sample.into()], TEXT_MEMORY_BYTES, no_checksums, decode);
}

fn records(count: u64) -> Vec<String> {
    let record = |number: u64| {
        let name = format!("file {number}");
        Record {
            inode: Some(InodeId(number)),
            at: Some(RecordedPlace::new(InodeId(1), name.as_bytes())),
            detail: "mode 644".into(),
            ..Record::new(
                Timestamp::from_nanos(number.cast_signed()),
                Actor::Certificate(NodeName::new(Role::Storage, 3)),
                SessionId(1),
                "create",
            )
        }
        .to_string()
    };
    (0..count).map(record).collect()
}

#[test]
fn segments_of_the_audit_trail() {
    let records = records(80);
    let mut head = Head::default();
    records[..7].iter().for_each(|record| head.push(record));
    let segment = [head.to_bytes(), records[7..].join("\n").into_bytes()].concat();
    decoder(&[segment], TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        let segment = Segment::read(bytes).ok()?;
        let sound = segment.records().filter(|record| Record::parse(record).is_ok());
        Some((sound.count(), segment.end().root(), Trail::open(0, 1, bytes.to_vec())))
    });
}

/// Writes the sum of a changed header into it.
fn mend_sum(bytes: &mut [u8]) {
    let Some(at) = bytes.windows(5).position(|word| word == b"\nsum ") else {
        return;
    };
    let sum = blake3::hash(&bytes[..=at]).to_hex();
    bytes[at + 5..]
        .iter_mut()
        .zip(sum[..16].bytes())
        .for_each(|(byte, new)| *byte = new);
}

#[test]
fn exported_audit_trails() {
    let records = records(20);
    let mut head = Head::default();
    let start = head.clone();
    let mut lines = String::new();
    for record in &records {
        head.push(record);
        lines += &line(&head, record);
    }
    let checkpoint = Checkpoint::new(CLUSTER, &head);
    let signature = Signature {
        signer: "meta-1".into(),
        key: [1; 4],
        bytes: vec![5; 64],
    };
    let note = Note {
        text: checkpoint.to_string(),
        signatures: vec![signature],
    };
    let notes = format!("{note}\n").repeat(3).into_bytes();
    let header = Header {
        note,
        checkpoint,
        servers: 3,
        authority: vec![1; 300],
        certificates: vec![vec![2; 300]],
        start,
    };
    let export = format!("{header}{lines}").into_bytes();
    decoder(&[export], TEXT_MEMORY_BYTES, mend_sum, |bytes| {
        Reader::open(bytes)?.verify(&[])
    });
    decoder(&[notes], TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        Note::parse_all(&String::from_utf8_lossy(bytes))
    });
}

#[test]
fn tokens_and_the_keys_that_verify_them() {
    let signer = token::Signer::load(&token::Signer::generate().unwrap()).unwrap();
    let claims = Claims {
        iss: issuer(CLUSTER),
        aud: issuer(CLUSTER),
        sub: "alice".into(),
        user_id: 1_000,
        role: vec!["engineer".into()],
        permissions: vec!["read".into()],
        file_access: vec!["/projects".into()],
        iat: 1,
        nbf: 1,
        exp: 60,
        jti: "00".repeat(16),
        cnf: Confirmation {
            kid: "client-1001".into(),
        },
    };
    let (text, keys) = (
        signer.sign(&claims).unwrap(),
        dfs_crypto::token::key_set([signer.public_key()]),
    );
    assert_eq!(token::verify(&text, &keys, CLUSTER, 30), Ok(claims));
    decoder(&[text.clone().into_bytes()], TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        (token::inspect(&text), token::verify(&text, &keys, CLUSTER, 30))
    });
    decoder(&[keys.into_bytes()], TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        token::verify(&text, &String::from_utf8_lossy(bytes), CLUSTER, 30)
    });
}

#[test]
fn certificates() {
    let authority = CertificateAuthority::generate(CLUSTER).unwrap();
    let member = authority.issue(NodeName::new(Role::Meta, 1)).unwrap();
    let signer = dfs_crypto::Signer::new(&member).unwrap();
    let ca = member.ca().unwrap();
    decoder(
        &[signer.certificate().to_vec()],
        TEXT_MEMORY_BYTES,
        no_checksums,
        |bytes| {
            let identity = identity_of(&bytes.to_vec().into());
            (
                identity,
                Verifier::new(&ca, bytes),
                Verifier::new(bytes, signer.certificate()),
            )
        },
    );
}

#[test]
fn files_with_credentials_and_keys() {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path();
    let authority = CertificateAuthority::generate(CLUSTER).unwrap();
    authority
        .issue(NodeName::new(Role::Meta, 1))
        .unwrap()
        .save(directory)
        .unwrap();
    RootKey::generate().unwrap().save(&directory.join("root.key")).unwrap();
    let credentials = || {
        Credentials::load(directory)
            .and_then(|loaded| dfs_crypto::Signer::new(&loaded))
            .is_ok()
    };
    let root_key = || RootKey::load(&directory.join("root.key")).is_ok();
    let loaders: [(_, &dyn Fn() -> bool); 3] = [
        ("cert.pem", &credentials),
        ("key.pem", &credentials),
        ("root.key", &root_key),
    ];
    for (name, loads) in loaders {
        let samples = [std::fs::read(directory.join(name)).unwrap()];
        // Overwritten in place: ext4 flushes a file that is closed after a truncation to nothing.
        let file = std::fs::File::options().write(true).open(directory.join(name)).unwrap();
        let decode = |bytes: &[u8]| {
            file.write_all_at(bytes, 0).unwrap();
            file.set_len(bytes.len() as u64).unwrap();
            loads()
        };
        decoder(&samples, TEXT_MEMORY_BYTES, no_checksums, decode);
        assert!(decode(&samples[0]), "{name}");
    }
}

#[test]
fn wrapped_file_keys() {
    let keyring = Keyring::from(&RootKey::generate().unwrap());
    let binding = KeyBinding {
        cluster: CLUSTER,
        volume: dfs_common::VolumeId::DEFAULT,
        data: dfs_common::DataId {
            origin: SessionId(1),
            number: 2,
        },
    };
    let WrappedKey { kek_version, bytes } = keyring.new_file_key(binding).unwrap();
    let samples = [bytes];
    decoder(&samples, TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        let wrapped = WrappedKey {
            kek_version,
            bytes: bytes.to_vec(),
        };
        assert_eq!(keyring.file_cipher(binding, &wrapped).is_ok(), bytes == samples[0]);
    });
}

#[test]
fn sealed_records() {
    let key = dfs_crypto::MetaKey::from_bytes([1; 32]);
    for library in [CipherLibrary::AwsLc, CipherLibrary::AesGcm] {
        let sealer = key.sealer(library).unwrap();
        let samples = [sealer.seal(b"place", b"content").unwrap()];
        decoder(&samples, TEXT_MEMORY_BYTES, no_checksums, |bytes| {
            assert_eq!(sealer.open(b"place", bytes).is_ok(), bytes == samples[0]);
        });
    }
}

#[test]
fn sealed_blocks() {
    let data = dfs_common::DataId {
        origin: SessionId(1),
        number: 2,
    };
    let (chunk, first) = (dfs_common::ChunkIndex(3), dfs_common::BlockIndex(4));
    let key = dfs_crypto::FileKey::from_bytes([1; 32]);
    let cipher = dfs_crypto::BlockCipher::new(CipherLibrary::AwsLc, CLUSTER, data, &key, 1).unwrap();
    let mut samples = [Vec::new()];
    cipher
        .seal(
            chunk,
            first,
            &[5; 4_100],
            &dfs_crypto::NonceSource::default(),
            &mut samples[0],
        )
        .unwrap();
    decoder(&samples, TEXT_MEMORY_BYTES, no_checksums, |bytes| {
        let opened = cipher.open(chunk, first, 4, 2, bytes, &mut [0; 4_100]);
        assert_eq!(opened.is_ok(), bytes == samples[0]);
    });
}
