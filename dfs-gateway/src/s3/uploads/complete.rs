//! Completes an upload. Parts of one size that were each sent once are in place already. Others are
//! copied into a new file.

use std::collections::BTreeMap;

use dfs_client::staged::Staged;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::transaction::{Content, Guard};
use hyper::HeaderMap;
use md5::{Digest, Md5};
use s3s::dto::{CompleteMultipartUploadInput, CompleteMultipartUploadOutput, CompletedPart, ETag};
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::state::{self, DATA, Description, PART_MIN_BYTES, Part, Place, Upload, own_name};
use crate::s3::bucket::{Bucket, Object};
use crate::s3::checksum::{Checksum, with_checksum};
use crate::s3::encryption::CipherContext;
use crate::s3::error::OrS3;
use crate::s3::key::{Key, name};
use crate::s3::publish::Publication;
use crate::s3::record::{self, Digests, Record};
use crate::s3::source::Source;
use crate::s3::writes::of_staged;

/// If more is to be copied, the answer begins at once, so that the client does not give up.
const SILENT_MAX_BYTES: u64 = 256 << 20;
/// With more runs of equal parts, the record would not fit, and GET by part number is not offered.
const RUNS_MAX: usize = 500;
/// With more parts, their checksums are not kept, for the same reason.
const PART_CHECKSUMS_MAX: usize = 500;

struct Completion {
    bucket: Bucket,
    input: CompleteMultipartUploadInput,
    upload: Upload,
    /// Nothing in the upload's directory has changed since its parts were read.
    guard: Guard,
    parts: Vec<(u32, Part)>,
    digests: Digests,
    /// The file that has all parts but those in own files at their offsets, and its name.
    in_place: Option<(Attributes, String)>,
}

fn stated_checksum(part: &CompletedPart) -> Option<&String> {
    [
        &part.checksum_crc32,
        &part.checksum_crc32c,
        &part.checksum_crc64nvme,
        &part.checksum_sha1,
        &part.checksum_sha256,
    ]
    .into_iter()
    .flatten()
    .next()
}

fn chosen(
    listed: &[CompletedPart],
    stored: &BTreeMap<u32, Option<Part>>,
    keyed: &CipherContext,
) -> S3Result<Vec<(u32, Part)>> {
    let cipher = if keyed.has_key() { keyed.cipher()? } else { None };
    let is_masked = keyed.sealed().is_some() && cipher.is_none();
    if !listed.is_sorted_by(|one, next| one.part_number < next.part_number) {
        return Err(s3_error!(InvalidPartOrder));
    }
    let find = |stated: &CompletedPart| {
        let number = u32::try_from(stated.part_number?).ok()?;
        let mut part = stored.get(&number)?.clone()?;
        if let Some(cipher) = &cipher {
            part.checksum = part.checksum.map(|it| cipher.mask(part.nonce, &it));
        }
        let has_checksum = is_masked
            || stated_checksum(stated).is_none_or(|value| part.checksum.as_ref().is_some_and(|it| it.1 == *value));
        (has_checksum && stated.e_tag.as_ref()?.value().trim_matches('"') == part.etag).then_some((number, part))
    };
    let parts: Vec<_> = listed
        .iter()
        .map(find)
        .collect::<Option<_>>()
        .ok_or_else(|| s3_error!(InvalidPart))?;
    match parts.split_last() {
        None => Err(s3_error!(MalformedXML, "An upload needs at least one part")),
        Some((_, full)) if full.iter().any(|(_, part)| part.size < PART_MIN_BYTES) => Err(s3_error!(EntityTooSmall)),
        Some(_) => Ok(parts),
    }
}

fn digests(description: &Description, parts: &[(u32, Part)], headers: &HeaderMap) -> S3Result<Digests> {
    let (mut md5, mut runs) = (Md5::new(), Vec::<(u32, u64)>::new());
    for (_, part) in parts {
        md5.update(hex::decode(&part.etag).unwrap_or_default());
        match runs.last_mut() {
            Some((count, size)) if *size == part.size => *count += 1,
            _ => runs.push((1, part.size)),
        }
    }
    let sums: Option<Vec<(&Checksum, u64)>> = parts
        .iter()
        .map(|(_, part)| Some((part.checksum.as_ref()?, part.size)))
        .collect();
    let kept = sums
        .iter()
        .flatten()
        .filter(|_| description.algorithm.is_some() && parts.len() <= PART_CHECKSUMS_MAX);
    let part_checksums = kept.map(|(it, _)| it.1.clone()).collect();
    let checksum = description.algorithm.zip(sums).and_then(|(algorithm, sums)| {
        if description.is_combined {
            algorithm.combined(&sums)
        } else {
            Some(algorithm.composite(&sums))
        }
    });
    if let Some(Checksum(algorithm, value)) = &checksum
        && let Some(stated) = headers.get(algorithm.header())
        && stated != value
        && value.split('-').next().is_none_or(|plain| stated != plain)
    {
        return Err(s3_error!(BadDigest, "The parts do not match {}", algorithm.header()));
    }
    let etag = format!("{}-{}", hex::encode(md5.finalize()), parts.len());
    Ok(Digests {
        etag,
        checksum,
        parts: if runs.len() <= RUNS_MAX { runs } else { Vec::new() },
        part_checksums,
        upload: None,
    })
}

