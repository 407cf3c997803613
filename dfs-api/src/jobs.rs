//! Remembers jobs, and changes with an idempotency key, in the memory of this process.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_admin::report::Transcript;
use dfs_command::{now, output};
use dfs_common::{NodeName, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::problem::{Problem, ProblemCode};

const KEPT: Duration = Duration::from_hours(24);

/// With more, a caller's oldest one is forgotten.
const KEPT_FOR_ONE_MAX: usize = 1_000;

const KEPT_MAX: usize = 20_000;

const RUNNING_FOR_ONE_MAX: usize = 16;

const RUNNING_MAX: usize = 64;
type Ending = Result<Value, Problem>;

/// An idempotency key, and the hash of the request that it came with.
pub(crate) type Key = (Vec<u8>, blake3::Hash);

#[derive(Debug)]
pub struct Job {
    pub id: String,
    pub transcript: Transcript,
    pub(crate) operation: &'static str,
    owner: NodeName,
    key: Option<Key>,
    began: Timestamp,
    ended: watch::Sender<Option<(Instant, Ending)>>,
}

impl Job {
    fn is_running(&self) -> bool {
        self.ended.borrow().is_none()
    }

    /// The same key runs it again.
    fn may_repeat(&self) -> bool {
        matches!(&*self.ended.borrow(), Some((_, Err(it))) if matches!(it.code, ProblemCode::Busy | ProblemCode::Unavailable))
    }

    pub async fn end(&self) -> Ending {
        let mut ended = self.ended.subscribe();
        loop {
            if let Some((_, ending)) = &*ended.borrow_and_update() {
                return ending.clone();
            }
            let _ = ended.changed().await;
        }
    }

    pub fn view(&self) -> Value {
        let ended = self.ended.borrow();
        let (state, result, error) = match &*ended {
            None => ("running", None, None),
            Some((_, Ok(result))) => ("done", Some(result), None),
            Some((_, Err(error))) => ("failed", None, Some(error)),
        };
        json!({
            "id": self.id, "operation": self.operation, "began": output::utc(self.began), "state": state,
            "progress": self.transcript.stage(), "notes": self.transcript.notes(), "result": result, "error": error,
        })
    }
}

/// The oldest first.
#[derive(Debug, Default)]
pub struct Jobs(Mutex<Vec<Arc<Job>>>);

impl Jobs {
    pub fn of(&self, owner: NodeName) -> Vec<Arc<Job>> {
        self.0.lock().iter().filter(|it| it.owner == owner).cloned().collect()
    }

    /// Starts the work, unless this caller has used that key before.
    pub fn start(
        &self,
        owner: NodeName,
        operation: &'static str,
        key: Option<Key>,
        work: impl FnOnce(Transcript) -> BoxFuture<'static, Ending>,
    ) -> Result<Arc<Job>, Problem> {
        let mut all = self.0.lock();
        all.retain(|it| it.ended.borrow().as_ref().is_none_or(|(at, _)| at.elapsed() < KEPT));
        let own = || all.iter().filter(|it| it.owner == owner);
        match own().rfind(|it| {
            it.key
                .as_ref()
                .zip(key.as_ref())
                .is_some_and(|(one, other)| one.0 == other.0)
        }) {
            Some(earlier) if earlier.key != key => {
                return Err(ProblemCode::KeyReused.because("this idempotency key has come with another request"));
            }
            Some(earlier) if !earlier.may_repeat() => return Ok(Arc::clone(earlier)),
            _ => {}
        }
        if own().filter(|it| it.is_running()).count() >= RUNNING_FOR_ONE_MAX
            || all.iter().filter(|it| it.is_running()).count() >= RUNNING_MAX
        {
            return Err(ProblemCode::Busy.because("too many jobs are running; try again"));
        }
        let has_many = own().count() >= KEPT_FOR_ONE_MAX;
        if (has_many || all.len() >= KEPT_MAX)
            && let Some(oldest) = all
                .iter()
                .position(|it| !it.is_running() && (it.owner == owner || !has_many))
        {
            all.remove(oldest);
        }
        let job = Arc::new(Job {
            id: hex::encode(dfs_common::wire::meta::UpdateId::fresh().0),
            transcript: Transcript::default(),
            operation,
            owner,
            key,
            began: now(),
            ended: watch::Sender::default(),
        });
        let (work, ended) = (work(job.transcript.clone()), job.ended.clone());
        dfs_tasks::spawn(async move {
            let ending = work.await;
            ended.send_replace(Some((Instant::now(), ending)));
        });
        all.push(Arc::clone(&job));
        Ok(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_key_runs_its_request_once_for_each_caller_unless_the_cluster_was_away() {
        let jobs = Jobs::default();
        let send = async |owner: &str, body: &[u8], ending: Ending| {
            let key = Some((b"key".to_vec(), blake3::hash(body)));
            jobs.start(owner.parse().unwrap(), "", key, |_| Box::pin(async { ending }))?
                .end()
                .await
        };
        send("admin-1", b"a", Err(ProblemCode::Unavailable.because("")))
            .await
            .unwrap_err();
        for (owner, result, expected) in [("admin-1", 1, 1), ("admin-1", 2, 1), ("admin-2", 3, 3)] {
            assert_eq!(send(owner, b"a", Ok(json!(result))).await.unwrap(), expected);
        }
        assert_eq!(
            send("admin-1", b"b", Ok(json!(4))).await.unwrap_err().code,
            ProblemCode::KeyReused
        );
    }

    #[tokio::test]
    async fn one_caller_cannot_take_all_places() {
        let jobs = Jobs::default();
        let start = |owner: &str| jobs.start(owner.parse().unwrap(), "", None, |_| Box::pin(std::future::pending()));
        assert_eq!(
            (0..RUNNING_MAX).filter(|_| start("client-1").is_ok()).count(),
            RUNNING_FOR_ONE_MAX
        );
        assert_eq!(start("client-2").unwrap().view()["state"], "running");
    }
}
