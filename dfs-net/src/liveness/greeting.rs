//! The handshake between a watcher and the process that it watches, on their TCP connection.
//!
//! ```text
//! watcher   nonce 16 | name 12 (encoded with dfs_common::codec)
//! process   challenge 16 | proof 32
//! watcher   proof 32
//! ```
//! Each proof is a keyed BLAKE3 hash over both random numbers. Each watcher has its own key, which
//! it received over QUIC after its certificate was accepted. So strangers cannot take up places, no
//! one can impersonate a process, and an intercepted proof is useless on another connection.
//!
//! The watcher speaks first, so that the kernel can keep silent connections to itself; see
//! [`super::listener`].

use dfs_common::wire::WatchKey;
use dfs_common::{NodeName, codec};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::error::NetError;

const NUMBER_BYTES: usize = 16;
const PROOF_BYTES: usize = 32;
const NAME_BYTES: usize = 12;

type Number = [u8; NUMBER_BYTES];

/// Secret of one process. The keys of all watchers are derived from it.
pub(crate) struct WatchSecret([u8; 32]);

impl WatchSecret {
    pub(crate) fn draw() -> Result<Self, NetError> {
        Ok(Self(random()?))
    }

    pub(crate) fn key_of(&self, watcher: NodeName) -> WatchKey {
        let name = format!("watcher {watcher}");
        WatchKey(*blake3::keyed_hash(&self.0, name.as_bytes()).as_bytes())
    }
}

#[derive(Clone, Copy)]
enum Speaker {
    Watcher,
    Process,
}

/// `blake3::Hash` compares in constant time.
fn proof(key: &WatchKey, speaker: Speaker, challenge: Number, nonce: Number) -> blake3::Hash {
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    hasher.update(match speaker {
        Speaker::Watcher => b"watcher",
        Speaker::Process => b"process",
    });
    hasher.update(&challenge).update(&nonce);
    hasher.finalize()
}

/// The side of the watched process. Returns the name of the watcher if its proof is valid.
pub(crate) async fn receive(stream: &mut TcpStream, secret: &WatchSecret) -> Option<NodeName> {
    let mut hello = [0; NUMBER_BYTES + NAME_BYTES];
    stream.read_exact(&mut hello).await.ok()?;
    let (nonce, name) = hello.split_first_chunk()?;
    let name: NodeName = codec::decode(name).ok()?;
    let key = secret.key_of(name);
    let challenge: Number = random().ok()?;
    let mut answer = challenge.to_vec();
    answer.extend(proof(&key, Speaker::Process, challenge, *nonce).as_bytes());
    stream.write_all(&answer).await.ok()?;
    let mut shown = [0; PROOF_BYTES];
    stream.read_exact(&mut shown).await.ok()?;
    let valid = proof(&key, Speaker::Watcher, challenge, *nonce) == blake3::Hash::from_bytes(shown);
    valid.then_some(name)
}

/// The watcher's side. Returns whether the process that issued `key` is at the other end.
pub(crate) async fn introduce(stream: &mut TcpStream, me: NodeName, key: &WatchKey) -> bool {
    let exchange = async {
        let nonce: Number = random().ok()?;
        let mut hello = nonce.to_vec();
        hello.extend(codec::encode(&me).ok()?);
        stream.write_all(&hello).await.ok()?;
        let mut challenge: Number = [0; NUMBER_BYTES];
        stream.read_exact(&mut challenge).await.ok()?;
        let mut shown = [0; PROOF_BYTES];
        stream.read_exact(&mut shown).await.ok()?;
        if proof(key, Speaker::Process, challenge, nonce) != blake3::Hash::from_bytes(shown) {
            return None;
        }
        let answer = proof(key, Speaker::Watcher, challenge, nonce);
        stream.write_all(answer.as_bytes()).await.ok()
    };
    exchange.await.is_some()
}

fn random<const N: usize>() -> Result<[u8; N], NetError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(NetError::no_randomness)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use dfs_common::Role;
    use tokio::net::TcpListener;

    use super::*;

    const ME: NodeName = NodeName::new(Role::Client, 7);

    #[test]
    fn a_name_has_a_fixed_length() {
        assert_eq!(codec::encode(&ME).unwrap().len(), NAME_BYTES);
        assert_eq!(
            codec::encode(&NodeName::new(Role::Storage, u64::MAX)).unwrap().len(),
            NAME_BYTES
        );
    }

    async fn greet(secret: WatchSecret, me: NodeName, key: WatchKey) -> (Option<NodeName>, bool) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let watched = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            receive(&mut stream, &secret).await
        });
        let mut stream = TcpStream::connect(address).await.unwrap();
        let known = introduce(&mut stream, me, &key).await;
        drop(stream);
        (watched.await.unwrap(), known)
    }

    #[tokio::test]
    async fn only_who_was_given_a_key_watches_and_under_his_own_name() {
        let secret = WatchSecret::draw().unwrap();
        let key = secret.key_of(ME);
        assert_eq!(greet(secret, ME, key).await, (Some(ME), true));

        let secret = WatchSecret::draw().unwrap();
        let key = secret.key_of(ME);
        let other = NodeName::new(Role::Meta, 1);
        assert_eq!(greet(secret, other, key).await, (None, false));

        let another_process = WatchSecret::draw().unwrap();
        let key = WatchSecret::draw().unwrap().key_of(ME);
        assert_eq!(greet(another_process, ME, key).await, (None, false));
    }
}
