//! A program with valid credentials that speaks to metadata and key servers itself.

use std::fs;
use std::path::Path;
use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::keys::{KeyClaim, KeyRequest, KeyResponse, KeyUse};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::{InodeId, Result, Role, SessionId};
use dfs_crypto::{Credentials, Keks, Recipient};
use dfs_net::{Endpoint, GroupLeader};
use dfs_tests::DevCluster;
use tokio::time::Instant;

const DEADLINE: Duration = Duration::from_secs(10);

pub(super) struct Member {
    meta: GroupLeader,
    keys: GroupLeader,
    runtime: tokio::runtime::Runtime,
}

impl Member {
    pub(super) fn new(cluster: &DevCluster, credentials: &Path) -> Self {
        let config: ClusterConfig = toml::from_str(&fs::read_to_string(cluster.config()).unwrap()).unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let credentials = Credentials::load(credentials).unwrap();
        let endpoint = runtime.block_on(Endpoint::client(&credentials)).unwrap();
        Self {
            meta: GroupLeader::new(endpoint.clone(), Role::Meta, config.meta_addresses()).unwrap(),
            keys: GroupLeader::new(endpoint, Role::Keys, config.key_addresses()).unwrap(),
            runtime,
        }
    }

    pub(super) fn host(cluster: &DevCluster) -> Self {
        Self::new(cluster, &cluster.data.join("credentials"))
    }

    pub(super) fn meta(&self, request: &MetaRequest) -> Result<MetaResponse> {
        self.runtime.block_on(self.meta.ask(request, Instant::now() + DEADLINE))
    }

    pub(super) fn keys(&self, request: &KeyRequest) -> Result<KeyResponse> {
        self.runtime.block_on(self.keys.ask(request, Instant::now() + DEADLINE))
    }

    /// A rotation waits for the sessions of hosts, so this one is closed at once.
    pub(super) fn in_session<T>(&self, work: impl FnOnce(SessionId) -> T) -> T {
        let label = "test".to_owned();
        let Ok(MetaResponse::SessionOpened { session, .. }) =
            self.meta(&Update::OpenSession { label, token: None }.once())
        else {
            panic!("no session");
        };
        let outcome = work(session);
        self.meta(&MetaRequest::CloseSession { session }).unwrap();
        outcome
    }

    /// The attributes of what is at this path on a mount, as the metadata group has them.
    pub(super) fn attributes(&self, path: &Path) -> Attributes {
        let inode = InodeId(std::os::unix::fs::MetadataExt::ino(&fs::metadata(path).unwrap()));
        let reads = vec![NamespaceRead::GetAttributes { inode }];
        match self.in_session(|session| self.meta(&MetaRequest::Read { session, reads })) {
            Ok(MetaResponse::Read(mut answers)) => match answers.pop() {
                Some(Ok(NamespaceAnswer::Attributes(attributes))) => attributes,
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn fetch(&self, claim: KeyClaim) -> Result<Keks> {
        let recipient = Recipient::generate().unwrap();
        let (purpose, to) = (KeyUse::Open, recipient.public_key());
        match self.keys(&KeyRequest::Fetch { claim, purpose, to })? {
            KeyResponse::Keks(answer) => Ok(Keks::receive(&recipient, claim.volume, &answer.keks).unwrap()),
            other => panic!("{other:?}"),
        }
    }
}
