//! The core: one payment is one transaction over two accounts and a receipt.

use std::io;
use std::time::{Duration, Instant};

use dfs_client::fs::{FileSystem, Transaction};
use dfs_common::InodeId;
use serde::{Deserialize, Serialize};

const ATTEMPTS: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Payment {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) cents: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Paid,
    PaidBefore,
    /// The payer has used this id for another payment.
    IdTaken,
    NotCovered,
}

/// Where the time of a request goes.
#[derive(Debug)]
pub(crate) struct Stages {
    last: Instant,
    pub(crate) times: Vec<(&'static str, Duration)>,
}

impl Stages {
    pub(crate) fn begin() -> Self {
        Self {
            last: Instant::now(),
            times: Vec::new(),
        }
    }

    pub(crate) fn end(&mut self, stage: &'static str) {
        self.times
            .push((stage, std::mem::replace(&mut self.last, Instant::now()).elapsed()));
    }
}

pub(crate) async fn pay(
    dfs: &FileSystem,
    bank: InodeId,
    id: &str,
    payment: Payment,
    stages: &mut Stages,
) -> io::Result<Verdict> {
    for attempt in 0..ATTEMPTS {
        match attempt_to_pay(dfs.begin_at(bank, "payment"), id, payment, stages).await {
            Err(error) if Transaction::is_conflict(&error) => tokio::time::sleep(Transaction::pause(attempt)).await,
            done => return done,
        }
    }
    Err(io::ErrorKind::ResourceBusy.into())
}

async fn attempt_to_pay(mut tx: Transaction, id: &str, payment: Payment, stages: &mut Stages) -> io::Result<Verdict> {
    let (from, to) = (format!("accounts/{}", payment.from), format!("accounts/{}", payment.to));
    let (receipt, text) = (
        format!("receipts/{}/{id}", payment.from),
        serde_json::to_string(&payment)? + "\n",
    );
    tx.lock(&[&from, &to, &receipt]).await?;
    stages.end("lock");
    let verdict = if tx.try_exists(&receipt).await? {
        if tx.read_to_string(&receipt).await? == text {
            Verdict::PaidBefore
        } else {
            Verdict::IdTaken
        }
    } else {
        let (payer, payee) = (balance(&mut tx, &from).await?, balance(&mut tx, &to).await?);
        match payer.checked_sub(payment.cents).zip(payee.checked_add(payment.cents)) {
            Some((payer, payee)) => {
                tx.write(&from, format!("{payer}\n")).await?;
                tx.write(&to, format!("{payee}\n")).await?;
                tx.write(&receipt, text).await?;
                Verdict::Paid
            }
            None => Verdict::NotCovered,
        }
    };
    stages.end("check");
    // Without changes, this confirms what was read.
    tx.commit().await?;
    stages.end("commit");
    Ok(verdict)
}

async fn balance(tx: &mut Transaction, account: &str) -> io::Result<u64> {
    let text = tx.read_to_string(account).await?;
    text.trim()
        .parse()
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, format!("{account} holds no balance")))
}
