//! `dfs feed run`: delivers a feed's events, and stores its position in the cluster.
//!
//! Invariant: the stored position never passes an event that the receiver has not confirmed. So a
//! crash repeats events, and skips none.

use std::time::{Duration, Instant};

use dfs_command::{Code, Failure, Outcome, config, on_signal, output};
use dfs_common::wire::feed::{EventKind, EventQuery, EventStart, FeedChange, FeedName, PathOrigin};

use super::command::Command;
use super::hourly::HourlyFiles;
use super::line::Line;
use super::nats::Nats;
use super::source::{Outage, Source, is_transient};
use crate::args::feed::FeedRunArgs;

/// How often the position is stored. It bounds what a crash repeats.
const STORE_EVERY: Duration = Duration::from_secs(1);

/// Each delivery to files costs a sync, so events gather for this long after one.
const FILES_GATHER: Duration = Duration::from_millis(200);

enum Receiver {
    Nats(Box<Nats>),
    Files(HourlyFiles),
    Command(Command),
}

impl Receiver {
    /// Removes from `lines` what the receiver has confirmed: all of them, unless it fails.
    async fn deliver(&mut self, lines: &mut &[Line]) -> anyhow::Result<()> {
        match self {
            Self::Nats(nats) => return nats.publish(lines).await,
            Self::Files(files) => files.append(lines)?,
            Self::Command(command) => command.run(lines).await?,
        }
        *lines = &[];
        Ok(())
    }
}

struct Exporter {
    name: FeedName,
    number: u64,
    source: Source,
    receiver: Receiver,
    delivered: u64,
    stored: u64,
}

pub(super) async fn run(arguments: &FeedRunArgs) -> Outcome {
    let (name, loaded) = (arguments.name.clone(), config::find(&arguments.cluster)?);
    let client = loaded.connect_admin().await?;
    let feed = client.feeds().await?.feeds.get(&name).map(|status| status.feed);
    let feed = feed.ok_or_else(|| {
        Failure::new(format!(
            "there is no feed {name}; add it with: dfs feed add {name} [PATH]"
        ))
    })?;
    // Two feeds or clusters that share a receiver must not be taken for each other.
    let origin = format!("{}-{name}", loaded.config.cluster_id()?);
    let receiver = match (&arguments.files, arguments.command.split_first()) {
        (Some(directory), _) => Receiver::Files(HourlyFiles::open(directory, &origin)?),
        (None, Some((program, rest))) => Receiver::Command(Command::new(
            program,
            rest,
            Duration::from_secs(arguments.timeout.into()),
        )?),
        (None, None) => Receiver::Nats(Box::new(Nats::open(arguments, origin).await?)),
    };
    let query = EventQuery {
        directory: feed.directory,
        start: EventStart::At(feed.next),
        paths: PathOrigin::Root,
    };
    let source = Source::new(format!("feed {name}"), (client, loaded, None), query);
    let mut exporter = Exporter {
        name,
        number: feed.number,
        source,
        receiver,
        delivered: feed.next,
        stored: feed.next,
    };
    let stop = on_signal()?;
    output::complain(&format!("delivering feed {} from id {}", exporter.name, feed.next));
    let ended = stop.run_until_cancelled(Box::pin(exporter.deliver_all())).await;
    let stored = exporter.store().await;
    exporter.source.client.close().await;
    ended.transpose()?;
    stored.map_err(Failure::plain)?;
    Ok(Code::Ok)
}

impl Exporter {
    async fn deliver_all(&mut self) -> Outcome<()> {
        let mut stored_at = Instant::now();
        loop {
            let page = self.source.next().await?;
            for event in page
                .events
                .iter()
                .filter(|event| matches!(event.kind, EventKind::Gap { .. }))
            {
                output::complain(&format!("feed {}: events are missing at id {}", self.name, event.id));
            }
            let lines = page
                .events
                .iter()
                .map(|event| Line::of(event, b""))
                .collect::<Outcome<Vec<_>>>()?;
            let (mut left, mut outage) = (&lines[..], Outage::default());
            while !left.is_empty() {
                if let Err(error) = self.receiver.deliver(&mut left).await {
                    // Its credentials were read at the start.
                    if super::nats::is_refusal(&error) {
                        return Err(error.into());
                    }
                    outage.pause(Failure::from(error).line()).await;
                }
            }
            outage.end("delivery");
            self.delivered = page.next;
            if stored_at.elapsed() >= STORE_EVERY {
                match self.store().await {
                    Err(error) if !is_transient(&error) => return Err(Failure::plain(error)),
                    _ => stored_at = Instant::now(),
                }
            }
            if matches!(self.receiver, Receiver::Files(_)) && !page.has_more && !lines.is_empty() {
                tokio::time::sleep(FILES_GATHER).await;
            }
        }
    }

    async fn store(&mut self) -> dfs_common::Result<()> {
        if self.stored < self.delivered {
            self.source
                .client
                .change_feed(FeedChange::Advance {
                    name: self.name.clone(),
                    number: self.number,
                    next: self.delivered,
                })
                .await?;
            self.stored = self.delivered;
        }
        Ok(())
    }
}
