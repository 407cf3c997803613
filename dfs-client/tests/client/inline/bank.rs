//! Two tellers transfer money at once, and move accounts to their chains in between. Each transfer
//! writes a receipt, so the receipts say what the balances must be.

use std::io;
use std::time::Duration;

use dfs_client::fs::Transaction;

use super::mount::{MARK, Mount};
use super::{Event, Verdict, World};
use crate::harness::dice::Dice;

const ACCOUNTS: [&str; 3] = ["account-0", "account-1", "account-2"];
const OPENING_BALANCE: u64 = 1_000;
const ROUNDS: usize = 4;

#[derive(Debug)]
struct Transfer {
    receipt: String,
    from: usize,
    to: usize,
    amount: u64,
    /// `None`: the teller cannot know.
    is_committed: Option<bool>,
}

/// Some are too long for a row.
fn record(balance: u64, dice: &mut Dice) -> String {
    format!("{balance} {}", MARK.repeat(*dice.pick(&[1, 1, 1, 200])))
}

async fn read_balances(transaction: &mut Transaction) -> io::Result<Vec<u64>> {
    let mut balances = Vec::new();
    for account in ACCOUNTS {
        let text = Box::pin(transaction.read_to_string(account)).await?;
        let balance = text.split_once(' ').and_then(|(number, _)| number.parse::<u64>().ok());
        balances
            .push(balance.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("{account} is damaged")))?);
    }
    Ok(balances)
}

/// Returns the sum that it has read.
async fn commit(teller: &Mount, transfer: &Transfer, dice: &mut Dice) -> io::Result<u64> {
    let mut transaction = teller.begin();
    if dice.one_in(2) {
        transaction.lock(&ACCOUNTS).await?;
    }
    let mut balances = read_balances(&mut transaction).await?;
    balances[transfer.from] -= transfer.amount;
    balances[transfer.to] += transfer.amount;
    for at in [transfer.from, transfer.to] {
        transaction.write(ACCOUNTS[at], record(balances[at], dice)).await?;
    }
    transaction.write(&transfer.receipt, MARK).await?;
    transaction.commit().await?;
    Ok(balances.iter().sum())
}

async fn attempt(world: &World, teller: &Mount, mut dice: Dice) -> Verdict<Transfer> {
    let from = dice.below(3) as usize;
    let mut transfer = Transfer {
        receipt: format!("receipt-{}", dice.next()),
        from,
        to: (from + dice.between(1, 2) as usize) % 3,
        amount: dice.between(1, 99),
        is_committed: None,
    };
    teller.disturb(&mut dice);
    if dice.one_in(3) {
        // The other teller may just be replacing it.
        let _ = teller.move_to_chain(ACCOUNTS[from]).await;
    }
    let outcome = Box::pin(commit(teller, &transfer, &mut dice)).await;
    world.cluster.log(|| format!("{}: {outcome:?}", transfer.receipt));
    transfer.is_committed = match outcome {
        Ok(sum) if sum == 3 * OPENING_BALANCE => Some(true),
        Ok(sum) => return Err(format!("a committed transfer has read a sum of {sum}").into()),
        Err(error) if Transaction::is_conflict(&error) => Some(false),
        // A staged file may lose its data before it is synced.
        Err(error) if world.cuts_power && error.kind() != io::ErrorKind::InvalidData => None,
        Err(error) => return Err(error.into()),
    };
    Ok(transfer)
}

async fn audit(world: &World, teller: &Mount, transfers: &[Transfer]) -> Verdict {
    let (mut transaction, mut wanted) = (teller.begin(), [OPENING_BALANCE; 3]);
    for transfer in transfers {
        let exists = transaction.try_exists(&transfer.receipt).await?;
        if transfer.is_committed == Some(!exists) {
            return Err(format!("the receipts contradict {transfer:?}").into());
        }
        if exists {
            world.note(Event::Transfer);
            wanted[transfer.from] -= transfer.amount;
            wanted[transfer.to] += transfer.amount;
        }
    }
    let found = read_balances(&mut transaction).await?;
    if found != wanted {
        return Err(format!("the balances are {found:?}, and the receipts say {wanted:?}").into());
    }
    Ok(())
}

pub(super) async fn run(world: &World, mut dice: Dice) -> Verdict {
    let one = Mount::connect(world, &mut dice).await?;
    let other = Mount::connect(world, &mut dice).await?;
    let (mut opening, mut transfers) = (one.begin(), Vec::new());
    for account in ACCOUNTS {
        opening.write(account, format!("{OPENING_BALANCE} {MARK}")).await?;
    }
    opening.commit().await?;
    for _ in 0..ROUNDS {
        tokio::time::sleep(Duration::from_millis(dice.below(1_500))).await;
        let first = Box::pin(attempt(world, &one, dice.fork()));
        let second = Box::pin(attempt(world, &other, dice.fork()));
        let (first, second) = futures_util::future::try_join(first, second).await?;
        transfers.extend([first, second]);
    }
    Box::pin(audit(world, &other, &transfers)).await?;
    one.close().await?;
    other.close().await
}