/// Whether `data` becomes the object once the parts in own files are copied into it.
fn fits_data(parts: &[(u32, Part)], size: Option<u64>) -> bool {
    let Some(size) = size.filter(|size| size.is_multiple_of(BLOCK_SIZE_BYTES as u64)) else {
        return false;
    };
    parts.iter().zip(1..).all(|((number, part), expected)| {
        let is_placed =
            part.place == Place::Own || Some(part.place) == size.checked_mul(u64::from(expected - 1)).map(Place::Data);
        *number == expected
            && is_placed
            && (part.size == size || (part.size < size && expected as usize == parts.len()))
    })
}

fn output(input: &CompleteMultipartUploadInput, digests: &Digests) -> CompleteMultipartUploadOutput {
    with_checksum!(
        digests.checksum.as_ref(),
        CompleteMultipartUploadOutput {
            bucket: Some(input.bucket.clone()),
            checksum_type: digests.checksum.as_ref().map(|it| it.kind().to_owned().into()),
            e_tag: Some(ETag::Strong(digests.etag.clone())),
            key: Some(input.key.clone()),
            location: Some(format!("/{}/{}", input.bucket, input.key)),
            ..CompleteMultipartUploadOutput::default()
        }
    )
}

/// The file of the upload that can become the object, if there is one.
fn whole_file(parts: &[(u32, Part)], stored: usize, size: Option<u64>) -> Option<String> {
    match parts {
        [(number, part)] if matches!(part.place, Place::Own | Place::Repeated) => Some(own_name(*number)),
        _ => (stored == parts.len() && fits_data(parts, size)).then(|| DATA.to_owned()),
    }
}

/// The answer to an earlier copy of the request may have been lost.
async fn completed_before(
    bucket: &Bucket,
    key: &Key,
    input: &CompleteMultipartUploadInput,
) -> S3Result<CompleteMultipartUploadOutput> {
    let object = bucket.find(key).await?;
    let digests = object
        .as_ref()
        .and_then(Object::digests)
        .filter(|it| it.upload.as_ref() == Some(&input.upload_id));
    digests
        .map(|digests| output(input, digests))
        .ok_or_else(|| s3_error!(NoSuchUpload))
}

/// The object's parts and its encryption. As in S3, a customer's key is needed only for a checksum.
fn content(
    upload: &Upload,
    listed: &[CompletedPart],
    stored: &BTreeMap<u32, Option<Part>>,
    headers: &HeaderMap,
) -> S3Result<(Vec<(u32, Part)>, CipherContext)> {
    let keyed = upload.keyed(headers)?;
    if upload.description.algorithm.is_some() {
        keyed.cipher()?;
    }
    let parts = chosen(listed, stored, &keyed)?;
    let keyed = keyed.of_parts(parts.iter().map(|(_, part)| (part.size, part.nonce)));
    if keyed.sealed().is_some_and(|sealed| !sealed.is_bounded()) {
        return Err(s3_error!(
            InvalidRequest,
            "Under a customer's key, too many parts differ in size, follow a gap, or were sent again"
        ));
    }
    Ok((parts, keyed))
}

