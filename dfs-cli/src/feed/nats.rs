//! Delivers events to NATS JetStream.
//!
//! A stream must never have an event without those before it, and any message can be lost. So the
//! messages in flight form a chain: each names the one before it, and the broker refuses it unless
//! that is its last. The broker drops repeated messages by their ids.
//!
//! A replicated stream gets one message at a time instead. It cannot refuse one safely: version
//! 2.10 then calls the repetition a duplicate, and version 2.15 stops the stream.

use std::error::Error as _;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use async_nats::jetstream::context::{GetStreamByNameErrorKind, PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::publish::PublishAck;
use async_nats::jetstream::{self, stream};
use async_nats::{ConnectErrorKind, ConnectOptions, ServerAddr};
use dfs_command::{Failure, Outcome, files, output};

use super::line::Line;
use crate::args::feed::FeedRunArgs;

/// Most messages in flight.
const WINDOW_MAX: usize = 512;

/// How long the broker may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// How long a stream that is created here remembers ids: longer than most outages of an exporter.
const DUPLICATE_WINDOW: Duration = Duration::from_mins(10);

/// A message whose id the broker remembers may still be on its way into the stream for this long.
const SETTLING: Duration = Duration::from_millis(500);

/// JetStream's code for "duplicate message id is in process".
const ID_IN_PROCESS: u64 = 10_158;

/// The ids that one event tries before the failure is reported.
const IDS_MAX: u32 = 10;

enum Answer {
    Stored,
    /// The message before it is not the stream's last.
    Refused,
    /// The broker knows its id, but has not stored it, as after a change of its leader.
    Remembered,
}

fn read(answer: Result<PublishAck, PublishError>) -> Result<Answer, PublishError> {
    let is_in_process = |error: &PublishError| {
        let cause = error
            .source()
            .and_then(|cause| cause.downcast_ref::<jetstream::Error>());
        cause.is_some_and(|cause| cause.error_code().0 == ID_IN_PROCESS)
    };
    match answer {
        Ok(stored) if stored.sequence > 0 => Ok(Answer::Stored),
        Ok(_) => Ok(Answer::Remembered),
        Err(error) if error.kind() == PublishErrorKind::WrongLastMessageId => Ok(Answer::Refused),
        Err(error) if is_in_process(&error) => Ok(Answer::Remembered),
        Err(error) => Err(error),
    }
}

fn unstored(error: impl std::fmt::Display) -> anyhow::Error {
    anyhow!("NATS has not stored an event: {error}")
}

struct Connection {
    context: jetstream::Context,
    /// The stream of the subject, until it is found to have replicas.
    single_stream: Option<String>,
}

impl Connection {
    /// It asks each time, because a stream can get replicas while it is used.
    async fn takes_chains(&mut self) -> bool {
        if let Some(name) = &self.single_stream {
            let found = self.context.get_stream(name).await;
            if !found.is_ok_and(|it| it.cached_info().config.num_replicas <= 1) {
                self.single_stream = None;
            }
        }
        self.single_stream.is_some()
    }
}

pub(super) struct Nats {
    servers: Vec<ServerAddr>,
    options: ConnectOptions,
    subject: String,
    /// The stream to create if none takes the subject.
    stream: String,
    /// Begins the id of each message.
    origin: String,
    connection: Option<Connection>,
    /// It shrinks while others publish to the same stream, which breaks every chain of messages.
    window: usize,
}

fn options(arguments: &FeedRunArgs, servers: &[ServerAddr]) -> Outcome<ConnectOptions> {
    let mut options = ConnectOptions::new()
        .name(format!("dfs feed {}", arguments.name))
        .connection_timeout(PATIENCE);
    if servers.iter().any(ServerAddr::has_user_pass) {
        return Err(Failure::usage(
            "every user of this machine can read a password in a URL; use --nats-auth-file",
        ));
    }
    if let Some(path) = &arguments.nats_auth_file {
        let secret = files::read_text(path)?;
        options = match secret.trim().split_once(':') {
            Some((user, password)) => options.user_and_password(user.to_owned(), password.to_owned()),
            None => options.token(secret.trim().to_owned()),
        };
    }
    if let Some(path) = &arguments.nats_ca {
        files::read_text(path)?;
        options = options.add_root_certificates(path.clone()).require_tls(true);
    }
    Ok(options)
}

impl Nats {
    /// A broker that is away is waited for later. One that refuses is an error now.
    pub(super) async fn open(arguments: &FeedRunArgs, origin: String) -> Outcome<Self> {
        let servers = arguments.nats.iter().map(|url| url.trim().parse());
        let servers = servers
            .collect::<Result<Vec<ServerAddr>, _>>()
            .map_err(|error| Failure::usage(format!("--nats: {error}")))?;
        let subject = arguments
            .subject
            .clone()
            .unwrap_or_else(|| format!("dfs.events.{}", arguments.name));
        if subject
            .split('.')
            .any(|word| word.is_empty() || word.contains(|it: char| it.is_whitespace() || "*>".contains(it)))
        {
            return Err(Failure::usage(format!(
                "{subject:?} is not a subject such as dfs.events.billing"
            )));
        }
        let options = options(arguments, &servers)?;
        let stream = format!("dfs_{}", arguments.name);
        let mut nats = Self {
            servers,
            options,
            subject,
            stream,
            origin,
            connection: None,
            window: WINDOW_MAX,
        };
        match nats.connect().await {
            Ok(connection) => nats.connection = Some(connection),
            Err(error) if is_refusal(&error) => return Err(error.into()),
            Err(error) => output::complain(&format!(
                "{}; trying again with the first event",
                Failure::from(error).line()
            )),
        }
        Ok(nats)
    }

    async fn connect(&self) -> anyhow::Result<Connection> {
        let client = self
            .options
            .clone()
            .connect(self.servers.clone())
            .await
            .context("NATS cannot be used")?;
        let mut context = jetstream::new(client);
        context.set_timeout(PATIENCE);
        let stream = match context.stream_by_subject(&self.subject).await {
            Ok(name) => name,
            Err(error) if error.kind() == GetStreamByNameErrorKind::NotFound => {
                let config = stream::Config {
                    name: self.stream.clone(),
                    subjects: vec![self.subject.clone()],
                    duplicate_window: DUPLICATE_WINDOW,
                    ..stream::Config::default()
                };
                let failed = || {
                    format!(
                        "no stream takes {}, and {} cannot be created",
                        self.subject, self.stream
                    )
                };
                context.create_stream(config).await.with_context(failed)?;
                output::complain(&format!(
                    "created stream {} for {}, without limits",
                    self.stream, self.subject
                ));
                self.stream.clone()
            }
            Err(error) => return Err(error).context("JetStream does not answer; the server needs --jetstream"),
        };
        Ok(Connection {
            context,
            single_stream: Some(stream),
        })
    }

    /// Publishes the first lines, and removes from `lines` those that the broker has stored.
    pub(super) async fn publish(&mut self, lines: &mut &[Line]) -> anyhow::Result<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let (before, count) = (lines.len(), lines.len().min(self.window));
        if count > 1 && connection.takes_chains().await {
            self.publish_chain(&connection.context, lines, count).await?;
        } else if let Some((first, rest)) = lines.split_first() {
            self.publish_alone(&connection.context, first).await?;
            *lines = rest;
        }
        let stored = before - lines.len();
        self.window = if stored == count {
            (2 * self.window).min(WINDOW_MAX)
        } else {
            stored.max(1)
        };
        self.connection = Some(connection);
        Ok(())
    }

    fn id(&self, line: &Line) -> String {
        format!("{}-{}", self.origin, line.id)
    }

    async fn publish_chain(
        &self,
        context: &jetstream::Context,
        lines: &mut &[Line],
        count: usize,
    ) -> anyhow::Result<()> {
        let (mut answers, mut before) = (Vec::new(), None);
        for line in lines.iter().take(count) {
            let mut message = message(line, &self.id(line));
            if let Some(before) = before.replace(self.id(line)) {
                message = message.expected_last_message_id(before);
            }
            let sent = context.send_publish(self.subject.clone(), message).await;
            answers.push(sent.map_err(unstored)?);
        }
        for answer in answers {
            match read(answer.await).map_err(unstored)? {
                Answer::Stored => *lines = &lines[1..],
                Answer::Refused | Answer::Remembered => break,
            }
        }
        Ok(())
    }

    /// An id that stays remembered is spent, and the event gets another.
    async fn publish_alone(&self, context: &jetstream::Context, line: &Line) -> anyhow::Result<()> {
        let usual = self.id(line);
        let others = (1..IDS_MAX).map(|number| format!("{usual}.{number}"));
        for id in std::iter::once(usual.clone()).chain(others) {
            for pause in [Duration::ZERO, SETTLING] {
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
                let sent = context.send_publish(self.subject.clone(), message(line, &id)).await;
                if let Answer::Stored = read(sent.map_err(unstored)?.await).map_err(unstored)? {
                    return Ok(());
                }
            }
        }
        Err(unstored("it calls every message a duplicate"))
    }
}

fn message(line: &Line, id: &str) -> PublishMessage {
    PublishMessage::build().payload(line.json.clone().into()).message_id(id)
}

pub(super) fn is_refusal(error: &anyhow::Error) -> bool {
    use ConnectErrorKind::{Authentication, AuthorizationViolation, Tls};
    let kind = error
        .downcast_ref::<async_nats::ConnectError>()
        .map(async_nats::ConnectError::kind);
    matches!(kind, Some(Authentication | AuthorizationViolation | Tls))
}
