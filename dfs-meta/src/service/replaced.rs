//! Replaced machines: this server neither serves them nor accepts their answers.
//!
//! The group records replacements in the applied state. After a restart, that state may be a little
//! older than it was before, but a replaced machine and its successor must never both vote. So this
//! server keeps the certificate issues that it requires in a file of their own, and reports them to
//! the leader only when that file is synced.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dfs_common::{CertificateIssue, MetaId, MetaPlace, NodeName};
use dfs_disk::directory::replace_json;
use dfs_net::Endpoint;
use parking_lot::Mutex;
use tracing::{error, info, warn};

use super::error::StartError;
use dfs_consensus::ServiceReport;

/// The certificate issues that this server requires of metadata servers.
#[derive(Debug, Default)]
pub(super) struct Replaced {
    /// `None`: nothing is kept on disk.
    file: Option<PathBuf>,
    endpoint: Option<Endpoint>,
    /// Reports the issues that are in the file to the leader.
    report: Arc<Mutex<ServiceReport>>,
}

impl Replaced {
    /// Requires the issues in the file, if it exists. A damaged file is logged, and written again
    /// when the group's record arrives.
    pub(super) fn open(
        file: PathBuf,
        endpoint: Endpoint,
        report: Arc<Mutex<ServiceReport>>,
    ) -> Result<Self, StartError> {
        let required = match read(&file) {
            Ok(required) => required,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                warn!(path = %file.display(), %error, "the list of replaced machines is damaged; the group sends it again");
                BTreeMap::new()
            }
            Err(error) => return Err(StartError::io("read", &file)(error)),
        };
        let replaced = Self {
            file: Some(file),
            endpoint: Some(endpoint),
            report,
        };
        replaced.require(&required);
        replaced.report.lock().requires = required;
        Ok(replaced)
    }

    /// Takes over the group's record of moved and replaced metadata servers.
    pub(super) fn learn(&self, moved: &BTreeMap<MetaId, MetaPlace>) {
        let before = self.report.lock().requires.clone();
        let mut required = before.clone();
        for (&server, place) in moved.iter().filter(|(_, place)| place.issue > CertificateIssue(0)) {
            let issue = required.entry(server).or_default();
            *issue = place.issue.max(*issue);
        }
        if required == before {
            return;
        }
        info!(?required, "another machine takes a metadata server's place");
        self.require(&required);
        let write = |file| replace_json(file, &required).map_err(StartError::io("write", file));
        match self.file.as_deref().map_or(Ok(()), write) {
            Ok(()) => self.report.lock().requires = required,
            // This process refuses the machine but does not report that, since it might accept the
            // machine after a restart. The next routing table tries again.
            Err(error) => error!(%error, "cannot save which machines are refused"),
        }
    }

    fn require(&self, required: &BTreeMap<MetaId, CertificateIssue>) {
        let Some(endpoint) = &self.endpoint else { return };
        for (&server, &issue) in required {
            endpoint.require(NodeName::from(server), issue);
        }
    }
}

fn read(path: &Path) -> io::Result<BTreeMap<MetaId, CertificateIssue>> {
    match std::fs::read(path) {
        Ok(bytes) => parse(&bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    }
}

fn parse(bytes: &[u8]) -> io::Result<BTreeMap<MetaId, CertificateIssue>> {
    serde_json::from_slice(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_told_only_of_what_is_on_the_disk() {
        let scratch = tempfile::tempdir().unwrap();
        // The directory does not exist yet, so nothing can be written.
        let file = scratch.path().join("data").join("replaced.json");
        let replaced = Replaced {
            file: Some(file.clone()),
            ..Replaced::default()
        };
        let requires = || replaced.report.lock().requires.clone();
        let place = |issue| MetaPlace {
            address: "10.0.0.9:7".parse().unwrap(),
            issue: CertificateIssue(issue),
        };
        let moved = [(MetaId(1), place(0)), (MetaId(2), place(1))].into();
        replaced.learn(&moved);
        assert_eq!(requires(), BTreeMap::new());
        std::fs::create_dir(scratch.path().join("data")).unwrap();
        replaced.learn(&moved);
        let expected = BTreeMap::from([(MetaId(2), CertificateIssue(1))]);
        assert_eq!((requires(), read(&file).unwrap()), (expected.clone(), expected.clone()));
        // An older row does not lower the required issue.
        replaced.learn(&[(MetaId(2), place(0))].into());
        assert_eq!((requires(), read(&file).unwrap()), (expected.clone(), expected));
        std::fs::write(&file, b"{\"2\":").unwrap();
        assert_eq!(read(&file).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn damaged_files() {
        let sample = br#"{"2":1,"3":17}"#.to_vec();
        assert_eq!(parse(&sample).unwrap().len(), 2);
        dfs_fuzz::decoder(&[sample], 4 << 10, dfs_fuzz::no_checksums, parse);
    }
}
