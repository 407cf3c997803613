//! Writes the audit trail to a file, and checks such a file.

use std::fs::File;
use std::io::{BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_admin::audit::show::segments;
use dfs_admin::audit::signed::{checkpoint, signers};
use dfs_audit::export::{Header, Reader, line};
use dfs_audit::{Checkpoint, Segment, witness};
use dfs_command::{ClusterArgs, Code, Failure, Outcome, config, output};
use dfs_crypto::certificate::read_certificate;

/// The whole trail, and a signed checkpoint of it.
pub(super) async fn fetch(cluster: &ClusterArgs) -> Outcome<(Header, Vec<Vec<u8>>)> {
    let loaded = config::find(cluster)?;
    let client = loaded.connect_admin().await?;
    let mut header = checkpoint(&loaded, &client).await?;
    let segments = segments(&client, 0).await?;
    client.close().await;
    let first = segments
        .first()
        .ok_or_else(|| Failure::new("there is no audit trail"))?;
    header.start = Segment::read(first)?.start;
    Ok((header, segments))
}

pub(super) async fn export(path: &Path, cluster: &ClusterArgs) -> Outcome {
    let (header, segments) = fetch(cluster).await?;
    let signers = signers(&header)?;
    let written = write(path, &header, &segments).with_context(|| path.display().to_string())?;
    output::line(&format!(
        "{} has {written} records, signed by {signers}; check it on any machine with: dfs audit verify {}",
        path.display(),
        path.display()
    ));
    Ok(Code::Ok)
}

/// Writes the records from the start of the header to its checkpoint, and returns their number.
pub(super) fn write(path: &Path, header: &Header, segments: &[Vec<u8>]) -> anyhow::Result<u64> {
    let mut file = BufWriter::new(File::create(path)?);
    file.write_all(header.to_string().as_bytes())?;
    let mut head = header.start.clone();
    for bytes in segments {
        let segment = Segment::read(bytes)?;
        for (number, record) in (segment.start.records()..).zip(segment.records()) {
            // The last segment may have records after the checkpoint, which nobody has signed yet.
            if (header.start.records()..header.checkpoint.records).contains(&number) {
                head.push(record);
                file.write_all(line(&head, record).as_bytes())?;
            }
        }
    }
    anyhow::ensure!(
        (head.records(), head.root()) == (header.checkpoint.records, header.checkpoint.root),
        "records were removed from the trail while it was read; try again"
    );
    file.into_inner()
        .map_err(std::io::IntoInnerError::into_error)?
        .sync_all()?;
    Ok(head.records() - header.start.records())
}

/// Where an exported file may end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Anywhere,
    /// Not before the last checkpoint that a witness has seen.
    Witnessed,
}

pub(super) fn verify(path: &Path, ca: Option<&Path>, witnesses: &[PathBuf], end: End) -> Outcome {
    let named = || path.display().to_string();
    let file = BufReader::new(File::open(path).with_context(named)?);
    let reader = Reader::open(file).with_context(named)?;
    let header = reader.header().clone();
    let signers = signers(&header)?;
    if let Some(ca) = ca
        && read_certificate(ca)?[..] != header.authority[..]
    {
        return Err(Failure::new(format!(
            "{} was signed for another cluster, or by somebody else: its authority is not the one in {}",
            path.display(),
            ca.display()
        )));
    }
    let mut kept: Vec<Checkpoint> = Vec::new();
    for file in witnesses {
        let text = super::destination::read_kept(file).with_context(|| file.display().to_string())?;
        let all = witness::checkpoints(&text).into_iter();
        let before = kept.len();
        kept.extend(all.filter(|seen| seen.origin == header.checkpoint.origin));
        if kept.len() == before {
            return Err(Failure::new(format!(
                "{} has no checkpoint of this trail, so it proves nothing",
                file.display()
            )));
        }
    }
    let first = header.start.records();
    let count = reader.verify(&kept).with_context(named)?;
    output::line(&format!(
        "{count} records, from number {first} on, are as {signers} have signed them"
    ));
    if first > 0 {
        output::line(&format!(
            "records 0 to {} are not in this file: they were too old, or somebody has left them out",
            first - 1
        ));
    }
    let is_compared = kept
        .iter()
        .any(|seen| (first..=header.checkpoint.records).contains(&seen.records));
    if end == End::Witnessed && !is_compared {
        return Err(Failure::new(format!(
            "{}: the witness has no checkpoint of the records in this file, so it proves nothing about them",
            path.display()
        )));
    }
    let latest = kept.iter().map(|checkpoint| checkpoint.records).max().unwrap_or(0);
    if latest > header.checkpoint.records {
        let cut = format!(
            "the file ends with record {}, and the witness has seen {} more: its end was cut off, or it was exported before them",
            header.checkpoint.records.saturating_sub(1),
            latest - header.checkpoint.records
        );
        if end == End::Witnessed {
            return Err(Failure::new(format!("{}: {cut}", path.display())));
        }
        output::line(&cut);
    }
    if ca.is_none() {
        output::line("the certificates are from the file itself; compare them with your cluster's: --ca ca.pem");
    }
    Ok(Code::Ok)
}

/// Writes an exported file from what a backup has.
pub(crate) fn write_restored(path: &Path, header: &str, segments: &[Vec<u8>]) -> anyhow::Result<()> {
    let mut header = Reader::open(header.as_bytes())?.header().clone();
    header.start = Segment::read(segments.first().context("the backup has no audit trail")?)?.start;
    write(path, &header, segments)
        .map(drop)
        .with_context(|| path.display().to_string())
}