pub(crate) async fn complete(
    bucket: Bucket,
    request: S3Request<CompleteMultipartUploadInput>,
) -> S3Result<S3Response<CompleteMultipartUploadOutput>> {
    let (mut input, client) = (request.input, bucket.client());
    let listed = input
        .multipart_upload
        .take()
        .and_then(|it| it.parts)
        .unwrap_or_default();
    let key = Key::parse(&input.key)?;
    let Some(mut upload) = Upload::open(&bucket, &input.upload_id)
        .await?
        .filter(|it| it.description.key == input.key)
    else {
        return completed_before(&bucket, &key, &input).await.map(S3Response::new);
    };
    let guard = Guard::Unchanged((&client.attributes(upload.inode).await.or_s3()?).into());
    let stored = upload.parts(&bucket).await?;
    let (parts, keyed) = content(&upload, &listed, &stored, &request.headers)?;
    upload.description.record.encryption.clone_from(&keyed.encryption);
    let digests = Digests {
        upload: Some(input.upload_id.clone()),
        ..digests(&upload.description, &parts, &request.headers)?
    };
    let length = parts.iter().fold(0_u64, |all, (_, part)| all.saturating_add(part.size));
    if input
        .mpu_object_size
        .is_some_and(|stated| stated.cast_unsigned() != length)
    {
        return Err(s3_error!(
            InvalidRequest,
            "The parts do not have the size of x-amz-mp-object-size"
        ));
    }
    let file = whole_file(&parts, stored.len(), upload.size(&bucket).await?);
    let (directory, ..) = bucket.walk(key.above()).await.or_s3()?;
    let volume = client.attributes(directory).await.or_s3()?.volume;
    let in_place = match file {
        Some(file) => Some((client.lookup(upload.inode, &name(&file)?).await.or_s3()?, file))
            .filter(|(it, _)| it.volume == volume && it.length_bytes <= length),
        None => None,
    };
    let is_copied = |part: &Part| {
        in_place
            .as_ref()
            .is_none_or(|(_, file)| file == DATA && part.place == Place::Own)
    };
    let is_long = parts
        .iter()
        .filter(|(_, part)| is_copied(part))
        .fold(0_u64, |all, (_, part)| all.saturating_add(part.size))
        > SILENT_MAX_BYTES;
    let completion = Completion {
        bucket,
        input,
        upload,
        guard,
        parts,
        digests,
        in_place,
    };
    let extensions = request.extensions;
    let work = Box::pin(async move {
        let _room = extensions;
        completion.run(&key, length).await
    });
    Ok(keyed.answer(if is_long {
        CompleteMultipartUploadOutput {
            future: Some(work),
            ..CompleteMultipartUploadOutput::default()
        }
    } else {
        work.await?
    }))
}

impl Completion {
    async fn copy(&self, (number, part): &(u32, Part), staged: &mut Staged) -> S3Result<()> {
        let (inode, start) = match part.place {
            Place::Data(offset) => (self.upload.data.inode, offset),
            Place::Own | Place::Repeated => {
                let own = name(&own_name(*number))?;
                (self.bucket.client().child(self.upload.inode, &own).await.or_s3()?, 0)
            }
        };
        let source = Source::open(&self.bucket.visitor, inode).await.or_s3()?;
        source
            .copy(start..start.saturating_add(part.size), staged, None)
            .await
            .or_s3()
    }

    async fn fill_data(&self) -> S3Result<()> {
        let mut offset = 0;
        for part in &self.parts {
            if part.1.place == Place::Own {
                let mut staged = self
                    .bucket
                    .client()
                    .stage_into(self.upload.data.inode, offset)
                    .await
                    .or_s3()?;
                self.copy(part, &mut staged).await?;
                staged.prepare().await.or_s3()?;
            }
            offset += part.1.size;
        }
        Ok(())
    }

    async fn run(self, key: &Key, length: u64) -> S3Result<CompleteMultipartUploadOutput> {
        let mut staged = None;
        match &self.in_place {
            Some((_, file)) if file == DATA => self.fill_data().await?,
            Some(_) => {}
            None => {
                let staged = staged.insert(self.bucket.stage(key, length).await?);
                for part in &self.parts {
                    self.copy(part, staged).await?;
                }
                staged.prepare().await.or_s3()?;
            }
        }
        let record = Record {
            digests: self.digests.clone(),
            ..self.upload.description.record.clone()
        };
        let parse = |text: &Option<String>| {
            text.as_ref()
                .map(|it| s3s::dto::ETagCondition::parse_http_header(it.as_bytes()))
                .transpose()
                .map_err(|_| s3_error!(InvalidArgument, "A condition of the upload is not an ETag"))
        };
        let first = &self.upload.description.conditions;
        let first = (parse(&first[0])?, parse(&first[1])?);
        let (if_match, if_none_match) = (
            self.input.if_match.as_ref().or(first.0.as_ref()),
            self.input.if_none_match.as_ref().or(first.1.as_ref()),
        );
        let mut what = Publication {
            if_match,
            if_none_match,
            exposure: self.upload.exposure(&self.bucket).await?,
            guard: Some(self.guard.clone()),
            ..of_staged(staged.as_ref(), record)
        };
        if let Some((attributes, file)) = &self.in_place {
            let (origin, number, versions) = record::stamp_of(attributes);
            what.record.stamp = (origin, number, versions + 1);
            what.content = Some((Content::Named(self.upload.entry(file)?), length));
        }
        self.bucket.publish(key, what).await?;
        if let Err(error) = state::remove(&self.bucket, self.upload.path.clone(), self.upload.inode).await {
            tracing::info!(%error, "the directory of a completed upload stays");
        }
        Ok(output(&self.input, &self.digests))
    }
}
