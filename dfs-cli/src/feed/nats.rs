//! Delivers events to NATS JetStream.
//!
//! Many messages are in flight, and any of them can be lost. So each names the one before it, and
//! the broker refuses it unless that is its last. A stream therefore never has an event without
//! those before it. The broker drops repeated messages by their ids.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use async_nats::jetstream::context::{GetStreamByNameErrorKind, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{self, stream};
use async_nats::{ConnectErrorKind, ConnectOptions, ServerAddr};

use super::line::Line;
use crate::args::FeedRunArgs;
use crate::failure::{Failure, Outcome};
use crate::{files, output};

/// Most messages in flight.
const WINDOW_MAX: usize = 512;

/// How long the broker may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// How long a stream that is created here remembers ids: longer than most outages of an exporter.
const DUPLICATE_WINDOW: Duration = Duration::from_mins(10);

pub(super) struct Nats {
    servers: Vec<ServerAddr>,
    options: ConnectOptions,
    subject: String,
    /// The stream to create if none takes the subject.
    stream: String,
    /// Begins the id of each message.
    origin: String,
    connection: Option<jetstream::Context>,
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

    async fn connect(&self) -> anyhow::Result<jetstream::Context> {
        let client = self
            .options
            .clone()
            .connect(self.servers.clone())
            .await
            .context("NATS cannot be used")?;
        let mut context = jetstream::new(client);
        context.set_timeout(PATIENCE);
        match context.stream_by_subject(&self.subject).await {
            Ok(_) => {}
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
            }
            Err(error) => return Err(error).context("JetStream does not answer; the server needs --jetstream"),
        }
        Ok(context)
    }

    /// Publishes the first lines, and removes from `lines` those that the broker has stored.
    pub(super) async fn publish(&mut self, lines: &mut &[Line]) -> anyhow::Result<()> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let failed = |error| anyhow!("NATS has not stored an event: {error}");
        let (mut answers, mut before) = (Vec::new(), None);
        for line in lines.iter().take(self.window) {
            let id = format!("{}-{}", self.origin, line.id);
            let mut message = PublishMessage::build()
                .payload(line.json.clone().into())
                .message_id(&id);
            if let Some(before) = before.replace(id) {
                message = message.expected_last_message_id(before);
            }
            answers.push(
                connection
                    .send_publish(self.subject.clone(), message)
                    .await
                    .map_err(failed)?,
            );
        }
        self.window = (2 * self.window).min(WINDOW_MAX);
        for (stored, answer) in answers.into_iter().enumerate() {
            match answer.await {
                Ok(_) => *lines = &lines[1..],
                Err(error) if error.kind() == PublishErrorKind::WrongLastMessageId => {
                    self.window = stored.max(1);
                    break;
                }
                Err(error) => return Err(failed(error)),
            }
        }
        self.connection = Some(connection);
        Ok(())
    }
}

pub(super) fn is_refusal(error: &anyhow::Error) -> bool {
    use ConnectErrorKind::{Authentication, AuthorizationViolation, Tls};
    let kind = error
        .downcast_ref::<async_nats::ConnectError>()
        .map(async_nats::ConnectError::kind);
    matches!(kind, Some(Authentication | AuthorizationViolation | Tls))
}
