//! Keeps the history for charts: notes the capacity, copies what the other servers have, and saves
//! all of it now and then. It is not replicated, so that an idle cluster needs no commands.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::codec;
use dfs_common::units::MAX_ANSWER_SIZE_BYTES;
use dfs_common::wire::Lane;
use dfs_common::wire::history::{History, Period, Sample};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::observe::{Answer, Question};
use dfs_net::Endpoint;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::service::shared::Shared;

const DEADLINE: Duration = Duration::from_secs(2);

/// Each round copies this much, since mounts report late after a failover.
const RECENT_S: u64 = 120;

/// After this many rounds, everything is copied and saved.
const ROUNDS: u64 = 30;

/// Twice for each sample, so that none lacks the capacity.
const ROUND: Duration = Duration::from_secs(Period::Hour.step_s() / 2);

#[derive(Debug)]
pub(in crate::service) struct KeepHistory {
    pub(in crate::service) endpoint: Endpoint,
    pub(in crate::service) file: PathBuf,
}

impl KeepHistory {
    pub(in crate::service) async fn run(self, shared: Arc<Shared>, shutdown: CancellationToken) {
        let file = self.file.clone();
        if let Ok(Some(saved)) = dfs_tasks::spawn_blocking(move || load(&file)).await {
            shared.reports.lock().history.merge(&saved);
        }
        let work = async {
            for round in 0..=u64::MAX {
                tokio::time::sleep(ROUND).await;
                let (now_s, is_whole) = (shared.now_s(), round.is_multiple_of(ROUNDS));
                note_capacity(&shared, now_s);
                let since_s = if is_whole { 0 } else { now_s.saturating_sub(RECENT_S) };
                self.copy(&shared, since_s).await;
                if is_whole && round > 0 {
                    self.save(&shared).await;
                }
            }
        };
        shutdown.run_until_cancelled(work).await;
        self.save(&shared).await;
    }

    async fn copy(&self, shared: &Shared, since_s: u64) {
        let members = shared.routing.borrow().meta.clone();
        let leader = shared.consensus.leadership().borrow().leader;
        let request = MetaRequest::Observe(Question::History { since_s });
        for (&id, &address) in members.iter().filter(|(id, _)| **id != shared.me) {
            let peer = self.endpoint.peer(id.into(), address);
            if (since_s == 0 || leader == Some(id))
                && let Ok((MetaResponse::Observed(Answer::History(theirs)), _)) =
                    peer.call(Lane::Control, &request, &[], DEADLINE).await
            {
                shared.reports.lock().history.merge(&theirs);
            }
        }
        let now_s = shared.now_s();
        shared
            .reports
            .lock()
            .history
            .prune(now_s, |id| members.contains_key(&id));
    }

    async fn save(&self, shared: &Shared) {
        let (file, history) = (self.file.clone(), shared.reports.lock().history.clone());
        if let Ok(Err(error)) = dfs_tasks::spawn_blocking(move || store(&file, &history)).await {
            debug!(%error, "the history for charts is not saved");
        }
    }
}

fn note_capacity(shared: &Shared, now_s: u64) {
    let usage = shared.usage.borrow().get(&None).copied().unwrap_or_default();
    if shared.leads() && usage.total_bytes > 0 {
        let sample = Sample {
            used_bytes: usage.total_bytes.saturating_sub(usage.free_bytes),
            total_bytes: usage.total_bytes,
            ..Sample::default()
        };
        shared.reports.lock().history.add(shared.me, now_s, &sample);
    }
}

const MAGIC: &[u8] = b"dfshist1";

/// Not synced: a file that a power cut has damaged is ignored, and the others have copies.
fn store(file: &Path, history: &History) -> io::Result<()> {
    let body = codec::encode_within::<MAX_ANSWER_SIZE_BYTES, _>(history).map_err(io::Error::other)?;
    let new = file.with_extension("new");
    fs::write(&new, [MAGIC, blake3::hash(&body).as_bytes(), &body].concat())?;
    fs::rename(new, file)
}

fn load(file: &Path) -> Option<History> {
    let mut bytes = Vec::new();
    let file = fs::File::open(file).ok()?;
    file.take(MAX_ANSWER_SIZE_BYTES as u64).read_to_end(&mut bytes).ok()?;
    let (hash, body) = bytes.strip_prefix(MAGIC)?.split_first_chunk::<32>()?;
    let body = (blake3::hash(body) == *hash).then_some(body)?;
    codec::decode_within::<MAX_ANSWER_SIZE_BYTES, _>(body).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_history_is_loaded_unless_it_is_damaged() {
        let (directory, mut history) = (tempfile::tempdir().unwrap(), History::default());
        let file = directory.path().join("history");
        history.add(dfs_common::MetaId(1), 1_000, &Sample::default());
        store(&file, &history).unwrap();
        assert_eq!(load(&file), Some(history));
        let mut bytes = fs::read(&file).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&file, bytes).unwrap();
        assert_eq!(load(&file), None);
    }
}
