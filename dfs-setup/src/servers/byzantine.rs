//! `dfs meta evidence` and `dfs meta spare`: what follows the ban of a metadata server.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::time::Duration;

use dfs_command::files::{CLUSTER_FILE, NODE_FILE};
use dfs_command::{Code, Failure, Outcome, Table, addresses, block_on, config, output};
use dfs_common::{NodeName, Role};
use dfs_consensus::Conviction;
use serde::Serialize;

use crate::args::servers::{EvidenceArgs, MetaVerb};
use crate::servers::{conversion, moving};
use crate::writer;

const LOOK_EVERY: Duration = Duration::from_millis(250);

pub fn run(verb: &MetaVerb) -> Outcome {
    match verb {
        MetaVerb::Server(verb) => moving::run(Role::Meta, verb),
        MetaVerb::Convert(arguments) => conversion::run(arguments),
        MetaVerb::Evidence(arguments) => evidence(arguments),
        MetaVerb::Spare {
            directory,
            address,
            data,
        } => spare(directory, address, data.as_deref()),
    }
}

#[derive(Debug, Serialize)]
struct EvidenceView {
    server: String,
    issue: u32,
    height: u64,
    round: u32,
    phase: &'static str,
    blocks: [String; 2],
    proof: String,
}

fn evidence(arguments: &EvidenceArgs) -> Outcome {
    let cluster = || config::find(&arguments.show.cluster);
    let authority = match &arguments.authority {
        Some(file) => dfs_crypto::certificate::read_certificate(file)?,
        None => cluster()?.credentials()?.ca()?,
    };
    let proofs = match &arguments.proof {
        Some(text) => {
            let digits: String = text.split_whitespace().collect();
            vec![hex::decode(digits).map_err(|error| Failure::usage(format!("--proof is not hexadecimal: {error}")))?]
        }
        None => block_on(async {
            let client = cluster()?.connect_admin().await?;
            let status = client.status().await;
            client.close().await;
            let status = status?;
            if status.leader.is_none() {
                return Err(Failure::new(
                    "too few metadata servers answer to tell which are banned; see: dfs health",
                ));
            }
            Outcome::Ok(status.banned.into_iter().map(|ban| ban.proof).collect())
        })?,
    };

    let view = |proof: &Vec<u8>| {
        let found = Conviction::check(&authority, proof)?;
        Some(EvidenceView {
            server: NodeName::from(found.server).to_string(),
            issue: found.issue.0,
            height: found.height,
            round: found.round,
            phase: found.phase,
            blocks: found.blocks,
            proof: hex::encode(proof),
        })
    };
    let views: Option<Vec<_>> = proofs.iter().map(view).collect();
    let views = views.ok_or_else(|| {
        Failure::new("this proves nothing: it is incomplete or was changed, or is of another authority")
    })?;
    output::print(arguments.show.output, &views, || {
        if views.is_empty() {
            return output::line("no metadata server is banned now; earlier bans are in: dfs audit search");
        }
        let mut table = Table::new(&["SERVER", "ISSUE", "HEIGHT", "ROUND", "SIGNED", "FOR", "AND FOR"]);
        for it in &views {
            let cells = [
                it.server.clone(),
                it.issue.to_string(),
                it.height.to_string(),
                it.round.to_string(),
                it.phase.to_owned(),
            ];
            table.row(cells.into_iter().chain(it.blocks.clone()));
        }
        table.print();
    })
}

fn spare(directory: &Path, address: &str, data: Option<&str>) -> Outcome {
    let (directory, address) = (std::path::absolute(directory)?, moving::resolve(address)?);
    let loaded = config::read(&directory.join(CLUSTER_FILE))?;
    if !loaded.config.byzantine {
        return Err(Failure::usage(
            "this cluster is not in Byzantine mode, so it bans no server; see: dfs meta convert --help",
        ));
    }
    // What would fail on the day of a ban must fail now.
    writer::authority(&directory)?;
    writer::root_key(&directory)?;
    addresses::check_reach(&loaded.config, (NodeName::new(Role::Meta, 0), address.address))?;
    std::net::UdpSocket::bind(address.to_bind())
        .map_err(|error| Failure::usage(format!("cannot listen at {address}: {error}")))?;

    let name = block_on(async {
        let client = loaded.connect_admin().await?;
        output::complain(&format!("waiting at {address} until a metadata server is banned"));
        loop {
            if let Some(ban) = client.status().await.ok().and_then(|mut status| status.banned.pop()) {
                client.close().await;
                let name = NodeName::from(ban.server);
                return moving::replace(&directory, name, address, data)
                    .await
                    .map(|_: Code| name);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    })?;
    let file = writer::home(&directory, name).join(NODE_FILE);
    let error = std::process::Command::new(std::env::current_exe()?)
        .arg("meta")
        .arg("--config")
        .arg(file)
        .exec();
    Err(Failure::new(format!("cannot start {name}: {error}")))
}
