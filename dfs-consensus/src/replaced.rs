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

use dfs_common::{CertificateIssue, MetaId, NodeName};
use dfs_disk::directory::replace_json;
use dfs_net::Endpoint;
use parking_lot::Mutex;
use tracing::{error, info, warn};

use super::engine::ServiceReport;

/// The certificate issues that this server requires of the others in its group.
#[derive(Debug, Default)]
pub struct RequiredIssues {
    /// `None`: nothing is kept on disk.
    file: Option<PathBuf>,
    endpoint: Option<Endpoint>,
    /// Reports the issues that are in the file to the leader.
    report: Arc<Mutex<ServiceReport>>,
}

impl RequiredIssues {
    /// Requires the issues in the file, if it exists. A damaged file is logged, and written again
    /// when the group's record arrives.
    pub fn open(file: PathBuf, endpoint: Endpoint, report: Arc<Mutex<ServiceReport>>) -> io::Result<Self> {
        let required = match read(&file) {
            Ok(required) => required,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                warn!(path = %file.display(), %error, "the list of replaced machines is damaged; the group sends it again");
                BTreeMap::new()
            }
            Err(error) => return Err(error),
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

    /// Takes over the metadata group's record of replaced servers.
    pub fn learn(&self, issues: impl IntoIterator<Item = (MetaId, CertificateIssue)>) {
        let before = self.report.lock().requires.clone();
        let mut required = before.clone();
        for (server, least) in issues.into_iter().filter(|(_, least)| *least > CertificateIssue(0)) {
            let issue = required.entry(server).or_default();
            *issue = least.max(*issue);
        }
        if required == before {
            return;
        }
        info!(?required, "another machine takes the place of a server of this group");
        self.require(&required);
        let write = |file| replace_json(file, &required);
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
            endpoint.require(NodeName::new(endpoint.name().role, server.0), issue);
        }
    }
}

fn read(path: &Path) -> io::Result<BTreeMap<MetaId, CertificateIssue>> {
    match dfs_disk::directory::read_small(path) {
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
        let replaced = RequiredIssues {
            file: Some(file.clone()),
            ..RequiredIssues::default()
        };
        let requires = || replaced.report.lock().requires.clone();
        let moved = [(MetaId(1), CertificateIssue(0)), (MetaId(2), CertificateIssue(1))];
        replaced.learn(moved);
        assert_eq!(requires(), BTreeMap::new());
        std::fs::create_dir(scratch.path().join("data")).unwrap();
        replaced.learn(moved);
        let expected = BTreeMap::from([(MetaId(2), CertificateIssue(1))]);
        assert_eq!((requires(), read(&file).unwrap()), (expected.clone(), expected.clone()));
        // An older row does not lower the required issue.
        replaced.learn([(MetaId(2), CertificateIssue(0))]);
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
