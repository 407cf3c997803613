//! `dfs audit witness`: keeps signed checkpoints in a place that nobody who controls the cluster
//! can change, and compares the trail with them.

use std::time::Duration;

use dfs_admin::audit::signed::{TooFew, checkpoint, signers};
use dfs_audit::{Break, Checkpoint, Continuity, Extent, Segment};
use dfs_client::AdminClient;
use dfs_command::{ClusterArgs, ClusterFile, Code, Failure, Outcome, config, now, output};

use super::destination::{keep, resume};
use crate::args::audit::WitnessTo;

struct Witness<'a> {
    loaded: ClusterFile,
    client: AdminClient,
    to: &'a WitnessTo,
    seen: Option<Checkpoint>,
    /// The segment in which the last checkpoint is, or an earlier one.
    segment: u64,
}

/// What a look at the trail has shown.
enum Sighting {
    Continues,
    /// The trail was changed. There is no use in further looks.
    Broken(Failure),
}

/// Looks until it is interrupted, or the trail does not continue what it has seen.
pub(super) async fn run(to: &WitnessTo, every: Duration, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    let seen = resume(to, &dfs_audit::origin(loaded.config.cluster_id()?))?;
    let client = loaded.connect_admin().await?;
    let segment = match &seen {
        Some(_) => 0,
        None => client.audit_segments(None).await?.0,
    };
    let mut witness = Witness {
        loaded,
        client,
        to,
        seen,
        segment,
    };
    let mut looks = 0_u64;
    loop {
        match witness.look().await {
            Ok(Sighting::Continues) => {}
            Ok(Sighting::Broken(failure)) => return Err(failure),
            // So a wrong call ends at once.
            Err(failure) if looks == 0 => return Err(failure),
            Err(failure) => output::complain(&format!("{}; the witness tries again", failure.line())),
        }
        looks += 1;
        tokio::select! {
            () = tokio::time::sleep(every) => {}
            _ = tokio::signal::ctrl_c() => return Ok(Code::Ok),
        }
    }
}

impl Witness<'_> {
    /// Compares the trail with the last checkpoint. If it has grown, keeps a new one.
    async fn look(&mut self) -> Outcome<Sighting> {
        if !self.has_grown().await? {
            return Ok(Sighting::Continues);
        }
        let signed = match checkpoint(&self.loaded, &self.client).await {
            Ok(signed) => signed,
            Err(failure) if failure.error.downcast_ref().is_some_and(TooFew::is_broken) => {
                return Ok(Sighting::Broken(failure));
            }
            Err(failure) => return Err(failure),
        };
        let signers = match signers(&signed) {
            Ok(signers) => signers,
            Err(failure) => return Ok(Sighting::Broken(failure)),
        };
        let next = &signed.checkpoint;
        if let Err(broken) = self.compare(next).await? {
            let why = format!("the audit trail of the cluster was changed: {broken}");
            return Ok(Sighting::Broken(Failure::new(why)));
        }
        if self.seen.as_ref() == Some(next) {
            return Ok(Sighting::Continues);
        }
        let now = now();
        keep(self.to, &signed, now)?;
        output::line(&format!(
            "{}  {} records, signed by {signers}",
            output::utc(now),
            next.records
        ));
        self.seen = Some(signed.checkpoint);
        Ok(Sighting::Continues)
    }

    /// Whether the trail differs in any way from the last checkpoint. This costs the cluster less
    /// than a new one.
    async fn has_grown(&self) -> Outcome<bool> {
        let Some(seen) = &self.seen else { return Ok(true) };
        let (_, segments) = self.client.audit_segments(None).await?;
        let open = segments
            .first()
            .ok_or_else(|| Failure::new("there is no audit trail"))?;
        let head = Segment::read(open)?.end();
        Ok(head.records() != seen.records || head.root() != seen.root)
    }

    /// Reads everything between the last checkpoint and the next one.
    async fn compare(&mut self, next: &Checkpoint) -> Outcome<Result<(), Break>> {
        let mut continuity = match Continuity::new(self.seen.as_ref(), next) {
            Ok(continuity) => continuity,
            Err(broken) => return Ok(Err(broken)),
        };
        let mut number = self.segment;
        loop {
            let (first, segments) = self.client.audit_segments(Some(number)).await?;
            if segments.is_empty() {
                return Ok(Err(Break::Unsigned(next.records)));
            }
            // Old records may be missing at the beginning, but not in between.
            if first != number && number != self.segment {
                return Err(Failure::new("records were removed while they were being compared"));
            }
            for (at, segment) in (first..).zip(segments) {
                match continuity.read(&Segment::read(&segment)?) {
                    Ok(Extent::Segment) => {}
                    Ok(Extent::Checkpoint) => {
                        self.segment = at;
                        if !continuity.is_compared() {
                            output::complain(
                                "the records that follow the last checkpoint are not in the trail any more, so nothing \
                                 proves that the trail continues it",
                            );
                        }
                        return Ok(Ok(()));
                    }
                    Err(broken) => return Ok(Err(broken)),
                }
                number = at + 1;
            }
        }
    }
}
