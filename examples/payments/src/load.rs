//! Sends payments on a schedule, whether or not earlier ones are answered. Times count from the
//! schedule, so a stall shows in every payment that it delays.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::ledger::Payment;

const ATTEMPTS: u32 = 10;

/// The only stage of a payment that was refused and not sent again.
const REFUSED: &str = "refused";

#[derive(Debug, clap::Args)]
pub(crate) struct Load {
    /// The service
    address: SocketAddr,
    #[arg(long, env = "TOKEN", hide_env_values = true)]
    token: String,
    /// Payments a second
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(2..))]
    accounts: u32,
    /// One account pays all of them
    #[arg(long)]
    payer: Option<u32>,
    /// Count a payment that gets 503 as refused, and do not send it again
    #[arg(long)]
    no_retry: bool,
    /// Sent with every payment
    #[arg(long)]
    traceparent: Option<String>,
}

#[derive(Debug)]
struct Sender {
    load: Load,
    idle: Mutex<Vec<SendRequest<Full<Bytes>>>>,
}

/// Stages and their milliseconds.
type Times = Vec<(String, f64)>;

impl Load {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let (count, every) = (self.rate * self.seconds, Duration::from_secs(1) / self.rate);
        let (run, start) = (getrandom::u32()?, Instant::now());
        let (sender, mut payments) = (
            Arc::new(Sender {
                load: self,
                idle: Mutex::default(),
            }),
            JoinSet::new(),
        );
        let mut outcomes = Vec::with_capacity(count as usize);
        for number in 0..count {
            let (sender, due) = (Arc::clone(&sender), start + every * number);
            tokio::time::sleep_until(due).await;
            payments.spawn(async move { sender.pay(&format!("{run:08x}-{number}"), due).await });
            while let Some(outcome) = payments.try_join_next() {
                outcomes.push(outcome??);
            }
        }
        for outcome in payments.join_all().await {
            outcomes.push(outcome?);
        }
        let took = start.elapsed().max(every * count);
        let mut stages: Vec<(String, Vec<f64>)> = Vec::new();
        for times in outcomes {
            for (stage, time) in times {
                match stages.iter_mut().find(|(name, _)| *name == stage) {
                    Some((_, all)) => all.push(time),
                    None => stages.push((stage, vec![time])),
                }
            }
        }
        stages.sort_by_key(|(name, _)| name == REFUSED);
        let refused = stages
            .iter()
            .find(|(name, _)| name == REFUSED)
            .map_or(0, |(_, all)| all.len());
        let paid = count as usize - refused;
        println!(
            "{paid} payments, {:.1} a second of {} offered, {refused} refused; milliseconds",
            paid as f64 / took.as_secs_f64(),
            sender.load.rate
        );
        println!("{:<8}{:>9}{:>9}{:>9}", "STAGE", "P50", "P99", "MAX");
        for (stage, mut times) in stages {
            times.sort_by(f64::total_cmp);
            let [median, p99, max] = [50, 99, 100].map(|percent| times[(times.len() * percent).div_ceil(100) - 1]);
            println!("{stage:<8}{median:>9.2}{p99:>9.2}{max:>9.2}");
        }
        Ok(())
    }
}

impl Sender {
    async fn pay(&self, id: &str, due: Instant) -> anyhow::Result<Times> {
        let accounts = self.load.accounts;
        let from = self.load.payer.unwrap_or(getrandom::u32()? % accounts);
        let to = (from + 1 + getrandom::u32()? % (accounts - 1)) % accounts;
        let payment = Payment {
            from,
            to,
            cents: 1 + getrandom::u64()? % 500,
        };
        for _ in 0..ATTEMPTS {
            if let Some(mut times) = self.send(id, payment).await? {
                times.push(("total".to_owned(), due.elapsed().as_secs_f64() * 1e3));
                return Ok(times);
            }
            if self.load.no_retry {
                return Ok(vec![(REFUSED.to_owned(), due.elapsed().as_secs_f64() * 1e3)]);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        anyhow::bail!("the service has not taken payment {id}")
    }

    /// `None`: try again.
    async fn send(&self, id: &str, payment: Payment) -> anyhow::Result<Option<Times>> {
        let idle = std::iter::from_fn(|| self.idle.lock().pop()).find(|it| !it.is_closed());
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let mut request = Request::put(format!("/payments/{id}"))
            .header("host", self.load.address.to_string())
            .header("authorization", format!("Bearer {}", self.load.token));
        if let Some(trace) = &self.load.traceparent {
            request = request.header("traceparent", trace);
        }
        connection.ready().await?;
        let (head, body) = connection
            .send_request(request.body(serde_json::to_vec(&payment)?.into())?)
            .await?
            .into_parts();
        let body = body.collect().await?.to_bytes();
        self.idle.lock().push(connection);
        if head.status == StatusCode::SERVICE_UNAVAILABLE {
            return Ok(None);
        }
        ensure!(
            head.status.is_success(),
            "payment {id}: {}: {}",
            head.status,
            String::from_utf8_lossy(&body).trim()
        );
        let stages = head
            .headers
            .get("server-timing")
            .context("no times")?
            .to_str()?
            .split(',');
        Ok(stages
            .map(|stage| {
                stage
                    .split_once(";dur=")
                    .and_then(|(name, time)| Some((name.to_owned(), time.parse().ok()?)))
            })
            .collect())
    }

    async fn connect(&self) -> anyhow::Result<SendRequest<Full<Bytes>>> {
        let stream = TcpStream::connect(self.load.address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}
